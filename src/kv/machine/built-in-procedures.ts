import { bytesOf, sameBytes, textOf } from '../../base/byte-codec.js';
import { isObject } from '../../base/is-object.js';
import { compareNumberTexts } from './decimal.js';
import { EXACT_PROCEDURES, jsonMergePatchExisting } from './exact-procedures.js';
import { isTooDeep, parseJson } from './json-text.js';
import type { Merge, MergeCall } from './merge.js';

/*
 * The built-in merge procedures. The behaviour of a name and version never changes; new behaviour gets a new version.
 * Each procedure reads UTF-8, and leaves the key unchanged on any other input.
 *
 * The JSON procedures parse numbers as floating point, like release 0.1.0, which rounds integers beyond 2^53 and turns
 * numbers beyond 1e308 into null. They apply merges accepted by that release or in a cluster that includes it, whose
 * result must be the same on every replica. All other merges use exact-procedures.ts.
 */

type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

const UNCHANGED = undefined;

/** Keeps the existing value. */
const firstWins: Merge = () => UNCHANGED;

/**
 * Keeps concurrently written strings in write order, without duplicates: `{"kept":["12","14"]}`. To resolve the
 * conflict, a client writes one string with the kept ones as the expected value.
 */
const keepBoth: Merge = ({ value, current }) => {
  const added = textOf(value);
  const there = current === undefined ? '' : textOf(current);
  if (added === null || there === null) return UNCHANGED;
  if (current === undefined) return value;
  const kept = keptOf(there) ?? [there];
  if (kept.includes(added)) return UNCHANGED;
  return bytesOf(JSON.stringify({ kept: [...kept, added] }));
};

function keptOf(text: string): readonly string[] | null {
  const value = parsed(text);
  if (!isObject(value) || Object.keys(value).length !== 1) return null;
  const kept = value['kept'];
  return Array.isArray(kept) && kept.every((item): item is string => typeof item === 'string') ? kept : null;
}

/** Keeps the greatest or the least JSON number. */
function extremum(isBeyond: (a: number, b: number) => boolean): Merge {
  return ({ value, current }) => {
    const written = numberOf(value);
    if (written === null) return UNCHANGED;
    if (current === undefined) return value;
    const there = numberOf(current);
    return there !== null && isBeyond(written, there) ? value : UNCHANGED;
  };
}

/** Applies a merge patch (RFC 7396): `value` is the patch, and an absent key counts as an empty object. */
const jsonMergePatch: Merge = ({ value, current }) => {
  const patch = jsonOf(value);
  const target = current === undefined ? {} : jsonOf(current);
  if (patch === undefined || target === undefined) return UNCHANGED;
  return bytesOf(JSON.stringify(patchedBy(target, patch)));
};

function patchedBy(target: Json, patch: Json): Json {
  if (!isObject(patch)) return patch;
  const names = new Map<string, Json>(isObject(target) ? Object.entries(target) : []);
  for (const [name, part] of Object.entries(patch)) {
    if (part === null) names.delete(name);
    else names.set(name, patchedBy(names.get(name) ?? null, part));
  }
  return Object.fromEntries(names);
}

/** Appends an element, which is JSON, to a JSON array. */
const addToList: Merge = ({ value, current }) => {
  const element = jsonOf(value);
  const list = current === undefined ? [] : jsonOf(current);
  if (element === undefined || !Array.isArray(list)) return UNCHANGED;
  return bytesOf(JSON.stringify([...list, element]));
};

/**
 * Books the first free slot. `value` is `{"who": ..., "slots": ["mon-9", "tue-9"]}`, with the slots in order of
 * preference. The key holds an object that maps each booked slot to its owner. If no slot is free, nothing is booked.
 * (The meeting room of Terry et al., SOSP 1995, section 4.)
 */
const firstFreeSlot: Merge = ({ value, current }: MergeCall) => {
  const booking = jsonOf(value);
  const booked = current === undefined ? {} : jsonOf(current);
  if (!isObject(booking) || !isObject(booked) || !Object.hasOwn(booking, 'who')) return UNCHANGED;
  const { who = null, slots } = booking;
  if (!Array.isArray(slots)) return UNCHANGED;
  const free = slots.find((slot) => typeof slot === 'string' && !Object.hasOwn(booked, slot));
  if (typeof free !== 'string') return UNCHANGED;
  return bytesOf(JSON.stringify(Object.fromEntries([...Object.entries(booked), [free, who]])));
};

/** Puts the value if the keys that the write reads pass the test. */
function putWhere(holds: (reads: readonly (Uint8Array | undefined)[]) => boolean): Merge {
  return ({ value, reads = [] }) => (holds(reads) ? value : UNCHANGED);
}

export const BUILT_IN_PROCEDURES: readonly (readonly [name: string, merge: Merge])[] = [
  ...EXACT_PROCEDURES,
  ['first-wins@1', firstWins],
  ['keep-both@1', keepBoth],
  ['json-merge-patch-existing@1', jsonMergePatchExisting],
  ['if-there@1', putWhere((reads) => reads.every((read) => read !== undefined))],
  ['unless-there@1', putWhere((reads) => reads.every((read) => read === undefined))],
];

/** The JSON procedures as in release 0.1.0. Only replicas need them, and the annotations keep them out of web pages. */
export const INEXACT_PROCEDURES: ReadonlyMap<string, Merge> = /* @__PURE__ */ new Map([
  ['highest@1', /* @__PURE__ */ extremum((a, b) => a > b)],
  ['lowest@1', /* @__PURE__ */ extremum((a, b) => a < b)],
  ['json-merge-patch@1', jsonMergePatch],
  ['add-to-list@1', addToList],
  ['first-free-slot@1', firstFreeSlot],
]);

/** True if the value is already what a merge asks for, whose built-in procedure chooses among values. */
export function isSatisfied(
  procedure: string,
  { value, expected, current }: MergeCall & { current: Uint8Array },
): boolean {
  const written = textOf(value) ?? '';
  const there = textOf(current) ?? '';
  switch (procedure) {
    case 'highest@1':
      return (compareNumberTexts(written, there) ?? 1) <= 0;
    case 'lowest@1':
      return (compareNumberTexts(there, written) ?? 1) <= 0;
    case 'keep-both@1':
      return sameBytes(value, current) || keptOf(there)?.includes(written) === true;
    case 'first-wins@1':
    case 'if-there@1':
    case 'unless-there@1':
      // Two tills that both replace 10 tickets by 9 have sold two, so a failed expectation stays a conflict.
      return expected === undefined && sameBytes(value, current);
    default:
      return false;
  }
}

function numberOf(bytes: Uint8Array): number | null {
  const value = jsonOf(bytes);
  return typeof value === 'number' && Number.isFinite(value) ? value : null;
}

/** Parses JSON; undefined if the bytes are not JSON, or too deep. */
function jsonOf(bytes: Uint8Array): Json | undefined {
  const text = textOf(bytes);
  return text === null ? undefined : parsed(text);
}

function parsed(text: string): Json | undefined {
  const value = parseJson(text) as Json | undefined;
  return value === undefined || isTooDeep(text) ? undefined : value;
}
