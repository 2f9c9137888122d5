import type { Writable } from 'node:stream';
import type pg from 'pg';
import { TarPrefixer } from './tar-prefixer.js';

/** From PostgreSQL 15 on, the first byte of each message is its type. This one precedes archive data. */
const PART = 'd'.charCodeAt(0);
/** This one starts the next archive. */
const NEW_ARCHIVE = 'n'.charCodeAt(0);

/** The database has tablespaces. Each has its own archive, whose location may not exist on another machine. */
export class TablespaceError extends Error {}

export interface BaseBackupOptions {
  /** True to include each tablespace under `pg_tblspc/OID/`, and their locations in the file `tablespace_map`. */
  readonly hasTablespaces?: boolean | undefined;
  /** True to copy pages whose checksums are wrong, instead of failing. */
  readonly skipsChecksums?: boolean | undefined;
}

/**
 * Streams a base backup with its WAL to `archive` as tar, like `pg_basebackup`. `client` must be a replication
 * connection, and `version` the major version of the server.
 */
export async function receiveBackup(
  client: pg.Client,
  archive: Writable,
  version: number,
  { hasTablespaces = false, skipsChecksums = false }: BaseBackupOptions = {},
): Promise<void> {
  const isTyped = version >= 15;
  // The archive has all WAL that it needs, so a failing `archive_command` must not hold it up.
  const options = isTyped
    ? `(LABEL 'barista', CHECKPOINT 'fast', WAL, WAIT false, TABLESPACE_MAP ${hasTablespaces}, VERIFY_CHECKSUMS ${!skipsChecksums})`
    : `LABEL 'barista' FAST WAL NOWAIT${hasTablespaces ? ' TABLESPACE_MAP' : ''}${skipsChecksums ? ' NOVERIFY_CHECKSUMS' : ''}`;
  // The tablespace of each archive that is yet to start; null for the data directory.
  const tablespaces: (string | null)[] = [];
  let prefixer: TarPrefixer | null = null;
  const startArchive = (): void => {
    const oid = tablespaces.shift() ?? null;
    prefixer = oid === null ? null : new TarPrefixer(`pg_tblspc/${oid}`);
  };
  await new Promise<void>((resolve, reject) => {
    const ignore = (): void => undefined;
    client.query({
      submit: (connection: pg.Connection) => {
        // The program that reads the archive has exited, and reports the cause.
        archive.once('error', () => {
          resolve();
          connection.stream.destroy();
        });
        // Before PostgreSQL 15, each archive is a copy operation of its own.
        if (!isTyped) connection.on('copyOutResponse', startArchive);
        connection.query(`BASE_BACKUP ${options}`);
      },
      handleRowDescription: ignore,
      handleDataRow: ({ fields }: { readonly fields: readonly (string | null)[] }) => {
        // The rows with three fields list the archives. Only that of the data directory has no tablespace id.
        if (fields.length !== 3) return;
        tablespaces.push(fields[0] ?? null);
        if (hasTablespaces || fields[0] === null) return;
        reject(new TablespaceError('copying a database with tablespaces requires pg_basebackup'));
        client.connection.stream.destroy();
      },
      handleCommandComplete: ignore,
      handleCopyData: ({ chunk }: { readonly chunk: Buffer }, { stream }: pg.Connection) => {
        if (isTyped && chunk[0] === NEW_ARCHIVE) startArchive();
        if (stream.destroyed || (isTyped && chunk[0] !== PART)) return;
        // The client reuses the chunk's memory.
        const bytes = Buffer.from(chunk.subarray(Number(isTyped)));
        if (archive.write(prefixer?.convert(bytes) ?? bytes) || stream.isPaused()) return;
        stream.pause();
        archive.once('drain', () => stream.resume());
      },
      handleReadyForQuery: () => resolve(),
      handleError: (error: Error) => reject(error),
    });
  });
}
