import type { ReplicaId } from '../../base/ids.js';
import { isUnreachable } from '../../base/retry/failures.js';
import type { Backlog } from '../core/messages/admin.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { KvOperation } from '../machine/kv.js';
import type { Link } from './link/link.js';
import type { Core } from './watch-handler.js';

/** A peer that has pulled within this time, in milliseconds, is connected. */
const ASKED_MS = 60_000;
/** A sync is stalled once nothing has arrived for this long while the peer was connected. The slowest link pauses for 33 s. */
const STALLED_MS = 60_000;
/** The most time that one sample counts for, since the clock may step. */
const SAMPLE_MS_MAX = 30_000;

type Peer = Link<KvOperation>;

/** A wait for the writes of a peer. */
interface Wait {
  /** The writes that were missing when it began. */
  readonly lacking: VersionVector;
  /** How many were hidden then. A transfer that begins again and again does not exceed that. */
  readonly hidden: number;
  readonly claimed: VersionVector;
  /** How long the peer has been connected since, and the time of the last sample. */
  readonly ms: number;
  readonly at: number;
}

/** Measures what is left to receive from each peer, and whether any of it arrives. It knows nothing of the causes. */
export class Backlogs {
  #waits = new Map<ReplicaId, Wait>();

  /** Call it periodically. */
  sample(core: Core, links: readonly Peer[], now: number): void {
    const waits = new Map<ReplicaId, Wait>();
    const claimed = core.seen();
    for (const link of links) {
      const lacking = lackingOf(core, link);
      if (lacking === null) continue;
      const last = this.#waits.get(link.peer);
      const hidden = core.status.hiddenFrom(senderFor(core, link));
      const isStill = last !== undefined && hidden <= last.hidden && last.claimed.dominates(claimed.meet(last.lacking));
      // A pull waits only while another delivers. If that has no effect, the other's link is reported.
      const ms =
        isStill && isConnected(link) && !link.pulls.isWaiting ? Math.min(Math.max(now - last.at, 0), SAMPLE_MS_MAX) : 0;
      waits.set(
        link.peer,
        isStill ? { ...last, ms: last.ms + ms, at: now } : { lacking, hidden, claimed, ms, at: now },
      );
    }
    this.#waits = waits;
  }

  of(core: Core, link: Peer): Backlog {
    const { peer, pulls, contact } = link;
    const hidden = core.status.hiddenFrom(peer);
    const isLacking = lackingOf(core, link) !== null;
    const left = isLacking || hidden > 0 ? Math.max(core.status.stagedFrom(peer)?.left ?? pulls.left, 1) : 0;
    const ms = isLacking ? (this.#waits.get(peer)?.ms ?? 0) : 0;
    return { left, hidden, arrivedAt: contact.arrivedAt, stalledMs: ms >= STALLED_MS ? Math.round(ms) : 0 };
  }
}

function lackingOf(core: Core, { peer, pulls: { offered } }: Peer): VersionVector | null {
  return offered && core.missing(core.restrictions.trusted(peer, offered));
}

/** A peer that works, and has a snapshot to send, waits for the one that is arriving from another. */
function senderFor({ status }: Core, { peer, pulls, contact }: Peer): ReplicaId {
  return (pulls.wasPaged && contact.lastError === null && status.snapshotSender) || peer;
}

function isConnected({ contact }: Peer): boolean {
  const { works, lastError } = contact;
  return works || contact.wasAsked(ASKED_MS) || (lastError !== null && !isUnreachable(lastError));
}
