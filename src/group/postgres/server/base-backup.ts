import type { Writable } from 'node:stream';
import type pg from 'pg';

/** From PostgreSQL 15 on, the first byte of each message is its type. This one precedes archive data. */
const PART = 'd'.charCodeAt(0);

/** The database has tablespaces. Each has its own archive, whose location may not exist on another machine. */
export class TablespaceError extends Error {}

/**
 * Streams a base backup with its WAL to `archive` as tar, like `pg_basebackup`. `client` must be a replication
 * connection, and `version` the major version of the server.
 */
export async function receiveBackup(client: pg.Client, archive: Writable, version: number): Promise<void> {
  const isTyped = version >= 15;
  // The archive has all WAL that it needs, so a failing `archive_command` must not hold it up.
  const options = isTyped ? "(LABEL 'barista', CHECKPOINT 'fast', WAL, WAIT false)" : "LABEL 'barista' FAST WAL NOWAIT";
  await new Promise<void>((resolve, reject) => {
    const ignore = (): void => undefined;
    client.query({
      submit: (connection: pg.Connection) => {
        // The program that reads the archive has exited, and reports the cause.
        archive.once('error', () => {
          resolve();
          connection.stream.destroy();
        });
        connection.query(`BASE_BACKUP ${options}`);
      },
      handleRowDescription: ignore,
      handleDataRow: ({ fields }: { readonly fields: readonly (string | null)[] }) => {
        // The rows with three fields list the archives. Only that of the data directory has no tablespace id.
        if (fields.length !== 3 || fields[0] === null) return;
        reject(new TablespaceError('copying a database with tablespaces requires pg_basebackup'));
        client.connection.stream.destroy();
      },
      handleCommandComplete: ignore,
      handleCopyData: ({ chunk }: { readonly chunk: Buffer }, { stream }: pg.Connection) => {
        if (stream.destroyed || (isTyped && chunk[0] !== PART)) return;
        // The client reuses the chunk's memory.
        if (archive.write(Buffer.from(chunk.subarray(Number(isTyped)))) || stream.isPaused()) return;
        stream.pause();
        archive.once('drain', () => stream.resume());
      },
      handleReadyForQuery: () => resolve(),
      handleError: (error: Error) => reject(error),
    });
  });
}
