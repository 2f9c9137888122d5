import { isDeviceClient } from '../../base/device-id.js';
import { BaristaError } from '../../base/errors.js';
import { UNDO_CLIENTS } from '../../base/history-keys.js';
import { quoted } from '../../base/printable.js';
import { isExpired } from '../core/keys/key-history.js';
import type { Fate, HistoryReply, HistoryRequest, PastWrite, Stage, WriteName } from '../core/messages/history.js';
import type { ReadReply } from '../core/messages/messages.js';
import { type AcceptStamp, dateOf, hasSameStamp, stampOf } from '../core/model/write.js';
import { type KvOperation, kvMachine } from '../machine/kv.js';
import { PAGE_BYTES_MAX, PAGE_WRITES_MAX } from './limits.js';
import { applyStep, foldSteps, type KvFolding, type Step, stateAt, stepsOf, valueIn } from './replay.js';
import type { StoredHistory } from './stored.js';

type Page = Pick<Extract<HistoryReply<KvOperation>, { kind: 'history' }>, 'base' | 'writes' | 'more'>;

/** The value that results from the writes that replicas had accepted by a Unix time. Throws if that is unknown. */
export function readAsOf(stored: StoredHistory, key: string, asOfMs: number): ReadReply<Uint8Array> {
  const unchanged = readUnchanged(stored, key, asOfMs);
  if (unchanged !== null) return unchanged;

  const steps = stepsOf(stored, key, stored.revisionsOf(key, sufficesAsOf(stored, asOfMs)).revisions);
  const end = steps.findLastIndex(({ atMs }) => atMs <= asOfMs) + 1;
  const last = steps[end - 1];
  if (last?.isCertain !== true) {
    const advice = 'Choose another time. `barista history` lists the known values.';
    const message = `the value of ${quoted(key)} at that time is unknown, because some writes have no revision`;
    throw new BaristaError('ERR_GONE', message, { advice });
  }
  const value = valueIn(stateAt(foldSteps(stored, steps.slice(0, end)), key, stored.dateAt(asOfMs)));
  return value === undefined ? { kind: 'absent' } : { kind: 'found', value, stamp: stampOf(last.write) };
}

/**
 * The stored value, if the key has had it since a Unix time, and the newest revision is that of the write which decides it;
 * otherwise null. A replay ends with the stored value, so no older revision can change this result.
 */
function readUnchanged(stored: StoredHistory, key: string, asOfMs: number): ReadReply<Uint8Array> | null {
  const last = stored.lastWriteOn(key);
  if (last === null || stored.msOf(dateOf(last)) > asOfMs) return null;
  const isOlder = (acceptTime: number): boolean => acceptTime < last.acceptTime;
  const newest = stored.revisionsOf(key, isOlder).revisions.at(-1);
  if (newest === undefined || newest.acceptedMs > asOfMs || !hasSameStamp(newest.write, last)) return null;

  const { state, sinceMs } = stored.checkpointOf(key);
  const value = valueIn(state);
  if (sinceMs > asOfMs) return null;
  if (value === undefined) return { kind: 'absent' };

  const folded = stored.core.reader.claimed.folded(key);
  const isDeciding = folded?.kind === 'value' && hasSameStamp(folded.last, last);
  return isDeciding && !isExpired(folded, stored.dateAt(asOfMs))
    ? { kind: 'found', value, stamp: stampOf(last) }
    : null;
}

/**
 * Returns a test for the newest revisions that decide the value at a Unix time: they begin with a put or delete by then,
 * and no older write is near enough to be retried by one of them. A device or an undo may repeat a write at any distance.
 */
function sufficesAsOf({ core }: StoredHistory, asOfMs: number): Parameters<StoredHistory['revisionsOf']>[1] {
  let isBounded = true;
  return (acceptTime, read) => {
    const oldest = read.at(-1);
    if (oldest === undefined) return false;
    const { write, acceptedMs } = oldest;
    isBounded &&= !isDeviceClient(write.client) && !write.client.startsWith(UNDO_CLIENTS);
    const isApart = write.acceptTime - acceptTime > core.rules.retryWindow;
    // Of two revisions with one accept time, either may be the first.
    const isFirst = read.at(-2)?.write.acceptTime !== write.acceptTime;
    return isBounded && isApart && isFirst && acceptedMs <= asOfMs && kvMachine.isBlind(write.operation);
  };
}

/** A page of the writes that were accepted from the Unix time `fromMs` on; null if the key has no such revision. */
export function historyPage(
  stored: StoredHistory,
  { key, after, writesMax }: HistoryRequest,
  fromMs: number,
  stageOf: (stamp: AcceptStamp) => Stage,
): Page | null {
  const { revisions } = stored.revisionsOf(key);
  if (!revisions.some(({ acceptedMs }) => acceptedMs >= fromMs)) return null;
  const steps = stepsOf(stored, key, revisions);
  const first = steps.findIndex(({ revision, atMs }) => revision !== null && atMs >= fromMs);
  if (first < 0) return null;

  const fates = new Fates(stored, steps);
  const folding = foldSteps(stored, steps.slice(0, first));
  const start = steps[first - 1];
  const state = after === null && start?.isCertain ? stateAt(folding, key, stored.dateAt(fromMs)) : undefined;
  const hasBase = start !== undefined && state !== undefined && state.kind !== 'delete' && start.write.acceptTime > 0;
  const base = hasBase ? { ...nameOf(start), operation: state, fate: fates.ofApplied(first - 1) } : null;

  const writes: PastWrite<KvOperation>[] = [];
  let bytes = 0;
  for (const [at, step] of steps.entries().drop(first)) {
    const { write, revision } = step;
    // A checkpoint that follows a gap has the stamp of the last write, which may have a step of its own.
    const isListed = at === 0 || !hasSameStamp(write, (steps[at - 1] as Step).write);
    if (!isListed || (after !== null && stored.core.rules.order(write, after) <= 0)) {
      applyStep(folding, step);
      continue;
    }
    if (writes.length >= Math.min(writesMax, PAGE_WRITES_MAX) || bytes >= PAGE_BYTES_MAX)
      return { base, writes, more: true };

    const fate = fates.apply(folding, at);
    const operation = kvMachine.outdatedOf(write.operation)?.original ?? write.operation;
    const result = step.isCertain && folding.lacks === null ? stateAt(folding, key, dateOf(write)) : undefined;
    const kept = {
      ...(revision?.user && { user: revision.user }),
      madeMs: revision?.madeMs ?? step.atMs,
      acceptedMs: step.atMs,
      ...(result && { result }),
    };
    writes.push({ ...nameOf(step), operation, fate, stage: stageOf(write), resubmitted: false, kept });
    bytes += kvMachine.sizeOf(operation) + (result === undefined ? 0 : kvMachine.sizeOf(result));
  }
  return { base, writes, more: false };
}

function nameOf({ write }: Step): WriteName {
  const { client, date, overruled } = write;
  return { stamp: stampOf(write), client, ...(date !== undefined && !overruled && { date }) };
}

/** Finds the outcome of steps, which the caller visits in order. */
class Fates {
  readonly #steps: readonly Step[];
  readonly #hasExpired: boolean;
  /** The position of the next put or delete. */
  #next = -1;

  constructor(stored: StoredHistory, steps: readonly Step[]) {
    const { expires } = foldSteps(stored, steps);
    this.#steps = steps;
    this.#hasExpired = expires !== null && expires <= stored.today;
  }

  /** Applies the step at a position, and returns its outcome. */
  apply(folding: KvFolding, at: number): Fate {
    const step = this.#steps[at] as Step;
    const { write, isEffective } = step;
    const isMet = isEffective && folding.isMet(write.operation, dateOf(write));
    const isApplied = applyStep(folding, step);
    if (folding.lacks !== null) return { kind: 'unknown', lacks: folding.lacks };
    if (isApplied) return this.ofApplied(at);

    // A device's write has lost to an earlier write that was made later.
    const previous = this.#steps.findLast((it, position) => position < at && it.isEffective && it.write.acceptTime > 0);
    const by = previous === undefined ? null : nameOf(previous);
    if (!isEffective && by !== null) return { kind: 'overwritten', by };
    return { kind: 'no-effect', rule: isMet ? 'met' : 'inapplicable', by };
  }

  ofApplied(at: number): Fate {
    const overwrites = ({ isEffective, write }: Step): boolean => isEffective && kvMachine.isBlind(write.operation);
    const steps = this.#steps;
    if (this.#next <= at) {
      this.#next = at + 1;
      while (this.#next < steps.length && !overwrites(steps[this.#next] as Step)) this.#next += 1;
    }
    const next = steps[this.#next];
    if (next !== undefined) return { kind: 'overwritten', by: nameOf(next) };
    return { kind: this.#hasExpired ? 'expired' : 'stands' };
  }
}
