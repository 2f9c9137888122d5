import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { BackupChunk, BackupRequest } from './calls.js';
import type { GroupHost } from './host.js';
import type { GroupDatabases } from './ports.js';

const CHUNK_BYTES = 4 * 1024 * 1024;
/** The milliseconds after which a snapshot that no client reads is discarded. */
const IDLE_MS = 60_000;
/** The most snapshots that are held in memory at a time. */
const SNAPSHOTS_MAX = 3;
/** The milliseconds that a backup waits for a quorum before it takes the member's local state. */
const CONFIRM_MS = 5_000;

interface Snapshot {
  readonly index: number;
  readonly isConfirmed: boolean;
  readonly bytes: Uint8Array;
  cancel: Cancel;
}

/** Serves the base backups of the PostgreSQL beside a member. */
export interface PostgresBackupSource {
  read(request: BackupRequest, done: Done<BackupChunk>): void;
}

/** Serves the data of a member to `barista backup`, in chunks: the snapshot of its state machine, and its databases. */
export class BackupSource {
  readonly #timers: Timers;
  readonly #databases: GroupDatabases | undefined;
  readonly #postgres: () => PostgresBackupSource | null;
  readonly #snapshots = new Map<number, Snapshot>();
  #preparing = 0;
  #numbers = 0;

  constructor(timers: Timers, databases: GroupDatabases | undefined, postgres: () => PostgresBackupSource | null) {
    this.#timers = timers;
    this.#postgres = postgres;
    this.#databases = databases;
  }

  read(host: GroupHost, request: BackupRequest, done: Done<BackupChunk>): void {
    const { database, copy, offset, isPostgres } = request;
    if (isPostgres === true) {
      const postgres = this.#postgres();
      if (postgres !== null) return postgres.read(request, done);
      const omission = 'the replica was not started with --postgres';
      return done(succeed({ copy: 0, index: 0, length: 0, bytes: new Uint8Array(), omission }));
    }
    if (database === null) return copy === 0 ? this.#prepare(host, done) : done(this.#chunkOf(copy, offset));
    // It was dropped after the snapshot was taken.
    if (copy === 0 && !host.sql.databases().has(database)) {
      return done(succeed({ copy, index: host.applied, length: 0, bytes: new Uint8Array() }));
    }
    if (this.#databases !== undefined) return this.#databases.copySql({ database, copy, offset }, done);
    const advice = 'Back up a member that was started with --sql.';
    done(
      fail(new BaristaError('ERR_GROUP', `this member does not store the group's database ${database}`, { advice })),
    );
  }

  close(): void {
    for (const { cancel } of this.#snapshots.values()) cancel();
    this.#snapshots.clear();
  }

  #prepare(host: GroupHost, done: Done<BackupChunk>): void {
    if (this.#snapshots.size + this.#preparing >= SNAPSHOTS_MAX) {
      const message = `${SNAPSHOTS_MAX} backups of this member are in progress`;
      return done(fail(new BaristaError('ERR_OVERLOADED', message, { advice: 'Try again in a minute.' })));
    }
    this.#preparing += 1;
    host.confirm(CONFIRM_MS, ({ ok: isConfirmed }) => {
      const index = host.applied;
      const steps = host.encodeState();
      const encode = (): void => {
        const step = steps.next();
        if (step.done !== true) return void this.#timers.after(0, encode);
        this.#preparing -= 1;
        this.#snapshots.set(++this.#numbers, { index, isConfirmed, bytes: step.value, cancel: () => undefined });
        done(this.#chunkOf(this.#numbers, 0));
      };
      encode();
    });
  }

  #chunkOf(copy: number, offset: number): Outcome<BackupChunk> {
    const snapshot = this.#snapshots.get(copy);
    if (snapshot === undefined) {
      return fail(new BaristaError('ERR_SNAPSHOT', 'the snapshot has expired', { advice: 'Start the backup again.' }));
    }
    const { index, isConfirmed, bytes } = snapshot;
    snapshot.cancel();
    if (offset + CHUNK_BYTES >= bytes.length) this.#snapshots.delete(copy);
    else snapshot.cancel = this.#timers.after(IDLE_MS, () => this.#snapshots.delete(copy));
    const chunk = bytes.subarray(offset, offset + CHUNK_BYTES);
    return succeed({ copy, index, length: bytes.length, bytes: chunk, isConfirmed });
  }
}
