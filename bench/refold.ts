import { type ClientId, originOf, type ReplicaId } from '../src/base/ids.js';
import { foldHistory } from '../src/kv/core/keys/key-history.js';
import { WriteLog } from '../src/kv/core/log/write-log.js';
import { stampOrder } from '../src/kv/core/model/write.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../src/kv/machine/kv.js';
import { MemoryStorage } from '../src/kv/storage/memory.js';
import { median, type Row, report } from './measure.js';

/*
 * One key with a long history of merges receives late writes, ordered a hundred positions before the end or in the
 * middle. The key is read after each, which re-executes all later merges. The baseline folds the whole history without
 * any cache. This runs in memory without a network, so it measures only evaluation.
 *
 * It also measures dependencies across keys: ten orders per table that apply if the table exists, each with a receipt.
 * A late write removes one table, and its dependents are read. The baseline folds everything.
 */

const SIZES = [1_000, 10_000, 100_000];
const LATE = 50;
const FOLDS = 5;
const NEAR_END = 100;
const RULES = { order: stampOrder('higher'), machine: kvMachine, retryWindow: 0 };
const KEY = 'room';
const SELF = originOf('a' as ReplicaId, 1);

/** A bid that is rarely the highest, so most merges only read. */
function bid(i: number): KvOperation {
  const value = new TextEncoder().encode(`${(i * 7_919) % 1_000}`);
  return { kind: 'merge', procedure: 'highest@1', value, expects: null };
}

interface Measured {
  readonly nearEnd: number;
  readonly inTheMiddle: number;
  readonly whole: number;
}

function measured(size: number): Measured {
  const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  const log = new WriteLog(storage, RULES);
  // Every other accept time is left for late writes.
  for (let i = 1; i <= size; i++) {
    const client = `c${i % 8}` as ClientId;
    log.accept([{ origin: SELF, acceptTime: 2 * i, client, clientTime: i, key: KEY, operation: bid(i) }], 0);
  }
  log.read(KEY);
  let late = 0;
  const comesLate = (place: number): number => {
    const [origin, client] = [originOf(`late-${late}` as ReplicaId, 1), `late-${late}` as ClientId];
    late += 1;
    const began = performance.now();
    log.insertAllReceived([
      { origin, acceptTime: 2 * place + 1, client, clientTime: 1, key: KEY, operation: bid(late) },
    ]);
    log.read(KEY);
    return performance.now() - began;
  };
  const some = (place: number): number => median(Array.from({ length: LATE }, (_, i) => comesLate(place + (i % 7))));
  const nearEnd = some(size - NEAR_END);
  const inTheMiddle = some(size >> 1);
  const folds = Array.from({ length: FOLDS }, () => {
    const began = performance.now();
    foldHistory(storage.base(KEY), storage.history(KEY), RULES);
    return performance.now() - began;
  });
  return { nearEnd, inTheMiddle, whole: median(folds) };
}

const PER_TABLE = 10;

/** A merge that writes its value if another key exists. */
function resting(on: string): KvOperation {
  return { kind: 'merge', procedure: 'if-there@1', value: new TextEncoder().encode('v'), expects: null, reads: [on] };
}

/** Times a late write to one table with reads of its dependents, and reads of all keys with a cold cache. */
function measuredAcross(orders: number): { readonly late: number; readonly whole: number } {
  const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  const open = () => new WriteLog(storage, RULES, { isWhole: true });
  const log = open();
  const tables = orders / PER_TABLE;
  let time = 0;
  const write = (key: string, operation: KvOperation): void => {
    time += 2;
    log.accept([{ origin: SELF, acceptTime: time, client: 'ana' as ClientId, clientTime: time, key, operation }], 0);
  };
  for (let i = 0; i < tables; i++) write(`table-${i}`, { kind: 'put', value: new TextEncoder().encode('v') });
  const opened = time;
  for (let i = 0; i < orders; i++) write(`order-${i}`, resting(`table-${i % tables}`));
  for (let i = 0; i < orders; i++) write(`receipt-${i}`, resting(`order-${i}`));
  const readAll = (of: WriteLog<KvOperation, Uint8Array>, table: number | null): void => {
    for (let i = table ?? 0; i < orders; i += table === null ? 1 : tables) {
      of.read(`order-${i}`);
      of.read(`receipt-${i}`);
    }
  };
  readAll(log, null);
  const late = Array.from({ length: LATE }, (_, i) => {
    const [origin, client] = [originOf(`late-${i}` as ReplicaId, 1), `late-${i}` as ClientId];
    const began = performance.now();
    log.insertAllReceived([
      {
        origin,
        acceptTime: opened + 1,
        client,
        clientTime: 1,
        key: `table-${i}`,
        operation: { kind: 'delete' },
      },
    ]);
    readAll(log, i);
    return performance.now() - began;
  });
  const folds = Array.from({ length: FOLDS }, () => {
    const fresh = open();
    const began = performance.now();
    readAll(fresh, null);
    return performance.now() - began;
  });
  return { late: median(late), whole: median(folds) };
}

const shown = (ms: number): string => `${(1_000 * ms).toFixed(0)} µs`;
const rows = SIZES.flatMap((size): Row[] => {
  const { nearEnd, inTheMiddle, whole } = measured(size);
  const row = (where: string, ms: number): Row => ({
    measure: `a late merge ${where} of ${size.toLocaleString('en')}, and a read`,
    barista: shown(ms),
    beside: `the whole fold ${shown(whole)}`,
    ratio: (ms / whole).toFixed(3),
  });
  return [row('a hundred before the end', nearEnd), row('in the middle', inTheMiddle)];
});
for (const orders of SIZES) {
  const { late, whole } = measuredAcross(orders);
  rows.push({
    measure: `a late write that ten of ${orders.toLocaleString('en')} orders read, and ten receipts these; all twenty read`,
    barista: shown(late),
    beside: `all folded ${shown(whole)}`,
    ratio: (late / whole).toFixed(4),
  });
}
report('refold', rows);
