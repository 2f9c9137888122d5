import { textOf } from '../../base/byte-codec.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { isNumberText } from './decimal.js';
import { isArrayText, isObjectText, jsonIn } from './json-text.js';
import { integerOf, membersOf } from './kv-folding.js';
import type { KvOperation } from './kv-operation.js';

const { valueBytesMax } = DEFAULT_LIMITS;

/** The number of characters that a message shows of a value. */
const SHOWN_MAX = 40;

/** True if the text is of the kind that a merge procedure reads. */
type Reads = (text: string) => boolean;

const isJson: Reads = (text) => jsonIn(text) !== undefined;
const isArray: Reads = (text) => isArrayText(jsonIn(text)?.json);
const isObject: Reads = (text) => isObjectText(jsonIn(text)?.json);

/**
 * The kinds of text that the ready procedures read: as the value of the operation, and as the current value of the key.
 */
const MERGES: ReadonlyMap<string, readonly [value: Reads, current: Reads, kinds: readonly [string, string]]> = new Map([
  ['highest@1', [isNumberText, isNumberText, ['number', 'number']]],
  ['lowest@1', [isNumberText, isNumberText, ['number', 'number']]],
  ['json-merge-patch@1', [isJson, isJson, ['JSON', 'JSON']]],
  ['json-merge-patch-existing@1', [isJson, isJson, ['JSON', 'JSON']]],
  ['add-to-list@1', [isJson, isArray, ['JSON', 'JSON array']]],
  ['first-free-slot@1', [isObject, isObject, ['JSON object', 'JSON object']]],
]);

/** False if the operation applies to any value. */
export function mayMisfit(operation: KvOperation): boolean {
  switch (operation.kind) {
    case 'increment':
    case 'append':
    case 'setAdd':
    case 'setRemove':
      return true;
    case 'merge':
      return MERGES.has(operation.procedure);
    default:
      return false;
  }
}

/**
 * Says in words why the operation would leave `current` unchanged; null if `current` is of a kind that it applies to.
 * `current` is undefined if the key is absent.
 */
export function misfitOf(operation: KvOperation, current: Uint8Array | undefined): string | null {
  switch (operation.kind) {
    case 'increment': {
      const there = current === undefined ? 0 : integerOf(current);
      if (there === null) return `${shown(current)} is no whole number within 2^53 - 1`;
      return Number.isSafeInteger(there + operation.by)
        ? null
        : `with ${operation.by} more, ${there} would be beyond 2^53 - 1`;
    }
    case 'append':
      return isTooLong(current, operation.bytes.length) ? 'the value would be longer than 1 MiB' : null;
    case 'setAdd':
    case 'setRemove':
      if (current !== undefined && membersOf(current) === null)
        return `${shown(current)} is no set, a JSON array of texts`;
      return operation.kind === 'setAdd' && isTooLong(current, operation.member.length)
        ? 'the set would be longer than 1 MiB'
        : null;
    case 'merge':
      return misfitOfMerge(operation, current);
    default:
      return null;
  }
}

function misfitOfMerge(
  { procedure, value }: Extract<KvOperation, { kind: 'merge' }>,
  current: Uint8Array | undefined,
): string | null {
  const known = MERGES.get(procedure);
  if (known === undefined) return null;
  const [readsValue, readsCurrent, [valueKind, currentKind]] = known;
  if (!readsValue(textOf(value) ?? '')) return `the value is no ${valueKind}, which ${procedure} takes`;
  if (current === undefined && procedure === 'json-merge-patch-existing@1') return 'the key is absent';
  if (current === undefined || readsCurrent(textOf(current) ?? '')) return null;
  return `${shown(current)} is no ${currentKind}, which ${procedure} takes`;
}

function isTooLong(current: Uint8Array | undefined, more: number): boolean {
  return (current?.length ?? 0) + more > valueBytesMax;
}

function shown(value: Uint8Array | undefined): string {
  const text = textOf(value ?? new Uint8Array());
  if (text === null) return 'what is there';
  return JSON.stringify(text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}...` : text);
}
