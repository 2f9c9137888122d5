import { isUtf8 } from 'node:buffer';
import { referenceIn } from '../../attachments/reference.js';
import { replicaIdOf } from '../../base/ids.js';
import type { Author, Dated, Dismissal, Operation } from '../../client/library.js';
import { millisecondsOf } from '../../client/session/stamp.js';
import type { Authored, Stored, ValueView, WriteView } from '../../console/calls.js';
import { kindOfText } from '../../console/value-kind.js';
import type { FoundValue } from '../../kv/core/messages/read.js';
import { nameStamp } from '../../kv/core/model/write.js';
import type { ClockKind } from '../../kv/core/time/clock.js';

/* Converts values and writes to what the page shows. */

/** The maximum bytes of a value that are shown: alone, beside others, and in a row of a list. */
export const SHOWN_BYTES = { alone: 1024 * 1024, beside: 16 * 1024, row: 256 } as const;

/** The equal bytes that are shown before and after the differences of large values. A multiple of a line of hex. */
const CONTEXT_BYTES = 1_024;

/** The part of a value that is shown: at most `bytesMax` bytes, without the first `head` and the last `tail`. */
export type Shown = number | { readonly bytesMax: number; readonly head: number; readonly tail: number };

/** Chooses the part of values that are compared, so that it has their first difference however large they are. */
export function aroundDifference(values: readonly (Uint8Array | null | undefined)[]): Shown {
  const all = values.filter((value) => value != null);
  const [first] = all;
  if (first === undefined || all.every(({ length }) => length <= SHOWN_BYTES.beside)) return SHOWN_BYTES.beside;
  const shortest = Math.min(...all.map(({ length }) => length));
  let [head, tail] = [0, 0];
  while (head < shortest && all.every((value) => value[head] === first[head])) head += 1;
  if (all.every(({ length }) => length === head)) return SHOWN_BYTES.beside;
  while (head + tail < shortest && all.every((value) => value.at(-1 - tail) === first.at(-1 - tail))) tail += 1;
  return {
    bytesMax: SHOWN_BYTES.beside,
    head: Math.max(0, head - (head % 16) - CONTEXT_BYTES),
    tail: Math.max(0, tail - CONTEXT_BYTES),
  };
}

export function valueView(value: Uint8Array, shown: Shown): ValueView {
  const { bytesMax, head, tail } = typeof shown === 'number' ? { bytesMax: shown, head: 0, tail: 0 } : shown;
  const all = Buffer.from(value.buffer, value.byteOffset, value.length);
  const [bytes, isText] = [all.length, isUtf8(all)];
  const startOfCharacter = (at: number): number =>
    isText && ((all[at] ?? 0) & 0xc0) === 0x80 ? startOfCharacter(at - 1) : at;
  const offset = startOfCharacter(head);
  const end = startOfCharacter(
    Math.min(bytes - tail, head + (isText ? bytesMax : Math.min(bytesMax, SHOWN_BYTES.beside))),
  );
  const kind = !isText ? 'bytes' : referenceIn(value) === null ? kindOfText(all.toString()) : 'attachment';
  return { kind, text: all.toString(isText ? 'utf8' : 'hex', offset, end), bytes, isCut: end - offset < bytes, offset };
}

function timeOf(date: number | undefined, clock: ClockKind): number | null {
  return date === undefined || clock === 'logical' ? null : millisecondsOf(date);
}

function writeView({ stamp, date }: Dated, clock: ClockKind): WriteView {
  return { stamp: nameStamp(stamp), replica: replicaIdOf(stamp.origin), time: timeOf(date ?? stamp.acceptTime, clock) };
}

export function storedView(found: FoundValue<Uint8Array>, clock: ClockKind, shown: Shown): Stored {
  const expires = found.expires === undefined ? null : (timeOf(found.endsAt ?? found.expires, clock) ?? 'logical');
  return { value: valueView(found.value, shown), expires, ...writeView(found, clock) };
}

/** `operation` is null if the replica no longer has it. */
export function authoredView(
  author: Author,
  operation: Operation<Uint8Array> | Dismissal | null,
  clock: ClockKind,
  shown: Shown,
): Authored {
  const carried = carriedBy(operation);
  const value = carried === null ? null : valueView(carried, shown);
  const ttlMs = operation && ttlMsOf(operation, author);
  return {
    client: author.client,
    operation: operation && nameOf(operation),
    value,
    ttlMs,
    ...writeView(author, clock),
  };
}

/** A total has only an expiry. Its time to live is the time that it had left when it was written. */
export function ttlMsOf(operation: Operation<Uint8Array> | Dismissal, { stamp, date }: Dated): number | null {
  if (operation.kind !== 'put' && operation.kind !== 'putIfAbsent') return null;
  const { ttlMs, expires } = operation;
  return ttlMs ?? (expires === undefined ? null : Math.max(1, millisecondsOf(expires - (date ?? stamp.acceptTime))));
}

export function carriedBy(operation: Operation<Uint8Array> | Dismissal | null): Uint8Array | null {
  if (operation === null) return null;
  if ('member' in operation) return Buffer.from(operation.member);
  return 'value' in operation ? operation.value : null;
}

function nameOf(operation: Operation<Uint8Array> | Dismissal): string {
  if (operation.kind === 'increment') return `increment by ${operation.by}`;
  return operation.kind === 'merge' ? `merge with ${operation.procedure}` : operation.kind;
}
