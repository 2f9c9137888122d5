import type { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { type CachedClient, Evictions } from './evictions.js';
import { readList } from './group-codec.js';
import { NO_OWNER, type OwnedClient } from './owners.js';
import { ResultCache } from './result-cache.js';
import type { SqlCommit, SqlOutcome } from './sql-commit.js';

/** The most bytes of cached results. The least recently active client is evicted first. */
export const CACHED_BYTES_MAX = 32 * 1024 * 1024;
/** The approximate memory overhead of a result, and of a client. */
const ENTRY_BYTES = 200;

/** A cached result, with the index of the log entry that executed the request. */
export interface CachedSqlResult {
  readonly index: number;
  /** Encoded by `encodeAnswer`; null if it was too large to cache. */
  readonly answer: Uint8Array | null;
}

interface Client extends CachedClient, OwnedClient {
  /** Results that the client may not have received yet. */
  readonly answers: ResultCache<CachedSqlResult>;
  /** The results below this client time have been evicted. */
  answered: number;
}

/**
 * The replicated state of a group's SQL databases, apart from their pages. Only log entries change it, so it is
 * identical on all members.
 */
export class SqlState {
  /** By name, the index of the last entry that changed a database. */
  #databases = new Map<string, number>();
  /** Least recently active first. */
  #clients = new Map<string, Client>();
  /** The most recently active client. */
  #lastClient = '';
  #bytes = 0;
  readonly #bytesMax: number;
  readonly #evictions = new Evictions();

  constructor(bytesMax = CACHED_BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  databases(): ReadonlyMap<string, number> {
    return this.#databases;
  }

  /** The cached result of a request; undefined if there is none, `forgotten` if its client has acknowledged it. */
  answerTo(client: string, clientTime: number): CachedSqlResult | 'forgotten' | undefined {
    const known = this.#clients.get(client);
    const remembered = known?.answers.get(clientTime);
    return remembered ?? (known !== undefined && clientTime < known.answered ? 'forgotten' : undefined);
  }

  /** The user to whom a client's results belong; undefined if the client is not in the cache. */
  ownerOf(client: string): string | undefined {
    return this.#clients.get(client)?.owner;
  }

  clients(): Iterable<OwnedClient> {
    return this.#clients.values();
  }

  /** True if a request without a cached result may have been executed after the entry `since`. */
  mayHaveForgotten(client: string, since: number): boolean {
    return this.#evictions.mayHaveForgotten(this.#clients.get(client), since);
  }

  apply(index: number, { database, isLast, outcomes, changes, isDrop }: SqlCommit): void {
    if (isDrop === true) this.#databases.delete(database);
    else if (isLast && changes.length > 0) this.#databases.set(database, index);
    for (const outcome of outcomes) this.#remember(index, outcome);
  }

  write(writer: ByteWriter): void {
    writer.number(this.#databases.size);
    for (const [name, index] of this.#databases) {
      writer.text(name);
      writer.number(index);
    }
    writer.number(this.#clients.size);
    for (const [name, { answered, answers }] of this.#clients) {
      writer.text(name);
      writer.number(answered);
      writer.number(answers.size);
      for (const [clientTime, { index, answer }] of answers.entries()) {
        writer.number(clientTime);
        writer.number(index);
        writer.number(answer === null ? 0 : 1);
        if (answer !== null) writer.bytes(answer);
      }
    }
  }

  writeEvictions(writer: ByteWriter): void {
    this.#evictions.write(writer, this.#clients.values());
  }

  /** Call it after `restore`. */
  restoreEvictions(reader: ByteReader, index: number): void {
    // Acknowledged results leave the cache, so its size does not show whether it has ever been full.
    this.#evictions.restore(reader, this.#clients.values(), index, this.#clients.size > 0);
  }

  restore(reader: ByteReader): void {
    this.#databases = new Map(readList(reader, () => [reader.uncachedText(), reader.number()] as const));
    this.#bytes = 0;
    this.#lastClient = '';
    this.#clients = new Map(
      readList(reader, () => {
        const [name, answered] = [reader.uncachedText(), reader.number()];
        const answers = new ResultCache<CachedSqlResult>();
        this.#bytes += ENTRY_BYTES;
        for (let left = reader.number(); left > 0; left--) {
          const [clientTime, index, isKept] = [reader.number(), reader.number(), reader.number()];
          const remembered = { index, answer: isKept === 1 ? reader.bytes() : null };
          answers.add(clientTime, remembered);
          this.#bytes += bytesOf(remembered);
        }
        return [name, { answered, answers, executed: 0, forgotten: 0, owner: NO_OWNER }] as const;
      }),
    );
  }

  #remember(index: number, { client: name, clientTime, answered, answer, user }: SqlOutcome): void {
    const client = this.#touchClient(name);
    client.owner ||= user ?? NO_OWNER;
    client.answers.forgetBelow(answered, (forgotten) => {
      this.#bytes -= bytesOf(forgotten);
    });
    client.answered = Math.max(client.answered, answered);
    if (client.answers.get(clientTime) !== undefined) return;
    const remembered = { index, answer };
    client.executed = index;
    client.answers.add(clientTime, remembered);
    this.#bytes += bytesOf(remembered);
    while (this.#bytes > this.#bytesMax && this.#clients.size > 1) this.#forgetOldest();
  }

  #touchClient(name: string): Client {
    const known = this.#clients.get(name);
    if (known !== undefined && name === this.#lastClient) return known;
    this.#lastClient = name;
    const client = known ?? {
      answers: new ResultCache<CachedSqlResult>(),
      answered: 0,
      owner: NO_OWNER,
      ...this.#evictions.admit(),
    };
    if (!this.#clients.delete(name)) this.#bytes += ENTRY_BYTES;
    this.#clients.set(name, client);
    return client;
  }

  #forgetOldest(): void {
    for (const [name, client] of this.#clients) {
      this.#clients.delete(name);
      this.#evictions.evict(client);
      this.#bytes -= ENTRY_BYTES;
      for (const [, remembered] of client.answers.entries()) this.#bytes -= bytesOf(remembered);
      return;
    }
  }
}

function bytesOf({ answer }: CachedSqlResult): number {
  return ENTRY_BYTES + (answer?.length ?? 0);
}
