import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import { HISTORY_MAX } from '../../../master/prompt.js';

/** Returns the path of the prompt's history, by the XDG base directory specification, which ignores relative paths. */
export function historyFile(environment: Readonly<Record<string, string | undefined>>): string {
  const state = environment.XDG_STATE_HOME ?? '';
  return join(isAbsolute(state) ? state : join(homedir(), '.local', 'state'), 'barista', 'history');
}

/**
 * The lines that were typed at earlier prompts. Failures to read or save them are ignored, since they must not disturb
 * the prompt.
 */
export class History {
  readonly #file: string;
  /** The lines, oldest first. */
  readonly lines: readonly string[];

  constructor(file: string) {
    this.#file = file;
    const all =
      attempt(() =>
        readFileSync(file, 'utf8')
          .split('\n')
          .filter((line) => line !== ''),
      ) ?? [];
    this.lines = all.slice(-HISTORY_MAX);
    // Several prompts may append concurrently, so the file is trimmed only when a prompt opens.
    if (all.length > this.lines.length) attempt(() => writeFileSync(file, `${this.lines.join('\n')}\n`));
  }

  add(line: string): void {
    // Typed lines may be private, so only their user may read the file.
    const append = (): boolean => {
      appendFileSync(this.#file, `${line}\n`, { mode: 0o600 });
      return true;
    };
    if (attempt(append) === true) return;
    for (const folder of foldersTo(this.#file)) attempt(() => mkdirSync(folder, { mode: 0o700 }));
    attempt(append);
  }
}

/**
 * Returns the directories to create, outermost first. They are created one by one, because Node's recursive mkdir never
 * returns if a directory cannot have subdirectories (/proc).
 */
function foldersTo(file: string): readonly string[] {
  const folder = dirname(file);
  return folder === file ? [] : [...foldersTo(folder), folder];
}

function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
