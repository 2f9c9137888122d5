import pg from 'pg';
import type { Address } from '../../base/address.js';
import { DatabaseError } from './database-error.js';

const CONNECT_MS_MAX = 20_000;
/** A transaction that is idle for this long is rolled back. */
const TRANSACTION_IDLE_MS_MAX = 30_000;
/** The lock timeout. It exceeds the idle timeout, so that a statement outwaits the locks of a dead client. */
const LOCK_MS_MAX = 45_000;
/** Fixes the output format, regardless of role and database settings. */
const STYLE = '-c datestyle=ISO -c bytea_output=hex -c extra_float_digits=1';

/** Tells the proxy, to which this is a local connection, that the client is on another machine. */
const REMOTE = '-c barista.client=remote';

export const NO_PASSWORD = new DatabaseError(
  '28P01',
  'PostgreSQL asks for a password',
  'Call open_connection with it at this member. No member tells it to the others.',
);

/** A client's PostgreSQL credentials. */
export interface Login {
  readonly user: string;
  readonly database: string;
  /** Null if the client has not sent it to this member. */
  readonly password: string | null;
  /** True if the client needs the password under a `trust` rule too. */
  readonly isRemote: boolean;
}

/** How to reach the PostgreSQL primary. */
export interface PostgresTarget {
  readonly postgres: Address;
  /** Overrides the idle transaction timeout. */
  readonly transactionIdleMs?: number | undefined;
}

/** Connects to PostgreSQL on behalf of a client. Calls `onLost` if the connection is lost later. */
export async function connect(
  { user, database, password, isRemote }: Login,
  { postgres, transactionIdleMs = TRANSACTION_IDLE_MS_MAX }: PostgresTarget,
  onLost: (client: pg.Client, why: Error) => void,
): Promise<pg.Client> {
  const client = new pg.Client({
    ...postgres,
    user,
    database,
    password: () => {
      if (password === null || password === '') throw NO_PASSWORD;
      return password;
    },
    ssl: false,
    options: isRemote ? `${STYLE} ${REMOTE}` : STYLE,
    application_name: 'barista-sql',
    keepAlive: true,
    connectionTimeoutMillis: CONNECT_MS_MAX,
    lock_timeout: LOCK_MS_MAX,
    idle_in_transaction_session_timeout: transactionIdleMs,
  });
  client.on('error', (error) => onLost(client, error));
  try {
    await client.connect();
    return client;
  } catch (thrown) {
    void client.end().catch(() => undefined);
    throw thrown;
  }
}
