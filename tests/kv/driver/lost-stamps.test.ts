import { expect, test } from 'vitest';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { LIMITS, replicaOf } from '../core/replicas.js';
import { TERMS, World } from './world.js';

test("a replica takes a new incarnation if a peer's unfinished transfer names stamps that its disk has lost", () => {
  const world = new World();
  const terms = { ...TERMS, clock: 'hybrid' } as const;
  const office = world.start('office', { antiEntropyMs: 1_000 }, terms);
  world.link(office, world.start('till', { antiEntropyMs: 1_000 }, terms));
  world.put(office, 'k');
  const { origin, seen } = world.status(office);
  const target = new VersionVector([[origin, seen.get(origin) + 1]]);
  const request = replicaOf('till', terms).nextPull(office.id, LIMITS);
  const resume = { received: new VersionVector(), target };
  world.answer((done) => office.line.pull({ ...request, resume }, 1_000, done));
  world.sleep(5_000);
  expect(world.status(office).origin).toBe('office#2');
});
