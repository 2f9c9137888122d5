import { existsSync, lstatSync, readdirSync, readFileSync, renameSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join, normalize } from 'node:path';
import { messageOf } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import { filesNamedIn } from './access-rules.js';
import { OWN_FILES } from './configuration.js';
import type { Workspace } from './workspace.js';

const COPIES = 'barista-linked';
/** The milliseconds after which a failed copy is tried again. */
const RETRY_MS = 60_000;

/**
 * A base backup omits symbolic links. So the data directory holds a plain copy of each configuration file or folder that is
 * a link, and a directory that was made from a base backup takes the copy in place of the missing link.
 */
export class LinkedFiles {
  readonly #workspace: Workspace;
  readonly #log: Log;
  /** Describes the files that were last copied; null before the first time. */
  #copied: string | null = null;
  #retryAt = Number.POSITIVE_INFINITY;

  constructor(workspace: Workspace, log: Log) {
    this.#workspace = workspace;
    this.#log = log;
  }

  /** Brings the copies up to date. A failure, such as a full disk, must not keep the server from running. */
  async refresh(): Promise<void> {
    await this.#copyChanged().catch((thrown: unknown) => this.#retryLater(thrown));
  }

  #retryLater(thrown: unknown): void {
    if (performance.now() < this.#retryAt && Number.isFinite(this.#retryAt)) return;
    this.#log.warn({}, `backups and new members will lack a linked configuration file: ${messageOf(thrown)}`);
    this.#retryAt = performance.now() + RETRY_MS;
  }

  /** It copies as the user of PostgreSQL, so a link reveals nothing that this user cannot read. */
  async #copyChanged(): Promise<void> {
    const workspace = this.#workspace;
    const files = this.#filesBelow('', false).filter(({ isLinked }) => isLinked);
    const description = JSON.stringify(files);
    if (description === this.#copied && performance.now() < this.#retryAt) return;
    [this.#copied, this.#retryAt] = [description, Number.POSITIVE_INFINITY];
    await rm(join(workspace.data, COPIES), { recursive: true, force: true });
    const data = `${workspace.childPath}/data`;
    for (const { path } of files) {
      await workspace.run('mkdir', ['-p', dirname(`${data}/${COPIES}/${path}`)]);
      await workspace.run('cp', ['-pL', `${data}/${path}`, `${data}/${COPIES}/${path}`]).catch((thrown: unknown) => {
        this.#retryLater(thrown);
        return rm(join(workspace.data, COPIES, path), { force: true });
      });
    }
  }

  /** Puts the copies in place of the files that a base backup has omitted. */
  restore(): void {
    const { data } = this.#workspace;
    if (!existsSync(join(data, 'backup_label')) || !existsSync(join(data, COPIES))) return;
    this.#copied = null;
    this.#merge(join(data, COPIES), data);
  }

  #merge(from: string, to: string): void {
    for (const entry of readdirSync(from, { withFileTypes: true })) {
      const [copy, target] = [join(from, entry.name), join(to, entry.name)];
      const found = lstatSync(target, { throwIfNoEntry: false });
      if (found === undefined) renameSync(copy, target);
      else if (found.isDirectory() && entry.isDirectory()) this.#merge(copy, target);
    }
  }

  /** Lists the configuration files of the data directory, and those of its folders such as `conf.d`. */
  #filesBelow(folder: string, isFolderLinked: boolean): readonly ListedFile[] {
    const { data } = this.#workspace;
    const entries = readdirSync(join(data, folder), { withFileTypes: true });
    const rules = join(data, 'pg_hba.conf');
    const named = folder === '' && existsSync(rules) ? filesNamedIn(readFileSync(rules, 'utf8')) : [];
    const isNamed = (name: string): boolean => named.some((path) => normalize(path).split('/')[0] === name);
    return entries
      .filter(({ name }) => folder !== '' || OWN_FILES.test(name) || isNamed(name))
      .flatMap((entry) => {
        const [path, isLinked] = [join(folder, entry.name), isFolderLinked || entry.isSymbolicLink()];
        const stats = statSync(join(data, path), { throwIfNoEntry: false });
        if (stats?.isDirectory() === true && folder === '') return this.#filesBelow(path, isLinked);
        return stats?.isFile() === true ? [{ path, isLinked, changedAt: stats.ctimeMs }] : [];
      });
  }
}

interface ListedFile {
  readonly path: string;
  readonly isLinked: boolean;
  readonly changedAt: number;
}
