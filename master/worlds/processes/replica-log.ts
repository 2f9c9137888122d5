/** The part of a stream that a log needs. */
export interface LogSink {
  write(lines: string): void;
  readonly writableLength: number;
}

/** Longer lines are truncated to this many characters. */
const LINE_LENGTH_MAX = 4_096;
const LAST_LINES_MAX = 20;
/** Lines are dropped while more than this many bytes are waiting to be written. */
const BACKLOG_MAX = 1024 * 1024;

/**
 * Forwards a replica's log line by line, prefixed with its id, and keeps the last lines in case the replica dies.
 * Memory use is bounded whatever the replica writes. It never blocks the replica: if the reader is too slow, lines are
 * dropped and counted.
 */
export class ReplicaLog {
  readonly #prefix: string;
  readonly #to: LogSink;
  readonly #last: string[] = [];
  #rest = '';
  #cut = false;
  #dropped = 0;

  constructor(id: string, to: LogSink) {
    this.#prefix = `[${id}] `;
    this.#to = to;
  }

  get lastLines(): readonly string[] {
    return this.#last;
  }

  write(text: string): void {
    let start = 0;
    for (let end = text.indexOf('\n'); end !== -1; end = text.indexOf('\n', start)) {
      this.#extend(text.slice(start, end));
      this.#finishLine();
      start = end + 1;
    }
    this.#extend(text.slice(start));
  }

  /** Forwards an unterminated last line. */
  end(): void {
    if (this.#rest !== '') this.#finishLine();
    this.#reportDropped();
  }

  #extend(part: string): void {
    const room = LINE_LENGTH_MAX - this.#rest.length;
    this.#rest += part.slice(0, room);
    this.#cut ||= part.length > room;
  }

  #finishLine(): void {
    const line = this.#cut ? `${this.#rest} ...` : this.#rest;
    this.#rest = '';
    this.#cut = false;
    this.#last.push(line);
    if (this.#last.length > LAST_LINES_MAX) this.#last.shift();
    if (this.#to.writableLength > BACKLOG_MAX) {
      this.#dropped++;
      return;
    }
    this.#reportDropped();
    this.#to.write(`${this.#prefix}${line}\n`);
  }

  #reportDropped(): void {
    if (this.#dropped === 0) return;
    this.#to.write(`${this.#prefix}(${this.#dropped} lines dropped)\n`);
    this.#dropped = 0;
  }
}
