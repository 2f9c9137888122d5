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
import { isAscending, isBehind, isPrefixOf, type Position } from './timeline.js';

/** The milliseconds between two measurements of the lag. */
const MEASURE_MS = 1_000;
/** After this many milliseconds without streaming, a standby asks whether it can still catch up. */
const STALLED_MS = 2_000;
/** The pause before a server that keeps exiting is started again. It doubles up to the maximum. */
const RESTART_MS = 50;
const RESTART_MS_MAX = 5_000;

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

  constructor(parts: StandbyParts) {
    this.#parts = parts;
  }

  /** True if the server streams and its data is consistent. */
  get isStreaming(): boolean {
    const { server } = this.#parts;
    return (
      server.role === 'standby' && this.#upstream !== null && this.behind !== null && server.dataStatus?.counts === true
    );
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
    this.#failedRebuilds = { count: 0, message: '' };
  }

  /** Stops accepting WAL. It is called before the member reports anything in a new epoch. */
  fence(): void {
    this.#fences += 1;
    this.#upstream = null;
    this.position = null;
    this.behind = null;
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
    const { server } = this.#parts;
    const upstream = upstreamOf(record);
    const dataStatus = this.dataStatusIn(record, view);
    this.isRebuildDue = false;
    if (dataStatus === null || dataStatus.followed === 0) return yield* this.#rebuild(record, view, null);
    if (upstream !== null && record.settings !== undefined) server.takeSettings(record.settings);
    if (upstream !== null && this.#upstream !== null && server.role === 'standby')
      return yield* this.#monitor(record, view, upstream);
    // Data that has been on the primary's timeline is a prefix of it.
    if (
      upstream !== null &&
      dataStatus.floor?.timeline === upstream.timeline &&
      dataStatus.group === view.id &&
      server.role === 'standby'
    ) {
      return this.#follow(upstream, dataStatus, view);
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
    this.#follow(upstream, next, view);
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
    if (position === null || (floor !== undefined && isBehind(position, floor))) return replayed;
    if (!counts) server.save({ ...dataStatus, counts: true, floor: position, role: 'standby' });
    else if (dataStatus.role !== 'standby') server.save({ ...dataStatus, role: 'standby' });
    this.position = position;
    return replayed;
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

  #follow(upstream: Upstream, { counts }: DataStatus, { self }: GroupView): void {
    if (this.#upstream === null) this.#progress = { lsn: 0, at: this.#parts.clock.now() };
    this.#upstream = upstream;
    this.#parts.server.follow(upstream, counts ? self : null);
  }

  *#monitor(record: PrimaryRecord, view: GroupView, upstream: Upstream): Task<void> {
    const { server, clock } = this.#parts;
    const dataStatus = server.dataStatus as DataStatus;
    // The address or the secret of the primary may have changed.
    this.#follow(upstream, dataStatus, view);
    if (this.behind !== null && clock.now() < this.#measuredAt + MEASURE_MS) return;
    this.#measuredAt = clock.now();
    const fences = this.#fences;
    const { isOpen, behind, replayed } = yield* call<StandbyStatus>((done) => server.standbyStatus(done));
    if (fences !== this.#fences) return;
    // A WAL receiver also counts as streaming between its request and the primary's refusal.
    const keepsStreaming = behind !== null && this.behind !== null;
    this.behind = behind;
    if (keepsStreaming || replayed !== this.#progress.lsn) this.#progress = { lsn: replayed, at: clock.now() };
    if (behind !== null) this.#starts = 0;
    const [, fork = 0] = upstream.history.at(-1) ?? [];
    if (isOpen && replayed > fork && (!dataStatus.counts || dataStatus.floor?.timeline !== upstream.timeline)) {
      const { timeline } = upstream;
      server.save({ ...dataStatus, counts: true, followed: timeline, floor: { timeline, lsn: 0 }, role: 'standby' });
    } else if (isOpen && dataStatus.role !== 'standby') server.save({ ...dataStatus, role: 'standby' });
    if (clock.now() < this.#progress.at + STALLED_MS) return;
    this.#progress = { lsn: replayed, at: clock.now() };
    const canCatchUp = yield* call<boolean>((done) => server.canCatchUp(upstream, replayed, done));
    if (!canCatchUp && fences === this.#fences) yield* this.#rebuild(record, view, null);
  }

  *#rebuild(record: PrimaryRecord, view: GroupView, diverged: Position | null): Task<void> {
    try {
      yield* this.#replaceData(record, view, diverged);
      this.forgetFailures();
    } catch (thrown) {
      this.#failedRebuilds = { count: this.#failedRebuilds.count + 1, message: messageOf(thrown) };
      throw thrown;
    }
  }

  /** Replaces the data by the primary's. `diverged` is the end of WAL that the primary lacks; null if there is none. */
  *#replaceData(record: PrimaryRecord, view: GroupView, diverged: Position | null): Task<void> {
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
    const keepsAll = !isOwn || dataStatus.hasManualWrites === true || isRewoundToOther;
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
