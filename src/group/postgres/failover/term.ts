import type { Clock } from '../../../base/time.js';
import type { Group, GroupView, PrimaryConfig, PrimaryStatus, Server } from './ports.js';
import { areVotersSettled, type PrimaryRecord, quorumOf, type StoredRecord, survivingVoters } from './record.js';
import { call, type Task } from './task.js';
import type { History, Lsn } from './timeline.js';
import { type WriteWaits, WriteWaitTracker } from './write-waits.js';
import { XidReservation } from './xid-reservation.js';

/** The milliseconds for which a primary may serve after a quorum has confirmed its epoch. */
export const LEASE_MS = 1_000;
/** A new primary waits this long for the lease of the former one, whose clock may run slower. */
const LEASE_AND_DRIFT_MS = 1.05 * LEASE_MS;
/** The milliseconds for which responses are held after the lease has expired. Then the sessions end. */
const HOLD_MS = 5_000;
/** The milliseconds between two checks of a primary that serves. */
const CHECK_MS = 200;

/** `held`: responses wait. `lost`: they must never reach the client. */
export type GateState = 'open' | 'held' | 'lost';

export interface TermParts {
  readonly group: Group;
  readonly server: Server;
  readonly clock: Clock;
  /** The port of this member's proxy. */
  readonly port: number;
}

/** The database as this member promoted or created it. */
export interface Promotion {
  readonly epoch: number;
  /** When this member first saw the epoch. */
  readonly since: number;
  readonly history: History;
  readonly system: string | undefined;
}

/** This process's tenure as the primary of one epoch. It decides when clients may be served. */
export class Term {
  /** True once new transactions get ids that no earlier primary has assigned. */
  hasSkippedXids = false;
  /** True once the gate has opened for the running server. */
  hasOpened = false;
  /** The end of the flushed WAL at the last check. */
  flushed: Lsn = 0;
  readonly #parts: TermParts;
  readonly #promotion: Promotion;
  #leaseUntil = Number.NEGATIVE_INFINITY;
  /** True while a quorum stores everything that clients can see. */
  #isReplicated = false;
  /** The WAL that a quorum must store before clients are served; null until it is measured. */
  #barrier: Lsn | null = null;
  #holds = 0;
  #checkedAt = Number.NEGATIVE_INFINITY;
  /** The next transaction id after the skip of the running server; null before it. */
  #skippedTo: number | null = null;
  readonly #reservation = new XidReservation();
  readonly #waits = new WriteWaitTracker();
  /** The WAL that the current voters must store before the voters change again. */
  #reconfiguration: { readonly voters: string; readonly lsn: Lsn } | null = null;

  constructor(parts: TermParts, promotion: Promotion) {
    this.#parts = parts;
    this.#promotion = promotion;
    this.#waits.hold(parts.clock.now());
  }

  get epoch(): number {
    return this.#promotion.epoch;
  }

  get writes(): WriteWaits {
    return this.#waits.at(this.#parts.clock.now());
  }

  get hasLease(): boolean {
    return this.#parts.clock.now() < this.#leaseUntil;
  }

  get gate(): GateState {
    const expiredMs = this.#parts.clock.now() - this.#leaseUntil;
    if (expiredMs < 0) return this.#isReplicated ? 'open' : 'held';
    return expiredMs > HOLD_MS ? 'lost' : 'held';
  }

  /** True if the member had a lease, and has been unable to renew it for too long. */
  get isIsolated(): boolean {
    return this.#leaseUntil > Number.NEGATIVE_INFINITY && this.gate === 'lost';
  }

  /** Extends the lease. `askedAt` is the time before a quorum was asked to confirm the epoch. */
  renew(askedAt: number): void {
    this.#leaseUntil = Math.max(this.#leaseUntil, askedAt + LEASE_MS);
  }

  /** Holds responses until a quorum stores the WAL written so far. */
  hold(): void {
    this.#isReplicated = false;
    this.#barrier = null;
    this.#holds += 1;
    this.#waits.hold(this.#parts.clock.now());
  }

  /** Notes that the server was restarted, which loses the transaction ids that it had not logged. */
  restarted(): void {
    this.hold();
    this.hasSkippedXids = false;
    this.#skippedTo = null;
    this.hasOpened = false;
  }

  /** Takes one step: announces the primary, verifies its configuration, opens the gate, or changes the voters. */
  *step(record: StoredRecord, view: GroupView): Task<void> {
    const { server, clock, port } = this.#parts;
    const { epoch, since, history, system } = this.#promotion;
    const { settings, directPort } = server;
    if (this.#isReplicated && clock.now() < this.#checkedAt + CHECK_MS) return;
    this.#checkedAt = clock.now();
    const holds = this.#holds;
    const config = configOf(record, view);
    const flushes = this.hasSkippedXids && this.#barrier === null && !this.#isReplicated;
    const status = yield* call<PrimaryStatus>((done) => server.primaryStatus(config, flushes, done));
    this.flushed = status.flushed;
    this.#waits.observe(status, storedLsn(status, config));
    if (!record.isReady || record.port !== port || record.settings !== settings || record.directPort !== directPort) {
      const address = { port, directPort, directEpoch: epoch };
      return yield* this.#write(record, { isReady: true, isFounded: true, history, system, settings, ...address });
    }
    const voters = view.voters.includes(view.self) ? survivingVoters(record.voters, view.voters) : record.voters;
    // Without a quorum of voters no commit would be acknowledged again. The primary has all earlier commits.
    if (voters !== record.voters) return yield* this.#write(record, { voters, settled: undefined });
    if (!this.hasSkippedXids) return yield* this.#skipXids(record);
    if (!status.isConfigured) this.hold();
    const xid = this.#reservation.next(status.xid, record.xid ?? 0, clock.now());
    // The step continues, because a heavy load may need this write each time.
    if (xid !== null) yield* this.#write(record, { xid });
    if (this.#isReplicated) return yield* this.#changeVoters(record, view, status);
    if (holds !== this.#holds) return;
    this.#barrier ??= status.flushed;
    if (!isStored(this.#barrier, status, config)) {
      // A new voter may complete the quorum.
      if (record.established === epoch) yield* this.#changeVoters(record, view, status);
      return;
    }
    if (record.leased.some((number) => number !== view.self) && clock.now() < since + LEASE_AND_DRIFT_MS) return;
    if (record.established !== epoch) {
      const settled = { epoch, voters };
      return yield* this.#write(record, {
        established: epoch,
        settled,
        group: view.id,
        leased: [],
        adopter: undefined,
      });
    }
    this.#isReplicated = true;
    this.hasOpened = true;
    this.#waits.release(clock.now());
  }

  /** The record learns of the skip first, because clients of the direct port need not wait for the standbys. */
  *#skipXids(record: StoredRecord): Task<void> {
    const { server, group } = this.#parts;
    const recorded = record.xid ?? 0;
    // The write may fail for as long as the group has no quorum.
    this.#skippedTo ??= yield* call<number>((done) => server.skipXids(recorded, done));
    const xid = this.#skippedTo;
    this.#reservation.reset();
    this.hasSkippedXids =
      xid <= recorded || (yield* call<boolean>((done) => group.write(record, { ...record, xid }, done)));
  }

  /**
   * Voters change one at a time, so that each quorum intersects the previous one. Commits of still earlier voters must
   * be on a quorum of the current or of the next ones. A new voter must be streaming.
   */
  *#changeVoters(record: StoredRecord, view: GroupView, status: PrimaryStatus): Task<void> {
    const added = view.voters.find((number) => !record.voters.includes(number) && status.standbys.has(number));
    const removed = record.voters.find((number) => !view.voters.includes(number) && number !== view.self);
    const key = record.voters.join();
    if (this.#reconfiguration?.voters !== key) this.#reconfiguration = { voters: key, lsn: status.flushed };
    const { lsn } = this.#reconfiguration;
    if (added === undefined && removed === undefined) {
      if (!areVotersSettled(record) && isStored(lsn, status, configOf(record, view)))
        yield* this.#write(record, { settled: { epoch: this.epoch, voters: record.voters } });
      return;
    }
    const next = added === undefined ? record.voters.filter((number) => number !== removed) : [...record.voters, added];
    if ([record.voters, next].some((voters) => isStored(lsn, status, { ...configOf(record, view), voters })))
      yield* this.#write(record, { voters: next, settled: undefined });
  }

  *#write(record: StoredRecord, change: Partial<PrimaryRecord>): Task<void> {
    this.#checkedAt = Number.NEGATIVE_INFINITY;
    // If another change came first, the next step starts from that.
    yield* call<boolean>((done) => this.#parts.group.write(record, { ...record, ...change }, done));
  }
}

export function configOf({ epoch, voters, secret }: PrimaryRecord, { self }: GroupView): PrimaryConfig {
  return { epoch, self, voters, secret };
}

/** The WAL that a quorum of the voters has flushed; null while too few of them stream. */
export function storedLsn(
  { flushed, standbys }: Pick<PrimaryStatus, 'flushed' | 'standbys'>,
  { self, voters }: PrimaryConfig,
): Lsn | null {
  const stored = voters.flatMap((number) => (number === self ? flushed : (standbys.get(number) ?? [])));
  return stored.sort((a, b) => b - a)[quorumOf(voters) - 1] ?? null;
}

/** True if a quorum of the voters has flushed the WAL up to `lsn`. */
function isStored(lsn: Lsn, { standbys }: PrimaryStatus, { self, voters }: PrimaryConfig): boolean {
  return voters.filter((number) => number === self || (standbys.get(number) ?? -1) >= lsn).length >= quorumOf(voters);
}
