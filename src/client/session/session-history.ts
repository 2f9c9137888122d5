import { BaristaError } from '../../base/errors.js';
import type {
  PastBase as CoreBase,
  PastWrite as CoreWrite,
  HistoryReply,
  HistoryRequest,
  KeptWrite,
  NoEffect,
} from '../../kv/core/messages/history.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { asSent, type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { dismissal, dismissed, isPatch } from '../../kv/machine/kv-conflicts.js';
import { isWholeValue } from '../../kv/machine/kv-restoring.js';
import type { Dismissal, History, HistoryOptions, PastBase, PastWrite, Stamp, Write } from './calls.js';
import { decodeValue } from './codecs.js';
import type { Tolerate } from './invalid-values.js';
import { HISTORY_WRITES } from './limits.js';
import { decodeOperation, ttlOption } from './operations.js';
import { checkedStamp, readStamp } from './stamp.js';
import type { ValueCodec } from './value-codec.js';

/**
 * The reasons for which a write has no effect and was not applied under another stamp either. Such a write may be
 * restored.
 */
const LOST: ReadonlySet<NoEffect> = new Set(['met', 'inapplicable']);

type Page = Extract<HistoryReply<KvOperation>, { kind: 'history' }>;

/** Converts a program's options to a request. Throws ERR_OPTION for an invalid limit or stamp. */
export function historyRequestOf(key: string, { after, limit }: HistoryOptions): Omit<HistoryRequest, 'needs'> {
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit >= 1)) {
    throw new BaristaError('ERR_OPTION', `limit must be a positive integer, not ${limit}`);
  }
  return {
    key,
    after: after === undefined ? null : checkedStamp(after, 'after must be a stamp'),
    only: null,
    writesMax: Math.min(limit ?? HISTORY_WRITES, 0x7fff_ffff),
  };
}

/** Converts a page for the program. `tolerate` handles values that the codec cannot read. */
export function historyOf<V>(
  codec: ValueCodec<V>,
  key: string,
  { base, writes, more }: Page,
  tolerate: Tolerate,
): History<V> {
  return {
    kind: 'history',
    base: base === null ? null : tolerate(key, base.stamp, () => baseOf(codec, key, base)),
    writes: writes.flatMap((write) => tolerate(key, write.stamp, () => writeOf(codec, key, write)) ?? []),
    cursor: more ? (writes.at(-1)?.stamp ?? null) : null,
  };
}

/** Returns the last write of each origin in a page, for the session to record as read. */
export function writesReadIn({ base, writes }: Page): readonly Stamp[] {
  const all = new VersionVector();
  for (const { stamp } of base === null ? writes : [base, ...writes]) all.raise(stamp.origin, stamp.acceptTime);
  return Array.from(all.entries(), ([origin, acceptTime]) => ({ origin, acceptTime }));
}

function writeOf<V>(codec: ValueCodec<V>, key: string, write: CoreWrite<KvOperation>): PastWrite<V> {
  const { stamp, client, operation, fate, stage, resubmitted, replaced, date, kept } = write;
  const decoded = dismissalOf(operation) ?? decodeOperation(codec, key, operation);
  const past = { stamp, client, operation: decoded, fate, stage, resubmitted, ...(date === undefined ? {} : { date }) };
  if (kept !== undefined) return { ...past, ...keptOf(codec, key, kept) };
  return replaced === true ? { ...past, replaced } : past;
}

function keptOf<V>(codec: ValueCodec<V>, key: string, { user, madeMs, acceptedMs, result }: KeptWrite<KvOperation>) {
  return {
    ...(user !== undefined && { user }),
    madeAt: new Date(madeMs),
    acceptedAt: new Date(acceptedMs),
    ...(result !== undefined && { value: 'value' in result ? decodeValue(codec, key, result.value) : undefined }),
  };
}

function dismissalOf(operation: KvOperation): Dismissal | null {
  const stamp = readStamp(dismissed(operation) ?? '');
  return stamp === null ? null : { kind: 'dismiss', stamp };
}

function baseOf<V>(codec: ValueCodec<V>, key: string, base: CoreBase<KvOperation>): PastBase<V> {
  const { stamp, client, operation, fate, date } = base;
  const accumulator = kvMachine.begin(undefined);
  accumulator.apply(operation, stamp.acceptTime);
  const bytes = accumulator.value();
  const value = bytes === undefined ? undefined : decodeValue(codec, key, bytes);
  return { stamp, client, value, isTotal: kvMachine.isTotal(operation), fate, ...(date === undefined ? {} : { date }) };
}

/** Returns the write from a page that was requested for that write alone. Throws ERR_GONE if it is missing. */
function onlyWrite({ base, writes }: Page, key: string, stamp: Stamp): CoreWrite<KvOperation> | CoreBase<KvOperation> {
  const [write = base] = writes;
  if (write !== null) return write;
  throw new BaristaError('ERR_GONE', `the replica has no write ${nameStamp(stamp)} on ${JSON.stringify(key)}`);
}

/** Returns the operation that dismisses the conflict of the page's write. */
export function dismissing(page: Page, key: string, stamp: Stamp): KvOperation {
  return dismissal(nameStamp(onlyWrite(page, key, stamp).stamp));
}

/** For each session, its restores in flight, by the name of the lost write. */
const RESTORES = new WeakMap<object, Map<string, Promise<Write>>>();

/** Starts a restore, or joins the same one in flight, so that a double click writes once. The views of a `session` share it. */
export async function joinRestore(
  session: object,
  key: string,
  stamp: Stamp,
  start: () => Promise<Write>,
): Promise<Write> {
  const name = `${nameStamp(checkedStamp(stamp, 'restore takes the stamp of a write'))} ${String(key)}`;
  const running = RESTORES.get(session) ?? new Map<string, Promise<Write>>();
  const restore = running.get(name) ?? start().finally(() => running.delete(name));
  RESTORES.set(session, running.set(name, restore));
  return restore;
}

/** The error for restoring a patch on a key that has no value, where it would create a fragment of the record. */
export function withoutRecord(key: string, stamp: Stamp): BaristaError {
  const message = `${nameStamp(stamp)} changed only some fields of ${JSON.stringify(key)}, and the rest of the record is gone`;
  const advice =
    "First restore the record's last put, from its history or a backup. Then restore each later patch in order.";
  return new BaristaError('ERR_GONE', message, { advice });
}

/** Returns the operation that restores the page's write. Throws ERR_OPTION if that would apply it twice. */
export function restoring(page: Page, key: string, stamp: Stamp): KvOperation {
  const write = onlyWrite(page, key, stamp);
  if ('replaced' in write && write.replaced === true) {
    const what = `the value of ${nameStamp(stamp)} on ${JSON.stringify(key)} is gone`;
    throw new BaristaError('ERR_GONE', `${what}: a value of more than 256 bytes is discarded when it is overwritten`, {
      advice: 'Read it from a backup: see "Recover an overwritten key" in docs/operate/backup.md.',
    });
  }
  const { operation, fate } = write;
  if ('late' in write) {
    const message = `the ${operation.kind} ${nameStamp(stamp)} was applied late or restored before: restoring it would apply it twice`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Check the value of the key, and dismiss the conflict.' });
  }
  if (dismissed(operation) !== null) {
    const advice = 'Specify the stamp of the losing write.';
    throw new BaristaError('ERR_OPTION', `${nameStamp(stamp)} is a dismissal, which has no value`, { advice });
  }
  if (operation.kind === 'merge' && isPatch(operation)) {
    // A patch has only some fields of the document, so a put would remove the others.
    return { kind: 'merge', procedure: operation.procedure, value: operation.value, expects: null };
  }
  if (operation.kind === 'merge' && isWholeValue(operation.procedure, operation.expects !== null))
    return { kind: 'put', value: operation.value };
  switch (operation.kind) {
    case 'put':
    case 'putIfAbsent':
      return { kind: 'put', value: operation.value, ...ttlOption(operation.ttlMs) };
    case 'total':
      return { kind: 'put', value: operation.value };
    case 'delete':
      return operation;
    case 'increment':
    case 'append':
    case 'setAdd':
    case 'setRemove':
    case 'merge': {
      const isLost =
        fate.kind === 'overwritten' || fate.kind === 'expired' || (fate.kind === 'no-effect' && LOST.has(fate.rule));
      if (isLost) return asSent(operation);
      const what = `the ${operation.kind} ${nameStamp(stamp)} was not lost (${fate.kind === 'no-effect' ? fate.rule : fate.kind})`;
      throw new BaristaError('ERR_OPTION', `${what}: restoring it would apply it twice`);
    }
  }
}
