import { statSync } from 'node:fs';
import { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { RingMap } from '../../base/ring-map.js';
import type { Cancel } from '../../base/time.js';
import type { SqlCopyPiece, SqlCopyRequest, SqlReply, SqlRequest } from '../host/calls.js';
import type { DatabaseHost } from '../host/ports.js';
import { programOf } from '../machine/program-of.js';
import type { SqlCommit, SqlOutcome } from '../machine/sql-commit.js';
import {
  decodeParameters,
  encodeAnswer,
  encodeFailure,
  errcodeOf,
  logicError,
  NO_ANSWER,
} from '../machine/sql-values.js';
import { CopyTaking } from './copy-taking.js';
import { DatabaseChecks } from './database-checks.js';
import { DatabaseReaders } from './database-readers.js';
import { answerPiece, diskFails, startRead, statementOf, tooLong } from './database-reads.js';
import { DatabaseWriter, type NewOrder } from './database-writer.js';
import { type Begun, JoinedCalls } from './joined-calls.js';
import { LongAnswers } from './long-answers.js';
import { DISK_FAILS, isDiskCode } from './process/disk-fault.js';
import type { Report } from './process/messages.js';
import { begunAnew, Proposals } from './proposals.js';
import { ServedCopies } from './served-copies.js';
import type { DatabaseSystem } from './system.js';

/** A transaction whose client says nothing for this long is rolled back, in milliseconds. */
const TRANSACTION_SILENCE_MS = 10_000;
/** A database that has nothing but the state of a session is closed after this time without a request, in milliseconds. */
const SESSION_IDLE_MS = 3_600_000;
/** The time that a session's query may continue after its client has stopped reading, in milliseconds. */
const ABANDONED_QUERY_MS = 2_000;
const NO_OTHER = 'the member that leads is full or broken, and no other one leads yet';
/** How often a checkpoint is tried for which reads wait, in milliseconds. */
const LOOK_MS = 1_000;
/** How often the members compare a database that was changed, in milliseconds, and up to which size they do it by themselves. */
const CHECK_MS = 3_600_000;
const CHECKED_BYTES_MAX = 256 * 1024 * 1024;
/** The most bytes of an answer that is remembered for a request that is sent again. */
const REMEMBERED_BYTES_MAX = 16 * 1024;

/** The answer to a request that has ended a database. Without one there is nothing to change. */
const DROPPED = encodeAnswer([], [], () => ({ changes: 1, lastInsertRowid: 0 }), 1024) as Uint8Array;

/** The answer that stands for a commit without effect. */
const OVER = encodeFailure(logicError(noTransaction().message));

interface Transaction {
  readonly client: string;
  readonly clientTime: number;
  readonly since: number;
  heard: number;
  /** Its client has the answers to all requests below this client time. */
  answered: number;
}

export interface MemberDatabaseParts {
  readonly name: string;
  readonly path: string;
  readonly host: DatabaseHost;
  readonly log: Log;
  readonly system: DatabaseSystem;
  /** The last entry that changed the database before the log of this member begins; 0 if there is none. */
  readonly expected: number;
  /** Moves the database file out of its folder, and logs the reason and the new path. */
  readonly setAside: (why: string) => void;
}

/**
 * A database of a member. The leader carries out what changes it, at once and in turn, and answers when the group has
 * agreed on the pages. All others take over the pages. Each answers reads.
 */
export class MemberDatabase {
  readonly #parts: MemberDatabaseParts;
  readonly #writer: DatabaseWriter;
  readonly #readers: DatabaseReaders;
  readonly #calls: JoinedCalls<SqlReply>;
  /** The epoch in which this member leads; null if it does not. */
  #epoch: number | null = null;
  /** The requests that the process carries out. */
  readonly #running = new RingMap<SqlRequest>();
  readonly #proposals: Proposals;
  /** The number of commits that the process has told of. */
  #told = 0;
  /** The reason for which the last process ended; empty once another has worked. */
  #endedWith = '';
  /** Reads that saw more than that. */
  #ahead: { readonly commits: number; readonly done: Done<number> }[] = [];
  #transaction: Transaction | null = null;
  /** Requests that wait for a transaction to end, or for a checkpoint. */
  #queue: (() => void)[] = [];
  readonly #copies: ServedCopies;
  readonly #answers: LongAnswers;
  /** Copies and checks that are to be made once all that the database has is agreed. */
  #restDue: (() => void)[] = [];
  /** True while the group has yet to agree that the database ends. */
  #isEnding = false;
  /** True while it is about to look whether a checkpoint can be made, for which reads wait. */
  #isLookDue = false;
  readonly #copying: CopyTaking;
  readonly #checks: DatabaseChecks;
  #cancelCheck: Cancel = () => undefined;
  #checkedAt = 0;
  /** The time of the last request or report. */
  #usedAt: number;
  #hasSessionState = false;

  constructor(parts: MemberDatabaseParts) {
    this.#parts = parts;
    const { system } = parts;
    this.#usedAt = system.clock.now();
    this.#calls = new JoinedCalls(system.timers);
    this.#readers = new DatabaseReaders(parts.path, system, () => this.#isStarved());
    this.#proposals = new Proposals(parts.name, parts.host, {
      onAgreed: () => this.#goOn(),
      onLost: () => this.#writer.restart(),
    });
    this.#checks = new DatabaseChecks({
      database: parts.name,
      host: parts.host,
      order: (index, done) => this.#writer.digest(index, done),
      onWrong: (table) => this.#copying.begin(`${table} differs from that of the other members`, true),
    });
    this.#checkInTime();
    this.#copies = new ServedCopies(parts.path, system.timers, (path, done) => this.#copyTo(path, done));
    this.#answers = new LongAnswers(parts.path, system.timers);
    this.#writer = new DatabaseWriter(parts.path, parts.expected, system, {
      onReport: (report) => this.#reported(report),
      onAnswered: () => this.#goOn(),
      onEnd: (why) => this.#ended(why),
      onLacking: (why, isDamaged) => this.#copying.begin(why, isDamaged),
    });
    this.#copying = new CopyTaking(parts, this.#writer, this.#readers);
  }

  /** The bytes that its files take. */
  get bytes(): number {
    const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    return sizeOf(this.#parts.path) + sizeOf(`${this.#parts.path}-wal`);
  }

  /** False while it takes a copy from another member, or its process is about to begin. */
  get isWhole(): boolean {
    return this.#writer.isWhole;
  }

  /** True if the database has no data and no work, and no request has come for `idleMs`. Closing it then loses nothing. */
  isUnused(idleMs: number): boolean {
    const isWaiting = this.#transaction !== null || this.#queue.length > 0 || this.#restDue.length > 0;
    const isWorking = !this.#proposals.isEmpty || !this.#readers.isIdle || !this.#answers.isEmpty || this.isCopying;
    const isIdle = this.#now - this.#usedAt >= (this.#hasSessionState ? SESSION_IDLE_MS : idleMs);
    return this.#writer.isBlank && isIdle && !isWaiting && !isWorking;
  }

  get isCopying(): boolean {
    return this.#copying.isUnderWay;
  }

  /** Says that the log has no entries up to `index` any more, which changed the database. */
  expect(index: number): void {
    this.#writer.expect(index);
  }

  /** Says that the log goes on behind a snapshot. */
  skip(): void {
    this.#writer.skip();
  }

  lead(epoch: number | null): void {
    const isAhead = !this.#proposals.isEmpty || this.#running.size > 0 || this.#transaction !== null;
    this.#epoch = epoch;
    // Whatever the group has agreed on comes back with the log.
    if (epoch === null && isAhead) {
      this.#writer.restart();
      this.#readers.restart();
    }
    this.#proposals.end();
    this.#checks.end();
    this.#goOn();
    this.#copying.lead(epoch !== null);
  }

  /** Tells another member the checksums of the tables. */
  digest(request: SqlRequest, done: Done<SqlReply>): void {
    this.#checks.answer(request, done);
  }

  get #now(): number {
    return this.#parts.system.clock.now();
  }

  #checkInTime(): void {
    this.#cancelCheck = this.#parts.system.timers.after(CHECK_MS, () => {
      this.#checkInTime();
      this.#checkByItself();
    });
  }

  #checkByItself(): void {
    const { last } = this.#writer;
    const isSmall = (statSync(this.#parts.path, { throwIfNoEntry: false })?.size ?? 0) <= CHECKED_BYTES_MAX;
    if (this.#epoch === null || last === this.#checkedAt || !isSmall) return;
    this.#checkedAt = last;
    this.#check(() => undefined);
  }

  /** Has the members compare the database as it is once all of it is agreed. */
  #check(done: Done<SqlReply>): void {
    this.#restDue.push(() => {
      this.#checks.begin(done);
      this.#proposals.add([new Uint8Array()], this.#told, []);
    });
    this.#goOn();
  }

  apply(index: number, epoch: number, commit: SqlCommit): void {
    const isOwn = epoch === this.#epoch && this.#proposals.applied();
    // Without changes the entry has answers to remember, or begins a check.
    if (commit.changes.length === 0 && commit.outcomes.length > 0) return;
    if (commit.changes.length === 0) return this.#checks.applied(index, isOwn);
    this.#writer.apply({ index, epoch, commit }, isOwn);
    if (this.#writer.isCheckpointDue) this.#goOn();
  }

  flush(index: number, epoch: number, done: () => void): void {
    this.#writer.flush(index, epoch, done);
    this.#goOn();
  }

  copy(request: SqlCopyRequest, done: Done<SqlCopyPiece>): void {
    this.#copies.answer(request, done);
  }

  #copyTo(path: string, done: Done<number>): void {
    this.#restDue.push(() => {
      const index = this.#writer.last;
      if (!this.#writer.isWhole || this.#writer.isTorn) return done(fail(begunAnew()));
      this.#writer.order({ kind: 'copy', path }, (answer) =>
        done(answer === null ? fail(begunAnew()) : succeed(index)),
      );
    });
    this.#goOn();
  }

  close(done: () => void): void {
    this.#cancelCheck();
    this.#copying.close();
    this.#readers.restart();
    this.#answers.close();
    this.#copies.close();
    this.#writer.close(done);
  }

  /** Answers with a piece of a long answer that is here. Returns false for another request. */
  answerPiece(request: SqlRequest, done: Done<SqlReply>): boolean {
    return answerPiece(this.#answers, request, done);
  }

  /** Carries out a statement that changes nothing, on what this member has. */
  read(request: SqlRequest, done: Done<SqlReply>): void {
    if (this.answerPiece(request, done)) return;
    this.#calls.join(request, request.budgetMs, done, (answered) => {
      let end = (): void => undefined;
      const index = this.#parts.host.applied;
      this.#writer.whenAt(index, () => {
        end = startRead(request, index, { readers: this.#readers, answers: this.#answers }, (reply, commits) => {
          if (!reply.ok) return answered(reply);
          // At the leader it may have seen changes that the group has not agreed on.
          this.#whenAgreed(commits, (agreed) => answered(agreed.ok ? reply : agreed));
        });
      });
      const why = (): BaristaError => (this.isWhole ? tooLong() : this.#notWhole());
      return { end: () => end(), isUnderWay: () => true, why, isKept: false };
    });
  }

  #notWhole(): BaristaError {
    const message = `database ${this.#parts.name} is being copied to this member`;
    return new BaristaError('ERR_SQL_BUSY', message, { advice: 'Ask another member.' });
  }

  /** Carries out a request as the leader. */
  write(request: SqlRequest, done: Done<SqlReply>): void {
    const { transaction } = request;
    this.#usedAt = this.#now;
    const remembered = this.#remembered(request);
    if (remembered !== null) return done(remembered);
    if (this.answerPiece(request, done)) return;
    // A commit is under way for some time after the transaction has ended here.
    const isKnown = transaction === 0 || this.#isOpen(request) || this.#calls.has(request) || isCommitAgain(request);
    if (!isKnown) return done(fail(noTransaction()));
    if (this.#transaction !== null && this.#isOpen(request)) {
      // A delayed duplicate of a statement that the client has finished with. Its result may have been discarded.
      if (request.clientTime < this.#transaction.answered) {
        return done(fail(new BaristaError('ERR_OUTCOME', 'the client no longer waits for this statement')));
      }
      this.#transaction.heard = this.#now;
      this.#transaction.answered = Math.max(this.#transaction.answered, request.answered);
    }
    this.#calls.join(request, request.budgetMs, done, (answered) => this.#begin(request, answered));
  }

  /** The outcome of a request that was carried out; null if it was not, as far as this member knows. */
  #remembered({ client, clientTime }: SqlRequest): Outcome<SqlReply> | null {
    const remembered = this.#parts.host.sql.answerTo(client, clientTime);
    if (remembered === undefined) return null;
    if (remembered !== 'forgotten' && remembered.answer !== null) {
      const { index, answer } = remembered;
      return Buffer.compare(answer, OVER) === 0 ? fail(noTransaction()) : succeed({ index, answer });
    }
    return fail(new BaristaError('ERR_OUTCOME', 'the request was carried out, but its answer is not remembered'));
  }

  #isOpen({ client, transaction }: SqlRequest): boolean {
    return this.#transaction?.client === client && this.#transaction.clientTime === transaction;
  }

  #begin(request: SqlRequest, done: Done<SqlReply>): Begun {
    let isEnded = false;
    let hasBegun = false;
    const start = (): void => {
      if (isEnded) return;
      if (this.#epoch === null) return done(fail(begunAnew()));
      if (request.transaction === 0 && this.#mustWait()) this.#queue.push(start);
      else {
        // From here on it may take effect, also while the group has yet to agree.
        hasBegun = true;
        this.#carryOut(request, done);
      }
    };
    start();
    const end = (): void => {
      isEnded = true;
      // A statement cannot be stopped, but its process can.
      if (this.#running.entries().some(([, running]) => running === request)) this.#writer.restart();
    };
    const why = (): BaristaError => (hasBegun ? notDone() : this.#whyNot(request));
    const isWanted = (): boolean => this.#isOpen(request) && (this.#transaction?.answered ?? 0) <= request.clientTime;
    return { end, isUnderWay: () => hasBegun, why, isKept: request.transaction !== 0, isWanted };
  }

  #mustWait(): boolean {
    const isPaused = this.#restDue.length > 0 || this.#writer.mayCheckpoint(this.#now);
    return this.#transaction !== null || this.#proposals.isBehind || this.#isEnding || isPaused;
  }

  #whyNot({ client }: SqlRequest): BaristaError {
    const transaction = this.#transaction;
    if (transaction === null) return new BaristaError('ERR_SQL_BUSY', `database ${this.#parts.name} is about to begin`);
    const seconds = ((this.#now - transaction.since) / 1000).toFixed(1);
    const message = `database ${this.#parts.name} is locked: ${programOf(transaction.client)} has had a transaction open for ${seconds} s`;
    const reason = programOf(transaction.client) === programOf(client) ? 'locked-by-caller' : 'locked';
    return new BaristaError('ERR_SQL_BUSY', message, { reason });
  }

  #carryOut(request: SqlRequest, done: Done<SqlReply>): void {
    const { kind, client, clientTime } = request;
    const { host } = this.#parts;
    if (kind === 'keep') return done(succeed({ index: 0, answer: NO_ANSWER }));
    if (kind === 'check') return this.#check(done);
    if (kind === 'drop') return this.#drop(request, done);
    if (isCommitAgain(request) && !this.#isOpen(request)) return this.#settle(request, done);
    if (kind === 'begin') this.#open({ client, clientTime, since: this.#now, heard: this.#now, answered: 0 });
    const isPrivate = request.transaction !== 0 || request.session !== undefined;
    const pieces = request.piece !== undefined && isPrivate ? this.#answers.newFile() : undefined;
    let isLong = false;
    const id = this.#writer.order(orderFor(request, pieces), (answer, report, isPart) => {
      if (!isPart) this.#running.take(id);
      if (answer === null) {
        this.#answers.release(request);
        return done(fail(request.transaction === 0 ? begunAnew() : noTransaction()));
      }
      if (isLong) return this.#answers.grow(request, !isPart);
      if (isPart && pieces !== undefined) {
        isLong = true;
        const first = this.#answers.begin(request, pieces, 0, () => this.#cancelQuery(id, request));
        if (request.transaction !== 0) return done(first);
        return this.#whenCurrent(report.commits, request.budgetMs, (current) => done(current.ok ? first : current));
      }
      // The session of the transaction is gone.
      if (kind === 'begin' && !report.isTransaction) this.#close();
      // The others may have room. The request has had no effect here.
      if (request.transaction === 0 && isDiskCode(errcodeOf(answer)) && host.handOver())
        return done(fail(diskFails(NO_OTHER)));
      const reply: Done<number> = (agreed) => done(agreed.ok ? succeed({ index: agreed.value, answer }) : agreed);
      if (!report.isTransaction && this.#isOpen(request)) {
        // A conflict may end a transaction before its client does.
        if (kind !== 'commit' && kind !== 'rollback') this.#writer.order({ kind: 'rollback' }, () => undefined);
        this.#close();
      }
      // All that a transaction sees was agreed when it began, and its commit tells whether it counts.
      if (request.transaction !== 0 && report.changes.length === 0) reply(succeed(0));
      else if (report.changes.length > 0) this.#whenAgreed(report.commits, reply);
      else if (request.isAgain) this.#remember(request, answer, reply);
      else this.#whenCurrent(report.commits, request.budgetMs, reply);
    });
    this.#running.add(id, request);
  }

  /** Stops a session's query whose rows nobody wants. In a transaction it continues, since the transaction would end too. */
  #cancelQuery(id: number, { transaction }: SqlRequest): void {
    if (transaction !== 0) return;
    this.#parts.system.timers.after(ABANDONED_QUERY_MS, () => {
      if (this.#running.get(id) !== undefined) this.#writer.restart();
    });
  }

  /**
   * Has the group remember that a request changed nothing, before its client hears of it. The same request may be on its
   * way still, and would now take effect.
   */
  #remember(request: SqlRequest, answer: Uint8Array, done: Done<number>): void {
    this.#proposals.add([new Uint8Array()], this.#told, [outcomeOf(request, answer)], done);
  }

  /**
   * Has the group say what became of a commit whose transaction is not here. Another member may lead by now, or have led, and
   * carry it out: the first outcome in the log counts.
   */
  #settle(request: SqlRequest, done: Done<SqlReply>): void {
    this.#remember(request, OVER, (agreed) =>
      done(agreed.ok ? (this.#remembered(request) ?? fail(begunAnew())) : agreed),
    );
  }

  /** Has the group end the database, once all that it has is agreed. */
  #drop({ client, clientTime, answered, budgetMs }: SqlRequest, done: Done<SqlReply>): void {
    const { name, host } = this.#parts;
    this.#restDue.push(() => {
      if (!host.sql.databases().has(name)) {
        return this.#whenCurrent(0, budgetMs, (index) =>
          done(index.ok ? succeed({ index: index.value, answer: NO_ANSWER }) : index),
        );
      }
      this.#isEnding = true;
      const outcomes = [{ client, clientTime, answered, answer: DROPPED }];
      const commit = { database: name, isFirst: true, isLast: true, isDrop: true, outcomes, changes: new Uint8Array() };
      host.commit(commit, (index) => {
        this.#isEnding = false;
        done(index.ok ? succeed({ index: index.value, answer: DROPPED }) : index);
        this.#goOn();
      });
    });
    this.#goOn();
  }

  /** Answers once all that a request may have seen is agreed, and this member is known to lead still. */
  #whenCurrent(commits: number, timeoutMs: number, done: Done<number>): void {
    this.#whenAgreed(commits, (agreed) => {
      if (agreed.ok) this.#parts.host.confirm(timeoutMs, done);
      else done(agreed);
    });
  }

  /** Answers once the group has agreed on the first `commits` commits of the database. */
  #whenAgreed(commits: number, done: Done<number>): void {
    if (commits > this.#told) {
      this.#ahead.push({ commits, done });
      return;
    }
    this.#proposals.whenAgreed(commits, done);
  }

  #reported({ done, changes, commits, hasSessionState = false }: Report): void {
    this.#hasSessionState = hasSessionState;
    this.#usedAt = this.#now;
    this.#endedWith = '';
    const before = this.#told;
    this.#told = commits;
    if (changes.length > 0) {
      const outcomes = done.map(({ id, answer }) => this.#outcomeOf(id, answer)).filter((outcome) => outcome !== null);
      this.#proposals.add(changes, before, outcomes);
    }
    const ahead = this.#ahead;
    this.#ahead = [];
    for (const read of ahead) this.#whenAgreed(read.commits, read.done);
  }

  #outcomeOf(id: number, answer: Uint8Array): SqlOutcome | null {
    const request = this.#running.get(id);
    // The statements of a transaction count with its commit.
    if (request === undefined || (request.transaction !== 0 && request.kind !== 'commit')) return null;
    return outcomeOf(request, answer);
  }

  #open(transaction: Transaction): void {
    this.#transaction = transaction;
    const look = (): void => {
      if (this.#transaction !== transaction) return;
      if (this.#running.size > 0) transaction.heard = this.#now;
      const leftMs = transaction.heard + TRANSACTION_SILENCE_MS - this.#now;
      if (leftMs > 0) this.#parts.system.timers.after(leftMs, look);
      else this.#giveUp();
    };
    look();
  }

  /** Rolls back the transaction of a client that is gone. */
  #giveUp(): void {
    this.#writer.order({ kind: 'rollback' }, () => undefined);
    this.#close();
  }

  #close(): void {
    this.#transaction = null;
    this.#goOn();
  }

  /** True if no statement may read until a checkpoint is made. Then it is tried again soon. */
  #isStarved(): boolean {
    const isStarved = this.#writer.isStarved(this.#now);
    if (!isStarved || this.#isLookDue) return isStarved;
    this.#isLookDue = true;
    this.#parts.system.timers.after(LOOK_MS, () => {
      this.#isLookDue = false;
      this.#goOn();
    });
    return true;
  }

  /** Begins what had to wait. */
  #goOn(): void {
    this.#readers.goOn();
    const isAgreed = this.#proposals.isEmpty && this.#running.size === 0 && this.#transaction === null;
    if (isAgreed) {
      for (const make of this.#restDue.splice(0)) make();
      this.#writer.checkpoint(this.#now);
    }
    if (this.#epoch !== null && this.#mustWait()) return;
    const queue = this.#queue;
    this.#queue = [];
    for (const start of queue) start();
  }

  #ended(why: string): void {
    const { host, log, name } = this.#parts;
    if (why !== 'SIGKILL' && why !== this.#endedWith) {
      log.warn({ database: name }, `the process of database ${name} ended with ${why}`);
    }
    this.#endedWith = why;
    this.#hasSessionState = false;
    if (why === DISK_FAILS) host.handOver();
    this.#readers.restart();
    this.#told = 0;
    this.#proposals.undo();
    this.#checks.end();
    const ahead = this.#ahead;
    this.#ahead = [];
    for (const { done } of ahead) done(fail(begunAnew()));
    this.#close();
  }
}

/** True for a commit that was sent before, and may be under way elsewhere. */
function isCommitAgain({ kind, isAgain }: SqlRequest): boolean {
  return kind === 'commit' && isAgain;
}

function outcomeOf({ client, clientTime, answered }: SqlRequest, answer: Uint8Array): SqlOutcome {
  return { client, clientTime, answered, answer: answer.length > REMEMBERED_BYTES_MAX ? null : answer };
}

function orderFor(request: SqlRequest, pieces: string | undefined): NewOrder {
  const { kind, parameters } = request;
  if (kind === 'commit' || kind === 'rollback') return { kind };
  if (kind !== 'replace') return statementOf(request, pieces);
  const [bytes] = decodeParameters(parameters).list;
  return { kind, bytes: bytes instanceof Uint8Array ? bytes : new Uint8Array() };
}

function notDone(): BaristaError {
  return new BaristaError('ERR_OUTCOME', 'the statement is still being carried out');
}

function noTransaction(): BaristaError {
  return new BaristaError('ERR_TRANSACTION', 'the transaction is not open any more');
}
