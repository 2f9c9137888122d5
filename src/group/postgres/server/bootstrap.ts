import { appendFileSync, chmodSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { DataStatus } from '../failover/ports.js';
import { DEFAULT_SETTINGS, PINNED_FILE } from './configuration.js';
import { OWN_ROLE } from './control-connection.js';
import { type DataDirectory, STAGED } from './data-directory.js';
import { serverOn } from './postmaster.js';
import { NO_SYNC } from './rebuild.js';
import type { Workspace } from './workspace.js';

/* The two ways in which a group gets its database: initdb, and the adoption of an existing one. */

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
 * Prepares the database in the data directory to run as a standby of the group: completes its recovery, which may be a
 * point-in-time recovery, and creates Barista's role. `prepare` writes the configuration, and returns the settings that name it.
 */
export async function adoptDatabase(
  workspace: Workspace,
  prepare: () => Readonly<Record<string, string>>,
  log: Log,
): Promise<void> {
  const { data, installation } = workspace;
  const refuse = (message: string): BaristaError =>
    new BaristaError('ERR_START', message, { advice: 'The adoption is tried again.' });
  if (!existsSync(join(data, 'global', 'pg_control'))) throw refuse(`there is no database to adopt in ${data}`);
  const version = Number.parseInt(readFileSync(join(data, 'PG_VERSION'), 'utf8'), 10);
  if (version !== installation.version) {
    throw refuse(
      `${data} is from PostgreSQL ${version}, but the binaries are version ${installation.version}: start the replica with --postgres-bin`,
    );
  }
  const pid = await serverOn(data);
  if (pid !== null) throw refuse(`process ${pid} still runs on ${data}: stop it`);
  const isOwn = existsSync(join(data, PINNED_FILE));
  workspace.chownAll(data);
  for (const folder of tablespaceFolders(data, version)) {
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

/**
 * Clients of the proxy count as `local`. A rule that was meant for the users of one machine must not admit the whole
 * network without a password, unless the database trusted every client before.
 */
function protectAccess(workspace: Workspace, log: Log): void {
  const path = join(workspace.data, 'pg_hba.conf');
  const text = existsSync(path) ? readFileSync(path, 'latin1') : '';
  const rules = text.split('\n').filter((line) => /^\s*[^\s#]/.test(line));
  if (rules.length > 0 && rules.every((rule) => /\strust\s*(?:#|$)/.test(rule))) return;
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
