import { lstatSync, readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { replaceUserFile } from '../../../master/output/user-file.js';
import { FILE_BYTES_MAX } from '../../../master/testing/limits.js';
import { linesOf, type Played } from '../../../master/testing/play.js';
import { renumbered, withActualOutput } from '../../../master/testing/rewrite.js';
import { assertionsIn, besideScript, type TestScript } from '../../../master/testing/test-script.js';
import { resultsIn, type TextFile, textFileOf } from '../../../master/testing/text-file.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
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
  const lines = await linesOf(body);
  const results = (extension: '.out' | '.err'): readonly string[] | null => {
    const beside = besideScript(path, extension);
    if (!exists(beside)) return null;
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
  if (played.failed.some(({ unmet }) => unmet !== null)) {
    const file = textAt(path);
    const rewritten = withActualOutput(file, played.failed);
    edits.set(path, file.encode(rewritten));
    if (err !== null) replace(besideScript(path, '.err'), err, renumbered(played.problems, rewritten));
  } else if (err !== null) replace(besideScript(path, '.err'), err, played.problems);
  if (out !== null || assertionsIn(lines).length === 0) replace(besideScript(path, '.out'), out, played.output);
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
function exists(path: string): boolean {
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
  const file = textFileOf(content);
  if (file !== null) return file;
  throw new BaristaError('ERR_SYNTAX', `${path} is neither UTF-8 nor UTF-16 with a byte-order mark`, {
    advice: 'Save it as UTF-8.',
  });
}
