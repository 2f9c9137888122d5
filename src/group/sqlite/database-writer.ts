import { RingMap } from '../../base/ring-map.js';
import type { SqlCommit } from '../machine/sql-commit.js';
import { DISK_FAILS } from './process/disk-fault.js';
import type { FileNote } from './process/file-note.js';
import type { Order, Report } from './process/messages.js';
import type { RunningDatabase } from './process/process-handle.js';
import type { DatabaseSystem } from './system.js';

/** The bytes of changes behind the last checkpoint at which the next one is due. */
const CHECKPOINT_BYTES = 64 * 1024 * 1024;
/**
 * The milliseconds, and the bytes, of changes made elsewhere that wait for others. The process then takes all at once, which
 * costs it little more than one. Whoever needs them gets them sooner.
 */
const GATHERED_MS = 500;
const GATHERED_BYTES = 4 * 1024 * 1024;
/** The pause before a process that ended is replaced, in milliseconds: in general, and if the disk was to blame. */
const PAUSE_MS = 100;
const DISK_PAUSE_MS = 2_000;
/** The pause before a checkpoint that found readers in its way is tried again, in milliseconds. */
const CHECKPOINT_PAUSE_MS = 1_000;

/** The time after which a checkpoint that finds readers in its way is let past them, in milliseconds. */
const CHECKPOINT_PATIENCE_MS = 60_000;

/** An entry of the log that the group has agreed on. */
interface Agreed {
  readonly index: number;
  readonly epoch: number;
  readonly commit: SqlCommit;
}

/** The answer to an order; null if the process has ended before it gave one. `isPart`: another piece of it follows. */
type Answered = (answer: Uint8Array | null, report: Report, isPart: boolean) => void;

const NO_REPORT: Report = { done: [], changes: [], commits: 0, isTransaction: false };

export type NewOrder = Order extends infer O ? (O extends Order ? Omit<O, 'id'> : never) : never;

export interface WriterEvents {
  /** Called with the changes that orders have made, before their answers are. */
  readonly onReport: (report: Report) => void;
  /** Called after the answers of a report. */
  readonly onAnswered: () => void;
  /** Called when the process has ended: all that it had not told is undone. */
  readonly onEnd: (why: string) => void;
  /** Called when the file is not what the log says, or lacks entries that the log does not have any more. */
  readonly onLacking: (why: string, isDamaged?: boolean) => void;
}

/**
 * The process that writes a member's database, and the entries of the log that its file lacks. Each new process begins
 * with the file, drops all else, and gets these entries again.
 */
export class DatabaseWriter {
  readonly #path: string;
  readonly #system: DatabaseSystem;
  readonly #events: WriterEvents;
  #process: RunningDatabase | null = null;
  #isOpen = false;
  /** True once the process is to end. */
  #isVoid = false;
  /** Ends the pause without a process, in which the file may be replaced; null unless there is one. */
  #paused: (() => void) | null = null;
  #isStopped = false;
  /** What the file holds. */
  #flushed = 0;
  #reached = 0;
  /** The entries behind that. */
  #entries: Agreed[] = [];
  #bytes = 0;
  /** Entries that the process is about to get. */
  #gathered: Agreed[] = [];
  #gatheredBytes = 0;
  #isPutDue = false;
  /** The index of the last entry that the database has. */
  #index = 0;
  /** The last entry that the database must have at least: the log has none up to it. */
  #expected = 0;
  /** True if neither the file nor the entries have that one. */
  #isLacking = false;
  /** True until a commit begins behind the last snapshot, which may stand between two parts of one. */
  #lacksBeginning = true;
  #orders = 0;
  readonly #pending = new RingMap<Answered>();
  /** Orders that came before the process had opened the database. */
  #held: Order[] = [];
  /** The same for digests, each with its place in the log. */
  #digests: { readonly index: number; readonly done: (digest: Uint8Array | null) => void }[] = [];
  #waiting: { readonly index: number; readonly done: () => void }[] = [];
  #flushes: { readonly index: number; readonly done: () => void }[] = [];
  #isCheckpointing = false;
  /** True if the process has told that SQLite's own log is long. */
  #isLogLong = false;
  #mayNotCheckpointUntil = 0;
  /** When the first checkpoint since the last one found readers in its way; null if none did. */
  #refusedAt: number | null = null;

  constructor(path: string, expected: number, system: DatabaseSystem, events: WriterEvents) {
    this.#path = path;
    this.#system = system;
    this.#expected = expected;
    this.#events = events;
    this.#start();
  }

  /** The index of the last entry of the log that the database has, or will have with the orders that were given. */
  get last(): number {
    return this.#entries.findLast(({ commit }) => commit.isLast)?.index ?? this.#flushed;
  }

  /** True if the database has no entry, not even a part of a commit, and the process has no order. */
  get isBlank(): boolean {
    return this.#entries.length === 0 && this.#flushed === 0 && this.#expected === 0 && this.#pending.size === 0;
  }

  /** The index up to which the file may have pages. */
  get reached(): number {
    return Math.max(this.#flushed, this.#reached);
  }

  /** The last entry that the database must have at least. */
  get expected(): number {
    return this.#expected;
  }

  /** True if the database is as the log says up to the last entry, or soon will be. */
  get isWhole(): boolean {
    return this.#isOpen && this.#paused === null && !this.#isLacking;
  }

  /** True while the file may have pages of entries that have not come again since a crash in a checkpoint. */
  get isTorn(): boolean {
    return this.last < this.#reached;
  }

  /** True if a checkpoint is due. The leader makes way for it: pages that are not agreed must not reach the file. */
  get isCheckpointDue(): boolean {
    return this.#isLogLong || this.#isCheckpointUrgent;
  }

  /** True if memory, or the log of the group, waits for a checkpoint. Only then may readers have to wait for it. */
  get #isCheckpointUrgent(): boolean {
    return this.#flushes.length > 0 || this.#bytes >= CHECKPOINT_BYTES;
  }

  /** True if a checkpoint could be made if all was agreed. */
  mayCheckpoint(now: number): boolean {
    const isIdle = this.#isOpen && !this.#isCheckpointing && now >= this.#mayNotCheckpointUntil;
    // A checkpoint within a commit in parts would take away the log under the pages that are written already.
    const isWithin = this.#entries.at(-1)?.commit.isLast === false;
    return isIdle && !isWithin && this.isCheckpointDue && this.last > this.#flushed;
  }

  /** True if readers have kept a checkpoint waiting for too long: no other may begin before it. */
  isStarved(now: number): boolean {
    return this.#refusedAt !== null && now - this.#refusedAt > CHECKPOINT_PATIENCE_MS;
  }

  /** Says that the log has no entries up to `index` any more, where the database was changed last. */
  expect(index: number): void {
    this.#expected = Math.max(this.#expected, index);
    this.#lookWhole();
    if (this.#isOpen && !this.isWhole) this.#events.onLacking(`it lacks entries up to ${index}`);
  }

  /** Says that the next entries come behind a snapshot, and not behind those before. */
  skip(): void {
    this.#lacksBeginning = true;
  }

  /** Takes an entry that the group has agreed on. `isOwn`: the database has it already, since it was made here. */
  apply(entry: Agreed, isOwn: boolean): void {
    this.#lacksBeginning &&= !entry.commit.isFirst;
    // The rest of a commit is of no use: the file has all of it, or a copy must bring it.
    if (this.#lacksBeginning) return entry.commit.isLast ? this.expect(entry.index) : undefined;
    if (this.#isOpen && entry.index <= this.#flushed) return;
    this.#entries.push(entry);
    this.#bytes += entry.commit.changes.length;
    if (entry.index === this.#expected) this.#isLacking = false;
    if (isOwn) this.#reach(entry.index);
    else if (this.#isOpen) this.#gather(entry);
  }

  #gather(entry: Agreed): void {
    this.#gathered.push(entry);
    this.#gatheredBytes += entry.commit.changes.length;
    if (this.#waiting.length > 0 || this.#gatheredBytes >= GATHERED_BYTES) return this.#putGathered();
    if (this.#isPutDue) return;
    this.#isPutDue = true;
    this.#system.timers.after(GATHERED_MS, () => {
      this.#isPutDue = false;
      this.#putGathered();
    });
  }

  #putGathered(): void {
    const gathered = this.#gathered;
    this.#gathered = [];
    this.#gatheredBytes = 0;
    for (const entry of gathered) this.#put(entry);
  }

  /** Gives an order to the process. Returns its number. */
  order(order: NewOrder, answered: Answered): number {
    this.#putGathered();
    return this.#send(order, answered);
  }

  #send(order: NewOrder, answered: Answered): number {
    const whole = { id: ++this.#orders, ...order } as Order;
    this.#pending.add(whole.id, answered);
    if (this.#isOpen) this.#process?.send(whole);
    else this.#held.push(whole);
    return whole.id;
  }

  /**
   * Answers with the checksums of the tables at the entry `index`, the last one that was applied. Null if the database
   * cannot tell: a member that reads its log again finds a file that has later entries.
   */
  digest(index: number, done: (digest: Uint8Array | null) => void): void {
    if (!this.#isOpen && this.#paused === null) this.#digests.push({ index, done });
    else if (!this.isWhole || index < this.#reached) done(null);
    else this.order({ kind: 'digest' }, done);
  }

  #digestBefore(next: number): void {
    const due = this.#digests.filter(({ index }) => index < next);
    this.#digests = this.#digests.slice(due.length);
    for (const { index, done } of due) this.digest(index, done);
  }

  /** Calls `done` once the database has all entries up to `index` that concern it. */
  whenAt(index: number, done: () => void): void {
    const needed = this.#entries.findLast((entry) => entry.index <= index)?.index ?? 0;
    this.#waiting.push({ index: needed, done });
    this.#putGathered();
    this.#reach(this.#index);
  }

  /** Calls `done` once the file has all up to `index`. Until then `isCheckpointDue`. */
  flush(index: number, epoch: number, done: () => void): void {
    // The parts of a commit whose leader ended before the last one are void.
    while (this.#entries.at(-1)?.commit.isLast === false && (this.#entries.at(-1)?.epoch ?? 0) < epoch) {
      this.#entries.pop();
    }
    this.#flushes.push({ index, done });
    if (this.#isOpen) this.#endFlushes();
  }

  /** Brings the database into its file, if that is due. The caller knows that all of it is agreed. */
  checkpoint(now: number): void {
    if (!this.mayCheckpoint(now)) return;
    const index = this.last;
    this.#isCheckpointing = true;
    this.order({ kind: 'checkpoint', index }, (answer) => {
      this.#isCheckpointing = false;
      // The process has ended, and no reader was in the way.
      if (answer === null) return;
      if (answer[0] === 1) {
        this.#refusedAt = null;
        return this.#hold(index);
      }
      this.#mayNotCheckpointUntil = now + CHECKPOINT_PAUSE_MS;
      if (this.#isCheckpointUrgent) this.#refusedAt ??= now;
    });
  }

  /** Ends the process. The next one has only what was agreed. */
  restart(): void {
    if (this.#process === null) return this.#drop('SIGKILL');
    // It may have told things that are still on their way.
    this.#isVoid = true;
    this.#process.kill();
  }

  /** Ends the process, and calls `paused` once the file may be replaced. The next one begins with `goOn`. */
  pause(paused: () => void): void {
    this.#paused = paused;
    if (this.#process === null) paused();
    else this.restart();
  }

  goOn(): void {
    this.#paused = null;
    this.#start();
  }

  close(done: () => void): void {
    this.#isStopped = true;
    // Nobody waits for a file that nobody opens again.
    for (const flush of this.#flushes.splice(0)) flush.done();
    this.pause(done);
  }

  #start(): void {
    if (this.#paused !== null || this.#process !== null) return;
    this.#process = this.#system.start(this.#path, 'writer', {
      onReport: (report) => this.#reported(report),
      onEnd: (why) => this.#ended(why),
    });
  }

  #reported(report: Report): void {
    if (this.#isVoid) return;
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
    const note = JSON.parse(Buffer.from(done[0]?.answer ?? []).toString()) as FileNote;
    this.#isOpen = true;
    this.#reached = note.reached;
    this.#index = note.flushed;
    this.#hold(note.flushed);
    if (!this.isWhole) return this.#events.onLacking(`its file has only the entries up to ${note.flushed}`);
    for (const entry of this.#entries) {
      this.#digestBefore(entry.index);
      this.#put(entry);
    }
    this.#digestBefore(Number.POSITIVE_INFINITY);
    for (const order of this.#held.splice(0)) this.#process?.send(order);
    this.#reach(this.#index);
    this.#events.onAnswered();
  }

  #ended(why: string): void {
    this.#process = null;
    this.#isVoid = false;
    this.#isOpen = false;
    this.#drop(why);
    if (this.#paused !== null) return this.#paused();
    const pauseMs = why === DISK_FAILS ? DISK_PAUSE_MS : PAUSE_MS;
    this.#system.timers.after(why === 'SIGKILL' ? 0 : pauseMs, () => this.#start());
  }

  /** Ends all orders, of a process that has ended or of one that has yet to begin. */
  #drop(why: string): void {
    this.#isCheckpointing = false;
    this.#refusedAt = null;
    this.#held = [];
    this.#gathered = [];
    this.#gatheredBytes = 0;
    const lost = this.#pending.entries();
    this.#pending.clear();
    for (const [, answered] of lost) answered(null, NO_REPORT, false);
    for (const { done } of this.#digests.splice(0)) done(null);
    if (!this.#isStopped) this.#events.onEnd(why);
  }

  #put({ index, commit }: Agreed): void {
    const { isFirst, isLast, changes } = commit;
    this.#send({ kind: 'put', isFirst, isLast, changes }, (answer) => {
      if (answer === null) return;
      if (answer[0] !== 1 && index > this.#reached)
        return this.#events.onLacking(`entry ${index} does not fit it`, true);
      this.#reach(index);
    });
  }

  #reach(index: number): void {
    this.#index = Math.max(this.#index, index);
    // After a crash the file may have pages of later entries, and is whole only with all of these.
    if (this.#waiting.length === 0 || !this.isWhole || this.#index < this.#reached) return;
    const due = this.#waiting.filter((waiting) => waiting.index <= this.#index);
    this.#waiting = this.#waiting.filter((waiting) => waiting.index > this.#index);
    for (const { done } of due) done();
  }

  /** Notes that the file holds all up to `index`. */
  #hold(index: number): void {
    this.#flushed = index;
    this.#entries = this.#entries.filter((entry) => entry.index > index);
    this.#lookWhole();
    this.#bytes = this.#entries.reduce((bytes, { commit }) => bytes + commit.changes.length, 0);
    this.#endFlushes();
  }

  #lookWhole(): void {
    this.#isLacking = this.#flushed < this.#expected && !this.#entries.some(({ index }) => index === this.#expected);
  }

  #endFlushes(): void {
    if (!this.isWhole) return;
    const next = this.#entries[0]?.index ?? Number.POSITIVE_INFINITY;
    const done = this.#flushes.filter((flush) => flush.index < next);
    this.#flushes = this.#flushes.filter((flush) => flush.index >= next);
    for (const flush of done) flush.done();
  }
}
