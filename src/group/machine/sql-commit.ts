import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { readList } from './group-codec.js';

/** The answer to a request of a client that has changed a database. */
export interface SqlOutcome {
  readonly client: string;
  /** Names the request for good, also when it is sent again, elsewhere. */
  readonly clientTime: number;
  /** The client has the answers to all requests below this client time. */
  readonly answered: number;
  /** As `encodeAnswer` writes it; null if it took too much room to be remembered. */
  readonly answer: Uint8Array | null;
}

/**
 * A change of a database, or a part of one, as a command in the log of the group. The leader has carried it out, and
 * the others take over its pages.
 */
export interface SqlCommit {
  readonly database: string;
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** In the last part: the requests that the change has carried out. */
  readonly outcomes: readonly SqlOutcome[];
  /** The changed bytes of the pages. Without any, the members compare the database as it is here. */
  readonly changes: Uint8Array;
  /** True if the database ends here. One of the same name begins anew. */
  readonly isDrop?: boolean;
}

/** The first byte of the command. That of a client begins with the length of the client's name. */
const MARK = 0;
/** About what the answer to a change of a row takes. */
const OUTCOME_BYTES = 48;

export function isSqlCommit(command: Uint8Array): boolean {
  return command[0] === MARK;
}

export function encodeSqlCommit(commit: SqlCommit): Uint8Array {
  const { database, isFirst, isLast, outcomes, changes, isDrop = false } = commit;
  const writer = new ByteWriter(changes.length + 256 + OUTCOME_BYTES * outcomes.length);
  writer.number(MARK);
  writer.text(database);
  writer.number(Number(isFirst) + 2 * Number(isLast) + 4 * Number(isDrop));
  const clients = new Map<string, number>();
  for (const { client } of outcomes) if (!clients.has(client)) clients.set(client, clients.size);
  writer.number(clients.size);
  for (const client of clients.keys()) writer.text(client);
  writer.number(outcomes.length);
  for (const { client, clientTime, answered, answer } of outcomes) {
    writer.number(clients.get(client) as number);
    writer.number(clientTime);
    writer.number(answered);
    writer.number(answer === null ? 0 : 1);
    if (answer !== null) writer.bytes(answer);
  }
  writer.raw(changes);
  return writer.cut();
}

/** The changes of the result share the memory of the command. */
export function decodeSqlCommit(command: Uint8Array): SqlCommit {
  const reader = new ByteReader(command);
  reader.number();
  const database = reader.text();
  const flags = reader.number();
  const clients = readList(reader, () => reader.text());
  const outcomes = readList(reader, () => {
    const client = clients[reader.number()];
    if (client === undefined) throw new RangeError('the answer to a client that is not named');
    const [clientTime, answered] = [reader.number(), reader.number()];
    return { client, clientTime, answered, answer: reader.number() === 0 ? null : reader.bytes() };
  });
  const changes = command.subarray(command.length - reader.remaining);
  return {
    database,
    isFirst: (flags & 1) !== 0,
    isLast: (flags & 2) !== 0,
    isDrop: (flags & 4) !== 0,
    outcomes,
    changes,
  };
}
