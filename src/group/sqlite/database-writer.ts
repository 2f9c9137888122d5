import { RingMap } from '../../base/ring-map.js';
import type { SqlCommit } from '../machine/sql-commit.js';
import { FILE_DAMAGED } from './process/damage.js';
import { DISK_FAILS } from './process/disk-fault.js';
import type { FileNote } from './process/file-note.js';
import { OWN_DAMAGE, type Report, type SqlCommand } from './process/messages.js';
import type { RunningDatabase } from './process/process-handle.js';
import type { DatabaseSystem } from './system.js';

/** A checkpoint is due after this many bytes of changes. */
const CHECKPOINT_BYTES = 64 * 1024 * 1024;
/**
 * A follower batches changes for up to this many milliseconds or bytes, because a batch costs little more than one
 * change. A waiting request flushes the batch early.
 */
const BATCH_MS = 500;
const BATCH_BYTES = 4 * 1024 * 1024;
/** The delay before restarting the process, in milliseconds: normally, and after a failure of the disk or the file. */
const PAUSE_MS = 100;
const DISK_PAUSE_MS = 2_000;
/** Other programs see a leader's commits this many milliseconds late. Each time costs a frame, and SQLite's page cache. */
const REVEAL_MS = 20;
/** How long the process may take for that before it is killed, in milliseconds. */
const REVEAL_MS_MAX = 1_000;
/** The delay before retrying a checkpoint that readers have blocked, in milliseconds. */
const CHECKPOINT_PAUSE_MS = 1_000;

/** After readers have blocked a checkpoint for this many milliseconds, new queries wait for it. */
const CHECKPOINT_STARVED_MS = 60_000;

/** A committed log entry. */
interface CommittedEntry {
  readonly index: number;
  readonly epoch: number;
  readonly commit: SqlCommit;
}

/** Receives the result of a command; null if the process exited first. `isPart`: another chunk follows. */
type OnResult = (answer: Uint8Array | null, report: Report, isPart: boolean) => void;

const NO_REPORT: Report = { done: [], changes: [], commits: 0, isTransaction: false };

type Opened = FileNote & { readonly wasChanged?: boolean };

export type NewCommand = SqlCommand extends infer O ? (O extends SqlCommand ? Omit<O, 'id'> : never) : never;

export interface WriterEvents {
  /** Returns true if the database has no uncommitted changes. */
  readonly isQuiescent: () => boolean;
  /** Called with the changes of a report, before its results are delivered. */
  readonly onReport: (report: Report) => void;
  /** Called after the results of a report are delivered. */
  readonly onAnswered: () => void;
  /** Called when the process has exited. Its unreported changes are rolled back. */
  readonly onEnd: (why: string) => void;
  /** Called when the file lacks entries that have been compacted. */
  readonly onLacking: (why: string) => void;
  /** Called when an entry gives other pages here than at its leader. `isOwnDamage`: the local file is the cause. */
  readonly onMismatch: (index: number, isOwnDamage: boolean) => void;
  /** Called when the file is not as the checkpoint at `index` has left it. */
  readonly onChanged: (index: number) => void;
}

/**
 * Manages the writer process of a database, and the log entries since its last checkpoint. A new process starts from
 * the file alone, and replays those entries.
 */
export class DatabaseWriter {
  readonly #path: string;
  readonly #system: DatabaseSystem;
  readonly #events: WriterEvents;
  #process: RunningDatabase | null = null;
  #isOpen = false;
  /** True once the process has been killed. */
  #isKilled = false;
  /** Set while the writer is paused so that its file can be replaced. It is called once the process has exited. */
  #paused: (() => void) | null = null;
  #isStopped = false;
  /** True if the last process could not open the file, because it is damaged. */
  #isRejected = false;
  /** The `flushed` and `reached` indexes of the file's note. */
  #flushed = 0;
  #reached = 0;
  /** The entries after `#flushed`. */
  #entries: CommittedEntry[] = [];
  #bytes = 0;
  /** The batch of entries that has not been sent to the process yet. */
  #batch: CommittedEntry[] = [];
  #batchBytes = 0;
  #isPutDue = false;
  /** The last entry applied to the database. */
  #index = 0;
  /** The log is compacted up to this entry, so the database must contain it. */
  #expected = 0;
  /** True if neither the file nor `#entries` contains that entry. */
  #isLacking = false;
  /**
   * True until the first commit that starts after the last snapshot. A snapshot may fall between two parts of a commit.
   */
  #lacksBeginning = true;
  #lastCommandId = 0;
  readonly #pending = new RingMap<OnResult>();
  /** Commands that arrived before the process had opened the database. */
  #held: SqlCommand[] = [];
  /** The same for digest requests, each with its log index. */
  #digests: { readonly index: number; readonly done: (digest: Uint8Array | null) => void }[] = [];
  #waiting: { readonly index: number; readonly done: () => void }[] = [];
  #flushes: { readonly index: number; readonly done: () => void }[] = [];
  #areReadsHeld = false;
  /** True if the process has executed statements whose commits other programs cannot see yet. */
  #isHiding = false;
  #isRevealDue = false;
  #isCheckpointing = false;
  /** True if the process has reported a long WAL. */
  #isLogLong = false;
  /** True if the file has pages of entries that only the next checkpoint records. */
  #isFileAhead = false;
  #mayNotCheckpointUntil = 0;
  /** Since when readers have been blocking a checkpoint; null if they are not. */
  #refusedAt: number | null = null;

  constructor(path: string, expected: number, system: DatabaseSystem, events: WriterEvents) {
    this.#path = path;
    this.#system = system;
    this.#expected = expected;
    this.#events = events;
    this.#start();
  }

  /** The last log index that the database contains, once the queued commands have executed. */
  get last(): number {
    return this.#entries.findLast(({ commit }) => commit.isLast)?.index ?? this.#flushed;
  }

  /** True if the database has no entry, not even a partial commit, and no command is pending. */
  get isBlank(): boolean {
    return this.#entries.length === 0 && this.#flushed === 0 && this.#expected === 0 && this.#pending.size === 0;
  }

  /** The index up to which the file may have pages. */
  get reached(): number {
    return Math.max(this.#flushed, this.#reached);
  }

  /** The lowest log index that the database must contain. */
  get expected(): number {
    return this.#expected;
  }

  /** True if the database matches the log up to the last entry, or soon will. */
  get isComplete(): boolean {
    return this.#isOpen && this.#paused === null && !this.#isLacking;
  }

  /** True while the file is being replaced, or cannot be opened. */
  get hasNoCopy(): boolean {
    return this.#paused !== null || this.#isRejected;
  }

  /** True after a crash during a checkpoint, until the entries whose pages may be in the file have been replayed. */
  get isTorn(): boolean {
    return this.last < this.#reached;
  }

  /**
   * True if a checkpoint is due. The leader pauses writes for it, because uncommitted pages must not reach the file.
   */
  get isCheckpointDue(): boolean {
    return this.#isLogLong || this.#isCheckpointUrgent || (this.#isFileAhead && this.last > this.#flushed);
  }

  /** True if memory use or log compaction needs a checkpoint. Only then may it delay readers. */
  get #isCheckpointUrgent(): boolean {
    return this.#flushes.length > 0 || this.#bytes >= CHECKPOINT_BYTES;
  }

  /** True if a checkpoint can run as soon as all changes are committed. */
  mayCheckpoint(now: number): boolean {
    const isIdle = this.#isOpen && !this.#isCheckpointing && now >= this.#mayNotCheckpointUntil;
    return isIdle && !this.#isWithinCommit && this.isCheckpointDue && this.last > this.#flushed;
  }

  /** A checkpoint in the middle of a multi-part commit would reset the WAL under the pages already written. */
  get #isWithinCommit(): boolean {
    return this.#entries.at(-1)?.commit.isLast === false;
  }

  /** True while a read waits for the process to apply entries. */
  get hasWaitingReads(): boolean {
    return this.#waiting.length > 0;
  }

  get hasWaitingFlush(): boolean {
    return this.#flushes.length > 0;
  }

  /** While reads are held, `whenAt` does not complete. */
  holdReads(areHeld: boolean): void {
    this.#areReadsHeld = areHeld;
    this.#markApplied(this.#index);
  }

  /** True if readers have blocked a checkpoint for too long. No new query may start until it has run. */
  isStarved(now: number): boolean {
    // If the leader of an unfinished commit has failed, no checkpoint can run before the next write.
    return !this.#isWithinCommit && this.#refusedAt !== null && now - this.#refusedAt > CHECKPOINT_STARVED_MS;
  }

  /** Reports that the log is compacted up to `index`, the database's last change. */
  expect(index: number): void {
    this.#expected = Math.max(this.#expected, index);
    this.#checkComplete();
    if (this.#isOpen && !this.isComplete) this.#events.onLacking(`it lacks entries up to ${index}`);
  }

  /** Reports that the next entries follow a snapshot, not the previous entries. */
  skip(): void {
    this.#lacksBeginning = true;
  }

  /** Applies a committed entry. `isOwn`: it was executed here, so the database already has it. */
  apply(entry: CommittedEntry, isOwn: boolean): void {
    this.#lacksBeginning &&= !entry.commit.isFirst;
    // The tail of a commit is useless: either the file has the whole commit, or a copy is needed.
    if (this.#lacksBeginning) return entry.commit.isLast ? this.expect(entry.index) : undefined;
    if (this.#isOpen && entry.index <= this.#flushed) return;
    this.#entries.push(entry);
    this.#bytes += entry.commit.changes.length;
    if (entry.index === this.#expected) this.#isLacking = false;
    if (isOwn) this.#markApplied(entry.index);
    else if (this.#isOpen) this.#addToBatch(entry);
  }

  #addToBatch(entry: CommittedEntry): void {
    this.#batch.push(entry);
    this.#batchBytes += entry.commit.changes.length;
    if (this.#waiting.length > 0 || this.#batchBytes >= BATCH_BYTES) return this.#sendBatch();
    if (this.#isPutDue) return;
    this.#isPutDue = true;
    this.#system.timers.after(BATCH_MS, () => {
      this.#isPutDue = false;
      this.#sendBatch();
    });
  }

  #sendBatch(): void {
    const gathered = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    for (const entry of gathered) this.#put(entry);
  }

  /** Sends a command to the process. Returns its id. */
  execute(command: NewCommand, answered: OnResult): number {
    this.#sendBatch();
    this.#isHiding ||= command.kind === 'run' || command.kind === 'begin';
    return this.#send(command, answered);
  }

  /** Lets a copy of the folder show the latest commits. Call it whenever the database becomes quiescent. */
  revealSoon(): void {
    if (!this.#isHiding || this.#isRevealDue) return;
    this.#isRevealDue = true;
    this.#system.timers.after(REVEAL_MS, () => {
      this.#isRevealDue = false;
      this.#reveal(() => undefined);
    });
  }

  /** Returns false if there is nothing to reveal, or that is not safe now. */
  #reveal(done: OnResult): boolean {
    if (!this.#isHiding || !this.#isOpen || this.#isKilled || !this.#events.isQuiescent()) return false;
    this.#isHiding = false;
    this.#send({ kind: 'reveal' }, done);
    return true;
  }

  #send(command: NewCommand, answered: OnResult): number {
    const whole = { id: ++this.#lastCommandId, ...command } as SqlCommand;
    this.#pending.add(whole.id, answered);
    if (this.#isOpen) this.#process?.send(whole);
    else this.#held.push(whole);
    return whole.id;
  }

  /**
   * Computes the encoded digest at `index`, the last applied entry. Yields null if that is impossible, as during log
   * replay when the file has later entries.
   */
  digest(index: number, done: (digest: Uint8Array | null) => void): void {
    if (!this.#isOpen && this.#paused === null) this.#digests.push({ index, done });
    else if (!this.isComplete || index < this.#reached) done(null);
    else this.execute({ kind: 'digest' }, done);
  }

  #digestBefore(next: number): void {
    const due = this.#digests.filter(({ index }) => index < next);
    this.#digests = this.#digests.slice(due.length);
    for (const { index, done } of due) this.digest(index, done);
  }

  /** Calls `done` once the database has applied all its entries up to `index`. Returns a function that ends the wait. */
  whenAt(index: number, done: () => void): () => void {
    const needed = this.#entries.findLast((entry) => entry.index <= index)?.index ?? 0;
    const waiter = { index: needed, done };
    this.#waiting.push(waiter);
    this.#sendBatch();
    this.#markApplied(this.#index);
    return () => {
      this.#waiting = this.#waiting.filter((other) => other !== waiter);
    };
  }

  /** Calls `done` once the file contains everything up to `index`. Until then a checkpoint is due. */
  flush(index: number, epoch: number, done: () => void): void {
    // Discard the parts of a commit that its leader never finished.
    while (this.#entries.at(-1)?.commit.isLast === false && (this.#entries.at(-1)?.epoch ?? 0) < epoch) {
      this.#entries.pop();
    }
    this.#flushes.push({ index, done });
    if (this.#isOpen) this.#endFlushes();
  }

  /** Runs a checkpoint if one is due. The caller guarantees that all changes are committed. */
  checkpoint(now: number): void {
    if (!this.mayCheckpoint(now)) return;
    const index = this.last;
    this.#isCheckpointing = true;
    this.execute({ kind: 'checkpoint', index }, (answer) => {
      this.#isCheckpointing = false;
      // The process has exited; readers were not the cause.
      if (answer === null) return;
      if (answer[0] === 1) {
        this.#refusedAt = null;
        this.#isFileAhead = false;
        return this.#markFlushed(index);
      }
      this.#mayNotCheckpointUntil = now + CHECKPOINT_PAUSE_MS;
      if (this.#isCheckpointUrgent) this.#refusedAt ??= now;
    });
  }

  /** Takes the database as it is, although its file has failed its checksums. */
  accept(): void {
    this.#isFileAhead = true;
    this.execute({ kind: 'accept' }, () => undefined);
  }

  /** Kills the process. Its successor has only the committed changes. */
  restart(): void {
    if (this.#process === null) return this.#drop('SIGKILL');
    // Ignore the reports that are still in flight.
    this.#isKilled = true;
    this.#process.kill();
  }

  /** Kills the process, and calls `paused` once the file may be replaced. `resume` starts the next process. */
  pause(paused: () => void): void {
    this.#paused = paused;
    if (this.#process !== null) return this.restart();
    // The source of the copy may be waiting for these.
    for (const { done } of this.#digests.splice(0)) done(null);
    paused();
  }

  resume(): void {
    this.#paused = null;
    this.#isRejected = false;
    this.#start();
  }

  close(done: () => void): void {
    this.#isStopped = true;
    // No checkpoint will follow, so release its waiters.
    for (const flush of this.#flushes.splice(0)) flush.done();
    const isRevealing = this.#reveal((answer) => {
      if (answer !== null) this.restart();
    });
    if (!isRevealing) return this.pause(done);
    const cancel = this.#system.timers.after(REVEAL_MS_MAX, () => this.restart());
    this.#paused = () => {
      cancel();
      done();
    };
  }

  #start(): void {
    if (this.#paused !== null || this.#process !== null) return;
    this.#process = this.#system.start(this.#path, 'writer', {
      onReport: (report) => this.#reported(report),
      onEnd: (why) => this.#onExit(why),
    });
  }

  #reported(report: Report): void {
    if (this.#isKilled) return;
    this.#isLogLong = report.isLogLong === true;
    if (!this.#isOpen) return this.#opened(report);
    this.#events.onReport(report);
    for (const { id, answer, isPart = false } of report.done) {
      const answered = isPart ? this.#pending.get(id) : this.#pending.take(id);
      answered?.(answer, report, isPart);
    }
    this.#events.onAnswered();
  }

  #opened({ done }: Report): void {
    const note = JSON.parse(Buffer.from(done[0]?.answer ?? []).toString()) as Opened;
    this.#isOpen = true;
    this.#isRejected = false;
    this.#reached = note.reached;
    this.#index = note.flushed;
    this.#markFlushed(note.flushed);
    if (!this.isComplete) return this.#events.onLacking(`its file has only the entries up to ${note.flushed}`);
    if (note.wasChanged === true) this.#events.onChanged(note.flushed);
    // The member kills a process that is about to execute statements on such a file.
    if (this.#isKilled || !this.#isOpen) return;
    for (const entry of this.#entries) {
      this.#digestBefore(entry.index);
      this.#put(entry);
    }
    this.#digestBefore(Number.POSITIVE_INFINITY);
    for (const command of this.#held.splice(0)) this.#process?.send(command);
    this.#markApplied(this.#index);
    this.#events.onAnswered();
  }

  #onExit(why: string): void {
    this.#process = null;
    this.#isKilled = false;
    this.#isRejected = why === FILE_DAMAGED && !this.#isOpen;
    this.#isOpen = false;
    this.#drop(why);
    if (this.#paused !== null) return this.#paused();
    const pauseMs = why === DISK_FAILS || why === FILE_DAMAGED ? DISK_PAUSE_MS : PAUSE_MS;
    this.#system.timers.after(why === 'SIGKILL' ? 0 : pauseMs, () => this.#start());
  }

  /** Fails all pending commands, whether the process has exited or has not started yet. */
  #drop(why: string): void {
    this.#isCheckpointing = false;
    this.#refusedAt = null;
    this.#held = [];
    this.#batch = [];
    this.#batchBytes = 0;
    const lost = this.#pending.entries();
    this.#pending.clear();
    for (const [, answered] of lost) answered(null, NO_REPORT, false);
    for (const { done } of this.#digests.splice(0)) done(null);
    if (!this.#isStopped) this.#events.onEnd(why);
  }

  #put({ index, commit }: CommittedEntry): void {
    const { isFirst, isLast, changes } = commit;
    this.#send({ kind: 'put', isFirst, isLast, changes }, (answer) => {
      if (answer === null) return;
      if (answer[0] !== 1 && index > this.#reached) this.#events.onMismatch(index, answer[0] === OWN_DAMAGE);
      this.#markApplied(index);
    });
  }

  #markApplied(index: number): void {
    this.#index = Math.max(this.#index, index);
    // After a crash the file may have pages of later entries, and is consistent only once all of those are replayed.
    if (this.#waiting.length === 0 || !this.isComplete || this.#index < this.#reached) return;
    if (this.#areReadsHeld) return;
    const due = this.#waiting.filter((waiting) => waiting.index <= this.#index);
    this.#waiting = this.#waiting.filter((waiting) => waiting.index > this.#index);
    for (const { done } of due) done();
  }

  /** Records that the file contains everything up to `index`. */
  #markFlushed(index: number): void {
    this.#flushed = index;
    this.#entries = this.#entries.filter((entry) => entry.index > index);
    this.#checkComplete();
    this.#bytes = this.#entries.reduce((bytes, { commit }) => bytes + commit.changes.length, 0);
    this.#endFlushes();
  }

  #checkComplete(): void {
    this.#isLacking = this.#flushed < this.#expected && !this.#entries.some(({ index }) => index === this.#expected);
  }

  #endFlushes(): void {
    if (!this.isComplete) return;
    const next = this.#entries[0]?.index ?? Number.POSITIVE_INFINITY;
    const done = this.#flushes.filter((flush) => flush.index < next);
    this.#flushes = this.#flushes.filter((flush) => flush.index >= next);
    for (const flush of done) flush.done();
  }
}
