import { type Origin, replicaIdOf } from '../../../base/ids.js';
import { assert, type Refused, refused } from '../../../base/outcome.js';
import type { Retention } from '../compaction/retention.js';
import type { Corrections } from '../editions/corrections.js';
import { featuresOf } from '../editions/peer-editions.js';
import type { Skips } from '../editions/skips.js';
import { stampsOf } from '../keys/summary.js';
import { buildBatch } from '../log/batch.js';
import type { Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import { NOBODY } from '../messages/bundle.js';
import { EDITION, type PullBatch, type PullRequest, type Report, type SnapshotPage } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import { asksForEverything, type RestrictedPeers } from '../restricted/restricted-peers.js';
import type { AcceptClock } from '../time/clock.js';
import type { DriftLimit } from '../time/drift-limit.js';
import type { TimeOfDay } from '../time/time-of-day.js';
import type { Comparisons } from './comparison.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';
import { firstOrphan } from './orphans.js';
import { SnapshotPin } from './snapshot-pin.js';
import { buildPage } from './snapshot-transfer.js';

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

/** The writes of a batch, and how its transfer continues. */
type Writes<Op> = Pick<PullBatch<Op>, 'writes' | 'more' | 'target' | 'reachesTarget'>;

interface ResponderParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly day: TimeOfDay;
  readonly drift: DriftLimit;
  readonly members: Membership;
  readonly gaps: Gaps;
  readonly retention: Retention;
  readonly restricted: RestrictedPeers<Op>;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly comparisons: Comparisons<Op, Value>;
  readonly corrections: Corrections<Op, Value>;
  readonly skips: Skips<Op, Value>;
  /** About how many keys the storage has. */
  readonly keyCount: () => number;
  /** Called with each request of a peer that is served. */
  readonly heardFrom: (request: PullRequest) => void;
  readonly save: () => void;
}

/** The responder's side of a pull. It needs no state about the requester. */
export class Responder<Op, Value> {
  readonly #parts: ResponderParts<Op, Value>;
  readonly pin = new SnapshotPin();

  constructor(parts: ResponderParts<Op, Value>) {
    this.#parts = parts;
  }

  /**
   * Answers a valid request with one batch. The requester asks again while a batch says that there is `more`.
   *
   * Bayou's rule: the requester sends its version vector, and gets the writes of the log that the vector does not cover.
   * There are three exceptions. A replica that is itself catching up serves nothing. A transfer of several batches
   * resumes where it stopped. A requester that lacks compacted writes first gets the snapshot that has replaced them.
   */
  serve(request: PullRequest, now: number, isReadOnly: boolean): PullBatch<Op> | Refused {
    const { self, log, clock, members, incoming, comparisons } = this.#parts;
    const { resume, compare } = request;

    // This replica has taken only part of a peer's snapshot and the writes after it, so its snapshot is ahead of its own
    // vector. If it served now, the requester would count writes as received that are not all here, or get only some
    // keys of an atomic write.
    if (log.isAheadOf(log.seen) || incoming.staging.isInstalling) {
      return refused('ERR_BEHIND', `replica ${replicaIdOf(self)} is catching up`);
    }

    this.#recordRequester(request, now, isReadOnly);
    const report = request.report ? this.#report(now, isReadOnly) : null;

    // The earlier batches of a transfer, possibly from another peer, left out writes that later ones replace.
    // `resume.target` covers those replacements. A replica that lacks any of them could not complete the transfer, so
    // it starts again from the requester's own vector.
    const resumed = resume !== null && log.seen.dominates(resume.target);
    const known = resumed ? resume.received : request.seen;

    // The rule: send the writes that `known` does not cover. If the log no longer has them all, send a snapshot page.
    const isPaged = this.#needsSnapshot(request, known);
    const store = isPaged ? this.#page(request, now) : null;
    const next: Writes<Op> = isPaged ? { writes: [], more: true } : this.#nextWrites(request, known);
    const { writes, more } = next;
    const last = writes.at(-1);
    assert(last === undefined || log.seen.includes(last), 'invariant 1: only claimed writes are served');

    // The first batch or page of a long transfer estimates how much is left, so that the requester can show progress.
    let left = more && resume === null && !isPaged ? log.countMissing(known) - writes.length : null;
    if (store?.after === null)
      left = this.#parts.keyCount() - log.archive.records + log.storage.size - store.entries.length;

    const standing = { base: log.baseTime, admitsAfter: 0, clock: members.attested, members: members.view().length };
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
    if (next.target !== undefined) Object.assign(batch, next);

    // The requester may ask to compare data. Data differs anyway during a transfer, so only the last batch answers.
    if (compare !== undefined && !more && incoming.awaited === null) {
      batch.comparison = comparisons.answer(compare, clock.timeOfDay(now), now);
    }

    this.#announce(batch, request, now);
    return batch;
  }

  /** Records the requester as a member, and moves the clock past the writes that it holds. */
  #recordRequester(request: PullRequest, now: number, isReadOnly: boolean): void {
    const { log, clock, drift, corrections } = this.#parts;

    // A request from `NOBODY` exports a bundle file, so there is no member to record. A read-only replica cannot store
    // one. Its requester then holds writes without being known here, as if it had imported a bundle.
    const isPeer = request.from !== NOBODY;
    if (isPeer && !isReadOnly) {
      log.addMember(request.from);
      this.#parts.heardFrom(request);
    }

    // A restricted peer, which may write only some keys, has a limited allowance for moving this clock ahead. Only its
    // arriving writes are charged to that allowance, so its vector must not move the clock.
    const isTrusted = isPeer && this.#parts.restricted.restrictionsOf(replicaIdOf(request.from)) === null;
    const limit = isTrusted || clock.kind === 'logical' ? drift.limit(true, now) : 0;
    clock.observe(corrections.without(request.seen).highestTime(limit));
  }

  /** True if the log alone cannot bring a requester that holds `known` up to date. */
  #needsSnapshot(request: PullRequest, known: VersionVector): boolean {
    const { log } = this.#parts;
    if (log.isAheadOf(known)) return true;

    // A restricted replica may have received part of a snapshot from a peer that was then lost. No vector covers those
    // values, so the test above misses them. When an operator tells a peer to accept this replica's data, that peer asks
    // for everything. It must then get the snapshot, even if this replica has compacted nothing itself.
    return log.baseTime > 0 && asksForEverything(request);
  }

  /** The next writes that `known` does not cover. A transfer of several batches first completes its pinned target. */
  #nextWrites(request: PullRequest, known: VersionVector): Writes<Op> {
    const { log } = this.#parts;
    const { from, resume, seen } = request;
    // A bundle is imported whole, so a claim in its middle has no use.
    if (from === NOBODY) return log.nextBatch(known, request);

    const peer = replicaIdOf(from);
    const pin = log.pins.use(peer);
    if (pin !== undefined && resume !== null && !pin.target.dominates(log.seen)) {
      const { target } = pin;
      // Earlier batches and pages omit writes in favour of others, and the target must cover all of those.
      const isCovering = target.dominates(resume.target) && target.dominates(log.baseVector);
      if (isCovering && seen.dominates(pin.claimed) && pin.state === this.#announcedState) {
        const { writes, more } = buildBatch(pin, target, known, request, log.order, (write) => log.bytesOf(write));
        if (writes.length > 0) return { writes, more: true, target, reachesTarget: !more };
      }
    }

    const next = log.nextBatch(known, request);
    // The last batch may be lost, so the pin stays until a request shows that it has arrived.
    const isLong = next.more || (resume !== null && next.writes.length > 0);
    if (isLong) log.pins.pin(peer, log.seen.clone(), seen, this.#announcedState);
    else log.pins.release(peer);
    return next;
  }

  /** Changes with the announcements that a requester adopts together with a claim. */
  get #announcedState(): string {
    const { log, gaps, corrections } = this.#parts;
    const ranges = gaps.all.map(({ origin, after, upTo }) => `${origin} ${after} ${upTo}`);
    return `${log.timelines.forks.length} ${corrections.all.length} ${log.formerStamps} ${ranges}`;
  }

  #report(now: number, isReadOnly: boolean): Report {
    const { clock, members, save } = this.#parts;
    if (isReadOnly) return members.reportOfOthers();
    const report = members.report(clock, firstOrphan(this.#parts), now);
    save();
    return report;
  }

  /** Adds what the requester must know besides the writes. Most of it is rare, and an idle link sends none of it. */
  #announce(batch: Mutable<PullBatch<Op>>, request: PullRequest, now: number): void {
    const { log, clock, day, skips, retention, corrections, gaps } = this.#parts;
    const { timelines } = log;
    if (log.formerStamps.size > 0) batch.formerStamps = log.formerStamps.clone();
    if (corrections.all.length > 0) batch.corrections = corrections.all;
    if (retention.horizon.setAt > 0) batch.horizon = retention.horizon;
    // A bundle cannot be asked again, and may be imported anywhere.
    const isBundle = request.from === NOBODY;
    if (!featuresOf(request).knowsForks && !isBundle) return;
    if (timelines.forks.length > 0) batch.forks = timelines.forks;
    if (!gaps.isEmpty) batch.gaps = gaps.all;
    if (skips.last !== null) batch.skip = skips.last;
    // The end of a bundle has the starts, so its parts need none.
    const starts = isBundle && batch.more ? [] : timelines.excerpts(request, isBundle || request.wantsStarts === true);
    if (starts.length > 0) batch.starts = starts;
    const hasBases = batch.store !== null || request.compare !== undefined;
    const recovered = hasBases && !isBundle ? timelines.recovered(this.#unclaimedIn(batch)) : [];
    if (recovered.length > 0) batch.recovered = recovered;
    // A report vouches for equal entries too. Under a logical clock, two branches often reach the same accept time.
    const isChecked = request.report || request.compare !== undefined || clock.kind === 'logical';
    if (isChecked && !isBundle) batch.startsDigest = timelines.digest(request.seen, log.seen);
    if (clock.kind === 'hybrid' && !isBundle) batch.wall = day.report(now, skips.offsetMs);
  }

  /**
   * Covers the writes that the bases of a batch may have without a claim. They came from a hub, or in the pages of an
   * unfinished transfer. A requester that got them without their starts could not rename them after a fork, and would
   * count them again under their new name (invariant 9).
   */
  #unclaimedIn({ store, comparison }: PullBatch<Op>): VersionVector {
    const { formerStamps, timelines } = this.#parts.log;
    const page = store ?? comparison?.page;
    if (page === undefined || timelines.awaited === null) return formerStamps;
    const unclaimed = formerStamps.clone();
    for (const entry of page.entries) unclaimed.raiseTo(stampsOf(entry));
    return unclaimed;
  }

  /** Builds the next snapshot page. A requester that has missed no forgotten delete gets only what it lacks. */
  #page(request: PullRequest, now: number): SnapshotPage<Op> {
    const { from, seen, store, compacted = 0, writesMax, bytesMax } = request;
    const { log, incoming } = this.#parts;
    this.pin.renew(now);
    const upTo = seen.dominates(log.archive.forgotten) ? compacted : 0;
    const page = buildPage(log, {
      after: store?.time === log.baseTime ? store.after : null,
      upTo: null,
      writesMax,
      bytesMax,
      hasArchive: featuresOf(request).keepsArchive || from === NOBODY,
      hasCompacted: ({ origin, acceptTime }) => acceptTime <= upTo && seen.covers(origin, acceptTime),
    });
    const [merged] = incoming.paged;
    return merged === undefined ? page : { merged: merged.clone(), ...page };
  }
}
