import { closeSync, openSync, writeFileSync } from 'node:fs';
import { fileError } from '../../base/file-error.js';
import type { Header, HistoryEvent } from '../../lab/check/history.js';
import { formatLine } from '../../lab/check/json-lines.js';

const WRITTEN_CHARS_MIN = 1024 * 1024;

/** Writes a history to a file as JSON lines, buffered to save system calls. */
export class HistoryFile {
  readonly #file: number;
  #buffer = '';

  constructor(path: string) {
    this.#file = written(() => openSync(path, 'w', 0o600));
  }

  add(line: Header | HistoryEvent): void {
    this.#buffer += `${formatLine(line)}\n`;
    if (this.#buffer.length >= WRITTEN_CHARS_MIN) this.#write();
  }

  close(): void {
    this.#write();
    closeSync(this.#file);
  }

  #write(): void {
    written(() => writeFileSync(this.#file, this.#buffer));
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
