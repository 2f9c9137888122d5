import { bytesOf, isBytes, isWellFormed, strictTextOf } from '../../base/byte-codec.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { checkOperation } from '../../kv/machine/kv.js';
import { membersOf } from '../../kv/machine/kv-fields.js';
import { integerOf } from '../../kv/machine/kv-folding.js';
import { kindName } from './kind-name.js';
import type { ValueCodec } from './value-codec.js';

/* The built-in codecs for text, bytes, counters and sets, and the calls of any codec. */

/** True if the codec can read the bytes. */
export function isReadable<V>(codec: ValueCodec<V>, bytes: Uint8Array): boolean {
  try {
    codec.decode(bytes);
    return true;
  } catch {
    return false;
  }
}

/** Stores strings as UTF-8. Rejects a string with a lone surrogate, which UTF-8 cannot represent. */
export const utf8: ValueCodec<string> = {
  name: 'utf8',
  concatenates: true,
  encode: (value) => {
    if (typeof value !== 'string') throw new TypeError(`expected a string, not ${kindName(value)}`);
    if (!isWellFormed(value)) throw new TypeError('it contains a lone surrogate, which UTF-8 cannot represent');
    return bytesOf(value);
  },
  decode: strictTextOf,
};

/** Hints for converting other types to bytes. */
const BYTES_HINTS: Readonly<Record<string, string>> = {
  'an ArrayBuffer': ': pass new Uint8Array(value)',
  'a Blob': ': pass new Uint8Array(await value.arrayBuffer())',
  'a File': ': pass new Uint8Array(await value.arrayBuffer())',
  'a string': ': pass Buffer.from(value)',
};

/** Creates the codec that stores bytes unchanged. `copy` copies the bytes that are read. */
export function binaryCodec(copy: (bytes: Uint8Array) => Uint8Array): ValueCodec<Uint8Array> {
  const encode = (value: Uint8Array): Uint8Array => {
    if (isBytes(value)) return new Uint8Array(value);
    const given = kindName(value);
    throw new TypeError(`expected a Uint8Array, not ${given}${BYTES_HINTS[given] ?? ''}`);
  };
  return { name: 'binary', concatenates: true, encode, decode: copy };
}

const UNDEFINED_ADVICE = 'Pass a value that the codec accepts, or delete the key.';
const ENCODE_ADVICE =
  'Pass a value that the codec accepts, or use another codec: json() for JSON values, binary for bytes.';

/** Returns the codec. Throws ERR_OPTION if it is not one. */
export function checkedCodec<V>(codec: ValueCodec<V>): ValueCodec<V> {
  if (typeof codec?.encode === 'function' || typeof codec?.decode === 'function') return codec;
  const call = typeof codec === 'function' ? ': call it, as in json()' : '';
  const inner = Object(codec).codec === undefined ? '' : ': pass the codec itself, not { codec }';
  const message = `the codec is ${kindName(codec)}${call}${inner}`;
  throw new BaristaError('ERR_OPTION', message, { advice: 'Pass json(), utf8, binary or your own codec.' });
}

const DECODE_ADVICE =
  'Another codec wrote it, or a merge left it incomplete. Read it through its own collection or with binary; to repair it, put a valid value.';

// Under Jest with jsdom, codecs and parts come from the browser's bundle, and devices from `barista/testing`.
const CODEC = Symbol.for('barista.codec');
export const JSON_TRAITS = Symbol.for('barista.json');

/** Marks a part of a batch to be encoded by this codec instead of the session's. */
export function withPartCodec<V, T extends object>(codec: ValueCodec<V>, part: T): T {
  return { ...part, [CODEC]: codec };
}

/** True for a batch part that a collection built. */
export function isOfCollection(part: object): boolean {
  return CODEC in part;
}

/** Returns the codec that a part is marked with; `other` if there is none. */
export function codecOf<V>(part: object, other: ValueCodec<V>): ValueCodec<V> {
  return (part as { readonly [CODEC]?: ValueCodec<V> })[CODEC] ?? other;
}

/**
 * Encodes `value`. Throws what the codec throws, or ERR_INVALID_VALUE if it returns anything but bytes: a string from
 * JSON.stringify, for example, would be stored as zeros.
 */
export function encodeToBytes<V>(codec: ValueCodec<V>, value: V): Uint8Array {
  const bytes: unknown = codec.encode(value);
  if (isBytes(bytes)) return bytes;
  const advice = 'Its encode() must return a Uint8Array, such as new TextEncoder().encode(text).';
  const message = `the codec ${codec.name} returned ${kindName(bytes)} instead of bytes`;
  throw new BaristaError('ERR_INVALID_VALUE', message, { advice });
}

/** Encodes `value`. Throws ERR_INVALID_VALUE if the codec rejects it, with the codec's error as the cause. */
export function encodeValue<V>(codec: ValueCodec<V>, value: V): Uint8Array {
  try {
    return encodeToBytes(codec, value);
  } catch (thrown) {
    if (value === undefined) throw invalidValue('the value is undefined', thrown, UNDEFINED_ADVICE);
    throw invalidValue(`the codec ${codec.name} cannot encode the value: ${messageOf(thrown)}`, thrown, ENCODE_ADVICE);
  }
}

/** Decodes `bytes`. Throws ERR_INVALID_VALUE if the codec cannot read them. */
export function decodeValue<V>(codec: ValueCodec<V>, key: string, bytes: Uint8Array): V {
  try {
    return codec.decode(bytes);
  } catch (thrown) {
    const what = `the codec ${codec.name} cannot read the value of ${JSON.stringify(key)}: ${messageOf(thrown)}`;
    throw invalidValue(what, thrown, DECODE_ADVICE);
  }
}

export function invalidValue(message: string, thrown: unknown, advice: string): BaristaError {
  if (thrown instanceof BaristaError) return thrown;
  return new BaristaError('ERR_INVALID_VALUE', message, { cause: thrown, advice });
}

/** What a codec of `json` has under `JSON_TRAITS`. */
export interface JsonTraits<V> {
  /** The codec of its merge patches. */
  readonly patches: ValueCodec<V>;
  /** True if it has a schema or a type guard. */
  readonly validates: boolean;
}

export function traitsOf<V>(codec: ValueCodec<V>): JsonTraits<V> | undefined {
  return (codec as { readonly [JSON_TRAITS]?: JsonTraits<V> })?.[JSON_TRAITS];
}

/** True if the codec stores JSON. */
export function isJson<V>(codec: ValueCodec<V>): boolean {
  return traitsOf(codec) !== undefined;
}

/** Returns the codec for a partial value. It skips the checks that only a whole value would pass. */
export function codecOfFields<V>(codec: ValueCodec<V>): ValueCodec<V> {
  return traitsOf(codec)?.patches ?? codec;
}

// The codecs of the values that `increment`, `addToSet` and `removeFromSet` leave in the store.
export const counter: ValueCodec<number> = {
  name: 'counter',
  encode: (value) => {
    if (Number.isSafeInteger(value)) return utf8.encode(String(value));
    const given = typeof value === 'number' ? value : kindName(value);
    const advice = 'Count in integer units, such as cents.';
    throw new BaristaError('ERR_INVALID_VALUE', `a counter must be a safe integer, not ${given}`, {
      advice,
    });
  },
  decode: (bytes) => {
    const count = integerOf(bytes);
    if (count === null) throw new TypeError('it is not a safe integer');
    return count;
  },
};

export const set: ValueCodec<readonly string[]> = {
  name: 'set',
  encode: (value) => {
    if (!Array.isArray(value) || !value.every((member) => typeof member === 'string')) {
      const message = `a set must be an array of strings, not ${kindName(value)}`;
      throw new BaristaError('ERR_INVALID_VALUE', message, { advice: 'Pass an array of strings, such as [...set].' });
    }
    const wrong = value.map((member) => checkOperation({ kind: 'setAdd', member })).find((it) => it !== null);
    if (wrong !== undefined) throw wrong;
    return utf8.encode(JSON.stringify([...new Set<string>(value)].sort(compareKeys)));
  },
  decode: (bytes) => {
    const members = membersOf(bytes);
    if (members === null) throw new TypeError('it is not an array of strings');
    return [...members];
  },
};
