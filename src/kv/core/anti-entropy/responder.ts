import { replicaIdOf } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import { assert, type Refused, refused } from '../../../base/outcome.js';
import { NOBODY } from '../messages/bundle.js';
import { EDITION, type PullBatch, type PullRequest, type SnapshotPage } from '../messages/messages.js';
import type { CoreParts } from '../parts.js';
import type { Integration } from './integration.js';
import { buildPage, SnapshotPin } from './snapshot-transfer.js';

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

interface ResponderParts<Op, Value> extends CoreParts<Op, Value> {
  readonly integration: Integration<Op, Value>;
  /** About how many keys the storage has. */
  readonly keyCount: () => number;
}

/** The responder's side of a pull. It keeps no state about the requester. */
export class Responder<Op, Value> {
  readonly #parts: ResponderParts<Op, Value>;
  readonly pin = new SnapshotPin();

  constructor(parts: ResponderParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Answers a valid request. A requester that lacks compacted writes first gets snapshot pages. */
  serve(request: PullRequest, now: number): PullBatch<Op> | Refused {
    const { self, log, clock, drift, members, integration, corrections, comparisons, save } = this.#parts;
    const isPeer = request.from !== NOBODY;
    // An earlier edition may have stopped within a snapshot transfer. A half-installed one would tear batches.
    if (log.isAheadOf(log.seen) || integration.staging.isInstalling) {
      return refused('ERR_BEHIND', `replica ${replicaIdOf(self)} is catching up`);
    }
    if (isPeer) log.addMember(request.from);
    if (isPeer && members.runs(request.from, request.edition)) save();
    const isTrusted = isPeer && this.#parts.restricted.limitsOf(replicaIdOf(request.from)) === null;
    // The clock passes the stamps of an untrusted requester only when they arrive, since that uses up its allowance.
    const limit = isTrusted || clock.kind === 'logical' ? drift.limit(true, now) : 0;
    clock.observe(corrections.without(request.seen).highestTime(limit));
    const report = request.report ? members.report(clock, firstOrphan(this.#parts), now) : null;
    if (report !== null) save();
    const { resume, compare } = request;
    // `received` skips writes that were replaced under `target`, so only a holder of the replacements may continue.
    const resumed = resume !== null && log.seen.dominates(resume.target);
    const known = resumed ? resume.received : request.seen;
    const isPaged = log.isAheadOf(known);
    const store = isPaged ? this.#page(request, now) : null;
    const { writes, more } = isPaged ? { writes: [], more: true } : log.nextBatch(known, request);
    const last = writes.at(-1);
    assert(last === undefined || log.seen.includes(last), 'invariant 1: only claimed writes are served');
    let left = more && resume === null && !isPaged ? log.countMissing(known) - writes.length : null;
    if (store?.after === null)
      left = this.#parts.keyCount() - log.archive.records + log.storage.size - store.entries.length;
    const standing = { base: log.baseTime, floor: 0, clock: members.attested, members: members.view().length };
    const seen = log.seen.clone();
    const batch: Mutable<PullBatch<Op>> = {
      from: self,
      resumed,
      writes,
      seen,
      more,
      standing,
      store,
      left,
      report,
      edition: EDITION,
    };
    this.#announce(batch, request, now);
    if (compare !== undefined && !more && integration.awaited === null) {
      batch.comparison = comparisons.answer(compare, clock.timeOfDay(now), now);
    }
    return batch;
  }

  /** Adds what the requester must know besides the writes. Most of it is rare, and an idle link sends none of it. */
  #announce(batch: Mutable<PullBatch<Op>>, request: PullRequest, now: number): void {
    const { log, clock, day, skips, retention, corrections, gaps } = this.#parts;
    const { lineage } = log;
    if (log.replaced.size > 0) batch.replaced = log.replaced.clone();
    if (corrections.all.length > 0) batch.corrections = corrections.all;
    if (retention.horizon.setAt > 0) batch.horizon = retention.horizon;
    // A bundle cannot be asked again, and may be imported anywhere.
    const isBundle = request.from === NOBODY;
    if ((request.edition ?? 1) < 4 && !isBundle) return;
    if (lineage.forks.length > 0) batch.forks = lineage.forks;
    if (!gaps.isEmpty) batch.gaps = gaps.all;
    if (skips.last !== null) batch.skip = skips.last;
    // The end of a bundle has the starts, so its parts need none.
    const starts = isBundle && batch.more ? [] : lineage.excerpts(request, isBundle || request.wantsStarts === true);
    if (starts.length > 0) batch.starts = starts;
    const hasBases = batch.store !== null || request.compare !== undefined;
    const recovered = hasBases && !isBundle ? lineage.recovered(log.replaced) : [];
    if (recovered.length > 0) batch.recovered = recovered;
    // A report vouches for equal entries too. Under a logical clock, two branches often reach the same accept time.
    const isChecked = request.report || request.compare !== undefined || clock.kind === 'logical';
    if (isChecked && !isBundle) batch.startsDigest = lineage.digest(request.seen, log.seen);
    if (clock.kind === 'hybrid' && !isBundle) batch.wall = day.report(now, skips.offsetMs);
  }

  /** Builds the next snapshot page. A requester that has missed no forgotten delete gets only what it lacks. */
  #page(
    { from, seen, store, edition = 1, compacted = 0, writesMax, bytesMax }: PullRequest,
    now: number,
  ): SnapshotPage<Op> {
    const { log, integration } = this.#parts;
    this.pin.renew(now);
    const upTo = seen.dominates(log.archive.forgotten) ? compacted : 0;
    const page = buildPage(log, {
      after: store?.time === log.baseTime ? store.after : null,
      upTo: null,
      writesMax,
      bytesMax,
      hasArchive: edition >= 3 || from === NOBODY,
      hasCompacted: ({ origin, acceptTime }) => acceptTime <= upTo && seen.covers(origin, acceptTime),
    });
    return integration.awaited === null ? page : { merged: integration.awaited.vector.clone(), ...page };
  }
}

/**
 * The accept time of the first write that an interrupted transfer has left unclaimed. This replica may have the only
 * copy, so the others must not compact beyond it. It is claimed once `stable` reaches it, so the limit includes it.
 */
function firstOrphan<Op, Value>({ self, log, integration }: ResponderParts<Op, Value>): number {
  // An unfinished snapshot is given up only once `stable` has passed it. Two such replicas would wait for each other.
  if (integration.awaited !== null) return TIME_MAX;
  let first = TIME_MAX;
  for (const origin of log.storage.origins()) {
    if (origin !== self) first = Math.min(first, log.first(origin, log.seen.get(origin))?.acceptTime ?? TIME_MAX);
  }
  return first;
}
