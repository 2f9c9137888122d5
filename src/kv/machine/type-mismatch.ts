import { textOf } from '../../base/byte-codec.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { isNumberText } from './decimal.js';
import { isArrayText, isObjectText, jsonIn } from './json-text.js';
import { membersOf } from './kv-fields.js';
import { integerOf, memberBytes } from './kv-folding.js';
import type { KvOperation } from './kv-operation.js';

const { valueBytesMax } = DEFAULT_LIMITS;

/** The maximum number of characters of a value that a message shows. */
const SHOWN_MAX = 40;

/** True if the text has the type that a merge procedure requires. */
type Reads = (text: string) => boolean;

const isJson: Reads = (text) => jsonIn(text) !== undefined;
const isArray: Reads = (text) => isArrayText(jsonIn(text)?.json);
const isObject: Reads = (text) => isObjectText(jsonIn(text)?.json);

/** The types that each built-in procedure requires of the operation's value and of the key's current value. */
const MERGES: ReadonlyMap<string, readonly [value: Reads, current: Reads, kinds: readonly [string, string]]> = new Map([
  ['highest@1', [isNumberText, isNumberText, ['number', 'number']]],
  ['lowest@1', [isNumberText, isNumberText, ['number', 'number']]],
  ['json-merge-patch@1', [isJson, isJson, ['JSON', 'JSON']]],
  ['json-merge-patch-existing@1', [isJson, isJson, ['JSON', 'JSON']]],
  ['add-to-list@1', [isJson, isArray, ['JSON', 'JSON array']]],
  ['first-free-slot@1', [isObject, isObject, ['JSON object', 'JSON object']]],
]);

/** False if the operation applies to any value. */
export function mayMismatch(operation: KvOperation): boolean {
  switch (operation.kind) {
    case 'increment':
    case 'append':
    case 'setAdd':
    case 'setRemove':
      return true;
    case 'merge':
      return MERGES.has(operation.procedure);
    case 'put':
    case 'putIfAbsent':
    case 'delete':
    case 'total':
      return false;
  }
}

/**
 * Describes the type mismatch or limit that would make the operation a no-op on `current`; null if there is none.
 * `current` is undefined if the key is absent.
 */
export function describeMismatch(operation: KvOperation, current: Uint8Array | undefined): string | null {
  switch (operation.kind) {
    case 'increment': {
      const there = current === undefined ? 0 : integerOf(current);
      if (there === null) return `${shown(current)} is not a safe integer`;
      return Number.isSafeInteger(there + operation.by)
        ? null
        : `adding ${operation.by} to ${there} would exceed 2^53 - 1`;
    }
    case 'append':
      return isTooLong(current, operation.bytes.length) ? 'the value would exceed 1 MiB' : null;
    case 'setAdd':
    case 'setRemove': {
      if (current === undefined) return null;
      const members = membersOf(current);
      if (members === null) return `${shown(current)} is not a set (a JSON array of strings)`;
      if (operation.kind === 'setRemove' || members.has(operation.member)) return null;
      return isTooLong(current, ','.length + memberBytes(operation.member)) ? 'the set would exceed 1 MiB' : null;
    }
    case 'merge':
      return describeMergeMismatch(operation, current);
    case 'put':
    case 'putIfAbsent':
    case 'delete':
    case 'total':
      return null;
  }
}

function describeMergeMismatch(
  { procedure, value }: Extract<KvOperation, { kind: 'merge' }>,
  current: Uint8Array | undefined,
): string | null {
  const known = MERGES.get(procedure);
  if (known === undefined) return null;
  const [readsValue, readsCurrent, [valueKind, currentKind]] = known;
  if (!readsValue(textOf(value) ?? '')) return `the value is not the ${valueKind} that ${procedure} requires`;
  if (current === undefined && procedure === 'json-merge-patch-existing@1') return 'the key is absent';
  if (current === undefined || readsCurrent(textOf(current) ?? '')) return null;
  return `${shown(current)} is not the ${currentKind} that ${procedure} requires`;
}

function isTooLong(current: Uint8Array | undefined, more: number): boolean {
  return (current?.length ?? 0) + more > valueBytesMax;
}

function shown(value: Uint8Array | undefined): string {
  const text = textOf(value ?? new Uint8Array());
  if (text === null) return 'the current value';
  return JSON.stringify(text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}...` : text);
}
