import { BaristaError } from '../../base/errors.js';
import { compareKeys, type Origin } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { firstWhole } from '../../kv/core/log/batch.js';
import type { PullBatch, PullRequest, SnapshotPage, UpdateNotice } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Write } from '../../kv/core/model/write.js';
import type { PeerConnection } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { type Bundle, type Part, readPart } from './bundle.js';
import type { BlockPosition } from './format.js';

type Batch = PullBatch<KvOperation>;

/** Progress through the bundle: everything before `position` was read. */
interface Progress {
  readonly position: BlockPosition;
  /** The last accept time of each origin among the writes that were read. */
  readonly passed: VersionVector;
  /** The last snapshot key that was read; null if none was. */
  readonly passedKey: string | null;
}

/** A pull request, with what the requester has already received. */
interface PullContext {
  readonly request: PullRequest;
  readonly resumed: boolean;
  readonly base: VersionVector;
  /** True if the requester still needs the bundle's snapshot. `after` is the last snapshot key that it has. */
  readonly needsSnapshot: boolean;
  readonly after: string | null;
}

/**
 * Serves pulls from a bundle as the exporting replica would have: the requester states its position and receives the
 * next batch. The rules of any pull therefore hold: an import may be interrupted, resumed (also from another peer) and
 * repeated.
 *
 * Every reply carries the vector, the compaction status and the report from the time the last part was exported. This
 * is sound: a write that was pruned before its part was exported was replaced by a write in a later part, or by one
 * that `since` covers.
 */
export class BundlePeer implements PeerConnection<KvOperation> {
  readonly #bundle: Bundle;
  #progress: Progress;
  /** Caches the part at `#progress`. */
  #cached: { readonly at: number; readonly part: Part | null; readonly next: BlockPosition } | null = null;

  constructor(bundle: Bundle) {
    this.#bundle = bundle;
    this.#progress = this.#initialProgress;
  }

  /** Allows one pull at a time. */
  pull(request: PullRequest, _timeoutMs: number, done: Done<Batch>): void {
    const { head, end, store } = this.#bundle;
    const refusal = this.#rejectionOf(request.from);
    if (refusal !== null) return done(fail(refusal));
    const { resume } = request;
    const resumed = resume !== null && end.seen.dominates(resume.target);
    const base = resume !== null && resumed ? resume.received : request.seen;
    if (!base.dominates(head.since)) {
      return done(
        fail(new BaristaError('ERR_BUNDLE_GAP', `${request.from} is missing the writes that the bundle builds on`)),
      );
    }
    const needsSnapshot = store !== null && !base.dominates(store.vector);
    const after = needsSnapshot && request.store?.time === store.time ? request.store.after : null;
    const pull = { request, resumed, base, needsSnapshot, after };
    if (base.dominates(end.seen)) return done(succeed(this.#batch(pull, [], null, false)));
    if (!this.#isPast(pull)) this.#progress = this.#initialProgress;
    this.#serve(pull, done);
  }

  news(_news: UpdateNotice, _timeoutMs: number, done: Done<void>): void {
    done(succeed(undefined));
  }

  close(): void {}

  /**
   * Rejects a replica that the exporter would have rejected. This is how a replica that syncs only through bundles
   * learns that it needs a new incarnation.
   */
  #rejectionOf(requester: Origin): BaristaError | null {
    const { head, end } = this.#bundle;
    if (end.report.retired.includes(requester)) {
      return new BaristaError(
        'ERR_RETIRED',
        `${requester} is retired according to ${head.from}, which exported the bundle`,
      );
    }
    return null;
  }

  get #initialProgress(): Progress {
    return { position: this.#bundle.firstPart, passed: new VersionVector(), passedKey: null };
  }

  /** True if the requester has received everything that was read so far. */
  #isPast({ base, needsSnapshot, after }: PullContext): boolean {
    const { passed, passedKey } = this.#progress;
    if (!base.dominates(passed)) return false;
    if (!needsSnapshot || passedKey === null) return true;
    return after !== null && compareKeys(passedKey, after) <= 0;
  }

  #serve(pull: PullContext, done: Done<Batch>): void {
    this.#readPart((outcome) => {
      if (!outcome.ok) return done(outcome);
      const { part, next } = outcome.value;
      // No writes follow the sections of a backup.
      if (part === null || part.chunk !== undefined) return done(succeed(this.#batch(pull, [], null, false)));
      const batch = part.store === null ? this.#writesOf(pull, part) : this.#pageOf(pull, part.store);
      if (batch !== null) return done(succeed(batch));
      this.#advance(part, next);
      this.#serve(pull, done);
    });
  }

  /** Returns a batch of the part's writes that the requester is missing; null if there are none. */
  #writesOf(pull: PullContext, { writes }: Part): Batch | null {
    const { base, request } = pull;
    const missing = writes.filter(({ origin, acceptTime }) => !base.covers(origin, acceptTime));
    return missing.length === 0 ? null : this.#batch(pull, firstWhole(missing, request.writesMax), null, true);
  }

  #pageOf(pull: PullContext, page: SnapshotPage<KvOperation>): Batch | null {
    const { needsSnapshot, after } = pull;
    if (!needsSnapshot || (after !== null && page.upTo !== null && compareKeys(page.upTo, after) <= 0)) return null;
    if (after === null || page.after === after) return this.#batch(pull, [], page, true);
    const entries = page.entries.filter(({ key }) => compareKeys(key, after) > 0);
    return this.#batch(pull, [], { ...page, after, entries }, true);
  }

  #batch(
    { request, resumed }: PullContext,
    writes: readonly Write<KvOperation>[],
    store: SnapshotPage<KvOperation> | null,
    more: boolean,
  ): Batch {
    const { head, end } = this.#bundle;
    // `shared` holds the fields that a batch takes from the end block unchanged.
    const { entries, formerStamps, ...shared } = end;
    const given = store?.entries.length ?? writes.length;
    const left = more && request.resume === null ? Math.max(entries - given, 0) : null;
    const report = request.report ? end.report : null;
    const batch = { ...shared, from: head.from, resumed, writes, seen: end.seen.clone(), more, store, left, report };
    return formerStamps === undefined ? batch : { ...batch, formerStamps: formerStamps.clone() };
  }

  #advance({ writes, store }: Part, position: BlockPosition): void {
    const { passed, passedKey } = this.#progress;
    for (const { origin, acceptTime } of writes) passed.raise(origin, acceptTime);
    if (store !== null && store.upTo === null) passed.merge(store.vector);
    this.#progress = { position, passed, passedKey: store?.upTo ?? passedKey };
  }

  /** Reads the part at `#progress`. A part that is sent in several batches, or requested again, is read only once. */
  #readPart(done: Done<{ readonly part: Part | null; readonly next: BlockPosition }>): void {
    const { position } = this.#progress;
    if (this.#cached?.at === position.at) return done(succeed(this.#cached));
    readPart(this.#bundle.bytes, position, this.#bundle.head.terms.protocol, (outcome) => {
      if (outcome.ok) this.#cached = { at: position.at, ...outcome.value };
      done(outcome);
    });
  }
}
