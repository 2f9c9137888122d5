import { deviceOfClient, MARK_KEYS } from '../../../base/device-id.js';
import { type Field, type Fields, leavesOf, pathsAbove, pointerOf } from '../../../base/fields.js';
import { hashText } from '../../../base/hash.js';
import type { ClientId } from '../../../base/ids.js';
import type { KeyArchive } from '../bases/archive.js';
import type { ValueUnder } from '../keys/key-history.js';
import type { KeyRules } from '../model/key-rules.js';
import { type AcceptStamp, nameStamp } from '../model/write.js';

/*
 * A put, or a session's form, has all fields, and the log does not say which of them its writer has edited. A device's
 * write says what the device showed. So if that write meets another one, the accepting server records which fields were
 * only repeated, under a reserved key in the same batch. The record is replicated, and outlasts compaction.
 *
 * Each writer of a device has its own record of a key, which is stored like its mark. It is a JSON object:
 * - Under the stamp of a write: the fields in which it has what the device showed, or that the device's put has taken over.
 * - Under the `nameOfLoss` of another client's write: its edits that the device overwrites. The device's write may itself be
 *   overwritten and compacted long before anyone settles the conflict.
 * - Under the `nameOfForm` of the device's own put, or of its form on a deleted record: the fields that it has edited.
 *
 * For example, `{"lost 17@office#1":{"k3x9":1}}` says that the write `17@office#1` has lost the field with the hash `k3x9`.
 * Release 0.7.0 stored further entries, which nothing looks up. They expire with their record.
 *
 * The name of a field may be personal data, and the record outlasts an erasure of its key. So it has only their hashes.
 */

/** The prefix of the records. It lies among the marks. */
export const REPEATS_KEYS = `${MARK_KEYS}fields/`;

/** What the records of a key say under one name. */
export interface Repeat {
  /** The hashes of JSON Pointers. */
  readonly pointers: readonly string[];
  /** The stamps of those records, and their writers. */
  readonly stamps: readonly AcceptStamp[];
  readonly writers: readonly string[];
}

export type Entry = readonly [name: string, pointers: readonly string[]];
export type Repeats = ReadonlyMap<string, Repeat>;

interface RepeatsLog<Op, Value> {
  readonly archive: Pick<KeyArchive<Op>, 'walk'>;
  readonly rules: KeyRules<Op, Value>;
  read(key: string): ValueUnder<Op, Value>;
}

/** A key may be as long as the limit for keys, so its record has only its hash. */
function prefixOf(key: string): string {
  return `${REPEATS_KEYS}${hashText(key).toString(36)}/`;
}

export function repeatsKeyOf(key: string, client: ClientId): string {
  return prefixOf(key) + client;
}

export function nameOfLoss(stamp: AcceptStamp): string {
  return `lost ${nameStamp(stamp)}`;
}

/** The device's write has no stamp yet when its record is made, so its fields identify it. */
export function nameOfForm(client: ClientId, fields: Fields | undefined): string {
  return `${deviceOfClient(client)} ${hashText(JSON.stringify(leavesOf(fields)))}`;
}

export function hashOfPointer(pointer: string): string {
  return hashText(pointer).toString(36);
}

/** True if the entry names the field, or an object that contains it. */
export function isAmong(entry: Repeat | undefined, { path }: Field): boolean {
  return (
    entry !== undefined &&
    [...pathsAbove(path), path].some((it) => entry.pointers.includes(hashOfPointer(pointerOf(it))))
  );
}

/** The entries of a record: by name, the hashes of some JSON Pointers. */
export function entriesIn(record: Fields | undefined): readonly Entry[] {
  const members = typeof record === 'object' ? [...record] : [];
  return members.map(([name, it]) => [name, typeof it === 'object' ? [...it.keys()] : []]);
}

/** The records of all writers for a key. */
export function repeatsOn<Op, Value>(log: RepeatsLog<Op, Value>, key: string): Repeats {
  const { machine } = log.rules;
  const prefix = prefixOf(key);
  const keys: string[] = [];
  const isReverse = false;
  log.archive.walk(prefix, isReverse, (found) => found.startsWith(prefix) && keys.push(found) > 0);

  const repeats = new Map<string, Repeat>();
  for (const found of keys) {
    const record = log.read(found);
    if (record?.kind !== 'value') continue;
    for (const [name, added] of entriesIn(machine.fieldsOf(machine.total(record.value, null)))) {
      const { pointers = [], stamps = [], writers = [] } = repeats.get(name) ?? {};
      repeats.set(name, {
        pointers: [...pointers, ...added],
        stamps: [...stamps, record.last],
        writers: [...writers, found.slice(prefix.length)],
      });
    }
  }
  return repeats;
}
