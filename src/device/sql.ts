/* The tables and statements of the storages in SQLite: those for Node.js and for React Native. */
import type { Records, StorageCommit } from './core/storage.js';

export type SqlValue = string | number | Uint8Array;
export type SqlCall = readonly [sql: string, ...parameters: SqlValue[]];

export const TABLES = ['outbox', 'journal', 'pages', 'blobs'] as const;

/** On Apple's systems a flush reaches the medium only with `fullfsync`. Other systems ignore these two settings. */
export const SETTINGS = `
  PRAGMA fullfsync = ON;
  PRAGMA checkpoint_fullfsync = ON;
  PRAGMA auto_vacuum = FULL;
  PRAGMA journal_mode = WAL;
  PRAGMA journal_size_limit = 4194304;
  PRAGMA secure_delete = ON;`;

export const CREATE_TABLES = `
  CREATE TABLE IF NOT EXISTS outbox (number INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS journal (number INTEGER PRIMARY KEY, text TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS pages (id TEXT PRIMARY KEY, text TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS blobs (name TEXT PRIMARY KEY, bytes BLOB NOT NULL);`;

/** Begins a transaction that writes. Only a durable one flushes the log when it commits. */
export function beginOf(isDurable: boolean): string {
  return `PRAGMA synchronous = ${isDurable ? 'FULL' : 'NORMAL'}; BEGIN IMMEDIATE`;
}

/** Empties the log, which still has deleted keys. They may be those of a revoked prefix. */
export const CHECKPOINT = 'PRAGMA wal_checkpoint(TRUNCATE)';

export const APPEND = 'INSERT INTO outbox (text) VALUES (?)';
export const READ_PAGE = 'SELECT text FROM pages WHERE id = ?';
/** It changes no row if the number is taken. */
export const ADD_ENTRY = 'INSERT OR IGNORE INTO journal VALUES (?, ?)';
/** A driver may bind empty bytes as NULL. */
export const PUT_BLOB = "INSERT OR REPLACE INTO blobs VALUES (?, coalesce(?, x''))";

export function readAfter(table: 'outbox' | 'journal', number: number): SqlCall {
  return [`SELECT number, text FROM ${table} WHERE number > ? ORDER BY number`, number];
}

export function recordsOf(rows: readonly unknown[]): Records {
  return (rows as readonly { number: number; text: string }[]).map(({ number, text }) => [number, text]);
}

export function listBlobs(prefix: string): SqlCall {
  return ['SELECT bytes FROM blobs WHERE name >= ? AND name < ?', prefix, `${prefix}\x7f`];
}

export function deleteBlobs(prefix: string): SqlCall {
  return ['DELETE FROM blobs WHERE name >= ? AND name < ?', prefix, `${prefix}\x7f`];
}

/** The statements of a commit that follow `ADD_ENTRY`. */
export function changesOf(commit: StorageCommit): readonly SqlCall[] {
  const { pages, dropPages, journalBefore, outboxUpTo, dropRecords = [] } = commit;
  return [
    ...pages.map((page): SqlCall => ['INSERT INTO pages VALUES (?, ?)', ...page]),
    ...dropPages.map((id): SqlCall => ['DELETE FROM pages WHERE id = ?', id]),
    ['DELETE FROM journal WHERE number < ?', journalBefore],
    ['DELETE FROM outbox WHERE number <= ?', outboxUpTo],
    ...dropRecords.map((number): SqlCall => ['DELETE FROM outbox WHERE number = ?', number]),
  ];
}

/** True if a message of SQLite says that the file cannot be read. */
export function isUnreadable(message: string): boolean {
  return /malformed|not a database/.test(message);
}
