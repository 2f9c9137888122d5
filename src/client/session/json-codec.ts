import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import { BaristaError } from '../../base/errors.js';
import { checkOptions, UNCHECKED, utf8 } from './arguments.js';
import type { ValueCodec } from './value-codec.js';

/** A value that JSON can hold. */
export type JsonValue =
  | string
  | number
  | boolean
  | null
  | readonly JsonValue[]
  | { readonly [name: string]: JsonValue };

export interface JsonOptions {
  /**
   * True: whole numbers beyond 2^53 are read as a `bigint`, exactly, and a `bigint` is written as a number. Default:
   * false. Such a number, which another program has written, is then rounded to the nearest JavaScript number, as
   * `JSON.parse` does.
   */
  readonly bigints?: boolean;
}

/**
 * Stores values as JSON. `isValue` checks each value that is read or written; without it the type is not checked. The
 * codec refuses values that JSON would silently lose, and says where they are: NaN and infinities, functions, symbols,
 * maps, sets, bytes, promises, errors, instances without properties, and undefined except as a property. For an object
 * with a `toJSON`, such as a Date, it stores the result of that method, and so reads a text: type it as a string.
 */
export function json<V = JsonValue>(
  isValue?: ((value: unknown) => value is V) | undefined,
  options: JsonOptions = {},
): ValueCodec<V> {
  if (isValue !== undefined && typeof isValue !== 'function') {
    throw new BaristaError(
      'ERR_OPTION',
      'json takes first a function that says what a value is, or undefined, and then its options',
    );
  }
  checkOptions(options, { bigints: true }, 'json');
  const bigints = options.bigints === true;
  const checked = (value: unknown): V => {
    if (isValue !== undefined && !isValue(value)) throw new TypeError('it is not what the codec takes');
    return value as V;
  };
  const codec: ValueCodec<V> = {
    name: 'json',
    encode: (value) => utf8.encode(textOf(checked(value), bigints)),
    decode: (bytes) => checked(bigints ? parsedExactly(utf8.decode(bytes)) : JSON.parse(utf8.decode(bytes))),
  };
  UNCHECKED.set(codec, isValue === undefined ? codec : json(undefined, options));
  return codec;
}

/** Reports a value that JSON would lose, and the object or array that contains it. */
class Loss extends TypeError {
  readonly holder: unknown;
  readonly key: string;

  constructor(message: string, holder: unknown, key: string) {
    super(message);
    this.holder = holder;
    this.key = key;
  }
}

function textOf(value: unknown, bigints: boolean): string {
  try {
    const text = JSON.stringify(value, bigints ? markBigints : refuseLossy);
    return bigints ? text.replaceAll(MARKED, '$1') : text;
  } catch (thrown) {
    if (thrown instanceof Loss) throw new TypeError(`${thrown.message}${placeOf(value, thrown)}`);
    if (thrown instanceof RangeError) throw new TypeError('it is nested too deeply', { cause: thrown });
    if (!(thrown instanceof TypeError && thrown.message.includes('circular'))) throw thrown;
    throw new TypeError('it holds itself, and JSON has no references', { cause: thrown });
  }
}

function refuseLossy(this: unknown, key: string, value: unknown): unknown {
  const loss = lossOf(value) ?? lossIn(this, key, value);
  if (loss !== null) throw new Loss(loss, this, key);
  return value;
}

/** Says what JSON would lose of a value, and what to give instead; null if nothing. */
function lossOf(value: unknown): string | null {
  switch (typeof value) {
    case 'number':
      return Number.isFinite(value) ? null : `JSON has no ${value}: give null, or a text`;
    case 'bigint':
      return 'JSON.parse rounds a bigint: give String(value), or take the codec json(undefined, { bigints: true })';
    case 'function':
    case 'symbol':
      return `JSON has no ${typeof value}: leave it out`;
    case 'object':
      return value === null || Array.isArray(value) || isPlain(value) ? null : lossOfInstance(value);
    default:
      return null;
  }
}

/** Says the same for values whose loss depends on the object or array that contains them. */
function lossIn(holder: unknown, key: string, value: unknown): string | null {
  if (value === undefined && (Array.isArray(holder) || key === '')) return 'JSON has no undefined: give null';
  if (value === null && types.isDate((holder as Readonly<Record<string, unknown>>)[key]))
    return 'it is an invalid Date';
  return null;
}

/** True for an object, of any realm, that consists of its properties alone. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

function lossOfInstance(value: object): string | null {
  if (types.isMap(value)) return 'JSON would make {} of a Map: give Object.fromEntries(map), or [...map]';
  if (types.isSet(value)) return 'JSON would make {} of a Set: give [...set]';
  if (types.isPromise(value)) return 'JSON would make {} of a Promise: await it first';
  if (types.isNativeError(value)) return 'JSON would lose the message of an Error: give that';
  if (ArrayBuffer.isView(value)) return 'JSON has no bytes: give Array.from(bytes), or take the codec binary';
  if (types.isBoxedPrimitive(value) || Object.keys(value).length > 0) return null;
  const name = value.constructor?.name || 'such an object';
  return `JSON would make {} of ${name}: give an object with properties, or a toJSON()`;
}

/** Says where in the value the loss is. Returns an empty string if it is the value itself. */
function placeOf(root: unknown, { holder, key }: Loss): string {
  const seen = new Set<unknown>();
  const left: (readonly [value: unknown, path: string])[] = [[root, '']];
  for (let next = left.pop(); next !== undefined; next = left.pop()) {
    const [value, path] = next;
    if (value === holder) return ` (at ${stepTo(path, holder, key)})`;
    if (typeof value !== 'object' || value === null || seen.has(value)) continue;
    seen.add(value);
    for (const [name, part] of Object.entries(value)) {
      if (typeof part === 'object' && part !== null) left.push([part, stepTo(path, value, name)]);
    }
  }
  return key === '' ? '' : ` (at ${JSON.stringify(key)})`;
}

function stepTo(path: string, holder: unknown, key: string): string {
  if (Array.isArray(holder)) return `${path}[${key}]`;
  if (!/^[\p{L}_$][\p{L}\d_$]*$/u.test(key)) return `${path}[${JSON.stringify(key)}]`;
  return path === '' ? key : `${path}.${key}`;
}

/** Marks the digits of a bigint while they are in a string. No other string begins with this random text. */
const MARK = `${randomUUID()}:`;

const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, 'g');

const LONG_NUMBER = /\d{16}/;

const TOKEN = /"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g;

function markBigints(this: unknown, key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? `${MARK}${value}` : refuseLossy.call(this, key, value);
}

function parsedExactly(text: string): unknown {
  if (!LONG_NUMBER.test(text)) return JSON.parse(text);
  const marked = text.replace(TOKEN, (token) =>
    /^-?\d{16,}$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${MARK}${token}"` : token,
  );
  return JSON.parse(marked, (_key, value: unknown) =>
    typeof value === 'string' && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value,
  );
}
