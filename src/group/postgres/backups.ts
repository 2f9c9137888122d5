import { randomBytes, randomInt } from 'node:crypto';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';
import { BaristaError, messageOf, toBaristaError } from '../../base/errors.js';
import { type Done, fail, promised, succeed } from '../../base/outcome.js';
import type { SecureDialer } from '../../net/secure-dialer.js';
import type { BackupChunk, BackupRequest } from '../host/calls.js';
import type { Group } from './failover/ports.js';
import type { PostgresMember } from './member.js';
import { connectToPrimary, connectToSocket } from './proxy/wal-relay.js';
import { type BaseBackupOptions, receiveBackup, TablespaceError } from './server/base-backup.js';
import { CANNOT_CONNECT_NOW, OWN_ROLE, RESPONSE_MS, sessionOptions } from './server/control-connection.js';

/** A chunk has at least this many bytes, except for the last. It exceeds them by less than the stream's buffer. */
const CHUNK_BYTES = 2 * 1024 * 1024;
/** The most backups at a time. */
const BACKUPS_MAX = 3;
/** The milliseconds that a backup waits for a primary before it takes the data of this member's standby. */
const PRIMARY_MS = 15_000;
const RETRY_MS = 100;
/** The most milliseconds for one chunk. The first waits for a checkpoint. */
const CHUNK_MS = 600_000;
/** The milliseconds after which a backup that no client reads is cancelled. */
const IDLE_MS = 60_000;

/** The SQLSTATE classes of a server that is shutting down, or a connection that broke. */
const INTERRUPTED = /^(?:08|57)/;
/** The SQLSTATE of a page whose checksum is wrong. */
const DATA_CORRUPTED = 'XX001';

interface BackupParts {
  readonly member: PostgresMember;
  readonly group: Group;
  readonly secure: SecureDialer | undefined;
  /** The major version of PostgreSQL. */
  readonly version: () => number;
}

type BackupSettings = BaseBackupOptions & { readonly version: number };

/** Streams base backups to `barista backup`, in chunks. Nothing is stored at the member. */
export class PostgresBackups {
  readonly #parts: BackupParts;
  readonly #running = new Map<number, BaseBackup>();
  #starting = 0;
  #isClosed = false;

  constructor(parts: BackupParts) {
    this.#parts = parts;
  }

  read({ copy, offset, ...options }: BackupRequest, done: Done<BackupChunk>): void {
    const chunk =
      copy === 0 ? this.#start(options) : (this.#running.get(copy)?.chunkAt(offset) ?? Promise.reject(lost()));
    chunk.then(
      (value) => done(succeed(value)),
      (thrown: unknown) => done(fail(toBaristaError(thrown))),
    );
  }

  close(): void {
    this.#isClosed = true;
    for (const backup of this.#running.values()) backup.close();
  }

  async #start(options: BaseBackupOptions): Promise<BackupChunk> {
    if (this.#starting + [...this.#running.values()].filter(({ isComplete }) => !isComplete).length >= BACKUPS_MAX) {
      const message = `${BACKUPS_MAX} backups of PostgreSQL are in progress at this member`;
      throw new BaristaError('ERR_OVERLOADED', message, { advice: 'Try again in a minute.' });
    }
    const { member, version } = this.#parts;
    this.#starting += 1;
    const primary = await this.#reachPrimary().finally(() => this.#starting--);
    const socket = primary ?? (member.server.role === null ? null : await connectToSocket(member.socket));
    if (socket === null) return omitted('it has no primary, and does not run at this member');
    // A client must not continue its copy with another one after a restart of this process.
    const copy = randomInt(1, 2 ** 47);
    const backup = new BaseBackup(copy, socket, { ...options, version: version() }, primary !== null, () =>
      this.#running.delete(copy),
    );
    this.#running.set(copy, backup);
    if (this.#isClosed) backup.close();
    return backup.chunkAt(0).catch((thrown: unknown) => {
      const { cause } = toBaristaError(thrown);
      if (cause instanceof TablespaceError) return omitted('it has tablespaces: upgrade this command');
      if (primary === null && cause instanceof pg.DatabaseError && cause.code === CANNOT_CONNECT_NOW)
        return omitted('it has no primary, and accepts no connections at this member');
      throw thrown;
    });
  }

  /** Connects to a primary that has every commit acknowledged before this call. Resolves to null if there is none in time. */
  async #reachPrimary(): Promise<Socket | null> {
    const { member, group, secure } = this.#parts;
    for (const until = performance.now() + PRIMARY_MS; performance.now() < until; await pause(RETRY_MS)) {
      if (this.#isClosed) throw lost();
      const isCurrent = await promised<void>((done) => group.confirm(done)).then(
        () => true,
        () => false,
      );
      if (!isCurrent || group.read()?.epoch !== member.epoch) continue;
      const { isPrimary, primary } = member;
      const socket = await (isPrimary
        ? connectToSocket(member.socket)
        : primary && connectToPrimary(primary, 'wal', secure));
      if (socket !== null) return socket;
    }
    return null;
  }
}

/** One base backup. The server is read only as fast as chunks are requested. */
class BaseBackup {
  /** True once the last chunk has been read. It is kept for a client that repeats its request. */
  isComplete = false;
  readonly #copy: number;
  readonly #socket: Socket;
  readonly #isConfirmed: boolean;
  readonly #onClose: () => void;
  readonly #archive = new PassThrough({ highWaterMark: 256 * 1024 }).on('error', () => undefined);
  readonly #buffers: AsyncIterator<Buffer> = this.#archive[Symbol.asyncIterator]();
  #last: { readonly offset: number; readonly chunk: Promise<BackupChunk> } | null = null;
  /** The offset of the next chunk; null while one is being read, and after the last. */
  #next: number | null = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(copy: number, socket: Socket, settings: BackupSettings, isConfirmed: boolean, onClose: () => void) {
    this.#copy = copy;
    this.#socket = socket;
    this.#isConfirmed = isConfirmed;
    this.#onClose = onClose;
    this.#receive(settings)
      .then(
        () => this.#archive.end(),
        (thrown: unknown) => this.#archive.destroy(thrown as Error),
      )
      .finally(() => socket.destroy());
  }

  chunkAt(offset: number): Promise<BackupChunk> {
    if (offset === this.#next) this.#last = { offset, chunk: this.#read(offset) };
    return offset === this.#last?.offset ? this.#last.chunk : Promise.reject(lost());
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#socket.destroy();
    this.#archive.destroy();
    this.#onClose();
  }

  async #receive({ version, ...options }: BackupSettings): Promise<void> {
    const socket = this.#socket;
    // The client expects to open the connection itself.
    const connect = (): void => process.nextTick(() => socket.resume().emit('connect'));
    const config = {
      stream: () => Object.assign(socket, { connect }),
      user: OWN_ROLE,
      application_name: 'barista backup',
      options: sessionOptions(version),
      ssl: false,
      connectionTimeoutMillis: RESPONSE_MS,
      replication: 'true',
    };
    const client = new pg.Client(config).on('error', () => undefined);
    await client.connect();
    // The WAL is sent last, and the slot retains it until then. If no slot is free, `wal_keep_size` has to suffice.
    const slot = `barista_backup_${randomBytes(8).toString('hex')}`;
    await client.query(`CREATE_REPLICATION_SLOT ${slot} TEMPORARY PHYSICAL RESERVE_WAL`).catch(() => undefined);
    await receiveBackup(client, this.#archive, version, options);
    await client.end();
  }

  async #read(offset: number): Promise<BackupChunk> {
    this.#next = null;
    this.#closeAfter(CHUNK_MS);
    const buffers: Buffer[] = [];
    try {
      for (let size = 0; size < CHUNK_BYTES && !this.isComplete;) {
        const next = await this.#buffers.next();
        if (next.done === true) this.isComplete = true;
        else {
          buffers.push(next.value);
          size += next.value.length;
        }
      }
    } catch (cause) {
      this.close();
      if (!(cause instanceof pg.DatabaseError) || INTERRUPTED.test(cause.code ?? '')) throw lost(cause);
      const advice = "PostgreSQL's log at the primary has the details.";
      const code = cause.code === DATA_CORRUPTED ? 'ERR_CORRUPT' : 'ERR_GROUP';
      throw BaristaError.of(code, `PostgreSQL's base backup failed: ${cause.message}`, { advice, cause });
    }
    const bytes = Buffer.concat(buffers);
    const end = offset + bytes.length;
    if (!this.isComplete) this.#next = end;
    this.#closeAfter(IDLE_MS);
    return { copy: this.#copy, index: 0, length: this.isComplete ? end : 0, bytes, isConfirmed: this.#isConfirmed };
  }

  #closeAfter(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.close(), ms).unref();
  }
}

function omitted(omission: string): BackupChunk {
  return { copy: 0, index: 0, length: 0, bytes: new Uint8Array(), omission };
}

/** The error after which a client starts its copy again. */
function lost(cause?: unknown): BaristaError {
  const message = `PostgreSQL's base backup was interrupted${cause === undefined ? '' : `: ${messageOf(cause)}`}`;
  return new BaristaError('ERR_SNAPSHOT', message, { advice: 'Start the backup again.', cause });
}
