import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { MemberState, Replayed, StandbyStatus } from '../failover/ports.js';
import { FOREIGN } from '../failover/record.js';
import { formatLsn, type Lsn, parseLsn } from '../failover/timeline.js';
import type { ClosedStandby } from './closed-standby.js';
import { ACTIVITY, ControlConnection, isLocked, unlessLocked } from './control-connection.js';
import type { DataDirectory } from './data-directory.js';
import { type Instance, LONG_MS, systemOf } from './instance.js';
import type { Rebuild } from './rebuild.js';
import type { ReplayWatch } from './replay-watch.js';
import type { ServerLog } from './server-log.js';
import type { ServiceCheck } from './service-check.js';
import type { RaisedLimits } from './standby-limits.js';
import type { WalTimelineFiles } from './timeline-files.js';
import type { WalNeed } from './wal-need.js';
import type { WalRetention } from './wal-retention.js';
import type { WalSource } from './wal-source.js';
import type { Workspace } from './workspace.js';

/** The milliseconds for which a fenced standby may delay its replay, and refuse connections after it: with consistent data, and without. */
const REPLAY_GRACE_MS = 500;
const CONSISTENT_GRACE_MS = 500;
const OPEN_GRACE_MS = 5_000;

/** A receiver whose WAL the primary has removed also has this status, for a moment of each attempt. */
const IS_STREAMING = `status = 'streaming' and (written_lsn > receive_start_lsn or
  pid in (select pid from ${ACTIVITY} where backend_start < clock_timestamp() - interval '250 ms'))`;

/** The end of the received WAL, if the replay pauses between two attempts without having reached it; null otherwise. */
const UNREPLAYED_END = `(select pg_last_wal_receive_lsn()::text where pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() and
  exists (select from ${ACTIVITY} where wait_event = 'RecoveryRetrieveRetryInterval'))`;

interface StandbyMonitorParts {
  readonly workspace: Workspace;
  readonly log: Log;
  readonly directory: DataDirectory;
  readonly timelines: WalTimelineFiles;
  readonly source: WalSource;
  readonly rebuild: Rebuild;
  readonly serverLog: ServerLog;
  readonly check: ServiceCheck;
  readonly replay: ReplayWatch;
  readonly retention: WalRetention;
  readonly need: WalNeed;
  readonly closed: ClosedStandby;
  readonly limits: RaisedLimits;
  /** Returns the state that the primary has recently reported; null if it has not. */
  readonly primaryState: () => MemberState | null;
  /** Returns the running server; null if there is none. */
  readonly instance: () => Instance | null;
  /** Like `instance`, but throws ERR_CONN if there is none. */
  readonly running: () => Instance;
  readonly stop: (how: 'fast' | 'immediate', standbyMs?: number) => Promise<void>;
}

/** Finds out how far a standby has replayed its WAL, and removes what blocks the replay. */
export class StandbyMonitor {
  readonly #parts: StandbyMonitorParts;
  #ignoresApplyDelay = false;
  /** Since when the member has been waiting for the replay to end, and for the server to open. */
  #replayingSince: number | null = null;
  #closedSince: number | null = null;

  constructor(parts: StandbyMonitorParts) {
    this.#parts = parts;
  }

  /** Forgets how long the member has been waiting. */
  reset(): void {
    [this.#replayingSince, this.#closedSince] = [null, null];
  }

  /** The setting that overrides `recovery_min_apply_delay` for the next start, if that has blocked a failover. */
  takeDelayOverride(): Readonly<Record<string, number>> {
    const delay = this.#ignoresApplyDelay ? { recovery_min_apply_delay: 0 } : {};
    this.#ignoresApplyDelay = false;
    return delay;
  }

  /** Resolves to the end of a fenced standby's WAL; null until it has replayed all of it. */
  async replayed(isUrgent: boolean): Promise<Replayed | null> {
    const { timelines, source, serverLog, closed } = this.#parts;
    const instance = this.#parts.instance();
    if (instance === null) return null;
    instance.pin();
    await this.#checkRecovery(instance);
    if (!source.isExhausted) {
      instance.postmaster.wake();
      if (isUrgent && closed.end === null) await this.#unblockReplay(instance);
      return null;
    }
    const target = timelines.newest;
    const { end } = closed;
    if (end !== null && serverLog.isConsistent) {
      const { position, system } = end;
      return { position, system, target, isTorn: timelines.isTornAt(position), hasGap: false };
    }
    try {
      return (await this.#askPosition(instance, target)) ?? (await this.#whileClosed(instance, target));
    } catch (thrown) {
      // Only more WAL could release a replayed lock, and a standby gets none without a position.
      if (isLocked(thrown)) return this.#measure();
      throw thrown;
    }
  }

  /** Resolves to null while the server accepts no connections. */
  async #askPosition(instance: Instance, target: number): Promise<Replayed | null> {
    const { timelines } = this.#parts;
    const row = await instance.rowIfOpen('select pg_last_wal_replay_lsn()::text, pg_last_wal_receive_lsn()::text');
    if (row === null) return null;
    const lsn = parseLsn(`${row[0]}`);
    const position = { timeline: await this.#timelineAt(lsn, target, instance), lsn };
    const hasGap = timelines.hasGapAt(position, parseLsn(`${row[1] ?? '0/0'}`));
    return { position, system: await systemOf(instance), target, isTorn: timelines.isTornAt(position), hasGap };
  }

  async #whileClosed({ hasOpened, hasExited }: Instance, target: number): Promise<Replayed | null> {
    this.#closedSince ??= performance.now();
    const closedMs = performance.now() - this.#closedSince;
    if (this.#parts.serverLog.isConsistent && !hasOpened && !hasExited)
      return closedMs < CONSISTENT_GRACE_MS ? null : this.#measure();
    return closedMs < OPEN_GRACE_MS ? null : { position: null, system: null, target, isTorn: false, hasGap: false };
  }

  /** Takes one step towards the position of a standby that answers no queries. The state machine starts it again. */
  async #measure(): Promise<null> {
    const { log, closed } = this.#parts;
    log.info({}, 'PostgreSQL answers no queries: restarting it to find the end of its WAL');
    await this.#parts.stop('fast', LONG_MS);
    closed.noteShutdown();
    return null;
  }

  /**
   * Resolves to the timeline of the last replayed record. Asking the server needs a login, which waits for ever if the
   * primary has failed with a lock on the roles. So data that is known to be on its newest timeline is not asked.
   */
  async #timelineAt(lsn: Lsn, newest: number, { address }: Instance): Promise<number> {
    const { directory, timelines } = this.#parts;
    const [, fork = 0] = newest === 1 ? [] : (timelines.historyOf(newest).at(-1) ?? []);
    if (directory.dataStatus?.counts === true && directory.dataStatus.floor?.timeline === newest && lsn > fork)
      return newest;
    const [, timeline] = await ControlConnection.once({ ...address, replication: 'true' }, 'IDENTIFY_SYSTEM');
    return Number(timeline);
  }

  /** Removes whatever blocks the replay: client queries, a pause, or `recovery_min_apply_delay`. */
  async #unblockReplay(instance: Instance): Promise<void> {
    const { log, limits } = this.#parts;
    this.#replayingSince ??= performance.now();
    if (performance.now() <= this.#replayingSince + REPLAY_GRACE_MS) return;
    this.#replayingSince = performance.now();
    const [type, event, lsn = '0/0', unreplayedEnd = null] =
      (await instance.rowIfOpen(
        `select wait_event_type, wait_event, pg_last_wal_replay_lsn()::text, ${UNREPLAYED_END}
          from ${ACTIVITY} where backend_type = 'startup'`,
      )) ?? [];
    // At an invalid record, the server may never ask the relay for more.
    this.#watchReplay(parseLsn(`${lsn}`), unreplayedEnd, false);
    if (event === 'RecoveryPause' || event === 'RecoveryApplyDelay') {
      limits.determineAtNextStart();
      this.#ignoresApplyDelay = true;
      await this.#parts.stop('immediate');
    } else if (type === 'Lock' || type === 'BufferPin' || `${event}`.startsWith('RecoveryConflict')) {
      log.info({}, 'queries at this standby delay the failover: terminating their sessions');
      await instance.endSessions('all');
    }
  }

  /** Stops a standby that a user has promoted. Its timeline has no epoch, so it must never be a failover candidate. */
  async #checkRecovery(instance: Instance): Promise<void> {
    const { workspace, directory } = this.#parts;
    if (instance.isPromoting || existsSync(join(workspace.data, 'standby.signal'))) return;
    const { dataStatus } = directory;
    const [isInRecovery] = (await instance.rowIfOpen('select pg_is_in_recovery()')) ?? [];
    if (isInRecovery !== false || dataStatus === null) return;
    directory.save({ ...dataStatus, generation: FOREIGN });
    await this.#parts.stop('immediate');
    throw new BaristaError('ERR_START', 'this standby was promoted by hand: its data is set aside, and copied again');
  }

  async status(fork: Lsn): Promise<StandbyStatus> {
    const { source, serverLog, check, replay, need } = this.#parts;
    const instance = this.#parts.instance();
    instance?.pin();
    if (instance !== null) await this.#checkRecovery(instance);
    // A receiver whose connection has stalled does not know how far the primary is.
    const end = `greatest(latest_end_lsn, '${formatLsn(this.#parts.primaryState()?.flushed ?? 0)}')`;
    const row =
      await instance?.rowIfOpen(`select pg_last_wal_replay_lsn()::text, pg_get_wal_replay_pause_state() = 'paused',
          (select greatest(coalesce(${end} - pg_last_wal_replay_lsn(), 0), 0)::float8 from pg_stat_wal_receiver where ${IS_STREAMING}),
          coalesce(extract(epoch from clock_timestamp() - pg_last_xact_replay_timestamp()) * 1000, 0)::float8, ${UNREPLAYED_END}`);
    const [lsn = '0/0', isPaused, bytes = null, ms, unreplayedEnd = null] = row ?? [];
    const replayed = parseLsn(`${lsn}`);
    this.#watchReplay(replayed, unreplayedEnd, bytes !== null);
    if (row != null) need.observe(replayed, bytes !== null);
    // A server that has not opened answers no query about its replay. It has no clients either, so its log is true.
    if (instance?.hasOpened === false && check.fault === null && serverLog.hasUnreadableSegment) replay.strand();

    if (instance !== null) {
      source.observe(instance, bytes !== null);
      if (bytes === null) instance.postmaster.wake();
      if (isPaused === true) await this.#raiseLimits();
      if (row != null && replayed <= fork && this.#parts.instance() === instance) await this.#unblockReplay(instance);
      if (this.#parts.instance() === instance) await this.#keepWalAtStandby(instance, bytes === null ? null : replayed);
    }
    const behind =
      bytes === null ? null : { bytes: Number(bytes), ms: bytes === 0 ? 0 : Math.max(Math.round(Number(ms)), 0) };
    return { isOpen: row != null, behind, replayed };
  }

  /** `replayed` is null unless the standby is known to stream. */
  async #keepWalAtStandby(instance: Instance, replayed: Lsn | null): Promise<void> {
    const { retention } = this.#parts;
    const primary = this.#parts.primaryState();
    // A primary of an earlier release asks for nothing. While one is silent, only the disk limits what is kept.
    const wanted = primary === null ? 0 : (primary.keptFrom ?? replayed ?? 0);
    if (replayed !== null) await unlessLocked(retention.keepAtStandby(instance, replayed, wanted));
    if (instance.hasOpened || !retention.isCrowding()) return;
    await this.#parts.stop('immediate');
    retention.removeSlot();
  }

  #watchReplay(replayed: Lsn, unreplayedEnd: unknown, isStreaming: boolean): void {
    const { directory, timelines, serverLog, check, replay } = this.#parts;
    if (check.fault?.kind === 'space') return replay.reset();

    const isRetrying = unreplayedEnd !== null;
    const timeline = directory.dataStatus?.floor?.timeline;
    const position = isRetrying && timeline !== undefined ? { timeline, lsn: replayed } : null;
    const gap = position !== null && timelines.hasGapAt(position, parseLsn(`${unreplayedEnd}`)) ? position : null;
    replay.observe({ replayed, isRetrying, gap, isStreaming, invalidReads: serverLog.invalidReads });
  }

  /** PostgreSQL pauses its replay when the primary raises a limit. Only a restart helps. */
  async #raiseLimits(): Promise<void> {
    const { log, limits } = this.#parts;
    if (!(await limits.needRestart(() => this.#parts.running().pendingRestart.length > 0))) return;
    log.info({}, 'PostgreSQL restarts, because the primary has raised a limit');
    limits.determineAtNextStart();
    await this.#parts.stop('fast');
  }

  async canCatchUp(replayed: Lsn): Promise<boolean> {
    const { serverLog, rebuild } = this.#parts;
    const instance = this.#parts.running();
    const row = await instance.rowIfOpen('select pg_last_wal_receive_lsn()::text');
    // Until its data is consistent, as after a rewind, a server has no clients, and only its log says what it needs.
    const refused = instance.hasOpened ? null : serverLog.refusedSegment;
    if (row === null && refused === null) return true;
    const [received] = row ?? [];
    const primary = await ControlConnection.once(
      rebuild.primary,
      `select (select system_identifier::text from pg_control_system()), pg_size_bytes(current_setting('wal_segment_size')),
          (select min(substr(name, 9)) from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$')`,
    ).catch(() => null);
    if (primary === null) return true;
    const [system, segmentBytes, oldest] = primary as readonly [string, string, string];
    if (refused !== null) return oldest <= refused;
    const oldestLsn =
      Number.parseInt(oldest.slice(0, 8), 16) * 2 ** 32 + Number.parseInt(oldest.slice(8), 16) * Number(segmentBytes);
    return system === (await systemOf(instance)) && oldestLsn <= Math.max(replayed, parseLsn(`${received ?? '0/0'}`));
  }
}
