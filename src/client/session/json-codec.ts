import { BaristaError } from '../../base/errors.js';
import { checkOptions } from './call-options.js';
import { JSON_TRAITS, type JsonTraits, utf8 } from './codecs.js';
import { classOf } from './kind-name.js';
import { checkPatch, outputOf, type Schema, type SchemaWithInput } from './schema.js';
import type { ValueCodec } from './value-codec.js';

/** A value that JSON can represent. */
export type JsonValue =
  string | number | boolean | null | readonly JsonValue[] | { readonly [name: string]: JsonValue };

export interface JsonOptions {
  /**
   * If true, integers beyond 2^53 are read exactly as a `bigint`, and a `bigint` is written as a JSON number. Otherwise
   * such an integer, written by another program, is rounded as by `JSON.parse`. Default: false.
   */
  readonly bigints?: boolean;
}

/**
 * Stores values as JSON. A schema or type guard validates each value that is read or written; without one the type is
 * not checked. A schema must be synchronous. Its output is what is stored and read, so it must accept that unchanged.
 *
 * The codec rejects values that JSON would silently lose, and reports their path: NaN and infinities, functions,
 * symbols, maps, sets, bytes, promises, errors, instances without properties, and undefined except as a property. An
 * object with `toJSON` is stored as that method's result. A Date is therefore read back as a string, so declare it as
 * one.
 */
export function json<V = JsonValue, Input = never>(
  validator?: SchemaWithInput<V, Input> | ((value: unknown) => value is V) | undefined,
  options?: JsonOptions,
): ValueCodec<V, Input>;
/** With an explicit type argument, as in `json<Order>(schema)`, writes take only that type. */
export function json<V>(validator: Schema<V>, options?: JsonOptions): ValueCodec<V>;
export function json<V>(
  validator?: Schema<V> | ((value: unknown) => value is V) | undefined,
  options: JsonOptions = {},
): ValueCodec<V> {
  // A schema of ArkType is a function too.
  const schema = (validator as Partial<Schema> | null)?.['~standard'] && (validator as Schema<V>);
  if (!schema && validator !== undefined && typeof validator !== 'function') {
    throw new BaristaError(
      'ERR_OPTION',
      'the first argument of json must be a Standard Schema, a type guard or undefined; the options come second',
    );
  }
  checkOptions(options, { bigints: true }, 'json');
  const bigints = options.bigints === true;
  const parsed = (text: string): unknown => (bigints ? parsedExactly(text) : JSON.parse(text));
  const codecOf = (write: (value: V) => string, read: (value: unknown) => unknown): ValueCodec<V> => ({
    name: 'json',
    encode: (value) => utf8.encode(write(value)),
    decode: (bytes) => read(parsed(utf8.decode(bytes))) as V,
  });
  const checked = (value: unknown): unknown => {
    if (schema) return outputOf(schema, value);
    if (typeof validator === 'function' && !validator(value)) throw new TypeError('it failed validation');
    return value;
  };
  const writeWhole = (value: V): string => {
    if (!schema) return textOf(checked(value), bigints);
    // The schema sees what its readers will: a Date as a string, for example.
    const given = textOf(value, bigints);
    const output = textOf(checked(parsed(given)), bigints);
    if (output === given || output === textOf(checked(parsed(output)), bigints)) return output;
    throw new TypeError('the schema changes its own output, so each read and write would alter the value');
  };
  const writePatch = (patch: V): string => {
    const text = textOf(patch, bigints);
    if (schema) checkPatch(schema, parsed(text));
    return text;
  };
  const codec = codecOf(writeWhole, checked);
  const traits: JsonTraits<V> = { patches: codecOf(writePatch, (patch) => patch), validates: Boolean(validator) };
  // The property is not enumerable, so `{ ...codec, encode }` does not copy it: that codec may not encode JSON.
  return Object.defineProperty(codec, JSON_TRAITS, { value: traits });
}

/** Reports a value that JSON would lose, and the object or array that contains it. */
class LossyValueError extends TypeError {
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
    if (thrown instanceof LossyValueError) throw new TypeError(`${thrown.message}${pathOf(value, thrown)}`);
    if (thrown instanceof RangeError) throw new TypeError('it is nested too deeply', { cause: thrown });
    if (!(thrown instanceof TypeError && thrown.message.includes('circular'))) throw thrown;
    throw new TypeError('it contains a circular reference', { cause: thrown });
  }
}

function refuseLossy(this: unknown, key: string, value: unknown): unknown {
  const loss = lossOf(value) ?? lossIn(this, key, value);
  if (loss !== null) throw new LossyValueError(loss, this, key);
  return value;
}

/** Describes what JSON would lose of a value, and what to pass instead; null if nothing is lost. */
function lossOf(value: unknown): string | null {
  switch (typeof value) {
    case 'number':
      return Number.isFinite(value) ? null : `JSON cannot represent ${value}: pass null or a string`;
    case 'bigint':
      return 'JSON.parse would round a bigint: pass String(value), or use the codec json(undefined, { bigints: true })';
    case 'function':
    case 'symbol':
      return `JSON cannot represent a ${typeof value}: omit it`;
    case 'object':
      return value === null || Array.isArray(value) || isPlain(value) ? null : lossOfInstance(value);
    default:
      return null;
  }
}

/** Like `lossOf`, for values whose loss depends on the containing object or array. */
function lossIn(holder: unknown, key: string, value: unknown): string | null {
  if (value === undefined && (Array.isArray(holder) || key === '')) return 'JSON cannot represent undefined: pass null';
  if (value === null && classOf((holder as Readonly<Record<string, unknown>>)[key]) === 'Date')
    return 'it is an invalid Date';
  return null;
}

/** True for a plain object of any realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

const BOXED: readonly string[] = ['String', 'Number', 'Boolean', 'BigInt', 'Symbol'];

function lossOfInstance(value: object): string | null {
  const kind = classOf(value);
  if (kind === 'Map') return 'JSON would turn a Map into {}: pass Object.fromEntries(map) or [...map]';
  if (kind === 'Set') return 'JSON would turn a Set into {}: pass [...set]';
  if (kind === 'Promise') return 'JSON would turn a Promise into {}: await it first';
  if (kind === 'Error') return 'JSON would lose the message of an Error: pass error.message';
  if (ArrayBuffer.isView(value)) return 'JSON cannot represent bytes: pass Array.from(bytes), or use the codec binary';
  if (BOXED.includes(kind) || Object.keys(value).length > 0) return null;
  const name = value.constructor?.name || 'this object';
  return `JSON would turn ${name} into {}: pass an object with properties, or define toJSON()`;
}

/** Formats the path of the lossy value within `root`. Returns an empty string for the root itself. */
function pathOf(root: unknown, { holder, key }: LossyValueError): string {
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

/** Marks a string that holds the digits of a bigint. The prefix is random, so no other string starts with it. */
const MARK = `${[0, 1, 2].map(() => Math.random().toString(36).slice(2)).join('-')}:`;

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
