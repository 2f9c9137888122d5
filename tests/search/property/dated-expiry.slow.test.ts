import { describe, expect, test } from 'vitest';
import { pickOf, seededRandom } from '../../../src/base/random.js';
import { compactLog } from '../../../src/kv/core/compaction/compact.js';
import { CORE_LIMITS } from '../../../src/kv/core/model/limits.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { dateOf, stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { logOver } from '../../kv/core/replicas.js';
import { searchLength } from '../../support/length.js';

/* Dates need not rise with stamps. Compaction must still give the value of a replay of all writes in stamp order. */

const SEEDS = searchLength('BARISTA_DATED_EXPIRY', 1_000, 30_000);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const ORIGINS = ['a#1', 'b#1', 'c#1'];
const order = stampOrder('higher');
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** Writes on one key in stamp order. Some have equal or adjacent accept times, which leave no room for an anchor. */
function drawWrites(random) {
  const last = new Map();
  let time = 100;
  const writes = Array.from({ length: 2 + random.below(9) }, (_, at) => {
    const origin = pickOf(ORIGINS, random);
    time = Math.max(time + pickOf([0, 1, 1, 2, 10, 30], random), (last.get(origin) ?? 0) + 1);
    last.set(origin, time);
    const date = pickOf([time, 1 + random.below(300), 1 + random.below(300)], random);
    const [value, expires] = [encoder.encode(`${(at + 1) * 10_000}`), date + 1 + random.below(100)];
    const increment = { kind: 'increment', by: 2 ** at };
    const operation = pickOf(
      [
        { kind: 'put', value, expires, ttlMs: 1 },
        { kind: 'put', value, expires, ttlMs: 1 },
        { kind: 'putIfAbsent', value, expires, ttlMs: 1 },
        pickOf([{ kind: 'put', value }, { kind: 'putIfAbsent', value }, { kind: 'delete' }], random),
        increment,
        increment,
        increment,
        { kind: 'append', bytes: encoder.encode(`${at}`) },
        { kind: pickOf(['setAdd', 'setRemove'], random), member: pickOf(['x', 'y'], random) },
      ],
      random,
    );
    const write = { origin, acceptTime: time, client: `c${at}`, clientTime: 1, key: 'k', operation };
    return date === time ? write : { ...write, date };
  });
  return writes.sort(order);
}

/** A random order in which the writes of each origin keep theirs. */
function shuffled(writes, random) {
  const runs = ORIGINS.map((origin) => writes.filter((write) => write.origin === origin));
  const next = () =>
    pickOf(
      runs.filter(({ length }) => length > 0),
      random,
    ).shift();
  return writes.map(next);
}

function replayed(writes) {
  const folding = kvMachine.begin(undefined);
  for (const write of writes.toSorted(order)) folding.apply(write.operation, dateOf(write));
  const value = folding.value();
  return value === undefined ? null : { value: decoder.decode(value), expires: folding.expires };
}

function nameOf({ origin, acceptTime, date, operation }) {
  const what = operation.by ?? operation.member ?? decoder.decode(operation.value ?? operation.bytes);
  return `${acceptTime}@${origin} dated ${date ?? acceptTime}: ${operation.kind} ${what} ${operation.expires ?? ''}`;
}

/** Delivers and compacts in random steps. Returns the steps up to a wrong value, or null. */
function play(seed, { isLate, drops }) {
  const random = seededRandom(seed);
  const rules = { machine: kvMachine, order, retryWindow: 3, mayJump: true, limits: CORE_LIMITS };
  const log = logOver(rules);
  const writes = drawWrites(random);
  const [coming, arrived, steps] = [isLate ? shuffled(writes, random) : writes, [], []];
  let droppedUpTo = 0;
  while (coming.length > 0 || log.storage.size > 0) {
    if (coming.length > 0 && random.below(2) === 0) {
      const write = coming.shift();
      arrived.push(write);
      log.insertAllReceived([write], { unrecorded: null });
      log.claim(new VersionVector([[write.origin, write.acceptTime]]));
      steps.push(nameOf(write));
    } else if (arrived.length > 0) {
      const complete = Math.min(...coming.map(({ acceptTime }) => acceptTime - 1));
      const upTo = Math.min(pickOf(arrived, random).acceptTime, isLate ? Number.POSITIVE_INFINITY : complete);
      const settled = Math.min(pickOf([0, upTo, upTo], random), complete);
      const expiredUpTo = drops ? random.below(400) : 0;
      droppedUpTo = Math.max(droppedUpTo, expiredUpTo);
      compactLog(log, { upTo, settled, waits: () => false, expiredUpTo });
      steps.push(`compact up to ${upTo}, settled ${settled}, drop up to ${expiredUpTo}`);
    }
    const [found, exact] = [log.read('k'), replayed(arrived)];
    const shown = found && { value: decoder.decode(found.value), expires: found.expires };
    const isDropped = shown === null && (exact?.expires ?? Number.POSITIVE_INFINITY) <= droppedUpTo;
    if (!isDropped && JSON.stringify(shown) !== JSON.stringify(exact))
      return [`seed ${seed}`, ...steps, `shows ${JSON.stringify(shown)}, and not ${JSON.stringify(exact)}`];
  }
  return null;
}

describe.each([
  ['in stamp order', false],
  ['late, within a trail', true],
])('writes with arbitrary dates that arrive %s', (_, isLate) => {
  test.each([
    ['have the same value whenever they are compacted', false],
    ['have that value or none, once an expired value was dropped', true],
  ])('%s', { timeout: 1_800_000 }, (_, drops) => {
    const seeds = Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at);
    const failures = seeds.map((seed) => play(seed, { isLate, drops })).filter((steps) => steps !== null);
    const shortest = failures.sort((a, b) => a.length - b.length).slice(0, 3);
    expect(failures.length, shortest.flat().join('\n')).toBe(0);
  });
});
