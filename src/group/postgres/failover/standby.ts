import { messageOf } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import { backoffMs } from '../../../base/retry/backoff.js';
import type { Clock } from '../../../base/time.js';
import { originOf } from './origin.js';
import type {
  DataStatus,
  GroupView,
  Inspection,
  MemberState,
  Replayed,
  Server,
  StandbyStatus,
  Upstream,
} from './ports.js';
import { FOREIGN, type PrimaryRecord, timelineOf } from './record.js';
import { call, type Task } from './task.js';
import { isAscending, isBehind, isFork, isPrefixOf, type Lsn, type Position } from './timeline.js';

/** The milliseconds between two measurements of the lag. */
const MEASURE_MS = 1_000;
/** After this many milliseconds without streaming, a standby asks whether it can still catch up. */
const STALLED_MS = 2_000;
/** The pause before a server that keeps exiting is started again. It doubles up to the maximum. */
const RESTART_MS = 50;
const RESTART_MS_MAX = 5_000;
/** After this many milliseconds at a fork, a standby that streams is given the segment of the fork. */
const FORK_MS = 5_000;
/** The pause between two copies for a stranded standby. Each sets data aside, so it doubles up to the maximum. */
const RECOPY_MS = 15_000;
const RECOPY_MS_MAX = 24 * 3_600_000;

export interface StandbyParts {
  readonly server: Server;
  readonly clock: Clock;
  readonly log: Log;
}

/** Runs the server as a standby: reports its position in an election, and follows, rewinds or copies afterwards. */
export class Standby {
  /** The position to report in the current epoch; null while it is unknown. */
  position: Position | null = null;
  behind: NonNullable<MemberState['behind']> | null = null;
  /** True if the data needs a rebuild, but failover is paused. */
  isRebuildDue = false;
  /** True if the member reports no position, because it cannot replay all WAL that it has had. */
  hasLostWal = false;
  readonly #parts: StandbyParts;
  /** The primary that the server streams from; null while it is fenced. */
  #upstream: Upstream | null = null;
  /** Counts the calls of `fence`. A result from before the last one is stale. */
  #fences = 0;
  #starts = 0;
  /** The consecutive rebuilds that have failed. The steps between them succeed. */
  #failedRebuilds = { count: 0, message: '' };
  #hasStreamed = false;
  #startedAt = Number.NEGATIVE_INFINITY;
  #measuredAt = 0;
  #progress = { lsn: 0, at: 0 };
  /** Since when the server has been streaming without passing a fork; null if it is not at one. */
  #atForkSince: number | null = null;
  /** The last fork whose segment was fetched in this epoch. */
  #fetchedFork: Lsn | null = null;
  /** The copies that have replaced stranded data in this epoch, and the earliest time of the next. */
  #recopies = { count: 0, dueAt: 0 };

  constructor(parts: StandbyParts) {
    this.#parts = parts;
  }

  /** True if the server streams, and acknowledges commits. */
  get isStreaming(): boolean {
    const upstream = this.#upstream;
    return (
      this.#parts.server.role === 'standby' && upstream !== null && this.behind !== null && this.#canReplay(upstream)
    );
  }

  /**
   * PostgreSQL acknowledges WAL that it has flushed, even beyond a gap, but an election counts only replayed WAL. So a
   * standby must have replayed a record of the primary's timeline before it may acknowledge any.
   */
  #canReplay({ timeline }: Upstream): boolean {
    const { dataStatus, isStranded } = this.#parts.server;
    return dataStatus?.counts === true && dataStatus.floor?.timeline === timeline && !isStranded;
  }

  /** True if the running server has streamed at some time, so that its data is a state of the group's database. */
  get hasStreamed(): boolean {
    this.#hasStreamed ||= this.isStreaming;
    return this.#hasStreamed && this.#parts.server.role === 'standby';
  }

  /** True after the server has exited several times during startup. */
  get isFailing(): boolean {
    return this.#starts > 2;
  }

  /** Why the data repeatedly could not be replaced; null otherwise. */
  get rebuildFailure(): string | null {
    return this.#failedRebuilds.count > 1 && !this.isStreaming ? this.#failedRebuilds.message : null;
  }

  forgetFailures(): void {
    this.#fetchedFork = null;
    this.#recopies = { count: 0, dueAt: 0 };
    this.#failedRebuilds = { count: 0, message: '' };
  }

  /** Stops accepting WAL. It is called before the member reports anything in a new epoch. */
  fence(): void {
    this.#fences += 1;
    this.#upstream = null;
    this.position = null;
    this.behind = null;
    this.#atForkSince = null;
    this.hasLostWal = false;
    this.#parts.server.fence();
  }

  /** Returns the data's status if it belongs to the group's database; null if it must be replaced. */
  dataStatusIn(record: PrimaryRecord | null, { id, self }: GroupView): DataStatus | null {
    const { dataStatus } = this.#parts.server;
    if (dataStatus === null || record === null) return dataStatus;
    // A member that rejoins after a rescue may have timelines whose numbers the rescued group has used again.
    const isFromOtherGroup = (dataStatus.group ?? id) !== id && (dataStatus.member ?? self) !== self;
    return dataStatus.generation === record.generation && !isFromOtherGroup ? dataStatus : null;
  }

  /** Takes one step towards following the primary of the record, or towards a position if there is no primary. */
  *step(record: PrimaryRecord, view: GroupView): Task<void> {
    const { server, clock } = this.#parts;
    if (server.gap !== null) this.#recordGap(server.gap);

    const upstream = upstreamOf(record);
    const dataStatus = this.dataStatusIn(record, view);
    this.isRebuildDue = false;
    if (dataStatus === null || dataStatus.followed === 0) return yield* this.#rebuild(record, view, null);
    if (upstream !== null && record.settings !== undefined) server.takeSettings(record.settings);
    if (upstream !== null && server.isStranded && server.fault === null && clock.now() >= this.#recopies.dueAt) {
      if (record.isPaused !== true) return yield* this.#replaceStranded(record, view);
      this.isRebuildDue = true;
    }
    if (upstream !== null && this.#upstream !== null && server.role === 'standby')
      return yield* this.#monitor(record, view, upstream);
    // Data that has been on the primary's timeline is a prefix of it.
    if (
      upstream !== null &&
      dataStatus.floor?.timeline === upstream.timeline &&
      dataStatus.group === view.id &&
      server.role === 'standby'
    ) {
      return this.#follow(upstream, view);
    }
    const replayed = yield* this.locate(record, view);
    if (replayed === null || upstream === null) return;
    const { position } = replayed;
    const isRewound = !dataStatus.counts && dataStatus.followed === upstream.timeline;
    if (position === null ? !isRewound : !isPrefixOf(position, upstream.timeline, upstream.history)) {
      return yield* this.#rebuild(record, view, position);
    }
    const next = {
      ...(server.dataStatus as DataStatus),
      floor: this.position ?? dataStatus.floor,
      group: view.id,
      member: view.self,
      hasManualWrites: undefined,
    };
    server.save(next);
    if (position !== null && replayed.isTorn && isFork(position.lsn, upstream.history))
      return yield* this.#passFork(record, view, upstream, position.lsn);
    this.#follow(upstream, view);
  }

  /** Takes one step towards a fenced standby that has replayed all its WAL. Returns null until then, and sets `position`. */
  *locate(record: PrimaryRecord | null, view: GroupView): Task<Replayed | null> {
    const { server } = this.#parts;
    const dataStatus = this.dataStatusIn(record, view);
    if (dataStatus === null || dataStatus.followed === 0) return null;
    if (server.role !== 'standby') {
      yield* this.#start(dataStatus);
      return null;
    }
    if (this.#upstream !== null) this.fence();
    const fences = this.#fences;
    const replayed = yield* call<Replayed | null>((done) => server.replayed(record !== null, done));
    if (replayed === null || fences !== this.#fences) return null;
    const { position, system, target } = replayed;
    const { floor, counts } = dataStatus;
    if (system !== null && system !== (record?.system ?? system)) {
      server.save({ ...dataStatus, generation: FOREIGN });
      return null;
    }
    // The start of a newer timeline may hide WAL of the one that the data is on, and must not become a parent.
    const timeline = Math.max(position?.timeline ?? 0, floor?.timeline ?? 0);
    if (counts && timeline > 0 && target > timeline) {
      yield* call<void>((done) => server.stop('immediate', done));
      server.trim(timeline);
      return null;
    }
    this.#starts = 0;
    this.hasLostWal = counts && position !== null && floor !== undefined && isBehind(position, floor);
    if (position === null || (floor !== undefined && isBehind(position, floor))) return replayed;
    if (replayed.hasGap && counts && floor?.timeline === target) {
      this.#recordGap({ timeline: target, lsn: position.lsn });
      this.position = null;
      return null;
    }
    if (!counts) server.save({ ...dataStatus, counts: true, floor: position, role: 'standby' });
    else if (dataStatus.role !== 'standby') server.save({ ...dataStatus, role: 'standby' });
    this.position = position;
    return replayed;
  }

  /**
   * The member may have acknowledged commits beyond a record that it cannot read. A restarted server takes that record for
   * the end of the WAL, and would report a position without those commits. So the floor is raised beyond the gap.
   */
  #recordGap({ timeline, lsn }: Position): void {
    const { server } = this.#parts;
    const { dataStatus } = server;
    if (dataStatus?.counts === true && dataStatus.floor?.timeline === timeline && dataStatus.floor.lsn <= lsn)
      server.save({ ...dataStatus, floor: { timeline, lsn: lsn + 1 } });
  }

  *#start(dataStatus: DataStatus): Task<void> {
    const { server, clock, log } = this.#parts;
    if (server.role === 'primary') yield* call<void>((done) => server.stop('immediate', done));
    const pauseMs = this.#starts === 0 ? 0 : backoffMs(RESTART_MS, this.#starts, RESTART_MS_MAX);
    if (clock.now() < this.#startedAt + pauseMs) return;
    const origin = originOf(dataStatus, yield* call<Inspection>((done) => server.inspect(done)));
    if (origin === 'foreign') {
      log.warn({}, 'the database of this member was promoted, changed or restored by hand: it will be set aside');
      return server.save({ ...dataStatus, generation: FOREIGN });
    }
    if (origin === 'extended') server.save({ ...dataStatus, hasManualWrites: true });
    this.#starts += 1;
    this.#hasStreamed = false;
    this.#startedAt = clock.now();
    this.fence();
    yield* call<void>((done) => server.startStandby(done));
  }

  #follow(upstream: Upstream, { self }: GroupView): void {
    if (this.#upstream === null) this.#progress = { lsn: 0, at: this.#parts.clock.now() };
    this.#upstream = upstream;
    this.#parts.server.follow(upstream, this.#canReplay(upstream) ? self : null);
  }

  *#monitor(record: PrimaryRecord, view: GroupView, upstream: Upstream): Task<void> {
    const { server, clock } = this.#parts;
    const dataStatus = server.dataStatus as DataStatus;
    // The address or the secret of the primary may have changed.
    this.#follow(upstream, view);
    // Commits may be waiting for this member to reach the primary's timeline.
    const isUrgent = dataStatus.floor?.timeline !== upstream.timeline;
    if (!isUrgent && this.behind !== null && clock.now() < this.#measuredAt + MEASURE_MS) return;
    this.#measuredAt = clock.now();
    const fences = this.#fences;
    const [, fork = 0] = upstream.history.at(-1) ?? [];
    const { isOpen, behind, replayed } = yield* call<StandbyStatus>((done) => server.standbyStatus(fork, done));
    if (fences !== this.#fences) return;
    // A WAL receiver also counts as streaming between its request and the primary's refusal. Two urgent
    // measurements can both fall into that time.
    const keepsStreaming = !isUrgent && behind !== null && this.behind !== null;
    this.behind = behind;
    if (keepsStreaming || replayed !== this.#progress.lsn) this.#progress = { lsn: replayed, at: clock.now() };
    if (behind !== null) this.#starts = 0;
    if (isOpen && replayed > fork && (!dataStatus.counts || dataStatus.floor?.timeline !== upstream.timeline)) {
      const { timeline } = upstream;
      server.save({ ...dataStatus, counts: true, followed: timeline, floor: { timeline, lsn: 0 }, role: 'standby' });
      this.#follow(upstream, view);
    } else if (isOpen && dataStatus.role !== 'standby') server.save({ ...dataStatus, role: 'standby' });

    const isAtFork = behind !== null && isFork(replayed, upstream.history);
    this.#atForkSince = isAtFork ? (this.#atForkSince ?? clock.now()) : null;
    if (this.#atForkSince !== null && clock.now() >= this.#atForkSince + FORK_MS)
      return yield* this.#passFork(record, view, upstream, replayed);

    if (clock.now() < this.#progress.at + STALLED_MS) return;
    this.#progress = { lsn: replayed, at: clock.now() };
    const canCatchUp = yield* call<boolean>((done) => server.canCatchUp(upstream, replayed, done));
    if (!canCatchUp && fences === this.#fences) yield* this.#rebuild(record, view, null);
  }

  /** Helps a standby whose replay cannot pass a fork: first with the primary's segment, and then with a new copy. */
  *#passFork(record: PrimaryRecord, view: GroupView, upstream: Upstream, fork: Lsn): Task<void> {
    const { server, log } = this.#parts;
    if (server.fault?.kind === 'space') return;
    if (this.#fetchedFork === fork) return yield* this.#rebuild(record, view, null, true);

    this.fence();
    const fences = this.#fences;
    const fetching = call<boolean>((done) => server.fetchFork(upstream, fork, done));
    const isFetched = yield* this.#reported(fetching);
    if (fences === this.#fences) this.#fetchedFork = fork;
    if (isFetched) log.info({}, 'this member has fetched the first WAL segment of the new timeline');
  }

  *#replaceStranded(record: PrimaryRecord, view: GroupView): Task<void> {
    const { clock, log } = this.#parts;
    const recopies = this.#recopies;
    log.warn({}, 'PostgreSQL cannot replay its WAL: copying the database again');
    try {
      yield* this.#rebuild(record, view, null, true);
      recopies.count += 1;
    } finally {
      // Until then the server is started as usual, because an operator may remove the cause.
      recopies.dueAt = clock.now() + backoffMs(RECOPY_MS, recopies.count, RECOPY_MS_MAX);
    }
  }

  #rebuild(record: PrimaryRecord, view: GroupView, diverged: Position | null, isStranded = false): Task<void> {
    return this.#reported(this.#replaceData(record, view, diverged, isStranded));
  }

  /** Runs a repair of the data, and keeps its failure for the status. */
  *#reported<T>(repair: Task<T>): Task<T> {
    try {
      const result = yield* repair;
      this.#failedRebuilds = { count: 0, message: '' };
      return result;
    } catch (thrown) {
      this.#failedRebuilds = { count: this.#failedRebuilds.count + 1, message: messageOf(thrown) };
      throw thrown;
    }
  }

  /** Replaces the data by the primary's. `diverged` is the end of WAL that the primary lacks; null if there is none. */
  *#replaceData(record: PrimaryRecord, view: GroupView, diverged: Position | null, isStranded: boolean): Task<void> {
    const { server, log } = this.#parts;
    const upstream = upstreamOf(record);
    const dataStatus = this.dataStatusIn(record, view);
    this.isRebuildDue = record.isPaused === true && server.hasData;
    if (dataStatus === null && server.role !== null) yield* call<void>((done) => server.stop('immediate', done));
    if (upstream === null || this.isRebuildDue) return;
    const { position } = this;
    const fences = this.#fences;
    // After a rescue, this member may have commits that the new primary lacks.
    const isOwn = dataStatus !== null && (dataStatus.group ?? view.id) === view.id;
    // An interrupted rewind may have brought commits of a former primary.
    const isRewoundToOther = dataStatus?.followed === 0 && dataStatus.rewindsTo !== upstream.timeline;
    // Nothing is known about WAL that cannot be replayed.
    const keepsAll = !isOwn || isStranded || dataStatus.hasManualWrites === true || isRewoundToOther;
    // Commits after the fork were not acknowledged, unless they did not wait for the standbys or a disk lost them.
    const [, fork = 0] = upstream.history.find(([ancestor]) => ancestor === diverged?.timeline) ?? [];
    const hasCommits = diverged !== null && (yield* call<boolean>((done) => server.hasCommits(fork, diverged, done)));
    // A rewind destroys this copy of the commits, so a quorum must have them without this member.
    const mayRewind = diverged !== null && position !== null && !keepsAll && record.established === record.epoch;
    const rewinds = mayRewind && (yield* call<boolean>((done) => server.isWorthRewinding(done)));
    if (server.role !== null) yield* call<void>((done) => server.stop(rewinds ? 'fast' : 'immediate', done));
    if (rewinds && hasCommits) yield* call<void>((done) => server.keepWal(fork, diverged, done));
    if (fences !== this.#fences) return;
    this.fence();
    const { timeline } = upstream;
    const owner = { generation: record.generation, group: view.id, member: view.self };
    if (rewinds) {
      log.info({}, 'this member has WAL that the new primary does not have: rewinding');
      server.save({ ...owner, followed: 0, rewindsTo: timeline, counts: false, floor: position });
      yield* call<void>((done) => server.rewind(upstream, done));
      server.save({ ...owner, followed: timeline, counts: false, floor: position });
    } else {
      const copied = { ...owner, followed: timeline, counts: true, floor: { timeline, lsn: 0 } };
      yield* call<void>((done) => server.copy(upstream, copied, keepsAll || hasCommits, done));
      log.info({}, 'this member has copied the database');
    }
    this.#starts = 0;
  }
}

/** Null unless the record has a primary that accepts standbys. */
function upstreamOf(record: PrimaryRecord): Upstream | null {
  const { primary: member, isReady, epoch, history, port, secret } = record;
  const timeline = timelineOf(record);
  if (member === null || !isReady || !isAscending(history, timeline)) return null;
  const directPort = record.directEpoch === epoch && secret !== undefined ? record.directPort : undefined;
  return { member, epoch, timeline, history, port, directPort, secret };
}
