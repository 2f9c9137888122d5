import { type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { ORIGINS_MAX } from '../../../base/limits.js';
import { type Refused, refused } from '../../../base/outcome.js';
import { EDITION, EDITION_MIN, outdatedError } from '../../../base/release.js';
import type { Report } from '../messages/messages.js';
import type { GateState } from '../ports/state.js';
import type { Membership } from './membership.js';

/** A peer counts as refused for this long after its last attempt, in milliseconds of uptime. */
const REFUSED_MS = 86_400_000;
/** The most members that a message names. */
const NAMED_MAX = 8;

interface GateParts {
  readonly self: Origin;
  readonly members: Pick<Membership, 'view' | 'unmet' | 'isMember' | 'hasEnded'>;
  readonly uptime: () => number;
}

interface Known {
  readonly origin: Origin;
  readonly edition: number;
  /** The uptime at which it was last refused. */
  readonly refusedAt?: number;
  /** True if that was a request of its own, and no attempt to sync with it has been skipped for it yet. */
  readonly hasCalled?: boolean;
}

/**
 * Keeps writes away from replicas that cannot read them. Each form of write belongs to an edition, and passes three
 * stages in a cluster:
 *
 * 1. Closed. A member has reported a lower edition, or none yet. A write of that form is refused, and the refusal names
 *    the member. A retired member does not count.
 * 2. Open. Every member has reported that edition or a later one, directly or by attestation. A replica of a lower one
 *    may still join, which closes the gate again.
 * 3. Required. A replica has accepted such a write. It stores that fact, and announces it with every batch, so that
 *    whoever may hold the write knows it too. They all refuse peers of a lower edition from then on. So the gate stays
 *    open after a restart, and while a new member has yet to report.
 */
export class ReleaseGate {
  readonly #parts: GateParts;
  /** The last edition that each replica has reported. */
  readonly #known = new Map<ReplicaId, Known>();
  #required: number;
  /** The highest edition of a write that was refused here; 0 if there was none. */
  #wanted = 0;
  #isReportDue = false;
  /** Counts the changes of `state`. */
  changes = 0;

  constructor(parts: GateParts, { required, editions }: GateState) {
    this.#parts = parts;
    this.#required = Math.max(required, EDITION_MIN);
    for (const [origin, edition] of editions) this.#known.set(replicaIdOf(origin), { origin, edition });
  }

  get state(): GateState {
    const known = [...this.#known.values()].filter(({ origin }) => this.#parts.members.isMember(origin));
    return { required: this.#required, editions: known.map(({ origin, edition }) => [origin, edition]) };
  }

  /** The lowest edition with which this replica links. */
  get required(): number {
    return this.#required;
  }

  /** Admits a write whose form needs this edition. The caller stores `state` with the write, if that has changed. */
  admit(edition: number): Refused | null {
    if (edition <= this.#required) return null;
    const awaited = this.#lacking(edition);
    if (awaited.length > 0) {
      this.#wanted = Math.max(this.#wanted, edition);
      this.#isReportDue = true;
      return refused('ERR_VERSION_MISMATCH', `this write waits until ${listOf(awaited)} can read it`);
    }
    this.#require(edition);
    return null;
  }

  /** Like `admit`, for a write that can do without that form. False if it must. */
  admitsOptional(edition: number): boolean {
    if (edition <= this.#required) return true;
    if (this.#lacking(edition).length > 0) return false;
    this.#require(edition);
    return true;
  }

  /** Takes the requirement that a batch announces. A restricted peer cannot lock members out, so its writes wait instead. */
  follow(required: number, isTrusted: boolean): Refused | null {
    if (required > EDITION) return tooOld(this.#parts.self);
    if (!isTrusted) return this.admit(required);
    if (required > this.#required) this.#require(required);
    return null;
  }

  /** Records the edition in a peer's request or batch, and refuses a peer that could not read all writes. */
  check(origin: Origin, edition = 1, hasCalled = false): Refused | null {
    if (edition >= this.#required) {
      const known = this.#known.get(replicaIdOf(origin));
      if (known?.origin !== origin || known.edition !== edition) this.#note({ origin, edition });
      return null;
    }
    this.#note({ origin, edition, refusedAt: this.#parts.uptime(), hasCalled });
    return refusalOf(origin, edition);
  }

  /** The refusal of the peer's last request or batch; null if that has passed. */
  lastRefusal(peer: ReplicaId): Refused | null {
    const known = this.#known.get(peer);
    return known?.refusedAt === undefined ? null : refusalOf(known.origin, known.edition);
  }

  /** The same, once after each refused request. That shows that the peer has not been upgraded, so it need not be asked. */
  takeRefusedCall(peer: ReplicaId): Refused | null {
    const known = this.#known.get(peer);
    if (known?.hasCalled !== true) return null;
    this.#known.set(peer, { ...known, hasCalled: false });
    return this.lastRefusal(peer);
  }

  /** Records the editions of distant members. An attestation may be older than an upgrade, so it lowers none. */
  hear({ attestations }: Report): void {
    for (const { origin, edition = 1 } of attestations) {
      if (this.#parts.members.isMember(origin) && edition > this.#editionOf(origin)) this.#note({ origin, edition });
    }
  }

  /** True once after each refused write. Only a report can show that a distant member has been upgraded. */
  takeReportTurn(): boolean {
    const isDue = this.#isReportDue;
    this.#isReportDue = false;
    return isDue;
  }

  /** The peers that were refused lately, each with the reason. */
  get refusals(): readonly (readonly [ReplicaId, reason: string])[] {
    const { members, uptime } = this.#parts;
    return [...this.#known]
      .filter(
        ([, { origin, refusedAt = -REFUSED_MS }]) => uptime() < refusedAt + REFUSED_MS && !members.hasEnded(origin),
      )
      .map(([id, { origin, edition }]) => [id, refusalOf(origin, edition).message]);
  }

  /**
   * Names the members to upgrade; null if there are none. Until a write has had to wait, those are only the linked peers
   * of a lower edition: the news of a distant member's upgrade comes with reports, which an idle cluster does not exchange.
   */
  notice(isLinked: (id: ReplicaId) => boolean): string | null {
    const isBehind = ({ origin, edition, refusedAt }: Known): boolean =>
      edition < EDITION && refusedAt === undefined && this.#parts.members.isMember(origin);
    const awaited =
      this.#wanted > this.#required
        ? this.#lacking(this.#wanted)
        : [...this.#known].filter(([id, known]) => isBehind(known) && isLinked(id)).map(([id]) => id);
    if (awaited.length === 0) return null;
    return `new forms of write wait until ${listOf(awaited)} can read them. Upgrade each such replica and let it sync, or retire it`;
  }

  /** The members, and the peers that are yet to be met, which are not known to read this edition. */
  #lacking(edition: number): readonly string[] {
    const { members } = this.#parts;
    const behind = members.view().filter((origin) => this.#editionOf(origin) < edition);
    return [...behind.map(replicaIdOf), ...members.unmet];
  }

  /** 0 if it is unknown. Another incarnation may be another machine. */
  #editionOf(origin: Origin): number {
    if (origin === this.#parts.self) return EDITION;
    const known = this.#known.get(replicaIdOf(origin));
    return known?.origin === origin ? known.edition : 0;
  }

  #note(known: Known): void {
    const id = replicaIdOf(known.origin);
    if (this.#known.size >= ORIGINS_MAX && !this.#known.has(id)) return;
    if (this.#editionOf(known.origin) !== known.edition) this.changes += 1;
    this.#known.set(id, known);
  }

  #require(edition: number): void {
    this.#required = edition;
    this.changes += 1;
  }
}

function refusalOf(origin: Origin, edition: number): Refused {
  if (edition >= EDITION_MIN) return tooOld(origin);
  const { code, message } = outdatedError(`replica ${replicaIdOf(origin)}`);
  return refused(code, message);
}

function tooOld(origin: Origin): Refused {
  const message = `replica ${replicaIdOf(origin)} cannot read the newest forms of write in this cluster: upgrade it. It keeps its writes, and sends them then`;
  return refused('ERR_VERSION_MISMATCH', message);
}

function listOf(ids: readonly string[]): string {
  const more = ids.length > NAMED_MAX ? ` and ${ids.length - NAMED_MAX} more` : '';
  return `${ids.length === 1 ? 'replica' : 'replicas'} ${ids.slice(0, NAMED_MAX).join(', ')}${more}`;
}
