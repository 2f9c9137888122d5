import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { BaristaError, messageOf, toBaristaError } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import type { Log } from '../base/log.js';
import { type Done, fail, promised, succeed } from '../base/outcome.js';
import { setAside } from '../disk/node/set-aside.js';
import { GroupLog } from '../group/host/group-log.js';
import type { GroupDisk, GroupStorage, Identity } from '../group/host/ports.js';
import type { GroupRecords } from '../group/raft/records.js';

/** The subdirectory of a data directory that holds the group's log. */
export const GROUP_FOLDER = 'group';
/** The file in it that identifies the member. It is written last. */
const MEMBER_FILE = 'member.json';
const LOST = 'Move the directory away, then add this replica to the group again: barista group replace.';

interface StoredIdentity extends Identity {
  readonly reopenedAs?: number;
}

/** Stores a group member's identity and log in the replica's data directory. */
export class FileGroupDisk implements GroupDisk {
  readonly #folder: string;
  readonly #log: Log;
  readonly #reopenedAs: number | undefined;
  #gone: BaristaError | null = null;

  /** `reopenedAs` is that of the data directory. */
  constructor(dataDir: string, log: Log, reopenedAs?: number) {
    this.#folder = join(dataDir, GROUP_FOLDER);
    this.#log = log;
    this.#reopenedAs = reopenedAs;
  }

  /** Fails the next write, which stops the member, because the data directory was removed or moved. */
  refuse(error: BaristaError): void {
    this.#gone = error;
  }

  identity(): Identity | null {
    const path = join(this.#folder, MEMBER_FILE);
    try {
      const { reopenedAs, ...identity } = JSON.parse(readFileSync(path, 'utf8')) as StoredIdentity;
      // They differ if the directory was opened with --new-incarnation since the member wrote this file.
      return reopenedAs === this.#reopenedAs ? identity : { dormant: 'copy', ...identity };
    } catch (thrown) {
      if (systemCodeOf(thrown) === 'ENOENT') return null;
      const message = `${path} cannot be read: ${messageOf(thrown)}`;
      throw new BaristaError('ERR_CORRUPT', message, { cause: thrown, advice: LOST });
    }
  }

  open(done: Done<{ readonly found: GroupRecords; readonly storage: GroupStorage }>): void {
    answer(done, async () => {
      const { log, found } = await this.#openLog();
      if (found !== null) return { storage: this.#guarded(log), found };
      throw new BaristaError('ERR_CORRUPT', `the group's log is missing from ${this.#folder}`, { advice: LOST });
    });
  }

  begin(identity: Identity, records: GroupRecords, done: Done<GroupStorage>): void {
    answer(done, async () => {
      this.setAside();
      mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
      const { log } = await this.#openLog();
      await promised<void>((begun) => log.begin(records, begun));
      await this.#write(identity);
      return this.#guarded(log);
    });
  }

  keep(identity: Identity, done: Done<void>): void {
    answer(done, () => this.#write(identity));
  }

  setAside(): void {
    if (!existsSync(this.#folder) || readdirSync(this.#folder).length === 0) return;
    const path = setAside(this.#folder);
    this.#log.warn(
      { path },
      `the previous group data of this replica was moved to ${path}: delete it when it is no longer needed`,
    );
  }

  #guarded(log: GroupStorage): GroupStorage {
    return {
      persist: (batch, state, done) => (this.#gone === null ? log.persist(batch, state, done) : done(fail(this.#gone))),
      begin: (records, done) => log.begin(records, done),
      close: (done) => log.close(done),
    };
  }

  async #write(identity: Identity): Promise<void> {
    const { replaceFile } = await import('../disk/node/replace-file.js');
    replaceFile(join(this.#folder, MEMBER_FILE), `${JSON.stringify({ ...identity, reopenedAs: this.#reopenedAs })}\n`);
  }

  async #openLog(): Promise<ReturnType<typeof GroupLog.open>> {
    const { FileLogDirectory } = await import('../disk/node/file-log-directory.js');
    return GroupLog.open(new FileLogDirectory(this.#folder), crc32);
  }
}

function answer<T>(done: Done<T>, work: () => Promise<T>): void {
  work().then(
    (value) => done(succeed(value)),
    (thrown) => done(fail(toBaristaError(thrown, 'ERR_STORAGE'))),
  );
}
