import { bytesOf, textOf } from '../../base/byte-codec.js';
import { compareNumberTexts, isNumberText } from './decimal.js';
import { changed, jsonOf } from './json-bytes.js';
import { isArrayText, isObjectText, isTooDeep, patchedBy, valuesOf, withElement, withMember } from './json-text.js';
import type { Merge } from './merge.js';

/*
 * The built-in JSON procedures for merges marked `exact`. They compare numbers with arbitrary precision, and preserve
 * the formatting of everything they do not change. An unmarked merge is applied as in release 0.1.0
 * (built-in-procedures.ts). The behaviour of a name never changes.
 */

const UNCHANGED = undefined;

/** Keeps the greatest JSON number if `direction` is 1, the least if it is -1. */
function extremum(direction: number): Merge {
  return ({ value, current }) => {
    const written = textOf(value);
    if (written === null) return UNCHANGED;
    if (current === undefined) return isNumberText(written) ? value : UNCHANGED;
    const order = compareNumberTexts(written, textOf(current) ?? '');
    return order !== undefined && order * direction > 0 ? value : UNCHANGED;
  };
}

/** Applies a merge patch (RFC 7396): `value` is the patch, and an absent key counts as an empty object. */
const jsonMergePatch: Merge = ({ value, current }) => {
  const patch = jsonOf(value)?.json;
  if (patch === undefined || isTooDeep(patch)) return UNCHANGED;
  if (current === undefined) return bytesOf(patchedBy(undefined, patch));
  return changed(current, (target) => patchedBy(target, patch));
};

/** Applies a merge patch unless the key is absent. It is always exact, since no release has a rounding form of it. */
export const jsonMergePatchExisting: Merge = (call) => (call.current === undefined ? UNCHANGED : jsonMergePatch(call));

/** Appends an element, which is JSON, to a JSON array. */
const addToList: Merge = ({ value, current }) => {
  const element = jsonOf(value)?.json;
  if (element === undefined) return UNCHANGED;
  return changed(current ?? bytesOf('[]'), (list) => (isArrayText(list) ? withElement(list, element) : UNCHANGED));
};

/**
 * Books the first free slot. `value` is `{"who": ..., "slots": ["mon-9", "tue-9"]}`, with the slots in order of
 * preference. The key holds an object that maps each booked slot to its owner. If no slot is free, nothing is booked.
 * (The meeting room of Terry et al., SOSP 1995, section 4.)
 */
const firstFreeSlot: Merge = ({ value, current }) => {
  const booking = jsonOf(value)?.json;
  if (!isObjectText(booking)) return UNCHANGED;
  const parts = valuesOf(booking);
  const who = parts.get('who');
  const slots = parts.get('slots');
  if (who === undefined || !isArrayText(slots)) return UNCHANGED;
  return changed(current ?? bytesOf('{}'), (booked) => {
    if (!isObjectText(booked)) return UNCHANGED;
    const taken = valuesOf(booked);
    const wanted = JSON.parse(slots) as readonly unknown[];
    const free = wanted.find((slot): slot is string => typeof slot === 'string' && !taken.has(slot));
    return free === undefined ? UNCHANGED : withMember(booked, free, who);
  });
};

/** The exact procedures, by the name of the built-in procedure that each replaces. */
export const EXACT_PROCEDURES: ReadonlyMap<string, Merge> = new Map([
  ['highest@1', extremum(1)],
  ['lowest@1', extremum(-1)],
  ['json-merge-patch@1', jsonMergePatch],
  ['add-to-list@1', addToList],
  ['first-free-slot@1', firstFreeSlot],
]);

/**
 * The version that replaces version 1 in the name of an exact procedure, on disk and between replicas. Release 0.1.0
 * has no procedure of that name. The name keeps its length, because the sizes of merges and batches are limited.
 */
const EXACT_VERSION = '9';

const BY_EXACT_NAME: ReadonlyMap<string, string> = new Map(
  [...EXACT_PROCEDURES.keys()].map((name) => [nameOfExact(name), name]),
);

export function nameOfExact(procedure: string): string {
  return procedure.slice(0, -1) + EXACT_VERSION;
}

/** The procedure whose exact form has this name; undefined if there is none. */
export function exactUnder(name: string): string | undefined {
  return BY_EXACT_NAME.get(name);
}
