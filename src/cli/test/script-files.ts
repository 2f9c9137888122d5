import { lstatSync, readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { FILE_BYTES_MAX } from '../../../master/testing/limits.js';
import type { Played } from '../../../master/testing/play.js';
import { withActualOutput } from '../../../master/testing/rewrite.js';
import { besideScript, linesWith, type TestScript } from '../../../master/testing/test-script.js';
import { resultsIn, type TextFile, textFileOf } from '../../../master/testing/text-file.js';
import { replaceUserFile } from '../../../master/user-file.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import type { ScriptLine } from '../../formats/script-source.js';
import { fileTooLarge } from '../../net/tls/limited-file.js';
import { type Header, readHeader } from '../lab/script-header.js';

/** A script as it was read from its files. */
export interface LoadedScript extends TestScript {
  readonly optionErrors: Header['errors'];
  /** The content of each file that was read, by path. */
  readonly files: ReadonlyMap<string, Buffer>;
}

/** Reads a script and its expected results. Rejects with a BaristaError if a file is unreadable. */
export async function loadScript(path: string): Promise<LoadedScript> {
  const bytes = read(path);
  const files = new Map([[path, bytes]]);
  const { options, errors, body } = await readHeader(
    new ScriptBytes(Readable.from(bytes.length === 0 ? [] : [bytes])),
    dirname(path),
  );
  const lines: ScriptLine[] = [];
  do for (let line = body.take(); line !== null; line = body.take()) lines.push(line);
  while (await body.more());
  const hasExpect = linesWith(lines, 'expect').length > 0;
  const results = (extension: '.out' | '.err'): readonly string[] | null => {
    const beside = besideScript(path, extension);
    if (hasExpect || !exists(beside)) return null;
    const content = read(beside);
    files.set(beside, content);
    return resultsIn(textOf(beside, content));
  };
  return { path, lines, options, optionErrors: errors, out: results('.out'), err: results('.err'), files };
}

/** Makes the script expect the results of a run. Returns the files that have changed. */
export function updateScript({ path, lines, out, err, files }: LoadedScript, played: Played): readonly string[] {
  const edits = new Map<string, Uint8Array>();
  const textAt = (file: string): TextFile => textOf(file, files.get(file) ?? Buffer.alloc(0));
  const replace = (file: string, before: readonly string[] | null, after: readonly string[]): void => {
    if (before?.join('\n') === after.join('\n')) return;
    const { encode, ending } = textAt(file);
    edits.set(file, encode(after.map((line) => line + ending)));
  };
  if (linesWith(lines, 'expect').length > 0) {
    const file = textAt(path);
    edits.set(path, file.encode(withActualOutput(file, played.failed)));
  } else {
    replace(besideScript(path, '.out'), out, played.output);
    if (err !== null) replace(besideScript(path, '.err'), err, played.problems);
  }
  for (const file of new Set([path, ...edits.keys()])) {
    if (!exists(file) || files.get(file)?.equals(read(file)) === true) continue;
    const advice = 'Nothing was updated. Run the command again.';
    throw new BaristaError('ERR_OUTPUT', `${file} was changed while the script ran`, { advice });
  }
  for (const [file, content] of edits) {
    try {
      replaceUserFile(file, content);
    } catch (thrown) {
      throw fileError('ERR_OUTPUT', thrown, 'update', file);
    }
  }
  return [...edits.keys()];
}

/** Also true for a broken link, which must not pass for an absent file. */
export function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

function read(path: string): Buffer {
  try {
    const stats = statSync(path);
    if (stats.size > FILE_BYTES_MAX) throw fileTooLarge(path, FILE_BYTES_MAX);
    if (stats.isFile() || stats.isDirectory()) return readFileSync(path);
    const advice = 'Save it to a file, or pipe it into barista master.';
    throw new BaristaError('ERR_OPTION', `${path} is not a regular file`, { advice });
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path);
  }
}

function textOf(path: string, content: Buffer): TextFile {
  // UTF-16 without a mark is valid UTF-8, with zero bytes between the letters.
  const file = content[0] === 0 || content[1] === 0 ? null : textFileOf(content);
  if (file !== null) return file;
  throw new BaristaError('ERR_SYNTAX', `${path} is neither UTF-8 nor UTF-16 with a byte-order mark`, {
    advice: 'Save it as UTF-8.',
  });
}
