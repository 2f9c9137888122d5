import {
  existsSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { copyFile, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import type { Log } from '../../../base/log.js';
import { syncDirectory } from '../../../disk/node/directory.js';
import { replaceFile } from '../../../disk/node/replace-file.js';
import type { DataStatus } from '../failover/ports.js';
import type { Custody } from './custody.js';
import type { Workspace } from './workspace.js';

/** The folder beside `data` in which its replacement is built. */
export const STAGED = 'data-new';
/** The same inside a tablespace, or inside a `pg_wal` that is on another disk. */
export const STAGED_INSIDE = 'barista-new';

/** The folders that hold former data, and the most that are reported. */
const SET_ASIDE = /^(?:data|wal)-before-\w+$/;
const REPORTED_MAX = 10;
/** The milliseconds between two searches for them. */
const SEARCH_MS = 1_000;

/** A folder outside the data directory, and the symbolic link in the data directory that points to it. */
export interface External {
  readonly link: string;
  readonly folder: string;
}

/** A replacement that is complete and durable. Once this is on the disk, the swap is finished even after a crash. */
interface Swap {
  readonly standing: DataStatus;
  readonly externals: readonly External[];
  /** The suffix of the names under which the old data is set aside. */
  readonly suffix: string;
  readonly keepsOld: boolean;
  readonly isOldAside: boolean;
}

/**
 * The data directory of a member's PostgreSQL, and its status file. Data is never deleted before its replacement is in
 * place.
 */
export class DataDirectory {
  readonly #workspace: Workspace;
  readonly #custody: Custody;
  readonly #log: Log;
  readonly #statusFile: string;
  readonly #swapFile: string;
  #dataStatus: DataStatus | null = null;
  #setAside: { readonly paths: readonly string[]; until: number } = { paths: [], until: 0 };

  constructor(workspace: Workspace, custody: Custody, log: Log) {
    this.#workspace = workspace;
    this.#custody = custody;
    this.#log = log;
    this.#statusFile = join(workspace.folder, 'standing.json');
    this.#swapFile = join(workspace.folder, 'swap.json');
  }

  /** Reads the status file, and finishes an interrupted swap. */
  async open(): Promise<void> {
    await this.#finishSwap();
    if (!this.hasData) rmSync(this.#statusFile, { force: true });
    this.#dataStatus = readJson<DataStatus>(this.#statusFile);
  }

  /** A base backup writes the control file last. */
  get hasData(): boolean {
    return existsSync(join(this.#workspace.data, 'global', 'pg_control'));
  }

  get dataStatus(): DataStatus | null {
    return this.hasData ? this.#dataStatus : null;
  }

  save(dataStatus: DataStatus): void {
    replaceFile(this.#statusFile, JSON.stringify(dataStatus));
    this.#dataStatus = dataStatus;
  }

  /** The newest folders with former data. */
  get setAside(): readonly string[] {
    const { folder } = this.#workspace;
    // During a swap, data that is about to be deleted has such a name too.
    if (performance.now() < this.#setAside.until || existsSync(this.#swapFile)) return this.#setAside.paths;
    const names = namesIn(folder).filter((name) => SET_ASIDE.test(name));
    const timeOf = (name: string): string => name.slice(name.indexOf('-'));
    const newest = names.sort((a, b) => timeOf(a).localeCompare(timeOf(b))).slice(-REPORTED_MAX);
    this.#setAside = { paths: newest.map((name) => resolve(folder, name)), until: performance.now() + SEARCH_MS };
    return this.#setAside.paths;
  }

  /** Durably sets copies of these WAL files aside. */
  async keepWal(files: readonly string[]): Promise<void> {
    const { folder } = this.#workspace;
    const [staged, path] = [join(folder, STAGED), join(folder, `wal-${suffixOfNow()}`)];
    await this.clearStaged([]);
    mkdirSync(staged, { mode: 0o700 });
    for (const file of files) await copyFile(file, join(staged, basename(file)));
    this.#workspace.chownAll(staged);
    await this.#workspace.sync();
    renameSync(staged, path);
    syncDirectory(folder);
    this.#setAside.until = 0;
    this.#log.warn({ path }, `the WAL with commits that the new primary does not have was copied to ${path}`);
  }

  /** Removes what an earlier attempt has staged. */
  async clearStaged(folders: readonly string[]): Promise<void> {
    await this.#finishSwap();
    const staged = [join(this.#workspace.folder, STAGED), ...folders.map((folder) => join(folder, STAGED_INSIDE))];
    for (const path of staged) await rm(path, { recursive: true, force: true });
  }

  /** Replaces the data by the staged data, which must be durable. */
  async swap(dataStatus: DataStatus, externals: readonly External[], keepsOld: boolean): Promise<void> {
    this.#custody.stamp(join(this.#workspace.folder, STAGED));
    const suffix = suffixOfNow();
    replaceFile(
      this.#swapFile,
      JSON.stringify({ standing: dataStatus, externals, suffix, keepsOld, isOldAside: false } satisfies Swap),
    );
    await this.#finishSwap();
  }

  /** Each step is idempotent. */
  async #finishSwap(): Promise<void> {
    const swap = readJson<Swap>(this.#swapFile);
    if (swap === null) return;
    const { folder, data } = this.#workspace;
    const { externals, suffix } = swap;
    const [staged, old] = [join(folder, STAGED), join(folder, `data-${suffix}`)];
    const asideOf = (external: External): string => join(external.folder, `barista-${suffix}`);
    if (!swap.isOldAside) {
      if (existsSync(data)) renameSync(data, old);
      for (const external of externals) {
        // A tablespace may also hold the folders of other versions of PostgreSQL.
        const names = readdirSync(external.link === 'pg_wal' ? external.folder : join(external.folder, STAGED_INSIDE));
        this.#move(
          names.filter((name) => !/^(?:barista-|lost\+found$)/.test(name)),
          external.folder,
          asideOf(external),
        );
        if (existsSync(join(old, external.link))) this.#link(join(old, external.link), asideOf(external));
      }
      replaceFile(this.#swapFile, JSON.stringify({ ...swap, isOldAside: true }));
    }
    if (existsSync(staged)) {
      for (const external of externals) {
        const inside = join(external.folder, STAGED_INSIDE);
        if (existsSync(inside)) this.#move(readdirSync(inside), inside, external.folder);
        this.#link(join(staged, external.link), external.folder);
        rmSync(inside, { recursive: true, force: true });
      }
      renameSync(staged, data);
    }
    this.save(swap.standing);
    for (const path of [old, ...externals.map(asideOf)].filter((one) => existsSync(one))) {
      if (!swap.keepsOld || readdirSync(path).length === 0) await rm(path, { recursive: true, force: true });
      else
        this.#log.warn(
          { path },
          `the previous PostgreSQL data of this member was moved to ${path}: delete it when it is no longer needed`,
        );
    }
    rmSync(this.#swapFile);
    syncDirectory(folder);
    this.#setAside.until = 0;
  }

  #move(names: readonly string[], from: string, to: string): void {
    if (mkdirSync(to, { recursive: true, mode: 0o700 }) !== undefined) this.#workspace.chown(to);
    for (const name of names) if (existsSync(join(from, name))) renameSync(join(from, name), join(to, name));
    for (const folder of [from, to]) syncDirectory(folder);
  }

  #link(path: string, target: string): void {
    if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === false) return;
    rmSync(path, { force: true });
    symlinkSync(target, path);
    const { runsAs } = this.#workspace.installation;
    if (runsAs !== null) lchownSync(path, runsAs.uid, runsAs.gid);
    syncDirectory(join(path, '..'));
  }
}

/** Empty if the folder cannot be read: the status must be available on a failed disk too. */
function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

function suffixOfNow(): string {
  return `before-${new Date().toISOString().replaceAll(/[:.-]/g, '')}`;
}

function readJson<T>(path: string): T | null {
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as T) : null;
}
