import { bytesOf, digitsOf, isBytes, sameBytes, utf8Length } from '../../base/byte-codec.js';
import { compareKeys } from '../../base/ids.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import type { Folding, Reading } from '../../base/state-machine.js';
import { isSatisfied } from './built-in-procedures.js';
import { isPatch } from './kv-conflicts.js';
import { membersOf } from './kv-fields.js';
import { ADD_TO_LIST, fitted, inserted } from './kv-fitting.js';
import type { KvOperation } from './kv-operation.js';
import type { Merge } from './merge.js';

export interface ProcedureFinder {
  /** `isExact` is false for a merge whose result must be that of release 0.1.0. */
  find(name: string, isExact: boolean): Merge | undefined;
}

const { valueBytesMax } = DEFAULT_LIMITS;
const BUFFER_MIN = 64;
const MINUS = 0x2d;
const ZERO = 0x30;

/** The current value, in the representation that suits the last operations. It is serialized on demand. */
type Form =
  | { readonly kind: 'absent' }
  | { readonly kind: 'bytes'; readonly value: Uint8Array }
  | { readonly kind: 'number'; readonly value: number }
  /** `bytes` is the size of the set as a JSON value. */
  | { readonly kind: 'set'; readonly members: Set<string>; bytes: number }
  | { readonly kind: 'buffer'; readonly buffer: Uint8Array; length: number }
  /** The value is unknown, because this replica lacks the procedure `lacks`. */
  | { readonly kind: 'unknown'; readonly lacks: string };

const NONE: readonly Reading<Uint8Array>[] = [];
const ABSENT: Form = { kind: 'absent' };

/** Folds operations on one key. A run of operations of one kind does not re-parse the value for each of them. */
export class KvFolding implements Folding<KvOperation, Uint8Array> {
  #form: Form;
  #expires: number | null;
  readonly #procedures: ProcedureFinder;

  constructor(before: Uint8Array | undefined, expires: number | null, procedures: ProcedureFinder) {
    this.#procedures = procedures;
    this.#form = before === undefined ? ABSENT : { kind: 'bytes', value: before };
    this.#expires = expires;
  }

  get expires(): number | null {
    return this.#expires;
  }

  apply(operation: KvOperation, date: number, readings: readonly Reading<Uint8Array>[] = NONE): boolean {
    if (!this.#isExpired(date)) return this.#apply(operation, readings);
    const form = this.#form;
    const expires = this.#expires;
    this.#begin(ABSENT, null);
    if (this.#apply(operation, readings)) return true;
    // The date may be that of a fast clock, so an operation without effect must not end the value for the others.
    this.#begin(form, expires);
    return false;
  }

  #isExpired(date: number): boolean {
    return this.#expires !== null && this.#expires <= date;
  }

  #apply(operation: KvOperation, readings: readonly Reading<Uint8Array>[]): boolean {
    switch (operation.kind) {
      case 'put':
      case 'total':
        return this.#begin({ kind: 'bytes', value: operation.value }, operation.expires ?? null);
      case 'delete':
        return this.#begin(ABSENT, null);
      default:
        // An operation on an unknown value gives an unknown value: nothing is guessed.
        return this.#form.kind === 'unknown' || this.#change(operation, readings);
    }
  }

  get lacks(): string | null {
    return this.#form.kind === 'unknown' ? this.#form.lacks : null;
  }

  #change(
    operation: Exclude<KvOperation, { kind: 'put' | 'total' | 'delete' }>,
    readings: readonly Reading<Uint8Array>[],
  ): boolean {
    switch (operation.kind) {
      case 'putIfAbsent':
        return (
          this.#form.kind === 'absent' &&
          this.#begin({ kind: 'bytes', value: operation.value }, operation.expires ?? null)
        );
      case 'increment':
        return this.#increment(operation.by);
      case 'append':
        return this.#append(operation.bytes);
      case 'setAdd':
        return this.#add(operation.member);
      case 'setRemove':
        return this.#remove(operation.member);
      case 'merge':
        return this.#merge(operation, readings);
    }
  }

  isMet(operation: KvOperation, date: number): boolean {
    if (this.#isExpired(date)) return operation.kind === 'setRemove';
    if (operation.kind === 'putIfAbsent') return sameBytes(operation.value, this.value());
    if (operation.kind === 'merge') return this.#isMergeMet(operation);
    if (operation.kind !== 'setAdd' && operation.kind !== 'setRemove') return false;
    const set = this.#set();
    return set !== null && set.members.has(operation.member) === (operation.kind === 'setAdd');
  }

  #isMergeMet(operation: Extract<KvOperation, { kind: 'merge' }>): boolean {
    const { procedure, value, expects, exact } = operation;
    const current = this.value();
    if (current === undefined) return false;
    if (!isPatch(operation))
      return isSatisfied(procedure, { value, expected: isBytes(expects) ? expects : undefined, current });
    const merge = this.#procedures.find(procedure, exact === true || operation.fit !== undefined);
    const patched = merge?.({ value, expected: undefined, current });
    return patched !== undefined && sameBytes(patched, current);
  }

  value(): Uint8Array | undefined {
    const form = this.#form;
    switch (form.kind) {
      case 'absent':
      case 'unknown':
        return undefined;
      case 'bytes':
        return form.value;
      case 'number':
        return digitsOf(form.value);
      case 'set':
        return bytesOf(JSON.stringify([...form.members].sort(compareKeys)));
      case 'buffer':
        return form.buffer.slice(0, form.length);
    }
  }

  /** Replaces the value and its expiry. */
  #begin(form: Form, expires: number | null): true {
    this.#expires = expires;
    return this.#become(form);
  }

  /** Replaces the value and keeps its expiry. */
  #become(form: Form): true {
    this.#form = form;
    return true;
  }

  #increment(by: number): boolean {
    const before = this.#number();
    if (before === null) return false;
    const sum = before + by;
    return Number.isSafeInteger(sum) && this.#become({ kind: 'number', value: sum });
  }

  #number(): number | null {
    const form = this.#form;
    if (form.kind === 'number') return form.value;
    if (form.kind === 'absent') return 0;
    return form.kind === 'set' ? null : integerOf(this.value() ?? new Uint8Array());
  }

  #append(bytes: Uint8Array): boolean {
    const before = this.#form.kind === 'buffer' ? this.#form : null;
    const value = before === null ? (this.value() ?? new Uint8Array()) : before.buffer;
    const length = before?.length ?? value.length;
    const sum = length + bytes.length;
    if (sum > valueBytesMax) return false;
    let buffer = value;
    if (before === null || sum > value.length) {
      buffer = new Uint8Array(Math.max(BUFFER_MIN, Math.min(valueBytesMax, 2 * sum)));
      buffer.set(before === null ? value : value.subarray(0, length));
    }
    buffer.set(bytes, length);
    return this.#become({ kind: 'buffer', buffer, length: sum });
  }

  #add(member: string): boolean {
    const set = this.#set();
    if (set === null || set.members.has(member)) return false;
    const bytes = set.bytes + memberBytes(member) + (set.members.size === 0 ? 0 : 1);
    if (bytes > valueBytesMax) return false;
    set.members.add(member);
    set.bytes = bytes;
    return this.#become(set);
  }

  #remove(member: string): boolean {
    const set = this.#set();
    if (set === null || !set.members.delete(member)) return false;
    set.bytes -= memberBytes(member) + (set.members.size === 0 ? 0 : 1);
    return this.#become(set);
  }

  #merge(
    { value, expects, procedure, exact, fit }: Extract<KvOperation, { kind: 'merge' }>,
    readings: readonly Reading<Uint8Array>[],
  ): boolean {
    const current = this.value();
    const expected = isBytes(expects) ? expects : undefined;
    if (expects !== null && sameBytes(current, expected)) return this.#become({ kind: 'bytes', value });
    const merge = this.#procedures.find(procedure, exact === true || fit !== undefined);
    if (merge === undefined) return this.#become({ kind: 'unknown', lacks: procedure });
    // This replica cannot compute a key that the merge reads. The procedure would take that key for absent, and its
    // result could differ from that on a replica that can.
    const lacks = readings.find((reading) => reading.lacks !== null)?.lacks ?? null;
    if (lacks !== null) return this.#become({ kind: 'unknown', lacks });
    const call = { value, expected, current };
    let merged: Uint8Array | undefined;
    if (fit === undefined)
      merged = merge(readings.length === 0 ? call : { ...call, reads: readings.map((it) => it.value) });
    else if (procedure === ADD_TO_LIST) merged = inserted(value, fit.before ?? 0, current);
    else {
      const patch = fitted(value, fit, current);
      merged = patch && merge({ ...call, value: patch });
    }
    if (merged === undefined || merged.length > valueBytesMax || sameBytes(merged, current)) return false;
    return this.#become({ kind: 'bytes', value: merged });
  }

  /** The value as a set; null if it is not one. */
  #set(): Extract<Form, { kind: 'set' }> | null {
    if (this.#form.kind === 'set') return this.#form;
    const members = this.#form.kind === 'absent' ? new Set<string>() : membersOf(this.value() ?? new Uint8Array());
    if (members === null) return null;
    let bytes = 2 + Math.max(0, members.size - 1);
    for (const member of members) bytes += memberBytes(member);
    return { kind: 'set', members, bytes };
  }
}

/** Parses a canonical decimal integer, as `String` writes it; null if the value is not one, or exceeds 2^53 - 1. */
export function integerOf(value: Uint8Array): number | null {
  // The longest number has a sign and sixteen digits.
  if (value.length > 17) return null;
  const start = value[0] === MINUS ? 1 : 0;
  // Each number has one spelling, without leading zeros or a negative zero.
  if (value.length === start || (value[start] === ZERO && value.length > 1)) return null;

  let number = 0;
  for (let at = start; at < value.length; at++) {
    const digit = (value[at] as number) - ZERO;
    if (digit < 0 || digit > 9) return null;
    number = 10 * number + digit;
  }
  if (!Number.isSafeInteger(number)) return null;
  return start === 1 ? -number : number;
}

/** The size of the member in the JSON array, in bytes. */
export function memberBytes(member: string): number {
  return utf8Length(JSON.stringify(member));
}
