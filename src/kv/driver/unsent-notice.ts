import type { BaristaError, ErrorCode } from '../../base/errors.js';
import { isSameReplica, type ReplicaId } from '../../base/ids.js';
import { isUnreachable } from '../../base/retry/failures.js';
import { describeStepFailure, linkAdviceOf, StepError, stepFailureOf } from '../../base/step-error.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { UnsentCount } from '../core/replica/unsent-writes.js';
import type { KvOperation } from '../machine/kv.js';
import { ASKED_MS } from './backlogs.js';
import type { Link } from './link/link.js';
import { awaitedLinks, unsentOf } from './observation.js';
import type { Core } from './watch-handler.js';

/** Writes count as stuck once no peer has made progress for this long, in milliseconds. It is below the period of `sample`. */
const STUCK_MS = 8_000;
/** An upload that advances is behind once a write has waited for this long. That exceeds any round trip. */
const BEHIND_MS = 25_000;

const UPLOADING = 'they are being uploaded. Keep this replica running until that has finished';

type Peer = Link<KvOperation>;

interface UnsentNoticeParts {
  readonly core: () => Core;
  readonly links: ReadonlyMap<ReplicaId, Peer>;
  /** The errors of the peers that have never responded. */
  readonly unmetBecause: ReadonlyMap<string, BaristaError>;
}

interface Sample {
  readonly upTo: VersionVector;
  readonly at: number;
}

/** A link whose last pull failed. */
interface Failing {
  readonly peer: ReplicaId;
  readonly lastError: ErrorCode;
}

/** The notice for writes that no peer has, with the reason. A replica that keeps up has none. */
export class UnsentNotice {
  readonly #parts: UnsentNoticeParts;
  /** The peers' progress while writes wait for them, and when a sample first found it so; null if none waited. */
  #stuck: { readonly progress: string; readonly since: number } | null = null;
  /** The unsent writes at the last samples, oldest first. Only the first may be older than `BEHIND_MS`. */
  #samples: readonly Sample[] = [];
  /** The own writes that no peer was known to have at the start. */
  readonly #inherited: VersionVector;

  constructor(parts: UnsentNoticeParts) {
    this.#parts = parts;
    this.#inherited = parts.core().status.unsent([]).upTo;
  }

  /** Times how long writes have waited. Call it periodically. */
  sample(core: Core, now: number): void {
    const unsent = unsentOf(core, this.#parts.links.values());
    const progress = unsent === null || unsent.upTo.size === 0 ? null : this.#progressOf(core, unsent);
    if (progress === null) this.#stuck = null;
    else if (this.#stuck?.progress !== progress || now < this.#stuck.since) this.#stuck = { progress, since: now };

    // The writes of a lone replica are a backlog as soon as it is linked.
    const upTo = unsent?.upTo ?? new VersionVector([[core.origin, core.status.lastOwn]]);
    const earlier = this.#samples.filter(({ at }) => at <= now);
    const kept = earlier.slice(
      Math.max(
        earlier.findLastIndex(({ at }) => now - at >= BEHIND_MS),
        0,
      ),
    );
    const isDue = now - (kept.at(-1)?.at ?? Number.NEGATIVE_INFINITY) >= STUCK_MS;
    this.#samples = isDue ? [...kept, { upTo, at: now }] : kept;
  }

  text(core: Core, now: number): string | null {
    const links = awaitedLinks(core, this.#parts.links.values());
    const unsent = unsentOf(core, links);
    if (unsent === null || unsent.writes === 0) return null;
    const reason = this.#reasonOf(core, links, unsent, now);
    if (reason === null) return null;
    const { writes, isLowerBound } = unsent;
    const hasRetired = [...unsent.upTo.entries()].some(([origin]) => !isSameReplica(origin, core.origin));
    const many = writes === 1 ? '1 write that was' : `${writes} writes that were`;
    return `${isLowerBound ? 'at least ' : ''}${many} accepted here${hasRetired ? ' or at a retired replica' : ''} reached no other replica yet: ${reason}`;
  }

  /** A name that changes whenever a peer comes closer to the unsent writes. */
  #progressOf(core: Core, { delivered }: UnsentCount): string {
    const advances = awaitedLinks(core, this.#parts.links.values()).reduce((sum, it) => sum + it.served.advances, 0);
    return `${delivered} ${advances}`;
  }

  /** Null while the writes are expected to arrive within seconds. */
  #reasonOf(core: Core, links: readonly Peer[], unsent: UnsentCount, now: number): string | null {
    const { unmet } = core.membership;
    const paused = links.find(({ contact }) => contact.isPaused);
    if (paused !== undefined && links.every(({ contact }) => contact.isPaused || contact.lastError !== null))
      return `the link to replica ${paused.peer} is paused. They are kept, and replicate when it is resumed`;
    const failing = links.flatMap(({ peer, contact: { lastError } }) =>
      lastError === null ? [] : [{ peer, lastError }],
    );
    const full = links.find(({ contact }) => contact.isPeerFull);
    if (full !== undefined && links.every(({ contact }) => contact.isPeerFull || contact.lastError !== null))
      return `replica ${full.peer} cannot store them. Run \`barista status\` there, and free some space on its disk`;
    const isStill = this.#stuck?.progress === this.#progressOf(core, unsent) && now - this.#stuck.since >= STUCK_MS;
    const isStuck = isStill && !links.some(({ contact }) => contact.isReceiving);
    const isCutOff = links.length > 0 && failing.length === links.length;
    if (!isStuck && !isCutOff) {
      const isUploading = links.length > 0 && this.#isBehind(links, unsent, now);
      return isUploading ? UPLOADING : null;
    }

    const [first] = failing;
    if (links.length === 0) return unmet.length === 0 ? null : this.#unmetReason(unmet);
    if (first !== undefined)
      return unmet.includes(first.peer) ? this.#unmetReason([first.peer], first) : failureReason(first);
    for (const { peer, contact } of links) {
      const failure = contact.failures.find(({ direction }) => direction === 'send');
      if (failure !== undefined) return `on the way to replica ${peer}, ${describeStepFailure(failure)}`;
    }
    const asking = links.find(({ contact }) => contact.wasAsked(ASKED_MS));
    if (asking !== undefined) {
      // On the longest link, a notice and a pull take as long as one period.
      if (now - (this.#stuck?.since ?? now) < 2 * STUCK_MS)
        return this.#isBehind(links, unsent, now) ? UPLOADING : null;
      return `replica ${asking.peer} requests them, but has accepted none. If that persists, run \`barista status\` there: it shows whether the transfer, its disk or its drift limit is the cause`;
    }
    const pushed = links.find(({ contact }) => contact.pushes);
    if (pushed !== undefined)
      return `the upload to replica ${pushed.peer} is slow or has stalled, and no step has failed yet. Keep this replica running`;
    return 'no peer requests them. Check that peers can reach this replica at its listening or --advertise address';
  }

  /** True if a write has waited for long. One from before the start counts once a peer has shown that it lacks it. */
  #isBehind(links: readonly Peer[], { delivered }: UnsentCount, now: number): boolean {
    if (this.#samples.some(({ upTo, at }) => now - at >= BEHIND_MS && !delivered.dominates(upTo))) return true;
    return !delivered.dominates(this.#inherited) && links.some(({ held }) => held !== null);
  }

  /** `failing` is the link to the only one of them, if there is one. */
  #unmetReason(unmet: readonly string[], failing?: Failing): string {
    const refusal = unmet
      .flatMap((peer) => this.#parts.unmetBecause.get(peer) ?? [])
      .find(({ code }) => !isUnreachable(code));
    if (refusal !== undefined) return `${refusal.message}. ${refusal.advice}`;
    if (failing !== undefined && !isUnreachable(failing.lastError)) return failureReason(failing);
    const seen = unmet
      .flatMap((peer) => this.#parts.unmetBecause.get(peer) ?? [])
      .find((error) => StepError.stepOf(error) !== null);
    const never = `${unmet.join(', ')} has never been reachable`;
    return seen === undefined ? `${never}. Check the address` : `${never}: ${describeStepFailure(stepFailureOf(seen))}`;
  }
}

function failureReason({ peer, lastError }: Failing): string {
  if (isUnreachable(lastError)) {
    return `replica ${peer} is unreachable. They are kept, and replicate automatically when it returns`;
  }
  return `the exchange with replica ${peer} fails with ${lastError}. ${linkAdviceOf(lastError)}`;
}
