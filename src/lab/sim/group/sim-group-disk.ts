import { bytesOf, lossyTextOf } from '../../../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../../../base/errors.js';
import { type Done, fail, succeed } from '../../../base/outcome.js';
import type { Checksum, WriteAheadLogOptions } from '../../../disk/write-ahead-log.js';
import { GroupLog } from '../../../group/host/group-log.js';
import type { GroupDisk, GroupStorage, Identity } from '../../../group/host/ports.js';
import type { GroupRecords } from '../../../group/raft/records.js';
import type { FaultyDirectory } from '../disk/faulty-directory.js';
import type { SimDatabases } from '../sqlite/sim-databases.js';

const MEMBER_FILE = 'member';
/** The bytes that the log may still take on a disk that is full for databases. */
const LAST_BYTES = 20_000;

/** Stores a replica's group data on a simulated disk. */
export class SimGroupDisk implements GroupDisk {
  readonly directory: FaultyDirectory;
  /** The SQL databases beside the log; null if the member stores none. */
  readonly databases: SimDatabases | null;
  readonly #checksum: Checksum;
  readonly #options: WriteAheadLogOptions;
  #isDamaged = false;

  constructor(
    directory: FaultyDirectory,
    checksum: Checksum,
    options: WriteAheadLogOptions = {},
    databases: SimDatabases | null = null,
  ) {
    this.databases = databases;
    this.directory = directory;
    this.#checksum = checksum;
    this.#options = options;
  }

  /** True if a bit has flipped since the log was created. */
  get isDamaged(): boolean {
    return this.#isDamaged;
  }

  /** Flips a bit of the log, which `nth` picks. */
  damage(nth: number): void {
    const identity = this.identity();
    if (identity === null) return;
    this.directory.remove(MEMBER_FILE);
    this.directory.flip(nth);
    this.#write(identity);
    this.#isDamaged = true;
  }

  /** Does what `--new-incarnation` does to a real disk. */
  markAsCopy(): void {
    const identity = this.identity();
    if (identity !== null) this.#write({ dormant: 'copy', ...identity });
  }

  /** Leaves room for at most a few more log entries, and none for the databases. */
  fill(): void {
    const { databases, directory } = this;
    directory.capacityBytes = directory.usedBytes + (databases === null ? 0 : LAST_BYTES);
    if (databases !== null) databases.isFull = true;
  }

  /** Clears all failures, and frees space. */
  heal(): void {
    this.directory.heal();
    if (this.databases !== null) this.databases.isFull = false;
  }

  identity(): Identity | null {
    if (!this.directory.names().includes(MEMBER_FILE)) return null;
    return JSON.parse(lossyTextOf(this.directory.contents(MEMBER_FILE))) as Identity;
  }

  open(done: Done<{ readonly found: GroupRecords; readonly storage: GroupStorage }>): void {
    let opened: ReturnType<typeof GroupLog.open>;
    try {
      opened = GroupLog.open(this.directory, this.#checksum, this.#options);
    } catch (thrown) {
      return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
    }
    const { log: storage, found } = opened;
    if (found !== null) return done(succeed({ found, storage }));
    done(fail(new BaristaError('ERR_CORRUPT', 'the simulated disk has lost the log of the group')));
  }

  begin(identity: Identity, records: GroupRecords, done: Done<GroupStorage>): void {
    let log: GroupLog;
    try {
      this.remove();
      this.#isDamaged = false;
      ({ log } = GroupLog.open(this.directory, this.#checksum, this.#options));
    } catch (thrown) {
      return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
    }
    log.begin(records, (begun) => {
      if (!begun.ok) return done(begun);
      this.#write(identity);
      done(succeed(log));
    });
  }

  keep(identity: Identity, done: Done<void>): void {
    if (this.directory.usedBytes >= this.directory.capacityBytes) {
      return done(fail(new BaristaError('ERR_STORAGE', 'the simulated disk is full')));
    }
    this.#write(identity);
    done(succeed(undefined));
  }

  /** The simulation never reads a log that was set aside, so it is removed. */
  setAside(): void {
    this.remove();
  }

  remove(): void {
    // As on a real disk, the identity goes first, so that a partly removed log counts as absent.
    this.directory.remove(MEMBER_FILE);
    this.directory.open('removing').close();
    for (const name of this.directory.names()) this.directory.remove(name);
    this.databases?.remove();
  }

  #write(identity: Identity): void {
    this.directory.store(MEMBER_FILE, bytesOf(JSON.stringify(identity)));
  }
}
