import { pickOf, type Random } from '../../base/random.js';
import type { Action, GroupAction } from './actions.js';
import type { MergeSamples } from './merging.js';
import type { Plan, PlannedAction } from './plan.js';

type ClientAction = Exclude<Extract<Action, { readonly client: string }>, GroupAction>;

export interface WorkloadParts {
  readonly random: Random;
  /**
   * The random sequence for read-modify-write operations. It is separate, so that the rest of the run is the same
   * without them.
   */
  readonly changing: Random;
  /** The sequence for merges, also separate. */
  readonly merging: Random;
  /** The sequence for batches, also separate. */
  readonly batching: Random;
  /** The sequence for times to live, also separate. */
  readonly lasting: Random;
  /** The sequence for merges that read other keys, also separate. */
  readonly across: Random;
  readonly history: Plan['history'];
  /**
   * The merge procedures of all writes, with values for them. If there are none, some runs have merges with the
   * built-in procedures.
   */
  readonly samples: readonly MergeSamples[];
  readonly ids: readonly string[];
  readonly clients: readonly string[];
  readonly durationMs: number;
  /** Milliseconds that a client waits between two operations, on average. */
  readonly thinkMs: number;
  /** The percentage of operations that read; null: the run draws it. */
  readonly reads: number | null;
}

/**
 * Draws the actions of clients. They write and read a few hot keys and many cold ones, write each value only once, and
 * now and then change replicas.
 */
export function drawWorkload(parts: WorkloadParts): PlannedAction[] {
  const { random, changing, merging, batching, lasting, across, samples, ids, clients, durationMs, thinkMs } = parts;
  const pick = <T>(from: readonly T[]): T => pickOf(from, random);
  const hot = pick([1, 3, 10]);
  const cold = pick([20, 200, 2_000]);
  const hotShare = pick([30, 70, 95]);
  const drawnShare = pick([30, 60, 85]);
  const readShare = parts.reads ?? drawnShare;
  const deleteShare = pick([3, 15]);
  const roamShare = pick([0, 3, 20]);
  const bytes = pick([0, 0, 40, 300]);
  // Some runs have no operations of such a kind.
  const changeShare = [0, 0, 20, 60][changing.below(4)] as number;
  const batchShare = [0, 0, 10, 40][batching.below(4)] as number;
  const lastingShare = [0, 0, 20, 80][lasting.below(4)] as number;
  const ttlMs = [100, 10_000, 300_000][lasting.below(3)] as number;
  const mergeShare = samples.length > 0 ? 100 : ([0, 0, 20, 60][merging.below(4)] as number);
  const reading = samples.filter(({ reads = 0 }) => reads > 0);
  const alone = samples.filter((sample) => !reading.includes(sample));
  const merges = alone.length > 0 ? alone : BUILT_IN_SAMPLES;
  const readingShare = parts.history === 'pruned' ? 0 : reading.length > 0 ? 60 : 25;
  const readingMerges = reading.length > 0 ? reading : READING_SAMPLES;
  const actions: PlannedAction[] = [];
  for (const client of clients) {
    actions.push({ at: 0, action: { kind: 'roam', client, replica: pick(ids) } });
    let count = 0;
    for (let at = draw(random, thinkMs); at < durationMs; at += draw(random, thinkMs)) {
      if (random.below(100) < roamShare) actions.push({ at, action: { kind: 'roam', client, replica: pick(ids) } });
      const key = random.below(100) < hotShare ? `h${random.below(hot)}` : `k${random.below(cold)}`;
      let action: ClientAction;
      if (random.below(100) < readShare) action = { kind: 'get', client, key };
      else if (random.below(100) < deleteShare) action = { kind: 'delete', client, key };
      else {
        count += 1;
        const value = `${client}.${count}${'.'.repeat(bytes === 0 ? 0 : random.below(bytes))}`;
        action = { kind: 'put', client, key, value };
      }
      // A read or delete that is replaced below has no count, so its value is named by its time. No count begins with
      // 0.
      const name = `${client}.0${at}`;
      const isChanging = changeShare > 0 && changing.below(100) < changeShare;
      if (isChanging) action = changed(action, name, changing);
      if (merging.below(100) < mergeShare) action = merged(action, merges, merging);
      if (across.below(100) < readingShare) action = readingOthers(action, readingMerges, across);
      if (batching.below(100) < batchShare) action = batched(action, name, batching);
      if (lasting.below(100) < lastingShare) action = limited(action, 1 + lasting.below(2 * ttlMs));
      actions.push({ at, action });
    }
  }
  return actions;
}

/** Adds a time to live to an action that sets a value. */
function limited(action: ClientAction, ttlMs: number): ClientAction {
  switch (action.kind) {
    case 'put':
      return { ttlMs, ...action, kind: 'putFor' };
    case 'putIfAbsent':
      return { ttlMs, ...action, kind: 'putIfAbsentFor' };
    case 'batch':
      return { ttlMs, ...action, kind: 'batchFor' };
    default:
      return action;
  }
}

/** Values for the built-in merge procedures. */
const BUILT_IN_SAMPLES: readonly MergeSamples[] = [
  { procedure: 'first-wins@1', values: ['one', 'two', 'three'] },
  { procedure: 'keep-both@1', values: ['one', 'two', 'three'] },
  { procedure: 'highest@1', values: ['1', '2.5', '30'] },
  { procedure: 'lowest@1', values: ['1', '2.5', '30'] },
  { procedure: 'json-merge-patch@1', values: ['{"a":1}', '{"a":null,"b":{"c":2}}', '{"b":{"d":[3]}}'] },
  { procedure: 'add-to-list@1', values: ['1', '"two"', '{"three":3}'] },
  { procedure: 'first-free-slot@1', values: ['{"who":"ann","slots":["9","10"]}', '{"who":"bob","slots":["9","11"]}'] },
];

/** Replaces an action by one on a key whose writes one procedure merges. Now and then the key is put or deleted. */
function merged({ kind, client }: ClientAction, samples: readonly MergeSamples[], random: Random): ClientAction {
  const drawn = random.below(samples.length);
  const { procedure, values } = samples[drawn] as MergeSamples;
  const key = `g${drawn}.${random.below(6)}`;
  const pick = (): string => pickOf(values, random);
  if (kind === 'get') return { kind, client, key };
  switch (random.below(12)) {
    case 0:
      return { kind: 'put', client, key, value: pick() };
    case 1:
      return { kind: 'delete', client, key };
    default: {
      const expects = (['anything', 'anything', 'absent', `=${pick()}`] as const)[random.below(4)] ?? 'anything';
      return { kind: 'merge', client, key, procedure, expects, value: pick() };
    }
  }
}

const READING_SAMPLES: readonly MergeSamples[] = [
  { procedure: 'if-there@1', values: ['one', 'two', 'three'], reads: 2 },
  { procedure: 'unless-there@1', values: ['one', 'two', 'three'], reads: 1 },
];

/**
 * Replaces an action by one on a few keys that depend on each other, and on some of the hot ones. Now and then one is
 * put or deleted.
 */
function readingOthers({ kind, client }: ClientAction, samples: readonly MergeSamples[], random: Random): ClientAction {
  const { procedure, values, reads = 0 } = pickOf(samples, random);
  const own = ['x0', 'x1', 'x2', 'x3', 'x4'];
  const key = pickOf(own, random);
  if (kind === 'get') return { kind, client, key };
  const value = pickOf(values, random);
  const dice = random.below(6);
  if (dice === 0) return { kind: 'put', client, key, value };
  if (dice === 1) return { kind: 'delete', client, key };
  const others = new Set<string>();
  while (others.size < reads) others.add(pickOf([...own, 'h0', 'n0', 'g0.0', 'b0'], random));
  return { kind: 'mergeReading', client, key, others: [...others], procedure, value };
}

/** Replaces an action by one on keys that are written and read several at a time, and now and then alone. */
function batched({ kind, client }: ClientAction, name: string, random: Random): ClientAction {
  const keys = ['b0', 'b1', 'b2', 'b3', 'b4'];
  const first = random.below(keys.length);
  const some = [...keys.slice(first), ...keys.slice(0, first)].slice(0, 2 + random.below(3));
  const [key] = some as [string];
  const isAlone = random.below(4) === 0;
  if (kind === 'get') return isAlone ? { kind: 'get', client, key } : { kind: 'getMany', client, keys: some };
  if (!isAlone) return { kind: 'batch', client, keys: some, value: name };
  return random.below(3) === 0 ? { kind: 'delete', client, key } : { kind: 'put', client, key, value: name };
}

/**
 * Replaces an action with one on a key that has read-modify-write operations. Some of these keys are counters, some are
 * append-only, some are grow-only sets, and some get all operations.
 */
function changed(
  { kind, client }: { readonly kind: string; readonly client: string },
  name: string,
  random: Random,
): ClientAction {
  const key = (['n', 'n', 'l', 'm', 's'][random.below(5)] as string) + random.below(3);
  if (kind === 'get') return { kind: 'get', client, key };
  if (key.startsWith('n')) return { kind: 'increment', client, key, by: 1 + random.below(9) };
  if (key.startsWith('l')) return { kind: 'append', client, key, value: `${name};` };
  if (key.startsWith('s')) return { kind: 'setAdd', client, key, member: `${random.below(200)}` };
  const member = `${random.below(4)}`;
  switch (random.below(8)) {
    case 0:
      return { kind: 'put', client, key, value: `${name}` };
    case 1:
      return { kind: 'delete', client, key };
    case 2:
      return { kind: 'putIfAbsent', client, key, value: `${random.below(100)}` };
    case 3:
      return { kind: 'append', client, key, value: member };
    case 4:
    case 5:
      return { kind: 'increment', client, key, by: random.below(9) - 4 };
    case 6:
      return { kind: 'setRemove', client, key, member };
    default:
      return { kind: 'setAdd', client, key, member };
  }
}

/** Draws a pause: mostly short, now and then long, `meanMs` on average. */
function draw(random: Random, meanMs: number): number {
  const scale = [1, 1, 2, 4][random.below(4)] as number;
  return 1 + random.below(scale * meanMs);
}
