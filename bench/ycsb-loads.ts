import { seededRandom } from '../src/base/random.js';
import type { Session } from '../src/client/library.js';
import { type Round, roundOf } from './cpu.js';
import { inFlight, keyOf } from './load.js';

/* YCSB's workloads A, B and F, and counters, on any key-value store. */

const RECORDS = 10_000;
export const RECORD_BYTES = 1_000;
const ZIPF_EXPONENT = 0.99;
export const WORKERS = 64;

export interface Store {
  get(key: string): Promise<unknown>;
  put(key: string, value: string): Promise<unknown>;
  increment(key: string): Promise<unknown>;
}

/** One request. `dice` is from 0 to 99. */
type Workload = (store: Store, key: string, dice: number) => Promise<unknown>;

const random = seededRandom(1);
const record = (): string => String(random.below(2 ** 32)).padEnd(RECORD_BYTES, 'x');

export const WORKLOADS = {
  A: (store, key, dice) => (dice < 50 ? store.get(key) : store.put(key, record())),
  B: (store, key, dice) => (dice < 95 ? store.get(key) : store.put(key, record())),
  F: (store, key, dice) => (dice < 50 ? store.get(key) : store.get(key).then(() => store.put(key, record()))),
  counters: (store, key) => store.increment(`n${key}`),
} satisfies Record<string, Workload>;

/** Each key as often as its Zipfian weight, so that a uniform pick has that distribution. */
const KEYS = Array.from({ length: RECORDS }, (_, rank) => {
  // The popular keys are spread over the key space.
  const key = keyOf((rank * 7_919) % RECORDS);
  return new Array<string>(Math.round(4 * (RECORDS / (rank + 1)) ** ZIPF_EXPONENT)).fill(key);
}).flat();

export interface Measured extends Round {
  readonly p99Ms: number;
}

export async function run(workload: Workload, storeOf: (worker: number) => Store, ms: number): Promise<Measured> {
  const latencies: number[] = [];
  const round = await roundOf(async () => {
    const end = performance.now() + ms;
    await inFlight(WORKERS, WORKERS, async (worker) => {
      for (let start = performance.now(); start < end; start = performance.now()) {
        await workload(storeOf(worker), KEYS[random.below(KEYS.length)] as string, random.below(100));
        latencies.push(performance.now() - start);
      }
    });
    return latencies.length;
  });
  return { ...round, p99Ms: Float64Array.from(latencies).sort()[Math.floor(0.99 * latencies.length)] as number };
}

export function load(store: Store): Promise<void> {
  return inFlight(RECORDS, WORKERS, (i) => store.put(keyOf(i), record()));
}

export function storeOver(session: Session): Store {
  return {
    get: (key) => session.get(key),
    put: (key, value) => session.put(key, value),
    increment: (key) => session.increment(key, 1),
  };
}
