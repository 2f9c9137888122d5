import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { readList } from './group-codec.js';
import { NO_OWNER } from './owners.js';

/** The result of a client's request that has changed a database. */
export interface SqlOutcome {
  readonly client: string;
  /** Identifies the request across retries, at any member. */
  readonly clientTime: number;
  /** The client has received the results of all requests below this client time. */
  readonly answered: number;
  /** Encoded by `encodeAnswer`; null if it was too large to cache. */
  readonly answer: Uint8Array | null;
  /** Identifies the authenticated user who sent it, if any. */
  readonly user?: string | undefined;
}

/**
 * A database change, or a part of one, as a log command. The leader has executed it, and the followers apply its pages.
 */
export interface SqlCommit {
  readonly database: string;
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** In the last part: the requests that the change has executed. */
  readonly outcomes: readonly SqlOutcome[];
  /**
   * The changed bytes of the pages. If there are none, the members compare their copies of the database at this entry.
   */
  readonly changes: Uint8Array;
  /** True if the entry drops the database. A later one of the same name starts empty. */
  readonly isDrop?: boolean;
}

/** The first byte of the command. A client's command starts with the length of the client's name instead. */
const MARK = 0;
/** The approximate size of the result of a one-row change. */
const OUTCOME_BYTES = 48;

export function isSqlCommit(command: Uint8Array): boolean {
  return command[0] === MARK;
}

export function encodeSqlCommit(commit: SqlCommit): Uint8Array {
  const { database, isFirst, isLast, outcomes, changes, isDrop = false } = commit;
  const writer = new ByteWriter(changes.length + 256 + OUTCOME_BYTES * outcomes.length);
  writer.number(MARK);
  writer.text(database);
  const hasUsers = outcomes.some(({ user }) => user !== undefined);
  writer.number(Number(isFirst) + 2 * Number(isLast) + 4 * Number(isDrop) + 8 * Number(hasUsers));

  // The user of each client follows it in the list. Releases up to 0.5.0 take that for a client without results.
  const names: string[] = [];
  const clients = new Map<string, number>();
  for (const { client, user = NO_OWNER } of outcomes) {
    if (clients.has(client)) continue;
    clients.set(client, names.length);
    names.push(client);
    if (hasUsers) names.push(user);
  }
  writer.number(names.length);
  for (const name of names) writer.text(name);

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

/** The returned `changes` share the memory of the command. */
export function decodeSqlCommit(command: Uint8Array): SqlCommit {
  const reader = new ByteReader(command);
  reader.number();
  const database = reader.text();
  const flags = reader.number();
  const clients = readList(reader, () => reader.text());
  const outcomes = readList(reader, () => {
    const at = reader.number();
    const client = clients[at];
    if (client === undefined) throw new RangeError('a result refers to an unlisted client');
    const [clientTime, answered] = [reader.number(), reader.number()];
    const outcome = { client, clientTime, answered, answer: reader.number() === 0 ? null : reader.bytes() };
    return (flags & 8) === 0 ? outcome : { user: clients[at + 1], ...outcome };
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

/** Returns null for a malformed commit, which every member skips. */
export function tryDecodeSqlCommit(command: Uint8Array): SqlCommit | null {
  try {
    return decodeSqlCommit(command);
  } catch {
    return null;
  }
}
