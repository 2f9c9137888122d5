import type { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { ClientAnswers } from './client-answers.js';
import { readList } from './group-codec.js';
import type { SqlCommit, SqlOutcome } from './sql-commit.js';

/** The bytes that all remembered answers take at most. The client that was heard longest ago goes first. */
const REMEMBERED_BYTES_MAX = 32 * 1024 * 1024;
/** About what an answer, and what a client, takes beside its texts. */
const ENTRY_BYTES = 200;

/** An answer, with the index of the log entry that carried out the request. */
export interface SqlRemembered {
  readonly index: number;
  /** As `encodeAnswer` writes it; null if it took too much room to be remembered. */
  readonly answer: Uint8Array | null;
}

interface Client {
  /** Answers that it may not have heard yet. */
  readonly answers: ClientAnswers<SqlRemembered>;
  /** All requests below this client time are answered, and forgotten. */
  answered: number;
}

/**
 * All that a group remembers of its SQL databases beside their pages. It changes by the entries of the log alone, so
 * that every member comes to the same.
 */
export class SqlState {
  /** By name, the index of the last entry that changed a database. */
  #databases = new Map<string, number>();
  /** In the order in which they were last heard. */
  #clients = new Map<string, Client>();
  /** The last one of them. */
  #heardLast = '';
  #bytes = 0;

  databases(): ReadonlyMap<string, number> {
    return this.#databases;
  }

  /** The answer to a request that was carried out; undefined if it was not. `forgotten`: nobody can tell any more. */
  answerTo(client: string, clientTime: number): SqlRemembered | 'forgotten' | undefined {
    const known = this.#clients.get(client);
    const remembered = known?.answers.get(clientTime);
    return remembered ?? (known !== undefined && clientTime < known.answered ? 'forgotten' : undefined);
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

  restore(reader: ByteReader): void {
    this.#databases = new Map(readList(reader, () => [reader.newText(), reader.number()] as const));
    this.#bytes = 0;
    this.#heardLast = '';
    this.#clients = new Map(
      readList(reader, () => {
        const [name, answered] = [reader.newText(), reader.number()];
        const answers = new ClientAnswers<SqlRemembered>();
        this.#bytes += ENTRY_BYTES;
        for (let left = reader.number(); left > 0; left--) {
          const [clientTime, index, isKept] = [reader.number(), reader.number(), reader.number()];
          const remembered = { index, answer: isKept === 1 ? reader.bytes() : null };
          answers.add(clientTime, remembered);
          this.#bytes += bytesOf(remembered);
        }
        return [name, { answered, answers }] as const;
      }),
    );
  }

  #remember(index: number, { client: name, clientTime, answered, answer }: SqlOutcome): void {
    const client = this.#heard(name);
    client.answers.forgetBelow(answered, (forgotten) => {
      this.#bytes -= bytesOf(forgotten);
    });
    client.answered = Math.max(client.answered, answered);
    if (client.answers.get(clientTime) !== undefined) return;
    const remembered = { index, answer };
    client.answers.add(clientTime, remembered);
    this.#bytes += bytesOf(remembered);
    while (this.#bytes > REMEMBERED_BYTES_MAX && this.#clients.size > 1) this.#forgetOldest();
  }

  #heard(name: string): Client {
    const known = this.#clients.get(name);
    if (known !== undefined && name === this.#heardLast) return known;
    this.#heardLast = name;
    const client = known ?? { answers: new ClientAnswers<SqlRemembered>(), answered: 0 };
    if (!this.#clients.delete(name)) this.#bytes += ENTRY_BYTES;
    this.#clients.set(name, client);
    return client;
  }

  #forgetOldest(): void {
    for (const [name, { answers }] of this.#clients) {
      this.#clients.delete(name);
      this.#bytes -= ENTRY_BYTES;
      for (const [, remembered] of answers.entries()) this.#bytes -= bytesOf(remembered);
      return;
    }
  }
}

function bytesOf({ answer }: SqlRemembered): number {
  return ENTRY_BYTES + (answer?.length ?? 0);
}
