import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { fail, succeed } from '../../../src/base/outcome.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { announcementsIn, recordsOf } from '../../../src/server/discovery/announcements.js';
import { Candidates } from '../../../src/server/discovery/candidates.js';

/** A replica `own` on a network. `machines` has the replica at each host; any other host never answers. */
function lan(machines = {}) {
  const world = { now: 0, links: new Map(), probes: [], hanging: [], askedBack: [] };
  const reach = ({ host }, expected) => ({
    status(_ms, done) {
      world.probes.push(`${expected}@${host}`);
      const there = machines[host];
      if (there === undefined) return world.hanging.push(done);
      if (there.id !== expected) return done(fail(new BaristaError('ERR_TLS', 'another certificate')));
      done(succeed({ origin: `${there.id}#1`, seen: new VersionVector(), retired: [], links: there.links ?? [] }));
    },
    link(_request, _ms, done) {
      world.askedBack.push(expected);
      done(succeed(undefined));
    },
    close: () => undefined,
  });
  const links = {
    count: () => world.links.size,
    to: (peer) => world.links.get(peer),
    isExcluded: () => false,
    knows: () => false,
    refusalOf: ({ origin }) => (origin === 'foreign#1' ? new BaristaError('ERR_CLUSTER_MISMATCH', 'unrelated') : null),
    add({ peer, address }, done) {
      world.links.set(peer, { address, isFailing: false });
      done(succeed(undefined));
    },
  };
  const candidates = new Candidates({
    ...{ cluster: 'shop', origin: () => 'own#1', links, reach, clock: { now: () => world.now }, log: SILENT_LOG },
    reachedFrom: (_peer, done) => done(succeed({ host: 'own', port: 1 })),
  });
  const hear = (id, host, port = 1) => candidates.heard(id, { host, port });
  const timeOut = async () => {
    for (; world.hanging.length > 0; await settle()) {
      for (const done of world.hanging.splice(0)) done(fail(new BaristaError('ERR_TIMEOUT', 'no answer')));
    }
  };
  return Object.assign(world, { candidates, hear, timeOut });
}

const numbers = (count) => Array.from({ length: count }, (_, at) => at);

test('of 100 tills, 32 are linked, and the status says why no more are', async () => {
  const world = lan(Object.fromEntries(numbers(100).map((at) => [`h${at}`, { id: `t${at}` }])));
  for (const at of numbers(100)) world.hear(`t${at}`, `h${at}`);
  await settle();
  expect(world.links.size).toBe(32);
  expect(world.candidates.notices).toEqual([expect.stringContaining('32 links')]);
});

test('a replica with unrelated data is neither linked nor asked for a link', async () => {
  const world = lan({ h: { id: 'foreign' } });
  world.hear('foreign', 'h');
  await settle();
  expect([world.probes, world.links.size, world.askedBack]).toEqual([['foreign@h'], 0, []]);
});

test('a replica that has 32 links is not asked for another', async () => {
  const world = lan({ h: { id: 'depot', links: numbers(32).map((at) => ({ peer: `t${at}` })) } });
  world.hear('depot', 'h');
  await settle();
  expect([world.links.size, world.askedBack]).toEqual([0, []]);
});

test('10,000 silent candidates cause at most 256 connections, 8 at a time, and a later till is linked', async () => {
  const world = lan({ real: { id: 'till' } });
  for (const at of numbers(10_000)) world.hear(`ghost-${at}`, `h${at}`);
  world.hear('till', 'real');
  await settle();
  expect(world.hanging.length).toBe(8);
  await world.timeOut();
  expect(world.probes.length).toBe(256);
  expect([...world.links.keys()]).toEqual(['till']);
});

test('one machine gets 16 connections, one at a time, and delays no other', async () => {
  const world = lan({ real: { id: 'till' } });
  for (const at of numbers(1_000)) world.hear(`ghost-${at}`, 'h', at + 1);
  world.hear('till', 'real');
  await settle();
  expect([world.hanging.length, [...world.links.keys()]]).toEqual([1, ['till']]);
  await world.timeOut();
  expect(world.probes.filter((probe) => probe.endsWith('@h')).length).toBe(16);
});

test('a false announcement that repeats each second for an hour is examined about once a minute', async () => {
  const world = lan({ h: { id: 'other' } });
  for (; world.now < 3_600_000; world.now += 1_000) {
    world.hear('till', 'h');
    await settle();
  }
  expect(world.probes.length).toBeGreaterThanOrEqual(60);
  expect(world.probes.length).toBeLessThanOrEqual(70);
  expect(world.links.size).toBe(0);
});

test('a till with two addresses keeps its link, and one whose old address is silent gets a new one', async () => {
  const machines = { cable: { id: 'till' }, wifi: { id: 'till' } };
  const world = lan(machines);
  for (const host of ['cable', 'wifi', 'cable', 'wifi']) {
    world.hear('till', host);
    await settle();
    expect(world.links.get('till').address.host).toBe('cable');
  }
  machines.cable = undefined;
  world.hear('till', 'wifi');
  await settle();
  await world.timeOut();
  expect(world.links.get('till').address.host).toBe('wifi');
});

test.each(['till-7', 'Kasse 3. Stock', 'レジ=1', 'x'.repeat(230)])('the ID %s is announced with valid names', (id) => {
  const records = recordsOf({ cluster: 'shop', id, port: 7070 }, '10.0.0.7');
  expect(announcementsIn(records)).toEqual([{ cluster: 'shop', id, port: 7070 }]);
  for (const { name } of records) expect(name).toMatch(/^(?:[\w-]{1,63}\.)+local$/);
});
