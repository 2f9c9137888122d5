import {
  appendFileSync,
  chmodSync,
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { DataStatus, Server } from '../failover/ports.js';
import { trustsEveryRule } from './access-rules.js';
import { DEFAULT_SETTINGS, PINNED_FILE } from './configuration.js';
import { OWN_ROLE } from './control-connection.js';
import { clusterState } from './control-file.js';
import { type DataDirectory, STAGED } from './data-directory.js';
import type { LinkedFiles } from './linked-files.js';
import { serverOn } from './postmaster.js';
import { NO_SYNC } from './rebuild.js';
import { hasUnloggedData } from './unlogged.js';
import type { Workspace } from './workspace.js';

/* The two ways in which a group gets its database: initdb, and the adoption of an existing one. */

/** The offset of the database's OID in the state file of a replication slot, after a header and the slot's name. */
const SLOT_DATABASE = 80;

/** Creates an empty database. Data that is already there is set aside. */
export async function createDatabase(
  workspace: Workspace,
  directory: DataDirectory,
  dataStatus: DataStatus,
): Promise<void> {
  const staged = join(workspace.folder, STAGED);
  const initdb = async (locale: string): Promise<void> => {
    await directory.clearStaged([]);
    const how = ['-U', OWN_ROLE, '--auth=trust', '-E', 'UTF8', '--data-checksums', `--locale=${locale}`, ...NO_SYNC];
    await workspace.tool('initdb', ['-D', `${workspace.childPath}/${STAGED}`, ...how]);
  };
  // These locales sort alike on every machine, whatever its libraries are.
  await initdb('C.UTF-8').catch(() => initdb('C'));
  const role = 'create role postgres superuser createdb createrole replication bypassrls login';
  await runSingleUser(workspace, STAGED, { fsync: 'off', exit_on_error: 'on' }, [role]);
  // Members of earlier versions, which copy this file, read the pinned settings through it.
  appendFileSync(
    join(staged, 'postgresql.conf'),
    `\n${DEFAULT_SETTINGS}\n# Written by Barista.\ninclude '${PINNED_FILE}'\n`,
  );
  workspace.write(join(staged, PINNED_FILE), '', false);
  await workspace.sync();
  await directory.swap(dataStatus, [], true);
}

/**
 * Returns why the data directory cannot be adopted as it is; null if it can. It changes no data. `running` is the role of
 * the server that Barista runs on it, if any.
 */
export async function obstacleToAdoption(workspace: Workspace, running: Server['role']): Promise<string | null> {
  const { data } = workspace;
  if (!existsSync(join(data, 'global', 'pg_control'))) return `there is no database to adopt in ${data}`;
  const mismatch = await workspace.useVersion();
  if (mismatch !== null) return mismatch;
  const pid = running === null ? await serverOn(data) : null;
  if (pid !== null) return `process ${pid} still runs on ${data}: stop it`;
  const slot = logicalSlotIn(data);
  if (slot !== undefined)
    return `${data} has the logical replication slot ${slot}, which Barista does not support: drop it with pg_drop_replication_slot`;
  // An adopted database becomes a standby first. After a crash, PostgreSQL would reset these tables in any case.
  if ((running === 'primary' || clusterState(data) === 'shut down') && hasUnloggedData(data)) {
    return (
      `${data} has unlogged tables or sequences, which the adoption would reset: in each database, make those of ` +
      `"select oid::regclass from pg_class where relpersistence = 'u' and relkind in ('r', 'S')" permanent with ` +
      'alter table NAME set logged, or empty them with truncate NAME restart identity'
    );
  }
  return null;
}

/**
 * Prepares the database in the data directory to run as a standby of the group: completes its recovery, which may be a
 * point-in-time recovery, and creates Barista's role. `prepare` writes the configuration, and returns the settings that name it.
 */
export async function adoptDatabase(
  workspace: Workspace,
  linkedFiles: LinkedFiles,
  prepare: () => Readonly<Record<string, string>>,
  log: Log,
): Promise<void> {
  const { data } = workspace;
  const refuse = (message: string): BaristaError =>
    new BaristaError('ERR_START', message, { advice: 'The adoption is tried again.' });
  const obstacle = await obstacleToAdoption(workspace, null);
  if (obstacle !== null) throw refuse(obstacle);
  linkedFiles.restore();
  // Whoever has run the database until now, the operator has chosen it.
  rmSync(join(data, 'postmaster.opts'), { force: true });
  const isOwn = existsSync(join(data, PINNED_FILE));
  workspace.chownAll(data);
  for (const folder of tablespaceFolders(data, workspace.installation.version)) {
    workspace.chown(dirname(folder));
    workspace.chownAll(folder);
  }
  chmodSync(data, 0o700);
  if (isOwn && existsSync(join(data, 'standby.signal')) && !existsSync(join(data, 'recovery.signal'))) return;
  if (!isOwn) protectAccess(workspace, log);
  for (const name of ['standby.signal', 'postmaster.pid']) rmSync(join(data, name), { force: true });
  const settings = {
    ...prepare(),
    wal_level: 'replica',
    hot_standby: 'off',
    recovery_target_action: 'promote',
    default_transaction_read_only: 'off',
  };
  const output = await runSingleUser(workspace, 'data', settings, [
    'create database postgres',
    `create role ${OWN_ROLE} superuser login replication`,
    `select 'usable' || 'role' from pg_catalog.pg_roles where rolname = '${OWN_ROLE}' and rolsuper and rolcanlogin`,
  ]);
  if (!output.includes('usablerole'))
    throw refuse(`the database has a role "${OWN_ROLE}", which Barista needs for itself: rename it`);
}

/** A server whose `wal_level` is `replica` does not start with such a slot. Only a logical slot belongs to a database. */
function logicalSlotIn(data: string): string | undefined {
  const folder = join(data, 'pg_replslot');
  return (existsSync(folder) ? readdirSync(folder) : []).find((name) => {
    const path = join(folder, name, 'state');
    return (
      existsSync(path) &&
      readFileSync(path)
        .subarray(SLOT_DATABASE, SLOT_DATABASE + 4)
        .some(Boolean)
    );
  });
}

/**
 * Clients of the proxy count as `local`. A rule that was meant for the users of one machine must not admit the whole
 * network without a password, unless the database trusted every client before.
 */
function protectAccess(workspace: Workspace, log: Log): void {
  const path = join(workspace.data, 'pg_hba.conf');
  const text = existsSync(path) ? readFileSync(path, 'latin1') : '';
  if (trustsEveryRule(text)) return;
  // The link's target may still serve the original installation, so it is not changed.
  if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true)
    log.warn({ path }, `${path} is now a copy: changes to ${readlinkSync(path)} no longer apply`);
  // The method md5 also accepts SCRAM passwords.
  workspace.write(
    path,
    `# Added by Barista: clients of its port count as local.\nlocal all,replication all md5\n\n${text}`,
  );
  log.warn({ path }, `clients of the adopted database need a password: ${path} has the rule`);
}

/** Executes statements in single-user mode. A statement that fails does not stop the others, unless `exit_on_error` is set. */
function runSingleUser(
  workspace: Workspace,
  folder: string,
  settings: Readonly<Record<string, string>>,
  statements: readonly string[],
): Promise<string> {
  const words = Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
  return workspace.tool('postgres', ['--single', '-D', `${workspace.childPath}/${folder}`, ...words, 'template1'], {
    feed: async (input) => void input.write(`${statements.join('\n')}\n`),
  });
}

/** The folders of this version of PostgreSQL in the tablespaces. Those that `barista restore` wrote belong to its user. */
function tablespaceFolders(data: string, version: number): readonly string[] {
  const namesIn = (folder: string): readonly string[] => (existsSync(folder) ? readdirSync(folder) : []);
  return namesIn(join(data, 'pg_tblspc')).flatMap((oid) => {
    const location = join(data, 'pg_tblspc', oid);
    return namesIn(location)
      .filter((name) => name.startsWith(`PG_${version}_`))
      .map((name) => join(location, name));
  });
}
