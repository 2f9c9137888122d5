import { Session as Inspector } from 'node:inspector';
import { afterAll, expect, test } from 'vitest';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { DEFAULT_GUARANTEES } from '../../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import type { LiveReplica } from '../../search/proof/store/live-replica.js';
import { Search } from '../../search/proof/store/search.js';
import type { WorldOptions } from '../../search/proof/store/world.js';

/*
 * The search treats replicas with equal fingerprints as one, so all state of the core must show in its fingerprint.
 * This reads the private fields of replicas through the debugger: two that reached one fingerprint by different paths
 * must have equal fields.
 */

/** Made from other fields when it is asked for. */
const DERIVED = new Set(['#view', '#inView', '#newest', '#viewName', '#madeFromSeen', '#madeFromRetired']);
/** What the storage holds is compared through its port. */
const NOT_OF_THE_CORE = new Set([
  '#storage',
  'storage',
  '#loaded',
  '#machine',
  'machine',
  '#order',
  'order',
  'rules',
  'terms',
]);
const UNUSED = new Set([
  // Read only to correct a hybrid clock. The search uses logical clocks.
  '#compactedElsewhere',
  // Matters only for stored milestones. No log of the search reaches the 4 kB of the first.
  '#currentAt',
  // Decides only the forms of merges, of devices' writes, of history and of puts under hybrid clocks. The search has none.
  'gate',
  // The last reading of the monotonic clock, which stands still in the search.
  '#at',
  // Decides only when the progress of the conflict index is stored.
  '#unsaved',
]);

const inspector = new Inspector();
inspector.connect();
afterAll(() => inspector.disconnect());

function post(method: string, parameters: object): Record<string, unknown> {
  let answer: object | undefined;
  inspector.post(method, parameters, (error: Error | null, result?: object) => {
    if (error !== null) throw error;
    answer = result;
  });
  if (answer === undefined) throw new Error(`${method} was not answered`);
  return answer as Record<string, unknown>;
}

const lent: { value?: unknown } = {};
Object.defineProperty(globalThis, '__lent', { value: lent, configurable: true });

/** The prototypes of objects without private fields. Each call to the debugger is slow. */
const PLAIN = new Set<unknown>([Object.prototype]);

/** The private fields of an object, by name. */
function privateFields(object: object): Map<string, unknown> {
  if (PLAIN.has(Object.getPrototypeOf(object))) return new Map();
  lent.value = object;
  const { result } = post('Runtime.evaluate', { expression: '__lent.value', objectGroup: 'dump' }) as {
    result: { objectId: string };
  };
  const { privateProperties = [] } = post('Runtime.getProperties', {
    objectId: result.objectId,
    ownProperties: true,
  }) as {
    privateProperties?: { name: string; value?: { objectId?: string; value?: unknown; type: string } }[];
  };
  const held = privateProperties.filter(({ value }) => value !== undefined);
  if (held.length === 0) PLAIN.add(Object.getPrototypeOf(object));
  post('Runtime.callFunctionOn', {
    functionDeclaration: 'function (...values) { __lent.value = values; }',
    objectId: result.objectId,
    arguments: held.map(({ value: { objectId, value, unserializableValue } }) => ({
      objectId,
      value,
      unserializableValue,
    })),
  });
  const fields = new Map(held.map(({ name }, i) => [name, lent.value[i]]));
  // The debugger keeps each object that it has shown alive.
  post('Runtime.releaseObjectGroup', { objectGroup: 'dump' });
  return fields;
}

/** All that an object holds, as a text. Parts that hold each other are written out once. */
function dump(value: unknown, met = new Set<object>()): string {
  if (typeof value === 'function') return 'function';
  if (typeof value !== 'object' || value === null) return String(value);
  if (value instanceof VersionVector) return `<${value}>`;
  if (value instanceof Map) return `{${[...value].map(([key, it]) => `${dump(key, met)}=${dump(it, met)}`).sort()}}`;
  if (value instanceof Set) return `{${[...value].map((it) => dump(it, met)).sort()}}`;
  if (Array.isArray(value)) return `[${value.map((it) => dump(it, met))}]`;
  if (met.has(value)) return 'met';
  met.add(value);
  const fields = [...Object.entries(value), ...privateFields(value)]
    .filter(([name]) => !DERIVED.has(name) && !NOT_OF_THE_CORE.has(name) && !UNUSED.has(name))
    .map(([name, field]) => `${name}:${dump(field, met)}`);
  return `{${fields.sort()}}`;
}

test('the debugger shows private fields', () => {
  class Holder {
    readonly #held: Map<string, number>;
    constructor(held: Map<string, number>) {
      this.#held = held;
    }
    get size(): number {
      return this.#held.size;
    }
  }
  expect(dump(new Holder(new Map([['a', 1]])))).toBe('{#held:{a=1}}');
});

interface Place {
  readonly received: VersionVector;
  readonly target: VersionVector | null;
}

/**
 * For transfers, the fingerprint merges what was received with `seen`, and omits it before there is a target, since
 * that is how it is used. This normalizes each transfer to that form.
 */
function dumpReplica(replica: Replica<KvOperation, Uint8Array>): string {
  const seen = replica.seen();
  for (const field of privateFields(privateFields(replica).get('#parts').transfers).values()) {
    const held = (field instanceof Map ? [...field.values()] : [field]) as (Partial<Place> | null)[];
    for (const place of held) {
      place?.received?.merge(seen);
      if (place?.target === null) for (const [origin] of seen.entries()) place.received?.forget(origin);
    }
  }
  return dump(replica);
}

type Scope = Parameters<Replica<KvOperation, Uint8Array>['fingerprint']>[0];

/**
 * Compares replicas that reached one fingerprint by two paths. Returns the number of pairs, and the first that differs.
 */
function compare(
  replicaCount: number,
  pairsMax: number,
  cut: ((fingerprint: string) => string) | null,
): { pairs: number; differing: string[] } {
  let uncut = '';
  class Cut extends Replica<KvOperation, Uint8Array> {
    override fingerprint(scope: Scope): string {
      uncut = super.fingerprint(scope);
      return (cut ?? String)(uncut);
    }
  }
  const opened: Cut[] = [];
  const put = { kind: 'put', key: 'k' } as const;
  const options: WorldOptions = {
    replicas: replicaCount,
    programs: [[put, put], [{ kind: 'delete', key: 'k' }]],
    guarantees: DEFAULT_GUARANTEES,
    // More than are ever had, so that each replica may still be restarted.
    faults: 99,
    faultKinds: ['cut', 'crash'],
    batch: 1,
    pulls: 2,
    reports: 0,
    lives: true,
    reduce: true,
    open: (config) => {
      const replica = new Cut(config);
      opened.push(replica);
      return replica;
    },
  };
  const search = new Search(options, {
    statesMax: 30_000,
    depthMax: 1_000,
    bytesMax: 1_000_000_000,
    violationsMax: 1,
  });
  while (!search.advance(1_000));
  const { replicas } = search.world;
  /** The replica that was opened last represents the live one. */
  const last = (): string => dumpReplica(opened.at(-1) as Cut);
  const merges = Array.from({ length: replicas.size }, (_, state) => state).flatMap((state) =>
    replicas.mergesOf(state).map((merge) => ({ ...merge, state })),
  );
  const stride = Math.ceil(merges.length / pairsMax);
  const looked = merges.filter((_, i) => i % stride === 0);
  const uncutOf = (replica: LiveReplica): string => {
    replica.fingerprint(true);
    return uncut;
  };
  for (const { state, input, next } of looked) {
    opened.length = 0;
    // Dumps are slow, so only the pairs that `cut` has merged are dumped.
    if (cut !== null) {
      const stepped = replicas.live(state);
      stepped.step(input);
      if (uncutOf(stepped) === uncutOf(replicas.live(next))) continue;
    }
    replicas.live(state).step(input);
    const one = last();
    replicas.live(next);
    const other = last();
    if (one !== other) return { pairs: looked.length, differing: [one, other] };
  }
  return { pairs: looked.length, differing: [] };
}

test('replicas with equal fingerprints are equal in all that they keep', { timeout: 900_000 }, () => {
  const { pairs, differing } = compare(3, 400, null);
  expect(differing).toEqual([]);
  expect(pairs).toBeGreaterThan(100);
});

const CLOCK = / clock \d+/;
const TRANSFERS = /cut .* latest/;
const REACHED = / reached [^|]*/;
const LIVES = /\| [^|]*$/;

// In small worlds, what was reached and the run numbers carry the same information as the clock and the transfers, so
// they are omitted with them.
test.each([
  ['the clock', [CLOCK, REACHED, LIVES]],
  ['the transfers', [TRANSFERS, REACHED, LIVES]],
  // Few pairs show it, of thousands.
  ['what was reached', [REACHED]],
  ['the lives of others', [LIVES]],
])('a fingerprint without %s would be noticed', { timeout: 900_000 }, (_part, parts) => {
  const cut = (fingerprint: string): string => parts.reduce((left, part) => left.replace(part, ''), fingerprint);
  expect(compare(2, 4_000, cut).differing).toHaveLength(2);
});
