import { EDITION } from '../../../src/base/release.js';
import { WireType } from '../../../src/base/thrift-types.js';
import type { Shape } from '../../../src/rpc/codec.js';
import { METHODS } from '../../../src/rpc/services.js';
import { bytesOf, frame, message } from '../../rpc/wire.js';
import { TARGET_ID, TERMS } from './target.js';

/* Hand-encoded wire values, including ones that no codec of ours would write. */

export interface Value {
  readonly type: number;
  readonly bytes: Uint8Array;
}

/** By field id, in the order in which they are written. */
export type Fields = Readonly<Record<number, Value>>;

const single = (byte: number): Buffer => Buffer.from([byte]);

export const bool = (byte: number | boolean): Value => ({ type: WireType.bool, bytes: single(Number(byte)) });
export const i32 = (value: number): Value => ({ type: WireType.i32, bytes: bytesOf.i32(value) });
export const i64 = (value: number | bigint): Value => ({ type: WireType.i64, bytes: bytesOf.i64(BigInt(value)) });
export const text = (value: Uint8Array | string, length = Buffer.from(value).length): Value => ({
  type: WireType.string,
  bytes: bytesOf.string(value, length),
});

export function list(type: number, elements: readonly Value[], size = elements.length): Value {
  const bytes = bytesOf.list(type, size, Buffer.concat(elements.map((element) => element.bytes)));
  return { type: WireType.list, bytes };
}

export function struct(fields: Fields): Value {
  const parts = Object.entries(fields).map(([id, { type, bytes }]) => bytesOf.field(type, Number(id), bytes));
  return { type: WireType.struct, bytes: Buffer.concat([...parts, bytesOf.stop]) };
}

/** The struct with other bytes before its end. */
export function structWith(fields: Fields, ...extra: readonly Uint8Array[]): Value {
  const { type, bytes } = struct(fields);
  return { type, bytes: Buffer.concat([bytes.subarray(0, -1), ...extra, bytesOf.stop]) };
}

export const origin = (id: string | Uint8Array, incarnation: number | bigint = 1): Value =>
  struct({ 1: text(id), 2: i64(incarnation) });
export const entry = (id: string | Uint8Array, time: number | bigint, incarnation: number | bigint = 1): Value =>
  struct({ 1: origin(id, incarnation), 2: i64(time) });
export const vector = (...entries: readonly Value[]): Value => list(WireType.struct, entries);
export const stamp = (id: string | Uint8Array, time: number | bigint): Value => struct({ 1: i64(time), 2: origin(id) });

/** The cluster settings of the target, as fields. */
export const TERMS_FIELDS: Fields = {
  1: i32(TERMS.protocol),
  2: text(TERMS.cluster),
  3: i32(1),
  4: i32(2),
  5: i64(TERMS.retryWindowMs),
};

export type MethodName = keyof typeof METHODS;
const CHANGE: Fields = {
  1: text('c'),
  2: i64(1),
  3: i64(1),
  4: i32(1),
  5: list(WireType.struct, [struct({ 4: struct({ 1: text('/a'), 2: i64(1) }) })]),
  6: i32(1),
  7: i64(0),
  8: text('u'),
};

export const METHOD_NAMES = Object.keys(METHODS) as readonly MethodName[];

const SAMPLE_BATCH = struct({
  1: origin('stranger'),
  2: bool(false),
  3: struct({ 1: i32(1), 2: text(Uint8Array.of(1, 0)) }),
  4: vector(entry('stranger', 0)),
  5: bool(false),
  6: struct({ 1: i64(0), 2: i64(0), 3: i64(0), 4: i32(1) }),
});

/** A request of each method with every field set. None of them is sent as it is. */
export const REQUESTS: Readonly<Record<MethodName, Fields>> = {
  put: { 1: text('c'), 2: i64(1), 3: text('k'), 4: text('v'), 5: i64(1), 6: vector(entry('nobody', 1)) },
  remove: { 1: text('c'), 2: i64(1), 3: text('k'), 4: i64(1), 5: vector(entry('nobody', 1)) },
  write: {
    1: text('c'),
    2: i64(1),
    3: text('k'),
    4: struct({ 3: struct({ 1: i64(1) }) }),
    5: i64(1),
    6: vector(entry('nobody', 1)),
    7: i64(1),
  },
  batch: {
    1: text('c'),
    2: i64(1),
    3: list(WireType.struct, [struct({ 1: text('k'), 2: struct({ 3: struct({ 1: i64(1) }) }) })]),
    4: i64(1),
    5: vector(entry('nobody', 1)),
    6: i64(1),
  },
  checkedBatch: {
    1: struct({
      1: text('c'),
      2: i64(1),
      3: list(WireType.struct, [struct({ 1: text('k'), 2: struct({ 3: struct({ 1: i64(1) }) }) })]),
      5: vector(entry('nobody', 1)),
    }),
    2: list(WireType.struct, [struct({ 1: text('k'), 2: text('v') })]),
  },
  get: { 1: text('k'), 2: vector(entry('nobody', 1)), 3: i64(1) },
  getMany: { 1: list(WireType.string, [text('k')]), 2: vector(entry('nobody', 1)), 3: i64(1) },
  scan: {
    1: text('a'),
    2: text('z'),
    3: bool(true),
    4: text('k'),
    5: i32(1),
    6: bool(false),
    7: i64(1),
    8: vector(entry('nobody', 1)),
    9: i64(1),
    10: bool(false),
  },
  holds: { 1: vector(entry('nobody', 1)), 2: i32(1) },
  writeState: { 1: stamp('nobody', 1), 2: i32(1), 3: bool(true), 4: i32(1) },
  watch: {
    1: text('k'),
    2: struct({ 2: stamp('nobody', 1) }),
    3: vector(entry('nobody', 1)),
    4: i32(1),
    5: i32(1),
    6: text('w'),
  },
  conflicts: { 1: text('k'), 2: struct({ 3: stamp('nobody', 1) }), 3: vector(entry('nobody', 1)), 4: i32(1) },
  history: { 1: text('k'), 2: stamp('nobody', 1), 3: stamp('nobody', 1), 4: i32(1), 5: vector(entry('nobody', 1)) },
  pull: {
    1: struct(TERMS_FIELDS),
    2: origin('stranger'),
    3: text(TARGET_ID),
    4: vector(entry('stranger', 0)),
    5: struct({ 1: vector(entry('stranger', 0)), 2: vector(entry('stranger', 0)) }),
    6: struct({ 1: i64(1), 2: text('k') }),
    7: bool(true),
    8: i64(1),
    9: i64(1),
    10: i32(10),
    11: i32(10_000),
    12: bool(false),
    13: bool(true),
    14: i32(1),
    15: i32(EDITION),
    16: bool(false),
    17: i64(1),
    18: struct({ 1: text('k'), 2: i32(1) }),
    19: bool(false),
    20: vector(entry('stranger', 0)),
    25: bool(true),
    39: bool(false),
    40: struct({ 1: i64(0), 2: i64(0), 3: list(WireType.struct, []) }),
  },
  news: {
    1: struct(TERMS_FIELDS),
    2: origin('stranger'),
    3: text(TARGET_ID),
    4: vector(entry('stranger', 1)),
    5: list(WireType.string, [text('nobody')]),
    6: list(WireType.struct, [struct({ 1: i64(1), 2: vector(entry('nobody', 1)) })]),
    7: list(WireType.struct, [struct({ 1: i64(1), 2: origin('nobody'), 3: vector() })]),
    8: i32(1),
    9: bool(false),
    10: bool(false),
  },
  status: {},
  link: { 1: text('stranger'), 2: text('127.0.0.1'), 3: i32(1), 4: i64(1), 5: i32(1), 8: bool(true) },
  unlink: { 1: text('stranger') },
  throttle: { 1: text('stranger'), 2: i64(5_000), 3: bool(false) },
  retire: { 1: text('stranger') },
  authenticate: { 1: text('no token') },
  stabilize: {
    1: list(WireType.string, [text('stranger')]),
    2: i32(1),
    3: bool(false),
    4: bool(false),
    5: bool(false),
  },
  store: { 1: text('key 1'), 2: i32(1) },
  log: { 1: stamp('stranger', 1), 2: i32(1) },
  digest: { 1: text('a'), 2: text('z'), 3: list(WireType.string, [text('k')]), 4: i32(1), 5: i64(1), 6: bool(true) },
  writeAttachment: {
    1: text('k'),
    2: text('0'.repeat(32)),
    3: struct({ 1: text('0'.repeat(64)), 2: i32(9) }),
    4: i32(1),
    5: text('v'),
    6: origin('stranger'),
  },
  readAttachment: {
    1: struct({ 1: text('k'), 2: text('0'.repeat(64)), 3: i32(9) }),
    2: i32(1),
    3: i32(1),
    4: bool(false),
    5: origin('stranger'),
  },
  missingAttachments: { 1: i32(1), 2: origin('stranger') },
  checkAttachments: { 1: text('k') },
  getAsOf: { 1: text('k'), 2: i64(1), 3: vector(entry('nobody', 1)) },
  undo: { 1: text('k'), 2: i64(1), 3: i64(2), 4: text('ben'), 5: bool(true), 6: text('k') },
  keepHistory: { 1: text('k'), 2: i64(0) },
  recordBackup: { 1: i64(5) },
  confirmDrop: {
    1: list(WireType.struct, [struct({ 1: text('k'), 2: text('1@a#1'), 3: text('v') })]),
    2: bool(false),
    3: i64(1),
  },
  remains: {
    1: list(WireType.string, [text('k')]),
    2: text('k'),
    3: text('k'),
    4: bool(false),
    5: i64(1),
    6: bool(false),
    7: bool(false),
  },
  inspect: { 1: text('stranger'), 2: struct({ 1: i32(1), 2: text('x') }), 3: i32(1) },
  nextInspection: { 1: text('stranger'), 2: i32(1), 3: i64(1), 4: text('x'), 5: bool(true) },
  exportBatch: {
    1: vector(entry('stranger', 0)),
    2: struct({ 1: vector(entry('stranger', 0)), 2: vector(entry('stranger', 0)) }),
    3: struct({ 1: i64(1), 2: text('k') }),
    4: i32(10),
    5: i32(10_000),
    6: bool(true),
  },
  beginImport: {
    1: struct(TERMS_FIELDS),
    2: origin('stranger'),
    3: vector(entry('nobody', 1)),
    4: vector(entry('nobody', 1)),
    5: bool(false),
    6: struct({ 1: vector(entry('nobody', 1)), 2: i64(1), 3: SAMPLE_BATCH }),
  },
  importBatch: {
    1: i64(2 ** 40),
    2: SAMPLE_BATCH,
    3: struct({ 1: text('ERR_BUNDLE'), 2: text('what'), 3: text('why') }),
    4: i64(1),
  },
  fleet: {},
  shutdown: {},
  change: CHANGE,
  changeMany: { 1: list(WireType.struct, [struct(CHANGE)]), 2: i32(1) },
  openSession: { 1: text('c'), 2: i64(1), 3: i64(1), 4: i32(1), 5: i32(1), 6: i64(0), 7: text('u') },
  endSession: { 1: text('c'), 2: i32(1), 3: text('u') },
  keepSession: { 1: text('c'), 2: i32(1), 3: text('u') },
  readNode: { 1: i32(1), 2: text('/a'), 3: i32(1), 4: i32(1), 5: bool(true), 6: text('a'), 7: i32(1), 8: bool(true) },
  watchNodes: { 1: i32(1), 2: text('/a'), 3: bool(true), 4: i64(1), 5: i32(1), 6: i32(0), 7: bool(true) },
  groupState: {},
  found: { 1: text('g'), 2: text('id'), 3: i64(1), 4: list(WireType.struct, []), 5: i32(1) },
  changeMembers: { 1: list(WireType.struct, []) },
  tell: {
    1: text('id'),
    2: i64(1),
    3: i64(1),
    4: text(''),
    5: struct({ 1: i32(2), 2: list(WireType.struct, []), 3: list(WireType.i64, []) }),
    6: i64(1),
    7: list(WireType.string, [text('former')]),
  },
  confirm: {},
  sql: {
    1: text('shop'),
    2: i32(1),
    3: text('select 1'),
    4: list(WireType.struct, [struct({ 2: struct({ 2: i64(1) }) })]),
    5: text('c'),
    6: i64(1),
    7: i64(1),
    8: i64(1),
    9: i32(1),
    10: i32(1),
    11: i64(1),
    12: bool(true),
    13: bool(false),
    14: bool(true),
    15: i64(0),
    16: struct({ 1: text('s'), 2: i64(1), 3: text('0') }),
    17: i64(0),
    18: text('u'),
  },
  copySql: { 1: text('shop'), 2: i64(1), 3: i64(1) },
  sqlDatabases: { 1: text('s'), 2: i32(1) },
  handOver: { 1: i64(1) },
  controlPostgres: { 1: i32(1), 2: i64(1) },
  rescue: { 1: text('id'), 2: text('next'), 3: i64(0) },
  leave: { 1: text('id') },
  fence: { 1: text('id'), 2: i64(1), 3: list(WireType.string, []) },
  resume: { 1: text('id'), 2: text('next'), 3: i64(1), 4: list(WireType.struct, []), 5: i64(0), 6: bool(false) },
  backup: { 1: text('shop'), 2: i64(0), 3: i64(0), 4: bool(false), 5: bool(false), 6: bool(false) },
};

/** What barista.thrift says of the method's request. */
export function shapeOf(method: MethodName): Shape & { readonly kind: 'struct' | 'union' } {
  const { shape } = METHODS[method].arguments;
  const request = 'fields' in shape ? shape.fields[0]?.shape : undefined;
  if (request === undefined || !('fields' in request)) throw new Error(`${method} takes no struct`);
  return request;
}

/** What the method is called on the wire. */
export function callNameOf(method: MethodName): string {
  const { service, name } = METHODS[method];
  return `${service}:${name}`;
}

/** A call whose arguments are these bytes. */
export function rawCall(method: MethodName, body: Uint8Array, type?: number): Buffer {
  return frame(message(callNameOf(method), body, 1, type));
}

/** A call with this request. */
export function call(method: MethodName, request: Value): Buffer {
  return rawCall(method, struct({ 1: request }).bytes);
}

/** A call with the method's request, but for these fields; null takes one away. */
export function callWith(method: MethodName, changes: Readonly<Record<number, Value | null>>): Buffer {
  const fields = Object.entries({ ...REQUESTS[method], ...changes }).filter(([, value]) => value !== null);
  return call(method, struct(Object.fromEntries(fields) as Fields));
}
