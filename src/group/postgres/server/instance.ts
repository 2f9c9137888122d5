import { type FSWatcher, watch } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import { RETRIED_MS } from '../../host/symptoms.js';
import { AccessReview } from './access-review.js';
import { ARCHIVE_QUERY, type WalArchiver } from './archiver.js';
import { type Configuration, type Pinned, USER_FILES } from './configuration.js';
import {
  ACTIVITY,
  CANNOT_CONNECT_NOW,
  type ControlConfig,
  ControlConnection,
  DATABASES,
  LOCKED,
  OWN_ROLE,
  OWN_SLOT,
  QueryError,
  type Row,
  sessionOptions,
  unlessLocked,
} from './control-connection.js';
import type { LinkedFiles } from './linked-files.js';
import type { Postmaster } from './postmaster.js';
import type { Workspace } from './workspace.js';

/** The most milliseconds for a promotion or another long statement. */
export const LONG_MS = 600_000;

/** The milliseconds between two health checks. `drop database` waits 5 seconds for Barista's session to leave. */
const HEALTH_MS = 2_000;
/** The most milliseconds that a primary may take to start, including its recovery. */
const START_MS = 600_000;
/** The milliseconds for which a query waits for a lock. A longer wait would delay the responses that the primary holds. */
const LOCK_MS = 100;
/** An unused replication slot is reported once it retains this many bytes of WAL. */
const SLOT_BYTES_MAX = 2 ** 30;

/** The errors of a connection to a server that has not opened yet. */
const NOT_OPEN = [CANNOT_CONNECT_NOW, 'ENOENT', 'ECONNREFUSED'];

const HEALTH = `select array(select name from pg_settings where pending_restart order by name),
  (select min(slot_name::text) from pg_replication_slots where not active and slot_name <> '${OWN_SLOT}' and
    case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - restart_lsn > ${SLOT_BYTES_MAX}),
  exists (select from pg_stat_database where checksum_last_failure > clock_timestamp() - interval '${RETRIED_MS} ms')`;

/**
 * Returns the database of the session, and the one that it should use. A statement that drops, renames or copies a
 * database locks it, and then waits for all sessions in it to end. The owner of a database controls its settings, so
 * only those of superusers qualify.
 */
const BEST_DATABASE = `select current_database()::text, (select datname::text
  from pg_database d join pg_roles r on r.oid = datdba, array_position('{${DATABASES.join()}}'::name[], datname) rank
  where datallowconn and datconnlimit <> -2 and (rolsuper or rank is not null) and d.oid not in (select objid from pg_locks
    where classid = 'pg_database'::regclass and mode in ('ShareLock', 'AccessExclusiveLock'))
  order by rank, d.oid limit 1)`;

/**
 * A restore of `pg_dumpall --clean` drops every role that it can. A privilege on `template0`, which no dump covers,
 * protects Barista's role in an adopted database. In any other, the role owns `template0`.
 */
const IS_ROLE_DROPPABLE = `select datdba <> '${OWN_ROLE}'::regrole from pg_database where datname = 'template0'`;
const PROTECT_ROLE = `grant connect on database template0 to ${OWN_ROLE}`;

export interface InstanceParts {
  readonly workspace: Workspace;
  readonly configuration: Configuration;
  readonly linkedFiles: LinkedFiles;
  readonly archiver: WalArchiver;
  readonly hasDirectClients: boolean;
  readonly log: Log;
}

/** One run of the server, from its start to its exit: its process, its pinned configuration, and Barista's connection to it. */
export class Instance {
  role: 'primary' | 'standby';
  /** True once the server has accepted a connection. */
  hasOpened = false;
  hasExited = false;
  /** True once Barista has asked the standby to end its recovery. */
  isPromoting = false;
  /** True if Barista's role lacks an attribute that it cannot grant itself. */
  isRoleDamaged = false;
  /** The settings whose value in the files differs from the running one, and that a reload cannot change. */
  pendingRestart: readonly string[] = [];
  /** An unused replication slot that retains much WAL; null if there is none. */
  staleSlot: string | null = null;
  /** True if the server has recently read a page whose checksum is wrong. */
  hasReadDamage = false;
  /** The password of Barista's role at a primary, as PostgreSQL stores it; null if it needs none. */
  verifier: string | null = null;
  readonly postmaster: Postmaster;
  readonly archiver: WalArchiver;
  readonly #linkedFiles: LinkedFiles;
  /** The configuration of a connection to the server. */
  readonly address: ControlConfig;
  readonly #connection: ControlConnection;
  readonly #configuration: Configuration;
  readonly #review: AccessReview;
  readonly #watcher: FSWatcher | null;
  #pinned: Pinned;
  #checkedAt = 0;
  #isRoleProtected = false;

  constructor(
    role: Instance['role'],
    postmaster: Postmaster,
    port: number,
    pinned: Pinned,
    { workspace, configuration, linkedFiles, archiver, hasDirectClients, log }: InstanceParts,
  ) {
    this.archiver = archiver;
    this.#linkedFiles = linkedFiles;
    this.role = role;
    this.postmaster = postmaster;
    const options = sessionOptions(workspace.installation.version);
    this.address = { host: workspace.sockets, port, options, isLoginLocked: () => postmaster.isLoginLocked() };
    this.#connection = new ControlConnection({ ...this.address, options: `${options} -c lock_timeout=${LOCK_MS}` });
    this.#configuration = configuration;
    this.#pinned = pinned;
    const apply = (hostRules: readonly string[]): void => this.pin({ hostRules });
    this.#review = new AccessReview({
      address: this.address,
      configuration,
      data: workspace.data,
      hasDirectClients,
      log,
      apply,
    });
    this.#watcher = this.#watch(workspace.data);
    void postmaster.exited.then(() => {
      this.hasExited = true;
      this.#watcher?.close();
      this.#review.close();
      this.#connection.close();
    });
  }

  get pinned(): Pinned {
    return this.#pinned;
  }

  /** Changes the pinned configuration, and repairs it if a user has changed the files. */
  pin(change: Partial<Pinned> = {}): void {
    this.#pinned = { ...this.#pinned, ...change };
    if (!this.hasExited && this.#configuration.pin(this.#pinned)) this.postmaster.reload();
  }

  /** The findings about the user's access rules. */
  get access(): Readonly<Pick<AccessReview, 'problem' | 'loophole' | 'summary'>> {
    return this.#review;
  }

  /** Call it after each reload. A server that has not opened is reviewed when it opens. */
  reviewAccess(): void {
    if (this.hasOpened) this.#review.request();
  }

  row(sql: string, limitMs?: number): Promise<Row> {
    return this.#connection.row(sql, limitMs);
  }

  /** Resolves to null while the server does not accept connections yet. Also checks the server's health now and then. */
  async rowIfOpen(sql: string): Promise<Row | null> {
    try {
      const row = await this.row(sql);
      if (!this.hasOpened) this.#review.request();
      this.hasOpened = true;
      await unlessLocked(this.#repeatEarlyReload());
      if (performance.now() < this.#checkedAt + HEALTH_MS) return row;
      this.#checkedAt = performance.now();
      await this.postmaster.probe();
      await unlessLocked(this.#checkHealth());
      await unlessLocked(this.#leaveLockedDatabase());
      await this.#linkedFiles.refresh();
      return row;
    } catch (thrown) {
      if (thrown instanceof QueryError && (this.hasExited || NOT_OPEN.includes(thrown.state))) return null;
      throw thrown;
    }
  }

  async #checkHealth(): Promise<void> {
    const [pending, slot, hasReadDamage] = await this.row(HEALTH);
    this.pendingRestart = pending as readonly string[];
    this.staleSlot = slot as string | null;
    this.hasReadDamage = hasReadDamage === true;

    const [isSuperuser] = await this.row('select rolsuper from pg_roles where rolname = current_user');
    // A role that was altered is reported on its own, and its connection must stay open for the repair.
    if (isSuperuser !== true) return;
    if (this.archiver.observe(await this.row(ARCHIVE_QUERY))) this.postmaster.reload();
    if (this.role !== 'primary' || this.#pinned.isReadOnly) return;
    if (!this.#isRoleProtected && (await this.row(IS_ROLE_DROPPABLE))[0] === true) await this.row(PROTECT_ROLE);
    this.#isRoleProtected = true;
    if (this.verifier === null) return;
    // A restored dump brings the password of an earlier epoch. The row stays locked until its transaction ends.
    const [isChanged] = await this.row(
      `select true from pg_authid where rolname = current_user and rolpassword is distinct from '${this.verifier}' for update skip locked`,
    );
    if (isChanged === true) await this.row(`alter role ${OWN_ROLE} password '${this.verifier}'`);
  }

  async #leaveLockedDatabase(): Promise<void> {
    const [current, best] = (await this.row(BEST_DATABASE)) as readonly [string, string | null];
    this.address.database = best ?? current;
    if (best !== current) this.#connection.moveTo(best ?? current);
  }

  /** A user who has saved access rules may have reloaded before they were copied into the file that the server reads. */
  async #repeatEarlyReload(): Promise<void> {
    const savedAt = this.#configuration.rulesSavedAt;
    if (savedAt === null) return;
    const [loadedAt] = await this.row('select extract(epoch from pg_conf_load_time())::float8 * 1000');
    if (Number(loadedAt) < savedAt || this.#configuration.rulesSavedAt !== savedAt) return;
    this.#configuration.rulesSavedAt = null;
    this.postmaster.reload();
  }

  /** Restores the attributes of Barista's role through its open connection, before the next login needs them. */
  async checkRole(): Promise<void> {
    const [isIntact] = await this.row(
      `select rolsuper and rolcanlogin and rolreplication from pg_roles where rolname = '${OWN_ROLE}'`,
    );
    try {
      if (isIntact !== true) await this.row(`alter role ${OWN_ROLE} superuser login replication`);
      this.isRoleDamaged = false;
    } catch (thrown) {
      if (!(thrown instanceof QueryError) || thrown.state === LOCKED) throw thrown;
      this.isRoleDamaged = true;
    }
  }

  async untilOpen(): Promise<void> {
    for (const until = performance.now() + START_MS; (await this.rowIfOpen('select')) === null; await pause(20)) {
      if (this.hasExited || performance.now() > until) {
        throw new BaristaError('ERR_START', 'PostgreSQL did not start', { advice: 'Its log has the cause.' });
      }
    }
  }

  /** Ends the sessions of clients: all, or those of the TCP port. */
  async endSessions(which: 'all' | 'direct'): Promise<void> {
    const filter = which === 'direct' ? 'client_addr is not null' : 'pid <> pg_backend_pid()';
    await this.row(
      `select count(pg_terminate_backend(pid)) from ${ACTIVITY} where backend_type = 'client backend' and ${filter}`,
    );
  }

  /** Repairs an `alter system` of a pinned setting before its client can reload. Without a watch the next check does. */
  #watch(data: string): FSWatcher | null {
    const repair = (_: unknown, name: string | null): void => {
      try {
        if (name === null || USER_FILES.includes(name)) this.pin();
      } catch {
        // The next check fails in the same way, and reports it.
      }
    };
    try {
      return watch(data, { persistent: false }, repair).on('error', () => undefined);
    } catch {
      return null;
    }
  }
}

export async function systemOf(instance: Instance): Promise<string> {
  return `${(await instance.row('select system_identifier::text from pg_control_system()'))[0]}`;
}
