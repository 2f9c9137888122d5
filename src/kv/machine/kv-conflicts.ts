import { bytesOf, textOf } from '../../base/byte-codec.js';
import type { KvOperation } from './kv-operation.js';

/* The operations that affect conflicts: patches, which conflict per field, and dismissals. */

const PATCH_PROCEDURES: ReadonlySet<string> = new Set(['json-merge-patch@1', 'json-merge-patch-existing@1']);

/** Patches that are nested deeper than this count as colliding where both reach that far. */
export const DEPTH_MAX = 100;

export function isPatch(operation: KvOperation): boolean {
  return operation.kind === 'merge' && PATCH_PROCEDURES.has(operation.procedure);
}

/** See `StateMachine.hasFieldLeft`. */
export function hasFieldLeft(patch: KvOperation, later: Iterable<KvOperation>, rival: KvOperation | null): boolean {
  const counts = (fields: unknown): boolean =>
    fields !== undefined && (rival === null || differ(fields, patchOf(rival), 0));
  let left = patchOf(patch);
  if (!counts(left)) return false;
  for (const other of later) {
    left = without(left, patchOf(other), 0);
    if (!counts(left)) return false;
  }
  return true;
}

/** The part of a patch that a later one does not set again; undefined if there is none. */
function without(patch: unknown, later: unknown, depth: number): unknown {
  if (!isObject(patch) || !isObject(later)) return undefined;
  if (depth > DEPTH_MAX) return patch;
  const fields = Object.entries(patch).flatMap(([name, part]) => {
    const left = Object.hasOwn(later, name) ? without(part, later[name], depth + 1) : part;
    return left === undefined ? [] : [[name, left] as const];
  });
  return fields.length === 0 ? undefined : Object.fromEntries(fields);
}

const PATCHES = new WeakMap<KvOperation, unknown>();

/** The parsed patch of a merge. */
export function patchOf(operation: KvOperation): unknown {
  if (operation.kind !== 'merge') return undefined;
  if (!PATCHES.has(operation)) {
    try {
      PATCHES.set(operation, JSON.parse(textOf(operation.value) ?? ''));
    } catch {
      // A patch that is not JSON changes nothing.
      PATCHES.set(operation, {});
    }
  }
  return PATCHES.get(operation);
}

function differ(a: unknown, b: unknown, depth: number): boolean {
  if (depth > DEPTH_MAX) return true;
  if (!isObject(a) || !isObject(b)) return JSON.stringify(a) !== JSON.stringify(b);
  return Object.keys(a).some((name) => Object.hasOwn(b, name) && differ(a[name], b[name], depth + 1));
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/*
 * A dismissal is a write to the conflict's key, so it is replicated and authorized like any other. It is encoded as a
 * no-op merge, which every edition can apply.
 */

const DISMISSAL_PROCEDURE = 'first-wins@1';
const DISMISSAL = '\u0000dismiss ';

/** Creates the operation that dismisses the conflict of the losing write with this stamp. */
export function dismissal(stamp: string): KvOperation {
  return { kind: 'merge', procedure: DISMISSAL_PROCEDURE, expects: null, value: bytesOf(DISMISSAL + stamp) };
}

/** The stamp of the write whose conflict the operation dismisses; null if it is not a dismissal. */
export function dismissed(operation: KvOperation): string | null {
  if (operation.kind !== 'merge' || operation.procedure !== DISMISSAL_PROCEDURE || operation.expects !== null)
    return null;
  const text = operation.value[0] === 0 ? textOf(operation.value) : null;
  return text?.startsWith(DISMISSAL) === true ? text.slice(DISMISSAL.length) : null;
}
