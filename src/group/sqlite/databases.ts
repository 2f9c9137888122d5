import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { removeLeftover } from '../../disk/node/remove-leftover.js';
import type {
  SqlCopyChunk,
  SqlCopyRequest,
  SqlDatabaseState,
  SqlDatabasesRequest,
  SqlReply,
  SqlRequest,
} from '../host/calls.js';
import { ClientNames } from '../host/client-names.js';
import type { DatabaseHost, GroupDatabases, SqlHandler } from '../host/ports.js';
import type { Symptom } from '../host/symptoms.js';
import { databaseNameError } from '../machine/database-name.js';
import type { SqlCommit } from '../machine/sql-commit.js';
import { NO_ANSWER } from '../machine/sql-values.js';
import { AbsentDatabases } from './absent-databases.js';
import { DatabaseFolders } from './database-folders.js';
import { refusalIfForgotten } from './forgotten-requests.js';
import { MemberDatabase } from './member-database.js';
import { type DatabaseSystem, REAL_SYSTEM } from './system.js';

/** The most databases of a group. Each one that is in use has a process at every member. */
const DATABASES_MAX = 64;
/** A database that was opened and never changed is closed after this time without a request, in milliseconds. */
const UNUSED_MS = 1_000;

/** Opens the databases in a data directory. Without one they use a temporary folder that is removed at exit. */
export function openMemberDatabases(dataDir: string | null, log: Log): MemberDatabases {
  if (dataDir !== null) return new MemberDatabases(join(dataDir, 'group', 'sql'), false, log, REAL_SYSTEM);
  const folder = mkdtempSync(join(tmpdir(), 'barista-sql-'));
  // Windows refuses to delete the files of a database whose process is still running.
  process.once('exit', () => removeLeftover(folder));
  return new MemberDatabases(join(folder, 'sql'), true, log, REAL_SYSTEM);
}

/** The SQL databases of a member, each in a folder of its own. */
export class MemberDatabases implements GroupDatabases {
  readonly #folder: string;
  readonly #isTemporary: boolean;
  readonly #log: Log;
  readonly #system: DatabaseSystem;
  readonly #databases = new Map<string, MemberDatabase>();
  readonly #clientNames = new ClientNames((client) => this.#host?.sql.ownerOf(client));
  readonly #sessionNames = new ClientNames(() => undefined);
  readonly #absent: AbsentDatabases;
  #folders: DatabaseFolders;
  #isClosed = false;
  #host: DatabaseHost | null = null;
  #epoch: number | null = null;
  /** By name, the index of each database's last change in the snapshot. */
  #expected: ReadonlyMap<string, number> = new Map();
  /** Entries that were applied before `serve`. */
  #early: { readonly index: number; readonly epoch: number; readonly commit: SqlCommit }[] = [];

  /** `isTemporary`: the member's log is in memory, so each new member starts without databases. */
  constructor(folder: string, isTemporary: boolean, log: Log, system: DatabaseSystem) {
    this.#folder = folder;
    this.#folders = new DatabaseFolders(folder, log);
    this.#absent = new AbsentDatabases(folder, system);
    this.#isTemporary = isTemporary;
    this.#log = log;
    this.#system = system;
  }

  restore(databases: ReadonlyMap<string, number>, index: number): void {
    this.#expected = databases;
    const host = this.#host;
    if (host === null) return;
    for (const database of this.#databases.values()) database.skip();
    // Databases missing from the snapshot were dropped by compacted entries, or are recreated by later ones.
    for (const name of this.#folders.names) {
      if (!databases.has(name) && index > this.#folders.after(name)) this.#end(name, index, false);
    }
    for (const [name, last] of databases) this.#expect(name, last, host);
  }

  serve(host: DatabaseHost): void {
    // A restarted member replays its log.
    for (const database of this.#databases.values()) database.close(() => undefined);
    this.#databases.clear();
    // After a rescue, the snapshot relies on the files.
    if (this.#isTemporary && this.#expected.size === 0) rmSync(this.#folder, { recursive: true, force: true });
    this.#folders = new DatabaseFolders(this.#folder, this.#log);
    this.#isClosed = false;
    this.#epoch = null;
    this.#host = host;
    for (const [name, index] of this.#expected) this.#expect(name, index, host);
    for (const { index, epoch, commit } of this.#early.splice(0)) this.apply(index, epoch, commit);
  }

  get copying(): readonly string[] {
    return [...this.#databases].filter(([, { isCopying }]) => isCopying).map(([name]) => name);
  }

  get unflushed(): readonly string[] {
    return [...this.#databases].filter(([, { hasWaitingFlush }]) => hasWaitingFlush).map(([name]) => name);
  }

  get symptoms(): readonly Symptom[] {
    return [...this.#databases.values()].flatMap(({ symptoms }) => symptoms);
  }

  get unserved(): number {
    return [...this.#databases.values()].filter(({ isUnserved }) => isUnserved).length;
  }

  apply(index: number, epoch: number, commit: SqlCommit): void {
    const { database: name, isDrop } = commit;
    if (this.#host === null) this.#early.push({ index, epoch, commit });
    else if (index <= this.#folders.after(name)) return;
    else if (isDrop === true) {
      this.#log.info({ database: name, index }, `database ${name} was dropped`);
      this.#end(name, index, true);
    } else if (commit.changes.length > 0 || commit.outcomes.length === 0 || this.#databases.has(name)) {
      // An entry that only caches results opens no database.
      this.#open(name, this.#host).apply(index, epoch, commit);
    }
  }

  lead(epoch: number | null): void {
    this.#epoch = epoch;
    for (const database of this.#databases.values()) database.lead(epoch);
  }

  flush(index: number, epoch: number, done: () => void): void {
    this.#each(
      (database, flushed) => database.flush(index, epoch, flushed),
      () => {
        for (const name of this.#folders.names) {
          if (!this.#databases.has(name) && this.#folders.after(name) <= index) this.#folders.forget(name);
        }
        done();
      },
    );
  }

  sql(request: SqlRequest, done: Done<SqlReply>): void {
    const host = this.#host;
    if (host === null) return done(fail(notStarted()));
    const name = request.database;
    const wrong = databaseNameError(name);
    if (wrong !== null) return done(fail(wrong));
    // Resolved late, because the database may be dropped and recreated while the request waits.
    const database = (): MemberDatabase => this.#open(name, host);
    if (request.kind === 'digest') {
      const digest: Done<void> = (reached) => (reached.ok ? database().digest(request, done) : done(reached));
      return host.waitForApplied(request.after, digest, request.budgetMs);
    }
    const isRead = request.kind === 'read' || (request.kind === 'release' && request.transaction === 0);
    if (!isRead) return host.atLeader(request, (asked, here) => this.#write(this.#asWrite(asked), host, here), done);
    if (request.at === 'leader') return host.atLeader(request, (asked, here) => this.#read(asked, host, here), done);
    if (this.#answerChunk(request, done)) return;
    const read = (asked: SqlRequest, here: Done<SqlReply>): Done<unknown> => {
      return (outcome) => (outcome.ok ? this.#read(asked, host, here) : here(outcome));
    };
    const current: SqlHandler = (asked, here) => host.confirm(asked.budgetMs, read(asked, here));
    if (request.at === 'here') host.waitForApplied(request.after, read(request, done), request.budgetMs);
    else if (!this.#exists(name, host) || database().isComplete) current(request, done);
    else host.atLeader(request, current, done);
  }

  #read(request: SqlRequest, host: DatabaseHost, done: Done<SqlReply>): void {
    if (this.#answerChunk(request, done)) return;
    const read = asRead(request);
    if (this.#exists(read.database, host)) this.#open(read.database, host).read(read, done);
    else this.#absent.read(read, host, done);
  }

  /** Replaces the IDs of a request for the leader by aliases, if they belong to another user. */
  #asWrite(request: SqlRequest): SqlRequest {
    const { user, session } = request;
    if (user === undefined) return request;
    const named = { ...request, client: this.#clientNames.claim(request.client, user) };
    if (session === undefined) return named;
    return { ...named, session: { ...session, id: this.#sessionNames.claim(session.id, user) } };
  }

  #answerChunk(request: SqlRequest, done: Done<SqlReply>): boolean {
    // A release does not say whether its result is that of a read.
    if (request.kind === 'release' && request.user !== undefined)
      this.#chunkOf(this.#asWrite(request), () => undefined);
    return this.#chunkOf(asRead(request), done);
  }

  #chunkOf(request: SqlRequest, done: Done<SqlReply>): boolean {
    const database = this.#absent.has(request) ? undefined : this.#databases.get(request.database);
    return (database ?? this.#absent).answerChunk(request, done);
  }

  /** Executes a request as the leader. */
  #write(request: SqlRequest, host: DatabaseHost, done: Done<SqlReply>): void {
    const { database: name, kind, client, clientTime, budgetMs } = request;
    if (!this.#databases.has(name) && !this.#exists(name, host)) {
      const isNew = host.sql.answerTo(client, clientTime) === undefined;
      const refusal = isNew ? refusalIfForgotten(request, host) : null;
      if (refusal !== null) return done(refusal);
      if (isNew && (kind === 'drop' || kind === 'check')) {
        return host.confirm(budgetMs, (index) =>
          done(index.ok ? succeed({ index: index.value, answer: NO_ANSWER }) : index),
        );
      }
      if (isNew && !this.#makeRoom(host)) {
        // A deposed leader may have missed a drop, and the client does not retry a final refusal.
        return host.confirm(budgetMs, (index) => done(index.ok ? fail(noRoom(name, host)) : index));
      }
    }
    this.#open(name, host).write(request, done);
  }

  copySql(request: SqlCopyRequest, done: Done<SqlCopyChunk>): void {
    const database = this.#databases.get(request.database);
    if (database !== undefined) return database.copy(request, done);
    const message = `this member has no database ${JSON.stringify(request.database)}`;
    done(fail(new BaristaError('ERR_INVALID_KEY', message)));
  }

  sqlDatabases({ prefix, budgetMs }: SqlDatabasesRequest, done: Done<readonly SqlDatabaseState[]>): void {
    const host = this.#host;
    if (host === null) return done(fail(notStarted()));
    host.confirm(budgetMs, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const names = [...host.sql.databases().keys()].filter((name) => name.startsWith(prefix)).sort();
      const stateOf = (name: string): SqlDatabaseState => {
        const { bytes, lockedBy } = this.#open(name, host);
        return { name, bytes, lockedBy };
      };
      done(succeed(names.map(stateOf)));
    });
  }

  close(done: () => void): void {
    this.#isClosed = true;
    this.#absent.close();
    this.#each((database, closed) => database.close(closed), done);
  }

  /** Runs `work` on every database, and calls `done` after the last has finished. */
  #each(work: (database: MemberDatabase, done: () => void) => void, done: () => void): void {
    let left = this.#databases.size;
    if (left === 0) return done();
    for (const database of this.#databases.values()) {
      work(database, () => {
        left -= 1;
        if (left === 0) done();
      });
    }
  }

  /** False for a name that no commit has changed since its last drop. */
  #exists(name: string, host: DatabaseHost): boolean {
    return host.sql.databases().has(name) || this.#folders.hasData(name);
  }

  /** Returns false if no other database may be opened. */
  #makeRoom(host: DatabaseHost): boolean {
    for (const [name, database] of this.#databases) {
      if (this.#databases.size < DATABASES_MAX) break;
      if (!this.#exists(name, host) && database.isUnused(0)) this.#discard(name, database);
    }
    return this.#databases.size < DATABASES_MAX;
  }

  /** Closes a database that was opened for a change which never committed, once it is unused. */
  #discardWhenUnused(name: string, database: MemberDatabase, host: DatabaseHost): void {
    if (this.#isClosed || this.#databases.get(name) !== database || this.#exists(name, host)) return;
    if (database.isUnused(UNUSED_MS)) this.#discard(name, database);
    else this.#system.timers.after(UNUSED_MS / 2, () => this.#discardWhenUnused(name, database, host));
  }

  #discard(name: string, database: MemberDatabase): void {
    const folders = this.#folders;
    this.#databases.delete(name);
    database.close(() => {
      // The name may be in use again by now.
      if (folders === this.#folders && !this.#databases.has(name) && !folders.hasData(name)) folders.discardBlank(name);
    });
  }

  /** Records that a database's last change has been compacted out of the log. */
  #expect(name: string, index: number, host: DatabaseHost): void {
    if (index > this.#folders.after(name)) this.#open(name, host).expect(index);
  }

  /** Retires a database at `index`: the entry that drops it, or the end of a snapshot without it. */
  #end(name: string, index: number, isDrop: boolean): void {
    const database = this.#databases.get(name);
    this.#databases.delete(name);
    const remove = this.#folders.endAt(name, index, isDrop);
    if (database === undefined) return remove();
    database.lead(null);
    database.close(remove);
  }

  #open(name: string, host: DatabaseHost): MemberDatabase {
    const known = this.#databases.get(name);
    if (known !== undefined) return known;
    const folders = this.#folders;
    const path = folders.fileOf(name);
    folders.setAsideUnknown(name);
    const setAside = (why: string): void => folders.setAsideFile(name, why);
    // An index before the last drop refers to an earlier database of this name.
    const last = this.#expected.get(name) ?? 0;
    const expected = last <= this.#folders.after(name) ? 0 : last;
    const database = new MemberDatabase({ name, path, host, log: this.#log, system: this.#system, expected, setAside });
    this.#databases.set(name, database);
    database.lead(this.#epoch);
    this.#discardWhenUnused(name, database, host);
    return database;
  }
}

/** The refusal of a new database. It is final only if committed databases take all the room. */
function noRoom(name: string, host: DatabaseHost): BaristaError {
  const committed = host.sql.databases();
  if (committed.size < DATABASES_MAX || committed.has(name)) {
    const message = `${DATABASES_MAX} databases are open, including some that have no committed write yet`;
    return new BaristaError('ERR_OVERLOADED', message);
  }
  const advice = 'Nothing was changed. Drop a database that is no longer needed, or use another group.';
  const message = `the group has reached its limit of ${DATABASES_MAX} databases`;
  return new BaristaError('ERR_OVERLOADED', message, { advice, reason: 'limit-reached' });
}

function notStarted(): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the member is still starting');
}

/** A read may be executed twice, so that of a user always gets a name of its own. No client ID has a control character. */
function asRead(request: SqlRequest): SqlRequest {
  return request.user === undefined ? request : { ...request, client: `${request.client}\0${request.user}` };
}
