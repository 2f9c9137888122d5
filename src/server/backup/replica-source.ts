import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Done, fail, promised, succeed } from '../../base/outcome.js';
import { isTransient } from '../../base/retry/failures.js';
import type { RepeatLimits } from '../../base/retry/repeat.js';
import type { BundleSource } from '../../client/bundle/export.js';
import { retrying } from '../../client/session/retrying.js';
import type { BackupChunk, BackupRequest, GroupStatus } from '../../group/host/calls.js';
import type { ReadAttachmentReply, ReadAttachmentRequest } from '../../kv/core/messages/attachment.js';
import type { ExportReply, ExportRequest, SectionChunk } from '../../kv/core/messages/bundle.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { AttachmentExport } from './attachments.js';
import { hasPrimaryRecord, removePrimaryRecord } from './primary-record.js';
import {
  DATABASE_SECTIONS,
  decodeState,
  type GroupManifest,
  MANIFEST_SECTION,
  POSTGRES_SECTION,
  type PostgresOutcome,
  STATE_SECTION,
} from './sections.js';

/** A backup waits up to a minute for a replica that does not respond, or whose database is not open yet. */
const RETRIES: RepeatLimits = {
  pauseMs: 1_000,
  withinMs: 60_000,
  when: ({ code }) => isTransient(code) || code === 'ERR_NO_MAJORITY',
};
/** The time that a member may take to prepare the copy of a database. */
const PREPARE_MS = 600_000;
/** How often the copy of a section is restarted because the member lost it, for example by restarting. */
const RESTARTS_MAX = 3;
const CHUNK_BYTES = 4 * 1024 * 1024;

export interface SourceOptions {
  readonly timeoutMs: number;
  /** True to omit the group. */
  readonly isStoreOnly: boolean;
  /** `what` is the unit of `done` and `total`. */
  readonly onProgress: (done: number, total: number, what: string) => void;
}

/** Reads the store and the group of a running replica for a backup, resuming after short interruptions. */
export class ReplicaSource implements BundleSource {
  readonly sections: AsyncIterator<SectionChunk, void> | undefined;
  /** Describes what the backup omits (the group or its PostgreSQL) and why; null if nothing. Set by `sections`. */
  omission: string | null = null;
  /** Undefined if the group runs no PostgreSQL. Set by `sections`. */
  postgres: PostgresOutcome | undefined;
  readonly #replica: ReplicaConnection;
  readonly #options: SourceOptions;
  readonly #attachments = new AttachmentExport();
  #entries = 0;
  #left = 0;

  constructor(replica: ReplicaConnection, options: SourceOptions) {
    this.#replica = replica;
    this.#options = options;
    this.sections = this.#sections();
  }

  exportBatch(request: ExportRequest, done: Done<ExportReply<KvOperation>>): void {
    const isFirst = request.resume === null && request.store === null;
    const call = (answered: Done<ExportReply<KvOperation>>): void =>
      this.#replica.exportBatch(request, this.#options.timeoutMs, answered);
    (isFirst ? promised(call) : retried(call)).then(
      (reply) => {
        this.#count(isFirst, reply);
        for (const write of reply.batch.store?.entries ?? reply.batch.writes) this.#attachments.note(write);
        done(succeed(reply));
      },
      (thrown: unknown) => done(fail(toBaristaError(thrown))),
    );
  }

  #count(isFirst: boolean, { batch }: ExportReply<KvOperation>): void {
    if (isFirst) this.#entries = 0;
    this.#entries += batch.store?.entries.length ?? batch.writes.length;
    // Only the first reply says how much is left.
    if (batch.left !== null) this.#left = Math.max(this.#left, this.#entries + batch.left);
    this.#options.onProgress(this.#entries, Math.max(this.#left, this.#entries), 'writes and keys');
  }

  async *#sections(): AsyncGenerator<SectionChunk, void> {
    const { timeoutMs, onProgress } = this.#options;
    const read = (request: ReadAttachmentRequest): Promise<Uint8Array | null> =>
      retried<ReadAttachmentReply>((done) => this.#replica.readAttachment(request, timeoutMs, done)).then(
        ({ bytes }) => bytes,
        // A replica of an earlier release has only the references.
        (thrown: unknown) => (toBaristaError(thrown).code === 'ERR_UNKNOWN_METHOD' ? null : Promise.reject(thrown)),
      );
    yield* this.#attachments.chunks(read, (done, total) => onProgress(done, total, 'bytes of attachments'));
    yield* this.#groupSections();
  }

  async *#groupSections(): AsyncGenerator<SectionChunk, void> {
    const status = await this.#groupStatus();
    if (status === null) return;
    this.omission = this.#options.isStoreOnly ? `group ${status.group}, because of --store-only` : omissionOf(status);
    if (this.omission !== null || status.id === null) return;
    try {
      yield* this.#sectionsOf(status, status.id);
    } catch (thrown) {
      const error = toBaristaError(thrown);
      if (error.code === 'ERR_UNKNOWN_METHOD') {
        this.omission = `group ${status.group}, because the replica runs a version that cannot back it up`;
        return;
      }
      const advice = `No backup was written. ${error.advice} Use --store-only to back up only the key-value store.`;
      throw BaristaError.of(error.code, `group ${status.group} cannot be backed up: ${error.message}`, {
        cause: error,
        advice,
      });
    }
  }

  /** Null if the replica was not started for a group. */
  async #groupStatus(): Promise<GroupStatus | null> {
    try {
      return await retried<GroupStatus>((done) =>
        this.#replica.call('groupState', undefined, this.#options.timeoutMs, done as Done<never>),
      );
    } catch (thrown) {
      if (['ERR_GROUP', 'ERR_UNKNOWN_METHOD'].includes(toBaristaError(thrown).code)) return null;
      throw thrown;
    }
  }

  async *#sectionsOf(status: GroupStatus, id: string): AsyncGenerator<SectionChunk, void> {
    const { group: name, order = 'raft' } = status;
    const chunks: Uint8Array[] = [];
    let [index, isConfirmed] = [0, false];
    for await (const chunk of this.#copyOf({ database: null }, 'the tree and keys')) {
      if (chunk.offset === 0) chunks.length = 0;
      chunks.push(chunk.bytes);
      [index, isConfirmed] = [chunk.index, chunk.isConfirmed === true];
    }
    const received = Buffer.concat(chunks.splice(0));
    const state = decodeState(received);
    const hasRecord = hasPrimaryRecord(state);
    removePrimaryRecord(state, index);
    yield* sectionOf(STATE_SECTION, hasRecord ? state.snapshot() : received);
    for (const database of [...state.sql.databases().keys()].sort()) {
      for await (const { offset, length, bytes } of this.#copyOf({ database }, `database ${database}`)) {
        // An empty copy means that the database was dropped meanwhile.
        if (length > 0) yield { name: `${DATABASE_SECTIONS}${database}`, length, offset, bytes };
      }
    }
    if (hasRecord || status.postgres !== undefined) yield* this.#postgresSection();
    const manifest: GroupManifest = { name, id, order, index, isConfirmed, postgres: this.postgres };
    yield* sectionOf(MANIFEST_SECTION, Buffer.from(JSON.stringify(manifest)));
  }

  async *#postgresSection(): AsyncGenerator<SectionChunk, void> {
    for await (const chunk of this.#copyOf({ database: null, isPostgres: true }, 'PostgreSQL')) {
      const { offset, length, bytes, isConfirmed, omission } = chunk;
      if (omission === undefined) {
        this.postgres = isConfirmed === true ? 'confirmed' : 'unconfirmed';
        yield { name: POSTGRES_SECTION, length, offset, bytes };
      } else if (this.postgres === undefined) {
        this.postgres = 'omitted';
        this.omission = `PostgreSQL, because ${omission}`;
      } else {
        const message = `PostgreSQL's base backup was interrupted, and ${omission}`;
        throw new BaristaError('ERR_SNAPSHOT', message, { advice: 'Start the backup again.' });
      }
    }
  }

  /** Yields the chunks of a copy. Starts again at offset 0 if the member loses it. `what` names it in the progress. */
  async *#copyOf(
    source: Pick<BackupRequest, 'database' | 'isPostgres'>,
    what: string,
  ): AsyncGenerator<BackupChunk & { readonly offset: number }, void> {
    const { timeoutMs, onProgress } = this.#options;
    for (let copy = 0, offset = 0, restarts = 0; ; ) {
      const request = { ...source, copy, offset };
      const waitMs = copy === 0 ? timeoutMs + PREPARE_MS : timeoutMs;
      const chunk = await retried<BackupChunk>((done) =>
        this.#replica.call('backup', request, waitMs, done as Done<never>),
      ).catch((thrown: unknown) => {
        if (toBaristaError(thrown).code !== 'ERR_SNAPSHOT' || ++restarts > RESTARTS_MAX) throw thrown;
        return null;
      });
      if (chunk === null) {
        [copy, offset] = [0, 0];
        continue;
      }
      yield { offset, ...chunk };
      [copy, offset] = [chunk.copy, offset + chunk.bytes.length];
      onProgress(offset, Math.max(chunk.length, offset), `bytes of ${what}`);
      // The length of a stream is 0 until its last chunk.
      if (chunk.length === 0 ? offset === 0 : offset >= chunk.length) return;
      if (chunk.bytes.length === 0) throw new BaristaError('ERR_PROTOCOL', 'the member sent an empty chunk');
    }
  }
}

function* sectionOf(name: string, bytes: Uint8Array): Generator<SectionChunk, void> {
  for (let offset = 0; offset < bytes.length; offset += CHUNK_BYTES) {
    yield { name, length: bytes.length, offset, bytes: bytes.subarray(offset, offset + CHUNK_BYTES) };
  }
}

function omissionOf({ group, id, number, members }: GroupStatus): string | null {
  if (id === null) return `group ${group}, because the replica is not a member`;
  const isWitness = members.find((member) => member.number === number)?.part === 'witness';
  return isWitness ? `group ${group}, because the replica is a witness and holds none of its data` : null;
}

function retried<T>(call: (done: Done<T>) => void): Promise<T> {
  return retrying(() => promised(call), RETRIES);
}
