import * as fc from 'fast-check';
import { argumentsOf, commandNamed, restAt } from '../../../master/commands/commands.js';
import { lexLine } from '../../../master/parsing/script.js';
import { TTL_MS_MAX } from '../../../src/base/limits.js';
import { GUARANTEES } from '../../../src/kv/core/sessions/session.js';
import type { Action, DiskFault } from '../../../src/lab/sim/actions.js';
import { GROUP_ORDERS, type Plan } from '../../../src/lab/sim/plan.js';
import { withoutUnknownIds } from '../../../src/lab/sim/plan-names.js';
import { PlanScript } from '../../../src/lab/sim/script.js';

/** A plan of two replicas and a client in which nothing happens. */
export const QUIET: Plan = {
  seed: 1,
  replicas: ['1', '2'],
  clients: [{ id: 'c1', guarantees: [] }],
  tieBreak: 'higher',
  clock: 'hybrid',
  retryWindowMs: 600_000,
  history: 'pruned',
  antiEntropyMs: 250,
  compactMs: 10_000,
  maxDriftMs: null,
  limits: 'usual',
  group: 'none',
  sql: 'off',
  durationMs: 60_000,
  actions: [],
};

const ms = fc.nat(10_000_000);
const chance = fc.double({ min: 0, max: 1, noNaN: true }).map(Math.abs);
const id = fc
  .string({ unit: 'grapheme', minLength: 1, maxLength: 8 })
  // biome-ignore lint/suspicious/noControlCharactersInRegex: ids hold none
  .filter((text) => !/[\u0000-\u001f\u007f-\u009f]/.test(text));
const key = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 8 });
const keys = fc.uniqueArray(
  key.filter((text) => !text.includes(',')),
  { minLength: 1, maxLength: 4 },
);
const value = fc.string({ unit: 'grapheme', maxLength: 20 });
const ttlMs = fc.integer({ min: 1, max: TTL_MS_MAX });

const diskFault: fc.Arbitrary<DiskFault> = fc.oneof(
  fc.record({
    kind: fc.constant('fail' as const),
    call: fc.constantFrom('append', 'sync', 'commit'),
    nth: fc.integer({ min: 1, max: 100 }),
    lasting: fc.boolean(),
  }),
  fc.record({
    kind: fc.constantFrom('power' as const, 'flip' as const),
    nth: fc.integer({ min: 1, max: 1_000_000_000 }),
  }),
  fc.record({ kind: fc.constantFrom('full' as const, 'mend' as const) }),
  fc.record({ kind: fc.constant('slow' as const), delayMs: ms }),
);

function actions(clients: readonly string[], replicas: readonly string[]): fc.Arbitrary<Action> {
  const client = fc.constantFrom(...clients);
  const replica = fc.constantFrom(...replicas);
  const ends = { from: replica, to: replica };
  const kind = <const K extends Action['kind']>(...kinds: readonly K[]): fc.Arbitrary<K> => fc.constantFrom(...kinds);
  const path = fc.constantFrom('/a', '/a/b c', '/"');
  const version = fc.option(fc.nat(9));
  const mode = fc.constantFrom('current' as const, 'here' as const);
  const how = fc.constantFrom('lasting' as const, 'ephemeral' as const, 'numbered' as const);
  return fc.oneof(
    fc.record({ kind: kind('agreedPut'), client, key, version, value }),
    fc.record({ kind: kind('agreedGet', 'agreedKeys'), client, key, mode }),
    fc.record({ kind: kind('agreedBatch'), client, keys, value }),
    fc.record({ kind: kind('treeCreate'), client, path, how, value }),
    fc.record({ kind: kind('treeSet'), client, path, version, value }),
    fc.record({ kind: kind('treeList'), client, path, mode }),
    fc.record({ kind: kind('treeRemove', 'watchTree'), client, path }),
    fc.record({ kind: kind('openSession'), client, timeoutMs: fc.integer({ min: 1, max: 9_999 }) }),
    fc.record({ kind: kind('endSession'), client }),
    fc.record({
      kind: kind('sqlAdd'),
      client,
      list: key,
      how: fc.constantFrom('always' as const, 'even'),
      bytes: fc.nat(9),
    }),
    fc.record({
      kind: kind('sqlMove'),
      client,
      list: key,
      other: key,
      how: fc.constant('commit' as const),
      pauseMs: ms,
    }),
    fc.record({ kind: kind('sqlSee'), client, mode }),
    fc.record({ kind: kind('sqlTidy'), client, how: fc.constant('vacuum' as const) }),
    fc.record({ kind: kind('member'), replica, part: fc.constantFrom('voter' as const, 'none' as const) }),
    fc.record({ kind: kind('lead'), replica }),
    fc.record({ kind: kind('put'), client, key, value }),
    fc.record({ kind: kind('putFor', 'putIfAbsentFor'), client, key, ttlMs, value }),
    fc.record({ kind: kind('batchFor'), client, keys, ttlMs, value }),
    fc.record({ kind: kind('mergeReading'), client, key, others: keys, procedure: fc.constant('if-there@1'), value }),
    fc.record({ kind: kind('delete', 'get'), client, key }),
    fc.record({ kind: kind('roam'), client, replica }),
    fc.record({ kind: kind('cut', 'mend', 'meet'), ...ends }),
    fc.record({ kind: kind('horizon'), replica, ms: fc.option(fc.integer({ min: 1, max: 100_000 })) }),
    fc.record({ kind: kind('clog'), ...ends, forMs: ms }),
    fc.record({ kind: kind('silence'), ...ends }),
    fc.record({ kind: kind('narrow'), ...ends, bytes: fc.integer({ min: 1, max: 2_000 }), forMs: ms }),
    fc.record({ kind: kind('pace'), ...ends, bytesPerSecond: fc.nat(1_000_000), delayMs: ms }),
    fc.record({ kind: kind('sleep'), who: fc.oneof(client, replica), forMs: ms }),
    fc.record({ kind: kind('mute', 'clone', 'twin', 'lie', 'misstart'), replica, forMs: ms }),
    fc.record({
      kind: kind('weather'),
      weather: fc.record({ loss: chance, duplication: chance, reordering: chance, delayMs: fc.tuple(ms, ms) }),
    }),
    fc.record({ kind: kind('crash'), replica, how: fc.constantFrom('kill' as const, 'power' as const) }),
    fc.record({
      kind: kind(
        'start',
        'pause',
        'resume',
        'wipe',
        'backup',
        'restore',
        'revert',
        'keepClock',
        'join',
        'move',
        'hide',
        'unhide',
      ),
      replica,
    }),
    fc.record({ kind: kind('disk'), replica, fault: diskFault }),
    fc.record({ kind: kind('clock'), replica, skewMs: fc.integer() }),
    fc.record({ kind: kind('retire'), replica, at: replica }),
    fc.record({ kind: kind('version'), replica, protocol: fc.nat(9) }),
  );
}

/** Any plan that names only existing replicas and clients. */
export const anyPlan: fc.Arbitrary<Plan> = fc
  .uniqueArray(id, { minLength: 3, maxLength: 8 })
  .chain(([first = '', second = '', ...others]) => {
    const clients = [second, ...others.slice(2)];
    const replicas = [first, ...others.slice(0, 2)];
    const planned = fc.record({ at: ms, action: actions(clients, replicas) });
    const client = (of: string) =>
      fc.record(
        { id: fc.constant(of), guarantees: fc.subarray([...GUARANTEES]), tries: fc.integer({ min: 1, max: 9 }) },
        { requiredKeys: ['id', 'guarantees'] },
      );
    return fc.record(
      {
        seed: fc.nat(),
        // The last may join.
        replicas: fc.constantFrom(replicas, replicas.slice(0, Math.max(1, replicas.length - 1))),
        clients: fc.tuple(...clients.map(client)),
        links: fc.array(fc.tuple(fc.constantFrom(...replicas), fc.constantFrom(...replicas)), { maxLength: 3 }),
        tieBreak: fc.constantFrom('higher' as const, 'lower' as const),
        clock: fc.constantFrom('logical' as const, 'hybrid' as const),
        retryWindowMs: ms,
        history: fc.constantFrom('pruned' as const, 'whole' as const),
        antiEntropyMs: fc.integer({ min: 1, max: 100_000 }),
        compactMs: fc.integer({ min: 1, max: 100_000 }),
        maxDriftMs: fc.option(ms),
        limits: fc.constantFrom('usual' as const, 'small' as const),
        group: fc.constantFrom('none' as const, ...GROUP_ORDERS),
        sql: fc.constantFrom('off' as const, 'on' as const),
        durationMs: ms,
        actions: fc.array(planned, { maxLength: 30 }).map((all) => all.toSorted((a, b) => a.at - b.at)),
      },
      { noNullPrototype: true, requiredKeys: REQUIRED },
    );
  })
  .map(withoutUnknownIds);

const REQUIRED = Object.keys(QUIET) as (keyof typeof QUIET)[];

/** Reads lines as the master does. */
export function readPlan(lines: readonly string[]): Plan {
  const script = new PlanScript();
  for (const line of lines) {
    const [name = '', ...words] = lexLine(line, restAt);
    if (name === '') continue;
    argumentsOf(commandNamed(name), [name, ...words]);
    const [at = '', ...action] = words;
    if (name === 'simulate') script.set(words);
    else if (name === 'at') script.add(at, action);
  }
  return script.plan();
}
