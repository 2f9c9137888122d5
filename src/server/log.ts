import type { Log, LogFields } from '../base/log.js';
import { printable } from '../base/printable.js';

/** The log levels. Each includes those after it. */
export const LOG_LEVELS = ['debug', 'info', 'warn', 'off'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/** The maximum size of buffered, unread log lines. Further lines are dropped. */
const UNREAD_BYTES_MAX = 1024 * 1024;

interface LogOptions {
  readonly level: LogLevel;
  /** True for plain text, false for JSON. */
  readonly inWords: boolean;
}

/**
 * Logs synchronously to standard error, so that a crash does not lose the last lines: JSON for programs, plain text in
 * a terminal.
 */
export function openLog(id: string, { level, inWords }: LogOptions): Log {
  // A replica must survive the exit of its log's reader.
  if (process.stderr.listenerCount('error') === 0) process.stderr.on('error', () => undefined);
  const { debug, info, warn } = inWords ? logInWords(id) : logAsJson(id);
  const from = LOG_LEVELS.indexOf(level);
  return {
    ...(from <= 0 ? { debug } : {}),
    info: from <= 1 ? info : () => undefined,
    warn: from <= 2 ? warn : () => undefined,
  };
}

function writeLine(line: string): void {
  if (process.stderr.writableLength < UNREAD_BYTES_MAX) process.stderr.write(line);
}

/** Logs lines such as `{"level":30,"time":"2026-12-03T12:30:05.120Z","replica":"s1","peer":"s2","msg":"..."}`. */
function logAsJson(replica: string): Required<Log> {
  const writeAt =
    (level: number) =>
    (fields: LogFields, msg: string): void => {
      const time = new Date().toISOString();
      writeLine(`${printable(JSON.stringify({ level, time, replica, ...fields, msg }))}\n`);
    };
  return { debug: writeAt(20), info: writeAt(30), warn: writeAt(40) };
}

/** Logs lines such as `12:30:05 replica s1: cannot connect to 10.0.0.2:7000: connection refused (ERR_CONN)`. */
function logInWords(id: string): Required<Log> {
  const write = ({ code }: LogFields, message: string): void => {
    const time = new Date().toTimeString().slice(0, 8);
    writeLine(`${time} replica ${id}: ${printable(message)}${code == null ? '' : ` (${code})`}\n`);
  };
  return { debug: write, info: write, warn: write };
}
