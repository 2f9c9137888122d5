import { closeSync, openSync } from 'node:fs';
import { fileError } from '../../base/file-error.js';
import { isStandardOutput } from '../../client/files/paths.js';
import { writeAll } from '../../client/files/write-all.js';
import { flushWritten } from '../../disk/node/flush-output.js';
import type { Header, HistoryEvent } from '../../lab/check/history.js';
import { formatLine } from '../../lab/check/json-lines.js';
import { outputPath } from '../file-argument.js';

const WRITTEN_CHARS_MIN = 1024 * 1024;

/** Writes a history to a file as JSON lines, buffered to save system calls. */
export class HistoryFile {
  readonly #path: string;
  readonly #file: number;
  #buffer = '';

  constructor(path: string) {
    this.#path = path;
    this.#file = isStandardOutput(outputPath(path)) ? 1 : written(() => openSync(path, 'w', 0o600));
  }

  add(line: Header | HistoryEvent): void {
    this.#buffer += `${formatLine(line)}\n`;
    if (this.#buffer.length >= WRITTEN_CHARS_MIN) this.#write();
  }

  close(): void {
    this.#write();
    if (this.#file === 1) return;
    closeSync(this.#file);
    written(() => flushWritten(this.#path));
  }

  #write(): void {
    written(() => writeAll(this.#file, this.#buffer));
    this.#buffer = '';
  }
}

function written<T>(write: () => T): T {
  try {
    return write();
  } catch (thrown) {
    throw fileError('ERR_OUTPUT', thrown, 'write', 'the record');
  }
}
