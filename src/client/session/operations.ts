import { BaristaError } from '../../base/errors.js';
import { BATCH_PARTS_MAX } from '../../base/limits.js';
import type { BatchPart as CorePart } from '../../kv/core/messages/messages.js';
import type { Form, Opened } from '../../kv/machine/json-forms.js';
import { checkOperation, type KvOperation } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { checkOptions, type OptionNames } from './call-options.js';
import type { BatchPart, Operation, SetOperation } from './calls.js';
import { codecOf, codecOfFields, decodeValue, encodeValue, traitsOf } from './codecs.js';
import { checkText } from './key-checks.js';
import { kindName } from './kind-name.js';
import type { ValueCodec } from './value-codec.js';

/* Converts a program's operations to their protocol form, and back. */

/**
 * The fields of each kind of operation, besides its key. They include the fields that `history` and `conflicts` return,
 * so that those operations can be written back unchanged.
 */
const FIELDS: {
  readonly [Kind in Operation<unknown>['kind']]: OptionNames<Extract<Operation<unknown>, { kind: Kind }>>;
} = {
  put: { kind: true, value: true, ttlMs: true, expires: true },
  delete: { kind: true },
  increment: { kind: true, by: true },
  append: { kind: true, value: true },
  setAdd: { kind: true, member: true },
  setRemove: { kind: true, member: true },
  putIfAbsent: { kind: true, value: true, ttlMs: true, expires: true },
  merge: { kind: true, value: true, procedure: true, create: true, expects: true, expectsAbsent: true, reads: true },
};

/** Maps the aliases `addToSet` and `removeFromSet` to their protocol names. */
export function operationOf<V>(given: Operation<V> | SetOperation): Operation<V> {
  if (given?.kind === 'addToSet') return { ...given, kind: 'setAdd' };
  if (given?.kind === 'removeFromSet') return { ...given, kind: 'setRemove' };
  return given;
}

/** Throws ERR_OPTION if an operation has a field that its kind does not have. */
export function checkFields<V>(operation: Operation<V>): void {
  const { kind } = operation ?? {};
  if (Object.hasOwn(FIELDS, kind))
    checkOptions<object>(operation, { key: true, ...FIELDS[kind] }, `a write of kind ${kind}`);
}

/**
 * Encodes a program's operation for replicas. Throws ERR_INVALID_VALUE for an invalid value, and ERR_OPTION for an
 * unknown operation.
 */
export function encodeOperation<V>(codec: ValueCodec<V>, operation: Operation<V>): KvOperation {
  const encoded = encode(codec, operation);
  const wrong = checkOperation(encoded);
  if (wrong !== null) throw wrong;
  if (operation.kind === 'merge' && operation.create === true) UPSERTS.add(encoded);
  return withValidator(codec, encoded);
}

/** Maps an encoded merge patch to the codec that must be able to read its result. */
export const PATCH_VALIDATORS = new WeakMap<KvOperation, ValueCodec<unknown>>();

/** What `save` knows beyond its patch. */
export interface SavedForm {
  readonly opened: Opened;
  readonly form: Form;
}

/** Maps an encoded patch to the form that it saves. */
export const SAVED_FORMS = new WeakMap<KvOperation, SavedForm>();

/** The encoded patches that have `create: true`. */
export const UPSERTS = new WeakSet<KvOperation>();

/** Returns the operation. If it is a merge patch and the codec validates, the writer will check its result. */
export function withValidator<V>(codec: ValueCodec<V>, operation: KvOperation): KvOperation {
  if (operation.kind === 'merge' && isPatchProcedure(operation.procedure) && traitsOf(codec)?.validates)
    PATCH_VALIDATORS.set(operation, codec);
  return operation;
}

const ALREADY_STARTED = 'a part of the batch is a write that has already started';
const USE_PARTS =
  "Build parts with the collection's `part`: batch([orders.part.put('7', order), stock.part.increment('tea', -1)]).";

/** Encodes a program's batch for replicas. Throws ERR_BATCH if it is invalid. */
export function encodeParts<V>(codec: ValueCodec<V>, parts: readonly BatchPart<V>[]): readonly CorePart<KvOperation>[] {
  if (!Array.isArray(parts)) {
    const advice = "Pass an array of operations, such as [{ key: 'a', kind: 'put', value: 'b' }].";
    throw new BaristaError('ERR_BATCH', 'a batch must be an array of operations', { advice });
  }
  // One extra part is enough for `checkParts` to reject the batch.
  const encoded = parts.slice(0, BATCH_PARTS_MAX + 1).map((part: BatchPart<V>) => encodePart(codec, part));
  const wrong = checkParts(encoded, parts.length);
  if (wrong !== null) throw wrong;
  return encoded;
}

export function encodePart<V>(codec: ValueCodec<V>, part: BatchPart<V>): CorePart<KvOperation> {
  if (part instanceof Promise) throw new BaristaError('ERR_BATCH', ALREADY_STARTED, { advice: USE_PARTS });
  checkText(part?.key);
  const operation = operationOf(part);
  checkFields(operation);
  const encoded = encodeOperation(codecOf(part, codec), operation);
  const saved = (part as { readonly [SAVED_FORM]?: SavedForm })[SAVED_FORM];
  if (saved !== undefined) SAVED_FORMS.set(encoded, saved);
  return { key: part.key, operation: encoded };
}

function encode<V>(codec: ValueCodec<V>, operation: Operation<V>): KvOperation {
  switch (operation?.kind) {
    case 'put':
    case 'putIfAbsent':
      return { kind: operation.kind, value: encodeValue(codec, operation.value), ...ttlOption(operation.ttlMs) };
    case 'delete':
      return { kind: 'delete' };
    case 'increment':
      if (typeof operation.by !== 'number') throw notANumber(operation.by);
      return { kind: 'increment', by: operation.by };
    case 'append':
      if (codec.concatenates !== true) {
        const message = `the codec ${codec.name} does not support append`;
        throw new BaristaError('ERR_INVALID_VALUE', message, { advice: 'Put the whole value.' });
      }
      return { kind: 'append', bytes: encodeValue(codec, operation.value) };
    case 'setAdd':
    case 'setRemove':
      if (typeof operation.member !== 'string') {
        const advice = 'A set member is a string of at most 4,096 bytes.';
        throw new BaristaError('ERR_INVALID_VALUE', `the member must be a string, not ${kindName(operation.member)}`, {
          advice,
        });
      }
      return { kind: operation.kind, member: operation.member };
    case 'merge': {
      const { procedure, expects, expectsAbsent, reads } = operation;
      if (expects !== undefined && expectsAbsent === true) {
        throw new BaristaError('ERR_OPTION', 'a merge cannot have both expects and expectsAbsent');
      }
      if (!procedure) {
        const advice = 'Specify one with its version, such as keep-both@1.';
        throw new BaristaError('ERR_INVALID_VALUE', 'the merge has no merge procedure', { advice });
      }
      const expected = expects === undefined ? null : encodeValue(codec, expects);
      const value = encodeValue(codecOfMerge(codec, operation), operation.value);
      return {
        kind: 'merge',
        value,
        procedure: procedureOf(operation),
        expects: expectsAbsent === true ? 'absent' : expected,
        ...(reads === undefined ? {} : { reads: readsOf(reads) }),
      };
    }
    default:
      throw new BaristaError('ERR_OPTION', `unknown operation ${JSON.stringify(operation)}`);
  }
}

/** The merge procedure that changes some fields of a JSON object. */
export const MERGE_PATCH = 'json-merge-patch@1';

/** The same procedure, but it leaves an absent key absent. */
export const MERGE_PATCH_EXISTING = 'json-merge-patch-existing@1';

function isPatchProcedure(procedure: string): boolean {
  return procedure === MERGE_PATCH || procedure === MERGE_PATCH_EXISTING;
}

/** Returns the procedure that replicas run for a merge. Throws ERR_OPTION if `create` contradicts the other options. */
function procedureOf({ procedure, create, expectsAbsent }: MergeSpec): string {
  if (create !== undefined && typeof create !== 'boolean')
    throw wrong(`create must be a boolean, not ${kindName(create)}`);
  if (create !== false) return String(procedure);
  if (!isPatchProcedure(procedure)) throw wrong(`create: false applies to ${MERGE_PATCH}, not to ${procedure}`);
  if (expectsAbsent === true) throw wrong('a merge with create: false cannot expect an absent key');
  return MERGE_PATCH_EXISTING;
}

/**
 * Returns the codec for the value of a merge. A merge patch is a partial value, but a patch with an expectation may
 * become the whole value.
 */
function codecOfMerge<V>(codec: ValueCodec<V>, merge: MergeSpec): ValueCodec<V> {
  const isPatch = isPatchProcedure(merge.procedure) && merge.expects === undefined && merge.expectsAbsent !== true;
  return isPatch ? codecOfFields(codec) : codec;
}

interface MergeSpec {
  readonly procedure: string;
  readonly create?: boolean;
  readonly expects?: unknown;
  readonly expectsAbsent?: boolean;
}

function notANumber(by: unknown): BaristaError {
  const advice = 'The arguments are the key, the number and the options, in that order.';
  return new BaristaError('ERR_INVALID_VALUE', `increment takes an integer, not ${kindName(by)}`, { advice });
}

function readsOf(reads: unknown): readonly string[] {
  if (Array.isArray(reads) && reads.every((key) => typeof key === 'string')) return [...reads];
  throw new BaristaError('ERR_OPTION', 'reads must be an array of strings');
}

export function ttlOption(ttlMs: number | undefined): { readonly ttlMs?: number } {
  return ttlMs === undefined ? {} : { ttlMs };
}

/**
 * Decodes an operation from a replica. A total becomes a put. Throws ERR_INVALID_VALUE if the codec cannot read the
 * value.
 */
export function decodeOperation<V>(codec: ValueCodec<V>, key: string, operation: KvOperation): Operation<V> {
  switch (operation.kind) {
    case 'put':
    case 'putIfAbsent':
      return { ...operation, value: decodeValue(codec, key, operation.value) };
    case 'total': {
      const { value, expires } = operation;
      return { kind: 'put', value: decodeValue(codec, key, value), ...(expires === undefined ? {} : { expires }) };
    }
    case 'merge': {
      const { procedure, expects, reads } = operation;
      const value = decodeValue(
        codecOfMerge(codec, { procedure, expects: expects ?? undefined }),
        key,
        operation.value,
      );
      const merge = { kind: 'merge', value, procedure, ...(reads === undefined ? {} : { reads }) } as const;
      if (expects === null) return merge;
      if (expects === 'absent') return { ...merge, expectsAbsent: true };
      return { ...merge, expects: decodeValue(codec, key, expects) };
    }
    case 'append':
      return { kind: 'append', value: decodeValue(codec, key, operation.bytes) };
    case 'delete':
    case 'increment':
    case 'setAdd':
    case 'setRemove':
      return operation;
  }
}
export const SAVED_FORM = Symbol.for('barista.form');

function wrong(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message);
}
