import { setTimeout as pause } from 'node:timers/promises';
import { BaristaError, messageOf } from '../base/errors.js';
import type { Log } from '../base/log.js';
import type { GroupService, GroupStatus, PostgresState } from '../group/calls.js';
import type { SecureDialer } from '../rpc/secure-dialer.js';
import type { Database } from './database.js';
import type { Director } from './director.js';
import type { GateState } from './gate.js';
import { decidingVoters, epochAt, type OfficeKey, type SeenOffice, standbyName, vacant } from './office.js';
import { type Primary, WayToPrimary } from './way-to-primary.js';

/** The milliseconds between two looks at the office. */
const LOOK_MS = 50;
/**
 * How long a primary may answer clients after the group has confirmed that it leads. A new one waits as long, unless the
 * old one is known to have stopped.
 */
const LEASE_MS = 1_000;
/** How long clients wait when the lease is over and nobody else leads. Then their connections end. */
const HOLD_MS = 5_000;
/** Clocks of two machines may run at a different pace. */
const LEASE_AND_DRIFT_MS = 1.05 * LEASE_MS;
const RENEW_MS = 200;
/** How long a member tries to give the office back. */
const RESIGN_MS = 1_000;
/** How long a primary may write to its disk before it stops. */
const CHECKPOINT_MS_MAX = 5_000;
/** How long it may wait for its standbys when it stops. */
const HAND_OVER_MS_MAX = 3_000;
/** How often a standby looks how far it is behind. */
const MEASURE_MS = 1_000;
/** A standby that ends by itself so often is broken, and copied anew. Each time it rests a little longer before. */
const FAILURES_MAX = 8;
const FAILURE_MS = 100;
/**
 * Smaller databases are copied anew instead of rewound. `pg_rewind` brings all WAL that the primary keeps, which is about as
 * much.
 */
const REWOUND_BYTES_MIN = 256 * 1024 * 1024;
/** The pause after work on PostgreSQL that failed. */
const FAILED_MS = 1_000;

/** The name of a standby whose data is not whole yet. Nobody counts what it confirms. */
const JOINING = 'barista_joining';

interface MemberParts {
  readonly group: GroupService;
  readonly office: OfficeKey;
  readonly database: Database;
  readonly director: Director;
  readonly secure: SecureDialer | undefined;
  readonly log: Log;
  /** Called when this member may answer clients as the primary no more. */
  readonly onClosed: () => void;
}

/** Runs the PostgreSQL of a member as the office says: as the primary, or as a standby that follows it. */
export class PostgresMember {
  readonly #parts: MemberParts;
  readonly #way: WayToPrimary;
  #timer: NodeJS.Timeout | null = null;
  #renewal: NodeJS.Timeout | null = null;
  #isWorking = false;
  #isStopped = false;
  #port = 0;
  #state: GroupStatus | null = null;
  #office: SeenOffice | null = null;
  /** The highest epoch that this member has heard of, and since when. */
  #epoch = { number: 0, since: 0 };
  /** How much WAL it has, once that is known in this epoch. */
  #position: NonNullable<PostgresState['position']> | null = null;
  #leaseUntil = 0;
  /** The epoch in which a majority has all that this member has shown as the primary. */
  #openEpoch = 0;
  /** The end of the WAL that a majority must have before the primary answers, as PostgreSQL writes it. */
  #shownUpTo: string | null = null;
  #hasSkippedIds = false;
  /** The last epoch for which PostgreSQL took the lead here, and the earlier ones that it comes from. */
  #led: { readonly epoch: number; readonly history: SeenOffice['history'] } | null = null;
  /** True if PostgreSQL cannot follow the primary as it is. */
  #isAstray = false;
  #behind: { readonly bytes: number; readonly ms: number } | null = null;
  #measuredAt = 0;
  /** How often PostgreSQL has ended by itself since it last followed. */
  #failures = 0;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.#way = new WayToPrimary(parts.secure);
  }

  async start(port: number): Promise<void> {
    this.#port = port;
    const { database } = this.#parts;
    await this.#way.listen(database.primarySocket);
    // A group that is founded on a backup begins with the member that has most of it.
    const { standing } = database;
    if (standing?.counts === true) {
      const at = (await database.restsOn()) ?? (await this.#recover());
      this.#position = { followed: epochAt(standing, at), at };
    }
    this.#look();
    this.#renew();
  }

  /** Has PostgreSQL apply all WAL that it has, and returns the end of it. */
  async #recover(): Promise<number> {
    const { database } = this.#parts;
    await this.#run('standby');
    while (!(await this.#hasAppliedAll())) {
      if (database.runsAs === null) throw new BaristaError('ERR_START', 'PostgreSQL does not start on the data it has');
      await pause(20);
    }
    return database.replayed();
  }

  /** True once PostgreSQL has applied all WAL that it has. Then it asks for the primary. */
  async #hasAppliedAll(): Promise<boolean> {
    if (this.#way.wasAsked) return this.#parts.database.isOpen();
    this.#parts.database.wake();
    return false;
  }

  /** Has a primary write to its disk while it still answers clients, so that it stops sooner. */
  async settle(): Promise<void> {
    if (!this.isPrimary) return;
    const written = this.#parts.database.checkpoint().catch(() => undefined);
    await Promise.race([written, pause(CHECKPOINT_MS_MAX, undefined, { ref: false })]);
  }

  /** Stops PostgreSQL. The door must still let the standbys of a primary in until then. */
  async close(): Promise<void> {
    const { database } = this.#parts;
    const { isPrimary } = this;
    this.#isStopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    if (this.#renewal !== null) clearTimeout(this.#renewal);
    this.#shut();
    // A primary ends once its standbys have all that it has written. So it can follow them when it comes back.
    if (isPrimary) await database.stop('fast', HAND_OVER_MS_MAX);
    await this.#resign().catch(() => undefined);
    this.#way.end();
    await this.#parts.database.close();
  }

  /** True once the replica is a member of its group. */
  get isMember(): boolean {
    return (this.#state?.number ?? null) !== null;
  }

  /** True while the member takes no part in its group, and so does not hear who leads PostgreSQL. */
  get hasDiskFault(): boolean {
    return this.#state?.fault !== undefined;
  }

  /** Says whether this member, as the primary, may answer clients. */
  get gate(): GateState {
    if (!this.isPrimary) return 'lost';
    const overMs = performance.now() - this.#leaseUntil;
    if (overMs < 0 && this.#openEpoch === this.#epoch.number) return 'open';
    return overMs > HOLD_MS ? 'lost' : 'held';
  }

  /** True if this member has the office, and PostgreSQL takes standbys. */
  get isPrimary(): boolean {
    const { database } = this.#parts;
    return this.#hasOffice && this.#office?.isReady === true && database.runsAs === 'primary' && !this.#isStopped;
  }

  /** True if this member may be read as it is: it follows, or leads. */
  get isReadable(): boolean {
    if (this.gate === 'open') return true;
    if (this.#isAstray) return false;
    return this.#parts.database.runsAs === 'standby' && this.#isFollowing && this.#counts && this.#behind !== null;
  }

  /** The socket of PostgreSQL. */
  get socket(): string {
    return this.#parts.database.socket;
  }

  get epoch(): number {
    return this.#epoch.number;
  }

  /** The primary at another member; null if there is none. */
  get primary(): Primary | null {
    const { epoch = 0, primary = null, isReady = false, port = 0 } = this.#office ?? {};
    const member = this.#state?.members.find(({ number }) => number === primary);
    if (member === undefined || !isReady || this.#hasOffice) return null;
    return { epoch, replica: member.replica, address: { host: member.address.host, port } };
  }

  state(): PostgresState {
    const role = this.gate === 'open' ? 'serves' : this.isPrimary ? 'leads' : this.isReadable ? 'follows' : 'prepares';
    return {
      port: this.#port,
      epoch: this.#epoch.number,
      role,
      ...(this.#position === null ? {} : { position: this.#position }),
      ...(this.#behind === null || role !== 'follows' ? {} : { behind: this.#behind }),
    };
  }

  get #hasOffice(): boolean {
    return this.#office !== null && this.#office.primary === (this.#state?.number ?? null);
  }

  get #isFollowing(): boolean {
    return this.#way.epoch !== null && this.#way.epoch === this.#office?.epoch;
  }

  get #counts(): boolean {
    return this.#parts.database.standing?.counts === true;
  }

  #look(): void {
    if (this.#isStopped) return;
    this.#timer = setTimeout(() => this.#look(), LOOK_MS);
    this.#parts.group.groupState(undefined, (outcome) => {
      if (outcome.ok) this.#state = outcome.value;
    });
    const state = this.#state;
    if (state === null || state.number === null) return;
    this.#parts.office.read((office) => this.#see(office));
    this.#parts.director.look(state, this.#office, () => this.state());
    if (this.#isWorking || this.#office === null || this.hasDiskFault) return;
    this.#isWorking = true;
    this.#work(this.#office, state.number).then(
      () => {
        this.#isWorking = false;
      },
      (thrown) => {
        if (!this.#isStopped) this.#parts.log.warn({}, `PostgreSQL: ${messageOf(thrown)}`);
        setTimeout(() => {
          this.#isWorking = false;
        }, FAILED_MS);
      },
    );
  }

  /** Takes notice of the office. With a new epoch all ties to the old primary are cut before anything else happens. */
  #see(office: SeenOffice | null): void {
    if (office !== null && office.version !== this.#office?.version) {
      const { epoch, primary, isReady } = office;
      this.#parts.log.debug?.({ epoch, primary, ready: `${isReady}` }, 'the office of the primary has changed');
    }
    this.#office = office;
    if (office === null || office.epoch <= this.#epoch.number) return;
    this.#epoch = { number: office.epoch, since: performance.now() };
    this.#position = null;
    this.#behind = null;
    this.#shut();
    this.#way.close();
  }

  /** Ends all that this member does for clients as the primary. */
  #shut(): void {
    this.#leaseUntil = 0;
    this.#openEpoch = 0;
    this.#shownUpTo = null;
    this.#parts.onClosed();
  }

  /** Asks the group again and again whether this member still leads. */
  #renew(): void {
    if (this.#isStopped) return;
    this.#renewal = setTimeout(() => this.#renew(), RENEW_MS);
    if (!this.isPrimary) return;
    if (this.#openEpoch !== 0 && this.gate === 'lost') this.#shut();
    const begun = performance.now();
    const epoch = this.#epoch.number;
    this.#parts.group.confirm(undefined, (outcome) => {
      if (!outcome.ok) return;
      this.#parts.office.read((office) => {
        this.#see(office);
        if (this.isPrimary && this.#epoch.number === epoch) {
          this.#leaseUntil = Math.max(this.#leaseUntil, begun + LEASE_MS);
        }
      });
    });
  }

  /** Makes one step towards what the office asks of this member. */
  async #work(office: SeenOffice, self: number): Promise<void> {
    this.#parts.database.keepAccess();
    if (office.primary === self) await this.#lead(office, self);
    else await this.#follow(office);
  }

  async #lead(office: SeenOffice, self: number): Promise<void> {
    const { database, log } = this.#parts;
    if (database.runsAs === 'primary' && office.isReady) return this.#open(office, self);
    if (!(await this.#isCurrent(office))) return;
    // The group may not have heard of it.
    if (database.runsAs === 'primary' && this.#led?.epoch === office.epoch) {
      return this.#announce(office, this.#led.history);
    }
    const standing = database.standing;
    if (!office.isFounded) {
      await database.stop('immediate');
      await database.create();
      database.setStanding({ followed: office.epoch, counts: true });
      database.setVoters([self], self);
      await this.#run('primary');
      await database.ask('create role postgres superuser createdb createrole replication bypassrls login');
      database.setVoters(office.voters, self);
      log.info({}, 'this member has made the database, and leads PostgreSQL');
      return this.#announce(office, []);
    }
    if (office.isReady && standing?.counts === true && standing.followed === office.epoch) {
      await database.stop('immediate');
      database.setVoters(office.voters, self);
      return this.#run('primary');
    }
    if (office.isReady || standing?.counts !== true) return this.#resign();
    if (database.runsAs === null) return this.#run('standby');
    if (!(await this.#hasAppliedAll())) return;
    database.setStanding({ followed: office.epoch, counts: true });
    database.setVoters(office.voters, self);
    const begun = performance.now();
    const history = await database.promote(office.epoch).catch(async (thrown) => {
      await this.#resign();
      throw thrown;
    });
    // Members that come back look for the new timeline in the last checkpoint.
    void database.checkpoint().catch(() => undefined);
    log.info({ ms: Math.round(performance.now() - begun) }, 'this member leads PostgreSQL');
    await this.#announce(office, history);
  }

  /** False if the office has changed since. A member that was cut off hears of the past first, and must not act on it. */
  async #isCurrent({ version }: SeenOffice): Promise<boolean> {
    return new Promise((resolve) => {
      this.#parts.group.confirm(undefined, (outcome) => {
        if (!outcome.ok) return resolve(false);
        this.#parts.office.read((office) => {
          this.#see(office);
          resolve(office?.version === version);
        });
      });
    });
  }

  async #announce(office: SeenOffice, history: SeenOffice['history']): Promise<void> {
    this.#led = { epoch: office.epoch, history };
    const settings = this.#parts.database.systemSettings;
    const ready = { ...office, isReady: true, isFounded: true, port: this.#port, history, settings };
    if (await this.#parts.office.change(office, ready)) return;
    // Somebody else leads, or the answer was lost: the next look tells.
    await this.#parts.database.stop('immediate');
  }

  /** Keeps the primary in order, and opens the gate as soon as clients may be answered. */
  async #open(office: SeenOffice, self: number): Promise<void> {
    const { database, office: key } = this.#parts;
    const settings = database.systemSettings;
    if (office.port !== this.#port || office.settings !== settings) {
      await key.change(office, { ...office, port: this.#port, settings });
      return;
    }
    const members = (this.#state?.members ?? []).filter(({ part }) => part === 'voter').map(({ number }) => number);
    const voters = members.includes(self) ? decidingVoters(office.voters, members) : office.voters;
    if (voters !== office.voters) {
      // Nobody would confirm a commit any more. The primary has them all.
      await key.change(office, { ...office, voters });
      return;
    }
    database.setVoters(office.voters, self);
    if (this.#openEpoch === office.epoch) return this.#adapt(office, self, members);
    if (!this.#hasSkippedIds) {
      await database.skipIds();
      this.#hasSkippedIds = true;
    }
    const isLeased = office.leased.some((number) => number !== self);
    if (isLeased && performance.now() < this.#epoch.since + LEASE_AND_DRIFT_MS) return;
    // Clients see all that is there. It counts once a majority has it.
    const upTo = this.#shownUpTo ?? (await database.flushed());
    this.#shownUpTo = upTo;
    const isHeld = await database.isHeld(office.voters, self, upTo);
    // More may have been shown meanwhile.
    if (isHeld && upTo === this.#shownUpTo && this.#epoch.number === office.epoch) this.#openEpoch = office.epoch;
  }

  /**
   * Has the members of the group confirm commits, by one change after the other: so each majority meets the one before. The
   * next change waits until PostgreSQL goes by the last one, and a majority of its members has all that there was.
   */
  async #adapt(office: SeenOffice, self: number, members: readonly number[]): Promise<void> {
    const added = members.find((number) => !office.voters.includes(number));
    const removed = office.voters.find((number) => !members.includes(number) && number !== self);
    if (members.length === 0 || (added === undefined && removed === undefined)) return;
    const { database } = this.#parts;
    if (!(await database.hasVoters(office.voters, self))) return;
    if (!(await database.isHeld(office.voters, self, await database.flushed()))) return;
    const voters =
      removed === undefined
        ? [...office.voters, added as number]
        : office.voters.filter((number) => number !== removed);
    await this.#parts.office.change(office, { ...office, voters });
  }

  async #follow(office: SeenOffice): Promise<void> {
    const { database } = this.#parts;
    if (database.runsAs === 'primary') await database.stop('immediate');
    const standing = database.standing;
    const { primary } = this;
    if (standing === null || (!standing.counts && standing.followed !== office.epoch)) {
      if (primary !== null) await this.#copy(primary);
      return;
    }
    if (primary !== null && office.settings !== undefined) database.takeSystemSettings(office.settings);
    if (database.runsAs === null) {
      if (this.#failures >= FAILURES_MAX && primary !== null) return this.#copy(primary);
      await pause(FAILURE_MS * this.#failures);
      return this.#run('standby');
    }
    if (this.#isFollowing) {
      if (primary !== null) this.#way.follow(primary);
      if (this.#isAstray && primary !== null) return this.#copy(primary);
      if (standing.counts) return this.#measure();
      // From here on this member counts, so its name must say so too.
      if (primary !== null && (await database.isOpen())) {
        database.setStanding({ followed: office.epoch, counts: true });
        this.#openWay(primary, this.#name);
      }
      return;
    }
    if (!standing.counts) {
      if (primary !== null) this.#openWay(primary, JOINING);
      return;
    }
    if (!(await this.#hasAppliedAll())) return;
    const at = await database.replayed();
    if (this.#epoch.number !== office.epoch) return;
    const followed = epochAt(standing, at);
    this.#position = { followed, at };
    if (primary === null) return;
    const [, upTo = -1] = office.history.find(([epoch]) => epoch === followed) ?? [];
    if (followed === office.epoch || at <= upTo) {
      // A member that only begins to follow may have less than one that has yet to begin, and must not be taken for newer.
      const next = followed === office.epoch ? {} : { next: { epoch: office.epoch, from: upTo } };
      database.setStanding({ followed, counts: true, ...next });
      this.#openWay(primary, this.#name);
    } else await this.#rewind(primary);
  }

  /** Lets PostgreSQL follow a primary, unless this member has heard of a later epoch meanwhile. */
  #openWay(primary: Primary, name: string): void {
    if (primary.epoch === this.#epoch.number) this.#way.open(primary, name);
  }

  async #measure(): Promise<void> {
    if (this.#behind !== null && performance.now() < this.#measuredAt + MEASURE_MS) return;
    this.#measuredAt = performance.now();
    this.#behind = await this.#parts.database.behind();
    if (this.#behind === null) return this.#parts.database.wake();
    this.#failures = 0;
  }

  get #name(): string {
    return standbyName(this.#state?.number ?? 0);
  }

  async #rewind(primary: Primary): Promise<void> {
    const { database, log } = this.#parts;
    log.info({}, 'this member has WAL that the new primary has not: it is taken back');
    if ((await database.size()) < REWOUND_BYTES_MIN) return this.#copy(primary);
    await database.stop('fast');
    database.setStanding({ followed: 0, counts: false });
    this.#openWay(primary, JOINING);
    // The tool goes by the last checkpoint of the primary, which may still be of the old timeline.
    if (await database.rewind(primary.epoch)) database.setStanding({ followed: primary.epoch, counts: false });
  }

  async #copy(primary: Primary): Promise<void> {
    const { database, log } = this.#parts;
    await database.stop('immediate');
    this.#openWay(primary, JOINING);
    await database.copy();
    database.setStanding({ followed: primary.epoch, counts: false });
    this.#failures = 0;
    log.info({}, 'this member has copied the database');
  }

  async #run(role: 'primary' | 'standby'): Promise<void> {
    const { database, log } = this.#parts;
    this.#way.close();
    this.#hasSkippedIds = false;
    this.#isAstray = false;
    this.#behind = null;
    await database.start(role, {
      onEnd: (why) => {
        log.warn({}, `PostgreSQL has ended by itself: ${why}`);
        this.#failures += 1;
        if (this.#hasOffice) void this.#resign().catch(() => undefined);
      },
      onAstray: () => {
        this.#isAstray = true;
      },
      onShown: () => {
        this.#openEpoch = 0;
        this.#shownUpTo = null;
      },
    });
    while (role === 'primary' && database.runsAs !== null && !(await database.isOpen())) {
      await pause(20);
    }
  }

  /** Gives the office back, so that nobody waits for a time-out. */
  async #resign(): Promise<void> {
    const office = this.#office;
    if (office === null || !this.#hasOffice) return;
    this.#shut();
    await this.#parts.office.change(office, vacant(office, true), RESIGN_MS);
  }
}
