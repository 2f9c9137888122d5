import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { pickOf, seededRandom } from '../../../src/base/random.js';
import { searchLength } from '../../support/length.js';
import { openMixed } from './opened.js';
import { eventually } from './shop.mjs';

/*
 * Random stories of two replicas and two devices on real sockets. One replica and one device run the last release, and are
 * upgraded midway. The seed chooses the steps, but not their timing.
 */

const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const SEEDS = Array.from({ length: searchLength('BARISTA_MIXED_SEEDS', 2, 300) }, (_, i) => FIRST_SEED + i);
const STEPS = 60;
const [REPLICAS, DEVICES] = [
  ['shop', 'office'],
  ['pad', 'tablet'],
];

test.for(SEEDS)('devices lose and repeat nothing while a member is upgraded: seed %i', async (seed) => {
  const random = seededRandom(seed);
  const { old, now } = openMixed();
  const releases = { shop: now, office: old, pad: now, tablet: old };
  const running = {};
  const paused = new Set();
  const servers = Object.fromEntries(DEVICES.map((id) => [id, random.below(2) ? REPLICAS : REPLICAS.toReversed()]));

  const open = async (id) => {
    const common = { dataDir: now.path(id) };
    if (REPLICAS.includes(id)) {
      const { openReplica, json } = await releases[id].library('.');
      const peers = id === 'office' ? [`127.0.0.1:${await now.portOf('shop')}`] : [];
      const web = { listen: await now.portOf(`${id}-web`), open: true };
      const options = { id, listen: await now.portOf(id), peers, web, antiEntropyMs: 50, retryWindowMs: 1_000 };
      const node = now.closing(await openReplica({ ...common, ...options }));
      running[id] = { node, calls: node.session(), json };
      return;
    }
    const { openDevice, json } = await releases[id].library('./device');
    const urls = await Promise.all(servers[id].map(async (it) => `http://127.0.0.1:${await now.portOf(`${it}-web`)}`));
    const node = now.closing(await openDevice({ ...common, name: id, user: id, servers: urls, follow: [''] }));
    if (paused.has(id)) node.pause();
    running[id] = { node, calls: node, json };
  };
  const restart = async (id, release = releases[id]) => {
    await running[id].node.close();
    releases[id] = release;
    await open(id);
  };

  for (const id of REPLICAS) await open(id);
  const expected = { sold: 0, job: { title: 'ramp' } };
  const records = (id) => running[id].calls.collection('', running[id].json());
  await records('shop').put('sold', 0);
  await records('shop').put('job', expected.job);
  await (await records('shop').put('note', 'first')).replicated(2, { timeoutMs: 60_000 });
  for (const id of DEVICES) await open(id);
  for (const id of DEVICES) await running[id].node.synced();

  const notes = { shop: 'first' };
  const upgrades = { office: 20 + random.below(20), tablet: 10 + random.below(40) };
  const steps = [
    async (id, step) => {
      await running[id].calls.counters('').increment('sold', step + 1);
      expected.sold += step + 1;
    },
    async (id, step) => {
      await records(id).merge('job', { [id]: step });
      expected.job = { ...expected.job, [id]: step };
    },
    async (id, step) => {
      await records(id).put(`own/${id}`, step);
      expected[`own/${id}`] = step;
    },
    async (id) => {
      await records(id).delete(`own/${id}`);
      delete expected[`own/${id}`];
    },
    async (id, step) => {
      await records(id).put('note', step);
      notes[id] = step;
    },
    async () => {
      const id = pickOf(DEVICES, random);
      if (paused.delete(id)) running[id].node.resume();
      else {
        paused.add(id);
        running[id].node.pause();
      }
    },
    (id) => (random.below(4) === 0 ? restart(id) : pause(random.below(100))),
  ];
  for (let step = 0; step < STEPS; step++) {
    for (const [id, at] of Object.entries(upgrades)) if (at === step) await restart(id, now);
    await pickOf(steps, random)(pickOf([...REPLICAS, ...DEVICES], random), step);
  }

  for (const id of DEVICES) running[id].node.resume();
  await eventually(async () => {
    const note = await records('shop').get('note');
    expect(Object.values(notes)).toContain(note);
    for (const id of DEVICES) expect(running[id].node.status.pending, id).toBe(0);
    for (const id of [...REPLICAS, ...DEVICES]) {
      const entries = await records(id).scan().toArray();
      expect(Object.fromEntries(entries.map(({ key, value }) => [key, value])), id).toEqual({ ...expected, note });
    }
  });
  // Only the note has concurrent writers.
  for (const id of DEVICES)
    expect(
      running[id].node.problems.flatMap(({ writes }) => writes.map(({ key }) => key)).filter((key) => key !== 'note'),
      id,
    ).toEqual([]);
});
