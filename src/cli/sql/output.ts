import { closeSync, openSync, writeFileSync } from 'node:fs';
import { BaristaError } from '../../base/errors.js';
import { newFileError } from '../../base/file-error.js';
import { isStandardOutput } from '../../client/files/paths.js';
import { outputPath } from '../file-argument.js';
import type { Screen } from './draw.js';

interface OpenFile {
  readonly path: string;
  readonly descriptor: number;
  /** True if only the next result goes to the file. */
  readonly isOnce: boolean;
  hasText: boolean;
}

/** Prints results, or writes them to the file that the user has named. */
export class Output {
  readonly #screen: Screen;
  readonly #print: (text: string) => Promise<void>;
  #file: OpenFile | null = null;

  constructor(screen: Screen, print: (text: string) => Promise<void>) {
    this.#screen = screen;
    this.#print = print;
  }

  /** The current output device. A file receives every character unescaped. */
  get screen(): Screen {
    return this.#file === null ? this.#screen : { width: null };
  }

  async print(text: string): Promise<void> {
    const file = this.#file;
    if (file === null) return this.#print(text);
    if (text === '') return;
    file.hasText = true;
    try {
      writeFileSync(file.descriptor, text);
    } catch (thrown) {
      this.toScreen();
      throw newFileError('ERR_OPTION', thrown, file.path);
    }
  }

  /** Redirects output to a file, which is truncated. `-` is standard output. */
  toFile(path: string, isOnce: boolean): void {
    if (isStandardOutput(outputPath(path))) return this.toScreen();
    if (/^[|-]/.test(path)) {
      const advice = 'To pipe into a program: barista sql DATABASE -c TEXT | PROGRAM';
      throw new BaristaError('ERR_OPTION', `${path} is not a file name`, { advice });
    }
    this.toScreen();
    try {
      this.#file = { path, descriptor: openSync(path, 'w', 0o600), isOnce, hasText: false };
    } catch (thrown) {
      throw newFileError('ERR_OPTION', thrown, path);
    }
  }

  /** Redirects output back to the screen. */
  toScreen(): void {
    if (this.#file !== null) closeSync(this.#file.descriptor);
    this.#file = null;
  }

  /** Closes the file of `.once` after a result, even an incomplete one. */
  endResult(hasAllRows: boolean): void {
    if (this.#file?.isOnce === true && (hasAllRows || this.#file.hasText)) this.toScreen();
  }
}
