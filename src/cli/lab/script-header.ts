import { lexLine } from '../../../master/parsing/script.js';
import { ScriptSize } from '../../../master/parsing/script-size.js';
import { BaristaError } from '../../base/errors.js';
import type { ScriptLine, ScriptSource } from '../../formats/script-source.js';
import { optionsOfLine } from './script-options.js';

/** The lines that are searched for options. They are held in memory until the cluster is open. */
const HEADER_LINES_MAX = 1_000;

/** The characters of a script that are read before it runs, to count its replicas and clients. */
const AHEAD_CHARS_MAX = 1024 * 1024;

/** The `options` lines before the first command of a script. */
export interface Header {
  /** The words of the valid lines. */
  readonly options: readonly string[];
  readonly errors: readonly { readonly line: number; readonly error: BaristaError }[];
  /** The whole script, with an empty comment for each of those lines. */
  readonly body: ScriptSource;
}

/** Reads a script up to its first command. Its options name files relative to `folder`. */
export async function readHeader(source: ScriptSource, folder: string): Promise<Header> {
  const options: string[] = [];
  const errors: Header['errors'][number][] = [];
  const held: ScriptLine[] = [];
  while (held.length < HEADER_LINES_MAX) {
    const line = source.take();
    if (line === null) {
      if (await source.more()) continue;
      break;
    }
    const isOptions = line.kind === 'text' && /^\s*options(?:\s|$)/.test(line.text);
    held.push(isOptions ? { ...line, text: '#' } : line);
    if (line.kind === 'refused' || /^\s*(?:#|$)/.test(line.text)) continue;
    if (!isOptions) break;
    try {
      options.push(...optionsOfLine(lexLine(line.text, () => -1).slice(1), folder));
    } catch (thrown) {
      if (!(thrown instanceof BaristaError)) throw thrown;
      errors.push({ line: line.number, error: thrown });
    }
  }
  return { options, errors, body: { take: () => held.shift() ?? source.take(), more: () => source.more() } };
}

/**
 * Reads the beginning of a script, and finds the line at which it has too many replicas or clients. `body` is the whole
 * script. The producer of a pipe may wait for results, so only a file is waited for.
 */
export async function readAhead(
  source: ScriptSource,
  isFile: boolean,
): Promise<{ readonly body: ScriptSource; readonly excess: Header['errors'][number] | null }> {
  const size = new ScriptSize();
  const held: ScriptLine[] = [];
  let at = 0;
  const body = { take: () => held[at++] ?? source.take(), more: () => source.more() };
  for (let chars = 0; chars < AHEAD_CHARS_MAX;) {
    const line = source.take();
    if (line === null) {
      if (isFile && (await source.more())) continue;
      break;
    }
    held.push(line);
    chars += 1 + (line.kind === 'text' ? line.text.length : 0);
    const error = size.take(line);
    if (error !== null) return { body, excess: { line: line.number, error } };
  }
  return { body, excess: null };
}
