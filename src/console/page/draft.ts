import { messageOf } from '../../base/errors.js';
import { compactJson } from '../../base/json-scanner.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import type { ValueView } from '../calls.js';
import { isCounter, kindOfText, type ValueKind } from '../value-kind.js';
import { size } from './format.js';
import { indented } from './json-layout.js';

/* The rules of the editor: how a value is opened, what is stored for an edit, and when the user is asked first. */

export const KINDS = {
  text: 'Text',
  json: 'JSON',
  counter: 'Counter',
  set: 'Set',
  bytes: 'Bytes',
  attachment: 'Attachment',
};

export interface Draft {
  readonly kind: Exclude<ValueKind, 'attachment'>;
  readonly text: string;
  /** The content for `bytes`; null until a file is chosen. */
  readonly file: Uint8Array | null;
}

/** The value to store, or why there is none. */
export type Checked =
  | { readonly problem: string }
  | { readonly problem: null; readonly value: string | Uint8Array; readonly kind: ValueKind };

export function hasJson(kind: Draft['kind']): boolean {
  return kind === 'json' || kind === 'set';
}

/** JSON on one line is indented for editing, and stored on one line again. JSON with its own layout keeps it. */
function hasOwnLayout(original: ValueView | null): boolean {
  return original !== null && original.kind !== 'text' && original.text.trim().includes('\n');
}

function hasCrlf(original: ValueView | null): boolean {
  return original?.text.includes('\r\n') === true && !/\r(?!\n)|(?<!\r)\n/.test(original.text);
}

export function draftOf(original: ValueView | null): Draft {
  if (original === null) return { kind: 'text', text: '', file: null };
  if (original.kind === 'bytes' || original.isCut) return { kind: 'bytes', text: '', file: null };
  const kind = original.kind === 'attachment' ? 'json' : original.kind;
  if (hasJson(kind) && !hasOwnLayout(original)) return { kind, text: indented(original.text), file: null };
  return { kind, text: hasCrlf(original) ? original.text.replaceAll('\r\n', '\n') : original.text, file: null };
}

export function check(draft: Draft, original: ValueView | null): Checked {
  const problem = draft.kind === 'bytes' ? null : problemOf(draft);
  if (problem !== null) return { problem };
  const value = draft.kind === 'bytes' ? draft.file : storedText(draft, original);
  if (value === null) return { problem: 'Choose a file.' };
  const { length } = typeof value === 'string' ? new TextEncoder().encode(value) : value;
  const { valueBytesMax } = DEFAULT_LIMITS;
  if (length > valueBytesMax) return { problem: `This is larger than the limit of ${size(valueBytesMax)}.` };
  return { problem: null, value, kind: typeof value === 'string' ? kindOfText(value) : kindOfFile(value) };
}

function problemOf({ kind, text }: Draft): string | null {
  if (/\p{Cs}/u.test(text)) return 'This has half of a surrogate pair, which cannot be stored as UTF-8.';
  if (kind === 'counter' && !isCounter(text.trim()))
    return 'A counter is an integer without leading zeros, within ±9,007,199,254,740,991.';
  if (!hasJson(kind)) return null;
  try {
    const parsed: unknown = JSON.parse(text);
    const isSet = Array.isArray(parsed) && parsed.every((member) => typeof member === 'string');
    return kind === 'json' || isSet ? null : 'A set is a JSON array of strings.';
  } catch (thrown) {
    return `This is not valid JSON: ${messageOf(thrown)}.`;
  }
}

function storedText({ kind, text }: Draft, original: ValueView | null): string {
  const opened = draftOf(original);
  if (original !== null && kind === opened.kind && text === opened.text) return original.text;
  if (kind === 'counter') return text.trim();
  if (hasJson(kind) && !hasOwnLayout(original)) return compactJson(text);
  return hasCrlf(original) ? text.replaceAll('\n', '\r\n') : text;
}

function kindOfFile(bytes: Uint8Array): ValueKind {
  try {
    return kindOfText(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes));
  } catch {
    return 'bytes';
  }
}

/** JSON after a byte-order mark is Text, since many parsers refuse it. Others accept it. */
function isMarkedJson(text: string): boolean {
  return text.startsWith('\ufeff') && ['json', 'set'].includes(kindOfText(text.slice(1)));
}

/** Returns what the user must confirm before a valid draft replaces `current`; null if nothing. */
export function questionOf(draft: Draft, checked: Checked, current: ValueView | null): string | null {
  if (checked.problem !== null || checked.value === current?.text) return null;
  if (current !== null) {
    if (draft.kind === 'text' && checked.kind === current.kind && (current.kind === 'json' || current.kind === 'set'))
      return `This saves ${KINDS[current.kind]} as Text, so it is stored as shown, with all its line breaks and indentation.`;
    if (isMarkedJson(current.text) && draft.kind === 'text' && checked.kind === 'text' && !isMarkedJson(draft.text))
      return 'The value is JSON after a byte-order mark, and this is not valid JSON. Programs that read the key may fail.';
    // Any text is valid as text, and a number or a sorted array is still JSON. A set that is not sorted is only JSON.
    if (checked.kind === current.kind || (draft.kind === current.kind && draft.kind !== 'set')) return null;
    return `This changes the kind from ${KINDS[current.kind]} to ${KINDS[checked.kind]}. Programs that read the key may fail.`;
  }
  if (draft.kind !== 'text' || checked.kind !== 'text') return null;
  if (/^\s*[[{]/.test(draft.text)) return 'This looks like JSON, but is not valid JSON. It will be stored as text.';
  return isCounter(draft.text.trim()) ? 'The white space around this number makes it text, not a counter.' : null;
}
