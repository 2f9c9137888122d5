import { sameBytes } from '../../base/byte-codec.js';
import { userOfDevice } from '../../base/device-id.js';
import { revisionKey } from '../../base/history-keys.js';
import type { ClientId } from '../../base/ids.js';
import type { Refused } from '../../base/outcome.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { isBatch, partsOf, type Submission } from '../core/messages/calls.js';
import type { KeptHistory } from '../core/messages/kept-history.js';
import type { WriteReply } from '../core/messages/messages.js';
import { hasSameStamp, plainOf, type Write, withCausality, withOperation } from '../core/model/write.js';
import { type KvOperation, kvMachine } from '../machine/kv.js';
import { outdated } from '../machine/kv-outdated.js';
import { CHECKPOINT_WRITES, CHECKPOINTS_PER_PERIOD } from './limits.js';
import { type Chain, type Checkpoint, headOf, piecesOf } from './revision.js';
import type { Settings } from './settings.js';
import type { StoredHistory } from './stored.js';

/** Each key of a revision is written once, so all revisions can share a client ID and a client time. */
const SENDER = { client: 'history' as ClientId, clientTime: 1, after: 0, needs: null };
const NO_CHAIN: Chain = { writes: 0, expiresMs: 0 };

/** A key that a request writes, as it was before. */
interface Subject {
  readonly key: string;
  readonly nextKey: string;
  readonly kept: KeptHistory;
  readonly chain: Chain;
  readonly before: Checkpoint | null;
  readonly value: Uint8Array | undefined;
}

/**
 * Accepts a request, and follows each write under a kept prefix by its revision.
 *
 * The revisions are joined to the request: one flush stores them all, and no peer claims one without the others. As parts of
 * its batch they would exceed the limits that peers enforce, and a retry would no longer equal its first copy.
 */
export function acceptRecorded(
  stored: StoredHistory,
  settings: Settings,
  request: Submission<KvOperation>,
  isJoined: boolean,
  undoes: readonly number[],
): WriteReply | Refused {
  const { core, now, utcMs } = stored;
  const parts = partsOf(request).filter(({ key }) => !isReservedKey(key));
  const subjects = parts.flatMap(({ key, operation }, at): readonly Subject[] => {
    const kept = settings.of(key, core, now);
    if (kept === undefined) return [];
    const nextKey = parts.length > 1 ? (parts[(at + 1) % parts.length]?.key ?? '') : '';
    const value = kvMachine.reads(operation).length > 0 ? core.reader.claimed.find(key, now)?.value : undefined;
    return [{ key, nextKey, kept, value, ...chainBefore(stored, key, kept) }];
  });
  const issued = core.reader.claimed.seen.highestTime();
  const reply = core.accept(request, now, isJoined || subjects.length > 0);
  if (reply.kind !== 'accepted') return reply;
  // A retry has the stamp of its first copy, which has its revisions. That copy may be part of an unfinished transfer.
  if (reply.stamp.acceptTime <= issued || !core.reader.claimed.seen.includes(reply.stamp)) return reply;

  const user = userOfDevice(request.client) ?? request.user ?? '';
  const ageMs = (isBatch(request) && request.saw?.ageMs) || 0;
  const times = { acceptedMs: utcMs, madeMs: Math.max(Math.floor(utcMs - Math.max(ageMs, 0)), 0) };
  const puts = subjects.flatMap((subject) => {
    const { key, nextKey, kept, chain, before } = subject;
    const logged = stored.lastWriteOn(key);
    if (logged === null || !hasSameStamp(logged, reply.stamp)) return [];
    const write = replayable(stored, logged, subject.value);
    const pieces = piecesOf({ write, user, nextKey, undoes, before, chain, ...times });
    return pieces.map(([key, value]) => ({ key, operation: { kind: 'put', value, ttlMs: lifeMs(kept) } as const }));
  });
  // If a put is refused, the next revision of that key has a checkpoint, which shows the gap.
  for (const [at, put] of puts.entries()) core.accept({ ...put, ...SENDER }, now, isJoined || at < puts.length - 1);
  return reply;
}

/**
 * How long a revision stays. A replay for the start of the period begins up to one interval of checkpoints earlier. The
 * revisions of another interval show whether that checkpoint lacks a concurrent write.
 */
function lifeMs({ keepMs }: KeptHistory): number {
  return keepMs + Math.ceil((2 * keepMs) / CHECKPOINTS_PER_PERIOD);
}

/** Continues the chain of the key's last write. If that has no revision, or the chain is old or long, starts a new one. */
function chainBefore(stored: StoredHistory, key: string, kept: KeptHistory): Pick<Subject, 'chain' | 'before'> {
  const { claimed } = stored.core.reader;
  const last = stored.lastWriteOn(key);
  const storedKey = last !== null && claimed.seen.includes(last) ? revisionKey(key, last) : null;
  const value = storedKey === null ? undefined : claimed.find(storedKey, stored.now)?.value;
  const { writes, expiresMs } = (value && headOf(storedKey ?? '', value)?.chain) ?? NO_CHAIN;
  const neededMs = stored.utcMs + kept.keepMs + kept.keepMs / CHECKPOINTS_PER_PERIOD;
  if (expiresMs >= neededMs && writes < CHECKPOINT_WRITES)
    return { chain: { writes: writes + 1, expiresMs }, before: null };

  // The value needs a merge procedure that this replica lacks.
  if (claimed.find(key, stored.now) === undefined) return { chain: NO_CHAIN, before: null };
  return { chain: { writes: 1, expiresMs: stored.utcMs + lifeMs(kept) }, before: stored.checkpointOf(key) };
}

/**
 * The write with the metadata that decides whether it takes effect. A merge that reads other keys could not be replayed,
 * so its result stands for it. `previous` is the value that such a merge has found.
 */
function replayable(
  { core, now }: StoredHistory,
  logged: Write<KvOperation>,
  previous: Uint8Array | undefined,
): Write<KvOperation> {
  const { key, operation, madeAt, overruled, placedAt, bornAt } = logged;
  const placement = { ...(madeAt && { madeAt }), ...(overruled && { overruled }), ...(placedAt && { placedAt }) };
  const write = withCausality(plainOf(logged), { ...placement, ...(bornAt && { bornAt }) });
  if (kvMachine.reads(operation).length === 0) return write;

  const folded = core.reader.claimed.folded(key);
  const isChanged = folded?.kind === 'value' && !sameBytes(core.reader.claimed.find(key, now)?.value, previous);
  return withOperation(
    write,
    isChanged ? kvMachine.total(folded.value, folded.expires) : outdated(operation, { isLoss: false }),
  );
}
