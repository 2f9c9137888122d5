import type { Writable } from 'node:stream';
import type pg from 'pg';

/** From PostgreSQL 15 on, the first byte of each message tells its kind. This one precedes a part of the archive. */
const PART = 'd'.charCodeAt(0);

/** The database has tablespaces. Each has an archive of its own, whose place another machine may not have. */
export class TablespaceError extends Error {}

/**
 * Asks a server for a copy of its database with its WAL, and writes the tar archive of it to `archive`. This is what
 * `pg_basebackup` does. The client must be one for replication, and `version` the major version of the server.
 */
export async function receiveBackup(client: pg.Client, archive: Writable, version: number): Promise<void> {
  const isTyped = version >= 15;
  // The archive has all WAL that it needs, so a failing `archive_command` must not hold it up.
  const options = isTyped ? "(LABEL 'barista', CHECKPOINT 'fast', WAL, WAIT false)" : "LABEL 'barista' FAST WAL NOWAIT";
  await new Promise<void>((resolve, reject) => {
    const ignore = (): void => undefined;
    client.query({
      submit: (connection: pg.Connection) => {
        // The program that reads the archive has ended, and says why.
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
        reject(new TablespaceError('a database with tablespaces is copied only by pg_basebackup'));
        client.connection.stream.destroy();
      },
      handleCommandComplete: ignore,
      handleCopyData: ({ chunk }: { readonly chunk: Buffer }, { stream }: pg.Connection) => {
        if (stream.destroyed || (isTyped && chunk[0] !== PART)) return;
        // The client uses the memory of the chunk again.
        if (archive.write(Buffer.from(chunk.subarray(Number(isTyped)))) || stream.isPaused()) return;
        stream.pause();
        archive.once('drain', () => stream.resume());
      },
      handleReadyForQuery: () => resolve(),
      handleError: (error: Error) => reject(error),
    });
  });
}
