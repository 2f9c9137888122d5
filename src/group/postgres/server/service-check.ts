import { constants, existsSync } from 'node:fs';
import { access, open, readdir, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { messageOf } from '../../../base/errors.js';
import { systemCodeOf } from '../../../base/file-error.js';
import type { Log } from '../../../base/log.js';
import type { ServerFault } from '../failover/ports.js';
import {
  CANNOT_CONNECT_NOW,
  CLOSED_DATABASE,
  ControlConnection,
  LOCKED,
  NO_DATABASE,
  OWN_ROLE,
  QueryError,
  sessionOptions,
} from './control-connection.js';
import type { Instance } from './instance.js';
import { RELAY_PORT, type Workspace } from './workspace.js';

/** The milliseconds between two checks. */
const CHECK_MS = 2_000;
/** A server that cannot create its next WAL segment crashes. This is the default size of one. */
const FREE_BYTES_MIN = 16 * 2 ** 20;
/** The size of the trial write: one page. */
const TRIAL_BYTES = 8_192;
/** One failed login proves nothing: a user may have terminated its session. */
const FAILED_LOGINS_MAX = 2;

/** The errors of a disk that accepts no writes. Node.js has no name for EDQUOT. */
const UNWRITABLE = /^(?:ENOSPC|EDQUOT|EROFS|EIO|EFBIG|EACCES|UNKNOWN|Unknown system error)/;
/** The errors of a login that a restart repairs: the socket is gone, or a shutdown by hand waits for Barista's session. */
const NOT_LISTENING = ['ENOENT', 'ECONNREFUSED', CANNOT_CONNECT_NOW];
/** The errors that come from load, which would move to the next primary: no free connection, memory, backlog or descriptor. */
const OVERLOADED = ['53300', '53200', 'EAGAIN', 'EMFILE'];
/** The errors that concern only Barista's role or database. */
const OWN_LOGIN = ['28000', '42501', CLOSED_DATABASE, NO_DATABASE];
/** The errors that other sessions cause: a lock, a timeout behind one, a deadlock, a recovery conflict, or a termination. */
const INTERRUPTED = [LOCKED, '57014', '40P01', '40001', '57P01'];
/** Tells whether the libraries of a login come from the settings of Barista's role or database, and not from the server's. */
const HAS_OWN_LIBRARIES = `select exists (select from pg_db_role_setting, unnest(setconfig) setting
  where setting ~ '^(session|local)_preload_libraries=' and (setrole <> 0 or setdatabase <> 0)
    and setrole in (0, '${OWN_ROLE}'::regrole::oid)
    and setdatabase in (0, (select oid from pg_database where datname = current_database())))`;

/** Checks periodically what a client needs from the server: space for a commit, and a new connection. */
export class ServiceCheck {
  readonly #workspace: Workspace;
  readonly #running: () => Instance | null;
  readonly #log: Log;
  #space: ServerFault | null = null;
  /** The consecutive failed logins at one run of the server; null after one that succeeded. */
  #logins: { readonly instance: Instance; readonly count: number; readonly fault: ServerFault } | null = null;
  #wasSlow = false;
  #isClosed = false;

  constructor(workspace: Workspace, running: () => Instance | null, log: Log) {
    this.#workspace = workspace;
    this.#running = running;
    this.#log = log;
  }

  get fault(): ServerFault | null {
    const logins = this.#logins;
    const isRefusing = logins?.instance === this.#running() && logins.count >= FAILED_LOGINS_MAX;
    return this.#space ?? (isRefusing ? logins.fault : null);
  }

  /** Resolves after `close`. */
  async run(): Promise<void> {
    while (!this.#isClosed) {
      const before = this.fault;
      this.#space = await spaceFault(this.#workspace);
      await this.#checkLogin();
      const { fault } = this;
      if (fault !== null && fault.kind !== before?.kind) this.#log.warn({}, fault.message);
      await pause(CHECK_MS, undefined, { ref: false });
    }
  }

  close(): void {
    this.#isClosed = true;
  }

  async #checkLogin(): Promise<void> {
    const instance = this.#running();
    if (instance === null) return;
    const fault = await loginFault(this.#workspace, instance, this.#wasSlow);
    this.#wasSlow = fault === 'slow';
    const before = this.#logins?.instance === instance ? this.#logins.count : 0;
    this.#logins = fault === null || fault === 'slow' ? null : { instance, count: before + 1, fault };
  }
}

/** `mayWait`: the last login was slow, and may not have finished. */
async function loginFault(
  workspace: Workspace,
  { address, hasOpened, postmaster }: Instance,
  mayWait: boolean,
): Promise<ServerFault | 'slow' | null> {
  if (!existsSync(workspace.socketOf(RELAY_PORT)))
    return { kind: 'socket', message: `the sockets in ${workspace.sockets} were deleted: restarting PostgreSQL` };
  if (!hasOpened) return null;
  try {
    // A login that waits for a lock keeps its process, so further ones would use up the connections.
    if (mayWait && (await postmaster.isLoginLocked())) return 'slow';
    // Only the service check's session loads the libraries that can fail a client's login.
    await ControlConnection.once({ ...address, options: sessionOptions(workspace.installation.version, true) }, '');
    return null;
  } catch (thrown) {
    // A slow login is load too. A server that hangs fails Barista's other queries.
    if (!(thrown instanceof QueryError) || INTERRUPTED.includes(thrown.state)) return 'slow';
    if ([...OVERLOADED, ...OWN_LOGIN].includes(thrown.state)) return null;
    const refusal = `PostgreSQL accepts no new connections (${thrown.message})`;
    if (NOT_LISTENING.includes(thrown.state)) return { kind: 'socket', message: `${refusal}: restarting it` };
    const [isOwn] = await ControlConnection.once(address, HAS_OWN_LIBRARIES).catch(() => []);
    return isOwn === true
      ? null
      : { kind: 'login', message: `${refusal}: fix that, then run barista postgres restart` };
  }
}

/** The WAL and each tablespace may have a disk of their own. */
async function spaceFault({ folder, data }: Workspace): Promise<ServerFault | null> {
  const tablespaces = await readdir(join(data, 'pg_tblspc')).catch(() => []);
  for (const path of [folder, data, join(data, 'pg_wal'), ...tablespaces.map((oid) => join(data, 'pg_tblspc', oid))]) {
    const cause = await shortageAt(path, path === folder).catch((thrown: unknown) =>
      UNWRITABLE.test(`${systemCodeOf(thrown)}`) ? `accepts no writes (${messageOf(thrown)}): fix that` : null,
    );
    if (cause !== null) return { kind: 'space', message: `the disk of ${path} ${cause}` };
  }
  return null;
}

/** Only a write reveals a quota. None is made inside the data, where backups would see the file. */
async function shortageAt(path: string, writes: boolean): Promise<string | null> {
  const { blocks, bavail, bsize, files, ffree } = await statfs(path);
  // A file system without such a limit reports a total of 0.
  if (blocks > 0 && bavail * bsize < FREE_BYTES_MIN)
    return `is full: free at least ${FREE_BYTES_MIN / 2 ** 20} MiB, but delete nothing in PostgreSQL's data directory`;
  if (files > 0 && ffree === 0) return "has no free inodes: delete files outside PostgreSQL's data directory";
  await access(path, constants.W_OK);
  if (!writes) return null;
  const trial = join(path, 'write-test');
  await rm(trial, { force: true });
  const file = await open(trial, 'wx', 0o600);
  try {
    await rm(trial);
    await file.writeFile(new Uint8Array(TRIAL_BYTES));
    return null;
  } finally {
    await file.close();
  }
}
