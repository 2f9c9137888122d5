import { utf8Length } from '../base/byte-codec.js';
import { hasControlCharacter } from '../base/checks.js';
import { type ErrorCode, isErrorCode } from '../base/errors.js';
import { type ClientId, incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { ARCHIVE_KEYS, DEFAULT_LIMITS } from '../base/limits.js';
import { WireType } from '../base/thrift-types.js';
import type { AbsentKey } from '../kv/core/messages/read.js';
import { VersionVector } from '../kv/core/model/version-vector.js';
import type { AcceptStamp } from '../kv/core/model/write.js';
import { FieldError, malformed } from '../net/field-error.js';
import { LIST_SIZE_MAX } from '../net/limits.js';
import { bool, type Codec, list, mapped, recurring, structOf } from './codec.js';
import { tabular } from './table-codec.js';

/*
 * The scalars of barista.thrift with their limits. Every value is validated here, on receipt and on sending, so no
 * other module needs to check an id, key, value or time again.
 */

interface TextRules {
  readonly bytesMin: number;
  readonly bytesMax: number;
  /** The error code for an invalid string. */
  readonly code: ErrorCode;
  readonly controlCharacters: boolean;
}

function textOf({ bytesMin, bytesMax, code, controlCharacters }: TextRules): Codec<string> {
  const checkLength = (bytes: number): void => {
    if (bytes < bytesMin || bytes > bytesMax) {
      throw new FieldError(code, `invalid length: ${bytes} bytes (allowed: ${bytesMin} to ${bytesMax})`);
    }
  };
  const checkCharacters = (text: string): void => {
    if (!controlCharacters && hasControlCharacter(text)) throw new FieldError(code, 'contains a control character');
  };
  return {
    shape: { kind: 'string' },
    wireType: WireType.string,
    read: (reader) => {
      const length = reader.length();
      checkLength(length);
      const text = reader.text(length);
      if (text === null) throw new FieldError(code, 'not valid UTF-8');
      if (code === 'ERR_INVALID_KEY' && text.startsWith(ARCHIVE_KEYS))
        throw new FieldError(code, 'the key is reserved');
      checkCharacters(text);
      return text;
    },
    write: (writer, text) => {
      const length = utf8Length(text);
      if (length < 0) throw new FieldError(code, 'contains a lone surrogate, which cannot be encoded as UTF-8');
      checkLength(length);
      checkCharacters(text);
      writer.text(text, length, code !== 'ERR_INVALID_ID');
    },
  };
}

const id = textOf({
  bytesMin: 1,
  bytesMax: DEFAULT_LIMITS.idBytesMax,
  code: 'ERR_INVALID_ID',
  controlCharacters: false,
});

// The brands are justified because `id` checks the text.
export const clientId = recurring(id as Codec<ClientId>);
export const replicaId = id as Codec<ReplicaId>;
export const clusterName: Codec<string> = id;

export const key: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: DEFAULT_LIMITS.keyBytesMax,
  code: 'ERR_INVALID_KEY',
  controlCharacters: true,
});

/** A key prefix; empty for all keys. */
export const keyPrefix: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: DEFAULT_LIMITS.keyBytesMax,
  code: 'ERR_INVALID_KEY',
  controlCharacters: true,
});

/** A member of a set. */
export const member: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: DEFAULT_LIMITS.memberBytesMax,
  code: 'ERR_INVALID_VALUE',
  controlCharacters: true,
});

/** The name of a merge procedure. Its form is checked together with its operation. */
export const procedureName: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 256,
  code: 'ERR_INVALID_VALUE',
  controlCharacters: false,
});

/** The JSON Pointer of a field that lost a conflict. */
export const fieldPointer: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: 64 * 1024,
  code: 'ERR_INVALID_VALUE',
  controlCharacters: true,
});

/** A user's token. Error messages never include it. */
export const token: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 512,
  code: 'ERR_DENIED',
  controlCharacters: false,
});

/** A hash or a random name, in hexadecimal digits. The receiver checks the digits. */
export const hexName: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 64,
  code: 'ERR_PROTOCOL',
  controlCharacters: false,
});

/** The longest name that the domain name system allows. */
export const host: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 255,
  code: 'ERR_PROTOCOL',
  controlCharacters: false,
});

/** A replica's id, or its address as HOST:PORT. */
export const peerName: Codec<string> = textOf({
  bytesMin: 1,
  bytesMax: 263,
  code: 'ERR_PROTOCOL',
  controlCharacters: false,
});

/**
 * A human-readable message. When sending, one that is too long or ill-formed is truncated and repaired, not rejected.
 */
export const message: Codec<string> = mapped(
  textOf({ bytesMin: 0, bytesMax: 64 * 1024, code: 'ERR_PROTOCOL', controlCharacters: true }),
  (text) => text,
  (text) => Buffer.from(text.slice(0, 16 * 1024)).toString(),
);

/** The code of an error as it is sent. An unknown one comes from a newer version. */
export const errorCodeText: Codec<string> = textOf({
  bytesMin: 0,
  bytesMax: 256,
  code: 'ERR_PROTOCOL',
  controlCharacters: true,
});

export const errorCode: Codec<ErrorCode> = mapped(
  errorCodeText,
  (text) => (isErrorCode(text) ? text : 'ERR_PROTOCOL'),
  (code) => code,
);

/** Bytes limited only by the frame size. */
export const bytes: Codec<Uint8Array> = {
  shape: { kind: 'binary' },
  wireType: WireType.string,
  read: (reader) => reader.bytes(reader.length()),
  write: (writer, value) => writer.bytes(value),
};

export const value: Codec<Uint8Array> = {
  shape: { kind: 'binary' },
  wireType: WireType.string,
  read: (reader) => {
    const length = reader.length();
    checkValueLength(length);
    return reader.bytes(length);
  },
  write: (writer, bytes) => {
    checkValueLength(bytes.length);
    writer.bytes(bytes);
  },
};

function checkValueLength(bytes: number): void {
  if (bytes > DEFAULT_LIMITS.valueBytesMax) {
    throw new FieldError('ERR_INVALID_VALUE', `too long: ${bytes} bytes (limit ${DEFAULT_LIMITS.valueBytesMax})`);
  }
}

function timeFrom(min: number): Codec<number> {
  const check = (time: number): number => {
    if (!Number.isSafeInteger(time) || time < min) {
      throw new FieldError('ERR_INVALID_TIME', `not an integer from ${min} to 2^53 - 1`);
    }
    return time;
  };
  return {
    shape: { kind: 'i64' },
    wireType: WireType.i64,
    read: (reader) => check(reader.i64()),
    write: (writer, time) => writer.i64(check(time)),
  };
}

export const time: Codec<number> = timeFrom(0);
export const incarnation: Codec<number> = timeFrom(1);

/** A safe integer. */
export const integer: Codec<number> = {
  shape: { kind: 'i64' },
  wireType: WireType.i64,
  read: (reader) => checkInteger(reader.i64()),
  write: (writer, number) => writer.i64(checkInteger(number)),
};

/** A count that only informs. It is clamped instead of checked, since a wrong one must not fail its message. */
export const estimate: Codec<number> = {
  ...integer,
  read: (reader) => clampedCount(reader.i64()),
  write: (writer, number) => writer.i64(clampedCount(number)),
};

function clampedCount(number: number): number {
  return Math.min(Math.max(Math.round(number) || 0, 0), Number.MAX_SAFE_INTEGER);
}

function checkInteger(number: number): number {
  if (Number.isSafeInteger(number)) return number;
  throw new FieldError('ERR_INVALID_VALUE', 'not a safe integer');
}

function i32From(min: number, max = 0x7fff_ffff): Codec<number> {
  const check = (number: number): number => {
    if (!Number.isInteger(number) || number < min || number > max) {
      throw malformed(`${number} is not an integer from ${min} to ${max}`);
    }
    return number;
  };
  return {
    shape: { kind: 'i32' },
    wireType: WireType.i32,
    read: (reader) => check(reader.i32()),
    write: (writer, number) => writer.i32(check(number)),
  };
}

/** Any number is valid, so that a mismatch is found where versions are compared. */
export const protocolVersion: Codec<number> = i32From(-0x8000_0000);
export const port: Codec<number> = i32From(1, 65_535);
export const bytesMax: Codec<number> = i32From(1);
export const hops: Codec<number> = i32From(1, 16);
export const exceptionType: Codec<number> = i32From(-0x8000_0000);
export const milliseconds: Codec<number> = i32From(0);
export const count: Codec<number> = i32From(0);
/** The maximum number of elements in a reply, clamped to the list size limit. */
export const elementsMax: Codec<number> = mapped(
  i32From(1),
  (count) => Math.min(count, LIST_SIZE_MAX),
  (count) => count,
);

export const origin: Codec<Origin> = recurring(
  structOf<Origin>('Origin')
    .required(1, 'id', replicaId, replicaIdOf)
    .required(2, 'incarnation', incarnation, incarnationOf)
    .build(originOf),
);

export const acceptStamp: Codec<AcceptStamp> = structOf<AcceptStamp>('AcceptStamp')
  .required(1, 'acceptTime', time, (stamp) => stamp.acceptTime)
  .required(2, 'origin', origin, (stamp) => stamp.origin)
  .build((acceptTime, from) => ({ origin: from, acceptTime }));

const vectorEntry = structOf<readonly [Origin, number]>('VectorEntry')
  .required(1, 'origin', origin, ([from]) => from)
  .required(2, 'acceptTime', time, ([, acceptTime]) => acceptTime)
  .build((from, acceptTime) => [from, acceptTime]);

const wholeVector: Codec<VersionVector> = mapped(
  list(vectorEntry),
  (entries) => {
    const vector = new VersionVector(entries);
    if (vector.size !== entries.length) throw malformed('duplicate origin in the vector');
    return vector;
  },
  (vector) => [...vector.entries()],
);

export const versionVector: Codec<VersionVector> = tabular(wholeVector, {
  kind: 'vector',
  size: (vector) => vector.size,
  origins: (vector) => Array.from(vector.entries(), ([from]) => from),
  cells: (vector) => Array.from(vector.entries(), ([, acceptTime]) => acceptTime),
  value: ({ origins, cells }) => new VersionVector(origins.map((from, row) => [from, cells[row] as number])),
});

export type Missing = { readonly kind: 'missing'; readonly missing: VersionVector; readonly lost?: true };

export const missingReply: Codec<Missing> = structOf<Missing>('MissingReply')
  .required(1, 'missing', versionVector)
  .optional(2, 'lost', bool)
  .build((missing, lost) => (lost === true ? { kind: 'missing', missing, lost } : { kind: 'missing', missing }));

export const absentKey: Codec<AbsentKey> = structOf<AbsentKey>('AbsentKey')
  .required(1, 'key', key)
  .required(2, 'basis', versionVector)
  .build((key, basis) => ({ key, basis }));

/** The fields that are not null. */
export function present({
  basis,
  expires,
  endsAt = null,
  date,
}: {
  readonly basis: VersionVector | null;
  readonly expires: number | null;
  readonly endsAt?: number | null;
  readonly date: number | null;
}) {
  return {
    ...(basis === null ? {} : { basis }),
    ...(expires === null ? {} : { expires }),
    ...(endsAt === null ? {} : { endsAt }),
    ...(date === null ? {} : { date }),
  };
}
