import { BATCH_BYTES_MAX } from '../../../base/limits.js';
import { positionOf } from '../keys/key-history.js';
import { RecordLife } from '../keys/record-life.js';
import type { WriteLog } from '../log/write-log.js';
import { partsOf, type Submission } from '../messages/calls.js';
import type { FoundBefore, WriteReply } from '../messages/messages.js';

type Accepted = Extract<WriteReply, { kind: 'accepted' }>;

/** It leaves room for a batch of small patches of large records. */
const FOUND_BYTES_MAX = 4 * BATCH_BYTES_MAX;

/** False if the write, which is not logged yet, is sure to find the values that its client has read. */
export function mayOverwrite<Op, Value>({ rules, histories }: WriteLog<Op, Value>, request: Submission<Op>): boolean {
  return partsOf(request).some(({ key, operation }) => {
    const read = rules.machine.digestReadBy(operation);
    if (read === null) return false;
    const current = histories.cachedValueOf(key);
    return current === undefined || current.bornAt > 0 || rules.machine.digest(current.value) !== read;
  });
}

/**
 * Adds to a reply the values to which the write was applied, if its client has read others. Another write may come between
 * the read and the write of a session, and the session must learn what it has overwritten.
 */
export function withOverwritten<Op, Value>(
  log: WriteLog<Op, Value>,
  request: Submission<Op>,
  reply: Accepted,
): Accepted {
  const { machine, order } = log.rules;
  let found: FoundBefore[] | undefined;
  let room = FOUND_BYTES_MAX;
  for (const { key, operation } of partsOf(request)) {
    const read = machine.digestReadBy(operation);
    // A write that is retried after its compaction has no position any more.
    const write = read === null ? undefined : log.get({ key, ...reply.stamp });
    if (write === undefined) continue;
    const before = log.histories.readBefore(key, positionOf(log.storage.view(key), reply.stamp, order));
    if (before?.kind !== 'value') continue;
    const isExcluded = new RecordLife(machine, before.bornAt).excludes(write);
    if (!isExcluded && machine.digest(before.value) === read) continue;

    const value = isExcluded ? new Uint8Array() : machine.bytes.bodyOf(machine.total(before.value, null));
    room -= value.length;
    if (room < 0) break;
    found ??= [];
    found.push({ key, value });
  }
  return found === undefined ? reply : { ...reply, found };
}
