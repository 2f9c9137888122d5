import { randomUUID } from 'node:crypto';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';
import { BaristaError } from '../../../base/errors.js';
import type { DataStatus } from '../failover/ports.js';
import { receiveBackup } from './base-backup.js';
import { OWN_FILES } from './configuration.js';
import { ControlConnection, OWN_ROLE, RESPONSE_MS, sessionOptions } from './control-connection.js';
import { type DataDirectory, STAGED, STAGED_INSIDE } from './data-directory.js';
import { VERSION_MIN } from './installation.js';
import { RELAY_PORT, type Workspace } from './workspace.js';

/** The most milliseconds that a rewind waits for the primary's first checkpoint. */
const CHECKPOINT_MS = 600_000;

/** The tools flush file by file, which takes many times as long as one `syncfs`. */
export const NO_SYNC: readonly string[] = process.platform === 'linux' ? ['--no-sync'] : [];

/** Replaces the data of a stopped server by the primary's. The relay to the primary must be open. */
export class Rebuild {
  readonly #workspace: Workspace;
  readonly #directory: DataDirectory;
  /** Holds this member's configuration while a rewind overwrites it. */
  readonly #stash: string;

  constructor(workspace: Workspace, directory: DataDirectory) {
    this.#workspace = workspace;
    this.#directory = directory;
    this.#stash = join(workspace.folder, 'own-configuration');
  }

  /** The configuration of a connection to the primary. */
  get primary(): pg.ClientConfig {
    const { sockets, installation } = this.#workspace;
    return { host: sockets, port: RELAY_PORT, options: sessionOptions(installation.version) };
  }

  async copy(dataStatus: DataStatus, keepsOld: boolean): Promise<void> {
    const workspace = this.#workspace;
    const staged = join(workspace.folder, STAGED);
    const wal = join(workspace.data, 'pg_wal');
    const walFolders = existsSync(wal) && lstatSync(wal).isSymbolicLink() ? [realpathSync(wal)] : [];
    await this.#useVersionOfPrimary();
    const hasTool = workspace.installation.program('pg_basebackup') !== null;
    const tablespaces = await this.#tablespaces();
    await this.#directory.clearStaged([...tablespaces, ...walFolders]);
    if (hasTool) {
      const escaped = (path: string): string => path.replaceAll('=', '\\=');
      const mappings = tablespaces.flatMap((folder) => [
        '-T',
        `${escaped(folder)}=${escaped(join(folder, STAGED_INSIDE))}`,
      ]);
      const waldir = walFolders.flatMap((folder) => ['--waldir', join(folder, STAGED_INSIDE)]);
      const source = ['-h', workspace.sockets, '-p', `${RELAY_PORT}`, '-U', OWN_ROLE, '--no-password'];
      const how = ['-X', 'stream', '-c', 'fast', '--no-manifest', ...NO_SYNC, ...mappings, ...waldir];
      await workspace.tool('pg_basebackup', ['-D', `${workspace.childPath}/${STAGED}`, ...source, ...how]);
    } else await this.#receive(staged);
    const links = readdirSync(join(staged, 'pg_tblspc'))
      .map((oid) => join('pg_tblspc', oid))
      .concat('pg_wal');
    const externals = links
      .filter((link) => lstatSync(join(staged, link)).isSymbolicLink())
      .map((link) => ({ link, folder: join(readlinkSync(join(staged, link)), '..') }));
    const versionOf = (folder: string): string => readFileSync(join(folder, 'PG_VERSION'), 'utf8');
    if (existsSync(this.#stash)) this.#copyOwnFiles(this.#stash, staged);
    else if (this.#directory.dataStatus !== null && versionOf(workspace.data) === versionOf(staged))
      this.#copyOwnFiles(workspace.data, staged);
    await workspace.sync(externals.map(({ folder }) => folder));
    await this.#directory.swap(dataStatus, externals, keepsOld);
    rmSync(this.#stash, { recursive: true, force: true });
  }

  /** Rejects if this member could not run a copy of the primary's database. */
  async #useVersionOfPrimary(): Promise<void> {
    const [version] = await ControlConnection.once(
      { ...this.primary, options: sessionOptions(VERSION_MIN) },
      "select current_setting('server_version_num')::int / 10000",
    );
    const mismatch = await this.#workspace.useVersion(Number(version), "the primary's database");
    if (mismatch !== null) throw new BaristaError('ERR_START', mismatch, { advice: 'The copy is tried again.' });
  }

  /** Resolves to the locations of the primary's tablespaces. Rejects if this member would write into the primary's own files. */
  async #tablespaces(): Promise<readonly string[]> {
    const list =
      "select array(select pg_tablespace_location(oid) from pg_tablespace where pg_tablespace_location(oid) like '/%')";
    const folders = (await ControlConnection.once(this.primary, list))[0] as readonly string[];
    for (const folder of folders) {
      const refuse = (what: string): BaristaError =>
        new BaristaError(
          'ERR_START',
          `the tablespace folder ${folder} ${what}: each member needs its own at that path`,
          { advice: 'The copy is tried again.' },
        );
      if (!existsSync(folder)) throw refuse('is missing here');
      const marker = join(folder, `barista-probe-${randomUUID()}`);
      writeFileSync(marker, '');
      try {
        const [isShared] = await ControlConnection.once(
          this.primary,
          `select (pg_stat_file(${pg.escapeLiteral(marker)}, true)).size is not null`,
        );
        if (isShared === true) throw refuse("is the primary's own");
      } finally {
        rmSync(marker, { force: true });
      }
    }
    return folders;
  }

  /** Copies the database of the primary without PostgreSQL's own tool. */
  async #receive(staged: string): Promise<void> {
    mkdirSync(staged, { mode: 0o700 });
    this.#workspace.chown(staged);
    const config = {
      ...this.primary,
      user: OWN_ROLE,
      ssl: false,
      connectionTimeoutMillis: RESPONSE_MS,
      replication: 'true',
    };
    const client = new pg.Client(config).on('error', () => undefined);
    await client.connect();
    try {
      const feed = (archive: Parameters<typeof receiveBackup>[1]): Promise<void> =>
        receiveBackup(client, archive, this.#workspace.installation.version);
      await this.#workspace.run('tar', ['-x', '-C', `${this.#workspace.childPath}/${STAGED}`], { feed });
    } finally {
      void client.end().catch(() => undefined);
    }
  }

  async rewind(timeline: number): Promise<void> {
    const workspace = this.#workspace;
    // The tool takes the primary's timeline from its last checkpoint.
    for (const until = performance.now() + CHECKPOINT_MS; ; await pause(100)) {
      const [checkpointed] = await ControlConnection.once(
        this.primary,
        'select timeline_id from pg_control_checkpoint()',
      );
      if (Number(checkpointed) >= timeline) break;
      if (performance.now() > until)
        throw new BaristaError('ERR_CONN', 'the primary has not finished its first checkpoint');
    }
    if (!existsSync(this.#stash)) {
      rmSync(`${this.#stash}.new`, { recursive: true, force: true });
      mkdirSync(`${this.#stash}.new`, { mode: 0o700 });
      this.#copyOwnFiles(workspace.data, `${this.#stash}.new`);
      await workspace.sync();
      renameSync(`${this.#stash}.new`, this.#stash);
    }
    const [database] = await ControlConnection.once(this.primary, 'select current_database()');
    const source = `--source-server=host=${workspace.sockets} port=${RELAY_PORT} user=${OWN_ROLE} dbname=${database}`;
    const env = { PGOPTIONS: sessionOptions(workspace.installation.version) };
    const tablespaces = readdirSync(join(workspace.data, 'pg_tblspc')).map((oid) => `pg_tblspc/${oid}`);
    // The tool fails if a file is a symbolic link here.
    for (const name of readdirSync(this.#stash)) rmSync(join(workspace.data, name), { recursive: true, force: true });
    await workspace.tool('pg_rewind', ['-D', `${workspace.childPath}/data`, ...NO_SYNC, source], { env });
    this.#copyOwnFiles(this.#stash, workspace.data);
    const links = [...tablespaces, 'pg_wal'].filter((link) => existsSync(join(workspace.data, link)));
    await workspace.sync(links.map((link) => `${workspace.childPath}/data/${link}/`));
    rmSync(this.#stash, { recursive: true });
  }

  #copyOwnFiles(from: string, to: string): void {
    for (const name of readdirSync(from).filter((one) => OWN_FILES.test(one))) {
      const target = join(to, name);
      rmSync(target, { recursive: true, force: true });
      cpSync(join(from, name), target, { recursive: true, verbatimSymlinks: true });
      this.#workspace.chownAll(target);
    }
  }
}
