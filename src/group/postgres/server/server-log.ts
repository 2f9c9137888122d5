import { closeSync, existsSync, fstatSync, openSync, renameSync, writeSync } from 'node:fs';
import type { Readable } from 'node:stream';
import type { Log } from '../../../base/log.js';

/** The size at which the file is rotated, and the number of older files that are kept. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;
const OLD_FILES_MAX = 4;
/** The most characters at the end of the log that are kept in memory. */
const TAIL_MAX = 4_000;

/**
 * PostgreSQL makes a commit visible if its wait for the standbys is cancelled, and logs this just before. A client can
 * forge the text, so it only ever makes the member more careful.
 */
const CANCELLED_WAIT = 'wait for synchronous replication';
/** PostgreSQL logs this at each reload. A forged one only causes another review of the access rules. */
const RELOAD = 'received SIGHUP, reloading';
/** PostgreSQL logs this before it admits the first client, so no client can forge the first one. */
const CONSISTENT = 'consistent recovery state reached at';
/** PostgreSQL logs this once at the end of its WAL, but at each attempt to read a damaged record that it has streamed. */
const INVALID_RECORD =
  /LOG: .*(?:incorrect (?:resource manager|prev-link)|invalid (?:magic|record|resource|info bits)|contrecord|unexpected pageaddr)/;
/** PostgreSQL logs this at each attempt to read a truncated segment file, even after it has streamed into that file. */
const UNREADABLE_SEGMENT = /LOG: .*could not read from (?:log|WAL) segment/;
/** This many such lines at the end of the log show that the replay keeps failing. */
const UNREADABLE_LINES_MIN = 5;

export interface LogEvents {
  readonly onCancelledWait: () => void;
  readonly onReload: () => void;
}

/** Writes PostgreSQL's log to a file of its own. */
export class ServerLog {
  /** The end of the current server's log. It is for display: clients can write any text into it. */
  tail = '';
  /** About how often the replay has met an invalid record. */
  invalidReads = 0;
  /** True once the current server has replayed all WAL on which its data files depend. */
  isConsistent = false;
  readonly #path: string;
  readonly #log: Log;
  readonly #events: LogEvents;
  #file: number | null = null;
  #bytes = 0;

  constructor(path: string, log: Log, events: LogEvents) {
    this.#path = path;
    this.#log = log;
    this.#events = events;
  }

  /** Reads the log of a server that has just been started. */
  read(stream: Readable): void {
    this.tail = '';
    this.isConsistent = false;
    stream.on('data', (chunk: Buffer) => {
      const text = chunk.toString();
      const has = (phrase: string): boolean => (this.tail.slice(1 - phrase.length) + text).includes(phrase);
      if (has(CANCELLED_WAIT)) this.#events.onCancelledWait();
      if (INVALID_RECORD.test(text) || UNREADABLE_SEGMENT.test(text)) this.invalidReads += 1;
      this.isConsistent ||= has(CONSISTENT);
      if (has(RELOAD)) this.#events.onReload();
      this.tail = (this.tail + text).slice(-TAIL_MAX);
      if (this.#log.debug !== undefined)
        for (const line of text.trimEnd().split('\n')) this.#log.debug({}, `PostgreSQL: ${line}`);
      this.#write(chunk);
    });
  }

  /** The WAL segment that the primary last refused to send, without its timeline; null if there is none. */
  get refusedSegment(): string | null {
    const refusals = [...this.tail.matchAll(/requested WAL segment \w{8}(\w{16}) has already been removed/g)];
    return refusals.at(-1)?.[1] ?? null;
  }

  /** True if the replay has failed again and again to read a WAL segment. */
  get hasUnreadableSegment(): boolean {
    return this.tail.split('\n').filter((line) => UNREADABLE_SEGMENT.test(line)).length >= UNREADABLE_LINES_MIN;
  }

  /** The messages that most likely explain why the server exited. */
  get lastErrors(): string {
    const messagesOf = (pattern: RegExp): readonly string[] =>
      [...this.tail.matchAll(pattern)].map(([, text = '']) => text);
    const errors = messagesOf(/\b(?:FATAL|PANIC): +(?!the database system is)(.*)/g);
    return (errors.length > 0 ? errors : messagesOf(/\bLOG: +(.*)/g)).slice(-3).join('; ');
  }

  close(): void {
    if (this.#file !== null) closeSync(this.#file);
    this.#file = null;
  }

  #write(chunk: Buffer): void {
    try {
      if (this.#bytes >= FILE_BYTES_MAX) this.#rotate();
      if (this.#file === null) {
        this.#file = openSync(this.#path, 'a', 0o600);
        this.#bytes = fstatSync(this.#file).size;
      }
      this.#bytes += writeSync(this.#file, chunk);
    } catch {
      // A full disk loses log lines, and must not stop the member.
    }
  }

  #rotate(): void {
    this.close();
    this.#bytes = 0;
    for (let age = OLD_FILES_MAX; age > 0; age--) {
      const newer = age === 1 ? this.#path : `${this.#path}.${age - 1}`;
      if (existsSync(newer)) renameSync(newer, `${this.#path}.${age}`);
    }
  }
}
