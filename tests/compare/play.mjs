import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { canonical } from './canonical.mjs';
import { scratchFolder } from './releases.mjs';
import { LIMIT, PREFIXES, World } from './world.mjs';

/** The time after each step, in which the nodes that can reach each other sync. */
const SYNC_MS = 3_000;
const DAY = 86_400_000;
/** The rate of every link while bytes are measured. */
const METER_BYTES_PER_SECOND = 2_000;
/** Reads end at once, instead of waiting for a replica that is catching up. */
const AT_ONCE = { timeoutMs: 10 };

const bundle = join(scratchFolder(), 'bundle');

/**
 * Plays a story, then reconnects its nodes one at a time, and waits two days. Returns a moment for each of these steps:
 * `{ step, offline, result, nodes }`, where `nodes` has what the user of each node can observe afterwards.
 */
export async function play(release, steps) {
  const world = new World(release);
  const moments = [];
  const take = async (step) => {
    const result = await world.play(step);
    await world.cluster.advance(SYNC_MS);
    const nodes = {};
    for (const name of Object.keys(world.nodes)) nodes[name] = await observe(world, name);
    moments.push({ step, offline: world.offlineNodes, result, nodes });
  };

  await world.begin();
  await world.cluster.advance(SYNC_MS);
  for (const step of steps) await take(step);
  for (const name of world.offlineNodes) await take(['online', name]);
  await take(['wait', 'all', 2 * DAY]);
  moments.at(-1).entries = await world.settle(async () => (await world.nodes.office.exportBundle(bundle)).entries);
  rmSync(bundle, { force: true });
  await world.cluster.close();
  return moments;
}

/**
 * Estimates the bytes that a story sends, from the time that its steps take to converge over slow links. Bytes that cross different
 * links at the same time count once. Returns null for a story that does not converge.
 */
export async function measureBytes(release, steps) {
  const world = new World(release, (node) => world.cluster.setLink(node, { bytesPerSecond: METER_BYTES_PER_SECOND }));
  const { cluster } = world;
  let elapsedMs = 0;
  const converge = async () => {
    const begun = cluster.now;
    await cluster.converge();
    elapsedMs += cluster.now - begun;
  };
  try {
    await world.begin();
    await converge();
    for (const step of steps) {
      await world.play(step);
      await converge();
    }
    for (const name of world.offlineNodes) world.online(name);
    await converge();
    return (elapsedMs * METER_BYTES_PER_SECOND) / 1_000;
  } catch (error) {
    if (error.code === 'ERR_TIMEOUT') return null;
    throw error;
  } finally {
    await cluster.close();
  }
}

async function observe(world, name) {
  const node = world.nodes[name];
  const store = world.storeOf(name);
  const options = world.isDevice(name) ? { partial: true } : AT_ONCE;
  const values = await world.settle(async () => {
    const entries = [];
    for (const prefix of PREFIXES) {
      const found = await store.collection(prefix).scan(options).toArray();
      entries.push(...found.map(({ key, value }) => [prefix + key, parsed(value)]));
    }
    return Object.fromEntries(entries);
  });
  if (world.isDevice(name)) {
    const problems = node.problems.map(({ kind, writes, fields }) => ({
      kind,
      writes: writes.map(operationOf),
      fields,
    }));
    return { values, pending: node.status.pending, problems: sorted(problems) };
  }
  const absent = await world.settle(async () => (await store.get('record/none', AT_ONCE)).kind);
  const conflicts = await world.settle(async () => {
    const listed = await node.conflicts({ ...LIMIT, ...AT_ONCE }).toArray();
    return sorted(
      listed.map(({ key, rule, operation, fields }) => ({ rule, fields, ...operationOf({ key, ...operation }) })),
    );
  });
  const { noticeCodes = [] } = await world.settle(() => node.status());
  return { values, absent, conflicts, notices: [...new Set(noticeCodes)].sort() };
}

function operationOf({ key, kind, value }) {
  return { key, kind, value: key.startsWith('backlog/') ? undefined : parsed(value) };
}

function parsed(text) {
  return typeof text === 'string' && text.startsWith('{') ? JSON.parse(text) : text;
}

function sorted(list) {
  return list.toSorted((a, b) => canonical(a).localeCompare(canonical(b)));
}
