import { type Field, type Fields, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import { isRefused } from '../../base/outcome.js';
import { ADDED, additionOf, hashOfPointer, ISOLATED, nameOfEdit, UNSEEN } from '../../kv/core/conflicts/repeats.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { Write } from '../../kv/core/model/write.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { differencesOf, digestAt, editOf, NO_FIELD } from '../../kv/machine/kv-edits.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import type { Arrival } from './arrival.js';
import type { Entries } from './repeat-records.js';

/*
 * A server that is cut off cannot compare a device's write with the writes of the other side. It records what only the
 * device knew, so that each replica can do that later (repeats.ts).
 */

type Path = Field['path'];

/** The entries for one part of a write, as the device made it. `at` is its position. */
export function entriesForPeers(arrival: Arrival, { key, operation }: BatchPart<KvOperation>, at: number): Entries {
  const { state, now, batch } = arrival;
  if (operation.kind === 'putIfAbsent')
    return state.sharedBeforeCut(now) === null ? [] : entriesOfBlank(batch, operation);
  const isPatch = kvMachine.isPatch(operation);
  const paths = isPatch ? leavesOf(editOf(operation)).map(({ path }) => path) : arrival.edits?.[at]?.paths;
  if (paths === undefined) return [];
  const isShared = state.sharedBeforeCut(now);
  const unseen = arrival.unseenOn(key);
  // Other replicas cannot tell whether this one had a peer's put.
  if (isShared === null && !(isPatch && unseen.lastWhole?.write && !state.isOwn(unseen.lastWhole.write))) return [];

  const current = (): Fields | undefined => {
    const found = state.read(key, state.entryOf(key), now);
    return found === null || isRefused(found) ? undefined : fieldsIn(found.value);
  };
  const entries: Entries[number][] = [];
  if (isShared !== null && unseen.firstOfOthers !== null && isShared(unseen.firstOfOthers)) {
    const overwritten = isPatch ? paths : differencesOf(current(), kvMachine.fieldsOf(operation));
    entries.push([UNSEEN, overwritten.map((path) => pointerOf(path))]);
  }
  if (!isPatch)
    return isShared === null ? entries : [...entries, ...entriesOfEdit(arrival, key, operation, paths, isShared)];

  if (isShared !== null && state.isIsolated(now)) entries.push([ISOLATED, [batch.client]]);
  const had = arrival.had?.[at] ?? [];
  const isNew = (path: Path, position: number): boolean =>
    (had[position] ?? Number.NaN) <= NO_FIELD && valueAt(editOf(operation), { path }) !== 'null';
  const lacked = paths.filter(isNew);
  const document = lacked.length === 0 ? undefined : current();
  // Only the first keystroke adds its field.
  const added = lacked.filter((path) => typeof document === 'object' && digestAt(document, { path }) <= NO_FIELD);
  return added.length === 0 ? entries : [...entries, [ADDED, added.map((path) => additionOf(batch, { path }))]];
}

function entriesOfBlank({ client }: Arrival['batch'], blank: KvOperation): Entries {
  const fields = kvMachine.fieldsOf(blank);
  if (typeof fields !== 'object') return [];
  const form = JSON.stringify(leavesOf(fields));
  return [
    [hashOfPointer(form), []],
    [nameOfEdit(client, fields), [form]],
  ];
}

/**
 * The entry with the edit of a put. The put also stands for the earlier writes that the other side lacks, and so takes over
 * their edits. There is no entry if one of those is unknown.
 */
function entriesOfEdit(
  { state, batch: { client } }: Arrival,
  key: string,
  put: KvOperation,
  paths: readonly Path[],
  isShared: (write: Write<KvOperation>) => boolean,
): Entries {
  const name = nameOfEdit(client, kvMachine.fieldsOf(put));
  const edit = paths.map((path) => pointerOf(path));
  const { writes, isWhole } = state.unseen.lastOn(key);
  for (const write of writes.toReversed()) {
    const { operation } = write;
    if (isShared(write)) return [[name, edit]];
    if (kvMachine.isPatch(operation)) edit.push(...leavesOf(editOf(operation)).map(({ path }) => pointerOf(path)));
    else if (kvMachine.dismissed(operation) === null)
      return write.client === client ? [[name, edit, nameOfEdit(client, kvMachine.fieldsOf(operation))]] : [];
  }
  return isWhole ? [[name, edit]] : [];
}
