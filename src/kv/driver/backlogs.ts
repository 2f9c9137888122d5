import type { ReplicaId } from '../../base/ids.js';
import { isUnreachable } from '../../base/retry/failures.js';
import type { Backlog } from '../core/messages/admin.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { KvOperation } from '../machine/kv.js';
import type { Link } from './link/link.js';
import type { Core } from './watch-handler.js';

/** A peer that has pulled within this time, in milliseconds, is connected. */
export const ASKED_MS = 60_000;
/** A sync is stalled once nothing has arrived for this long while the peer was connected. The slowest link pauses for 33 s. */
const STALLED_MS = 60_000;

type Peer = Link<KvOperation>;

/** A wait for the writes of a peer. */
interface Wait {
  /** The writes that were missing when it began. */
  readonly lacking: VersionVector;
  /** How many were hidden then. A transfer that begins again and again does not exceed that. */
  readonly hidden: number;
  /** True if the transfer of these writes has already begun again. It may do so once, as when another peer takes over. */
  readonly isRepeated: boolean;
  readonly claimed: VersionVector;
  /** How long the peer has been connected since, up to its last sign of life. */
  readonly ms: number;
  readonly begunAt: number;
  /** `Contact.contactMs` and `Pulls.awaited` at the last sample. */
  readonly contactMs: number;
  readonly awaited: string | null;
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
      const isSame = last !== undefined && isUnclaimed(last, { lacking, claimed });
      const isRepeated = isSame && (last.isRepeated || hidden < last.hidden);
      const wait = { lacking, hidden, isRepeated, claimed, ms: 0, begunAt: now, ...sampleOf(link) };
      waits.set(link.peer, last !== undefined && isStill(last, wait) ? prolonged(last, link, now) : wait);
    }
    this.#waits = waits;
  }

  of(core: Core, link: Peer): Backlog {
    const { peer, pulls, contact } = link;
    const hidden = core.status.hiddenFrom(peer);
    const lacking = lackingOf(core, link);
    const left = lacking !== null || hidden > 0 ? Math.max(core.status.stagedFrom(peer)?.left ?? pulls.left, 1) : 0;
    const stalledMs = lacking !== null && isConnected(link) ? this.#stalledMs(core, link, lacking) : 0;
    return { left, hidden, arrivedAt: contact.arrivedAt, stalledMs };
  }

  #stalledMs(core: Core, link: Peer, lacking: VersionVector): number {
    const wait = this.#waits.get(link.peer);
    if (wait === undefined || wait.ms < STALLED_MS) return 0;
    // Something may have arrived since the last sample.
    const hidden = core.status.hiddenFrom(senderFor(core, link));
    return isStill(wait, { lacking, hidden, claimed: core.seen() }) ? Math.round(wait.ms) : 0;
  }
}

function sampleOf({ contact, pulls }: Peer): Pick<Wait, 'contactMs' | 'awaited'> {
  return { contactMs: contact.contactMs, awaited: pulls.awaited };
}

/** True if none of the awaited writes has arrived. */
function isStill(wait: Wait, now: Pick<Wait, 'lacking' | 'hidden' | 'claimed'>): boolean {
  return isUnclaimed(wait, now) && (wait.isRepeated ? now.hidden <= wait.hidden : now.hidden === wait.hidden);
}

/** True if none of the awaited writes is claimed, and the peer still has some. It may have lost its disk. */
function isUnclaimed(wait: Wait, { lacking, claimed }: Pick<Wait, 'lacking' | 'claimed'>): boolean {
  return !claimed.dominates(lacking.meet(wait.lacking)) && wait.claimed.dominates(claimed.meet(wait.lacking));
}

/** Adds the contact since the last sample to a wait. */
function prolonged(wait: Wait, link: Peer, now: number): Wait {
  const sample = sampleOf(link);
  // A call times out within seconds unless its reply is arriving, which can take minutes for a large write.
  const isArriving = sample.awaited !== null && sample.awaited === wait.awaited;
  // A pull waits only while another delivers. If that has no effect, the other's link is reported.
  if (!isConnected(link) || link.pulls.isWaiting || isArriving) return { ...wait, ...sample };
  // The first interval may have begun before the wait.
  const ms = Math.min(wait.ms + Math.max(sample.contactMs - wait.contactMs, 0), Math.abs(now - wait.begunAt));
  return { ...wait, ...sample, ms };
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
  if (contact.isPaused) return false;
  return works || contact.wasAsked(ASKED_MS) || (lastError !== null && !isUnreachable(lastError));
}
