import { mkdirSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, extname, join } from 'node:path';
import { replaceUserFile } from '../../../master/output/user-file.js';
import { type Failure, failureOf } from '../../../master/testing/judge.js';
import { toBaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import type { Verdict } from './reporters.js';

/** The characters of a script's name that are kept, so that a suffix still fits into a file name. */
const NAME_CHARS_MAX = 60;

/** The folder for the pictures and replays of failing runs. It is created for the first of them. */
export class FailureFolder {
  #path: string | undefined;
  readonly #names = new Set<string>();

  /** Without a path it is a new temporary folder. */
  constructor(path: string | undefined) {
    this.#path = path;
  }

  /** Returns a name, without extension, for the files of a script. Scripts in different folders may share their own. */
  nameFor(script: string, suffix: string): string {
    const stem = Array.from(basename(script, extname(script)))
      .slice(0, NAME_CHARS_MAX)
      .join('');
    let name = `${stem}.${suffix}`;
    for (let copy = 2; this.#names.has(name.toLowerCase()); copy++) name = `${stem}-${copy}.${suffix}`;
    this.#names.add(name.toLowerCase());
    return name;
  }

  /** Writes a file, and returns its path. */
  write(name: string, text: string): string {
    try {
      this.#path ??= mkdtempSync(join(tmpdir(), 'barista-failures-'));
      mkdirSync(this.#path, { recursive: true });
      const path = join(this.#path, name);
      replaceUserFile(path, text);
      return path;
    } catch (thrown) {
      throw fileError('ERR_OUTPUT', thrown, 'write', join(this.#path ?? tmpdir(), name));
    }
  }
}

/** `save` writes the files of the failure, and returns notes on them. The failure is reported even if it cannot. */
export async function failedWith(
  failures: readonly Failure[],
  notes: readonly string[],
  stop: AbortSignal,
  save: () => Promise<readonly string[]>,
): Promise<Verdict> {
  try {
    return { status: 'failed', failures, notes: [...notes, ...(stop.aborted ? [] : await save())] };
  } catch (thrown) {
    return { status: 'failed', failures: [...failures, failureOf(null, toBaristaError(thrown))], notes };
  }
}
