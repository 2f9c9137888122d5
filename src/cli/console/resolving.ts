import { BaristaError, toBaristaError } from '../../base/errors.js';
import { assert } from '../../base/outcome.js';
import { formatCount, quoted } from '../../base/printable.js';
import { binary, type Conflicts, type Loss, type Operation, type Stamp } from '../../client/library.js';
import type { RequestOf, Resolved, SkipReason } from '../../console/calls.js';
import { hasSameStamp, nameStamp, nameWrite } from '../../kv/core/model/write.js';
import { isWholeValue } from '../../kv/machine/kv-restoring.js';
import type { Probe } from './probe.js';
import { newSession, readHistory, readKey, served, write } from './store-calls.js';
import { ttlMsOf } from './views.js';

/* Restores and dismisses conflicts. */

const KEYS_TOGETHER = 16;
const DISMISSED_TOGETHER = 128;

/** A conflict without its value, since all under a prefix are held in memory. */
interface Listed extends Pick<Loss<Uint8Array>, 'key' | 'lost' | 'winner' | 'rule'> {
  readonly isReplacing: boolean;
  /** Whether the value that it restores expires; null for a delete. */
  readonly hasTtl: boolean | null;
  /** True if it arrived after the user was asked. */
  readonly isNew: boolean;
}

export function conflictsAt(
  probe: Probe,
  prefix: string,
  since: string,
  signal: AbortSignal,
): Promise<Conflicts<Uint8Array>> {
  return probe
    .client()
    .then((client) => client.conflicts({ prefix, since, codec: binary, timeoutMs: probe.callMs, signal }));
}

/** Returns a cursor from which only the conflicts that arrive later are listed. */
export async function cursorNow(probe: Probe, prefix: string, signal: AbortSignal): Promise<string> {
  const conflicts = await conflictsAt(probe, prefix, 'now', signal);
  await conflicts.toArray();
  assert(conflicts.cursor !== null, 'a list that has ended has a cursor');
  return conflicts.cursor;
}

/** True if restoring the operation replaces the key's value, whatever that is. */
export function isReplacing(operation: Operation<Uint8Array>): boolean {
  switch (operation.kind) {
    case 'put':
    case 'putIfAbsent':
    case 'delete':
      return true;
    case 'increment':
    case 'append':
    case 'setAdd':
    case 'setRemove':
      return false;
    case 'merge':
      return isWholeValue(operation.procedure, operation.expects !== undefined || operation.expectsAbsent === true);
  }
}

/** Restores a write and dismisses its conflict. Returns the stamp of the key's value afterwards. */
export async function restoreOne(probe: Probe, key: string, lost: Stamp): Promise<string> {
  const stamp = await restore(probe, key, lost);
  if (stamp !== null) return stamp;
  const advice = 'It does not apply to the current value. Its conflict stays listed: edit the key, or dismiss it.';
  throw new BaristaError('ERR_CONFLICT', `the restored write had no effect on ${quoted(key)}`, { advice });
}

/** Returns null, and leaves a conflict listed, if the write does not apply to the value. */
async function restore(probe: Probe, key: string, lost: Stamp): Promise<string | null> {
  const written = await write(probe, (session) => session.restore(key, lost));
  try {
    const fate = await written.effect();
    const hasFailed = fate?.kind === 'no-effect' && fate.rule === 'inapplicable';
    // A failed attempt is a conflict of its own, which takes the place of the first.
    await write(probe, (session) => session.dismiss(key, lost));
    if (hasFailed) return null;
    const found = await readKey(probe, key);
    return found === null ? '' : nameStamp(found.stamp);
  } catch (thrown) {
    const error = toBaristaError(thrown);
    throw error.told(`the write was restored, but its conflict may still be listed: ${error.message}`);
  }
}

/** Lists the conflicts in the order of their losing writes. */
async function listAll(
  probe: Probe,
  { prefix, cursor }: RequestOf<'dismissAll'>,
  signal: AbortSignal,
): Promise<readonly Listed[]> {
  const all = new Map<string, Listed>();
  // The new ones are listed last, so that none can arrive unnoticed between the two lists.
  for (const [since, isNew] of [
    ['start', false],
    [cursor, true],
  ] as const) {
    for await (const { key, lost, winner, rule, operation } of await conflictsAt(probe, prefix, since, signal)) {
      const hasTtl = operation.kind === 'delete' ? null : ttlMsOf(operation, lost) !== null;
      all.set(nameWrite({ key, ...lost.stamp }), {
        key,
        lost,
        winner,
        rule,
        isReplacing: isReplacing(operation),
        hasTtl,
        isNew,
      });
    }
  }
  return [...all.values()];
}

export async function dismissAll(
  probe: Probe,
  request: RequestOf<'dismissAll'>,
  signal: AbortSignal,
): Promise<Resolved> {
  const known = (await listAll(probe, request, signal)).filter(({ isNew }) => !isNew);
  const session = await newSession(probe);
  // Given a list, the library would search the replica's conflicts again for each key.
  for (let at = 0; at < known.length; at += DISMISSED_TOGETHER) {
    const some = known.slice(at, at + DISMISSED_TOGETHER);
    await Promise.all(some.map(({ key, lost }) => session.dismiss(key, lost.stamp, { signal }).then(served)));
  }
  return { count: known.length, skipped: {} };
}

/** Restores the overwritten writes of each key in their order, beginning at the last that replaces the value. */
export async function restoreAll(
  probe: Probe,
  request: RequestOf<'restoreAll'>,
  signal: AbortSignal,
): Promise<Resolved> {
  const byKey = new Map<string, Listed[]>();
  for (const one of await listAll(probe, request, signal))
    if (byKey.get(one.key)?.push(one) === undefined) byKey.set(one.key, [one]);
  const skipped: Partial<Record<SkipReason, number>> = {};
  const skip = (reason: SkipReason, number: number): void => {
    if (number > 0) skipped[reason] = (skipped[reason] ?? 0) + number;
  };
  let count = 0;
  const restoreKey = async ([key, conflicts]: readonly [string, readonly Listed[]]): Promise<void> => {
    const known = conflicts.filter(({ isNew }) => !isNew);
    if (known.length < conflicts.length) return skip('newer', known.length);
    for (const { rule } of known) if (rule !== 'overwritten') skip(rule, 1);
    const overwritten = known.filter(({ rule }) => rule === 'overwritten');
    if (overwritten.length === 0) return;
    const writes = overwritten.slice(
      Math.max(
        0,
        overwritten.findLastIndex((one) => one.isReplacing),
      ),
    );
    const obstacle = await obstacleTo(probe, key, writes);
    if (obstacle !== null) return skip(obstacle, overwritten.length);
    skip('superseded', overwritten.length - writes.length);
    for (const [at, { lost }] of writes.entries()) {
      if ((await restore(probe, key, lost.stamp)) === null) return skip('inapplicable', writes.length - at);
      count += 1;
    }
  };
  for (const waiting = [...byKey]; waiting.length > 0 && !signal.aborted;) {
    const outcomes = await Promise.allSettled(waiting.splice(-KEYS_TOGETHER).map(restoreKey));
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failed === undefined) continue;
    const error = toBaristaError(failed.reason);
    throw error.told(`stopped after ${formatCount(count)} were restored: ${error.message}`);
  }
  return { count, skipped };
}

/** Nobody has looked at the key, so it is left alone unless its winners have made its value. */
async function obstacleTo(probe: Probe, key: string, writes: readonly Listed[]): Promise<SkipReason | null> {
  const current = await readKey(probe, key);
  const winners = new Map(
    writes.flatMap(({ winner }) => (winner === null ? [] : [[nameStamp(winner.stamp), winner.stamp] as const])),
  );
  if (current !== null && !winners.has(nameStamp(current.stamp))) return 'changed';
  for (const only of winners.values()) {
    if (current !== null && hasSameStamp(current.stamp, only)) continue;
    const history = await readHistory(probe, { key, after: null, only, writesMax: 1 });
    if ((history.writes[0] ?? history.base)?.fate.kind !== 'stands') return 'changed';
  }
  const [first] = writes;
  if (current === null || first?.isReplacing !== true || first.hasTtl === null) return null;
  return first.hasTtl === (current.expires !== undefined) ? null : 'ttl';
}
