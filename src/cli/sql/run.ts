import { createReadStream, existsSync, fstatSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { isStandardInput } from '../../client/files/paths.js';
import { inputPath } from '../file-argument.js';
import type { ClientRequest } from '../kv/client-request.js';
import { callMs, libraryClient } from '../kv/library-client.js';
import { History, historyFile } from '../lab/history.js';
import { printableLines } from '../printable-lines.js';
import { show } from '../standard-streams.js';
import { TerminalLine } from '../terminal-line.js';
import { runSqlScript, type Source } from './file.js';
import type { Mode } from './modes.js';
import { runPrompt } from './prompt.js';
import { SqlShell } from './shell.js';

/** The chunk size for reading files, in bytes. */
const CHUNK_BYTES = 1024 * 1024;

/** Matches the start of a statement or dot command. sqlite3 takes SQL in the position where this shell takes a file. */
const TEXT =
  /^\s*(?:\.[a-z]|\/\*|(?:alter|analyze|begin|create|delete|drop|explain|insert|pragma|reindex|replace|select|update|vacuum|values|with)\b)/i;
export interface SqlFlags {
  readonly command?: readonly string[];
  readonly mode: Mode;
}

/** Executes statements from the command line, a file or standard input. In a terminal it prompts for them. */
export async function handleSql(
  request: ClientRequest,
  name: string,
  word: string | undefined,
  { command, mode }: SqlFlags,
): Promise<number> {
  const isText = word !== undefined && TEXT.test(word) && !existsSync(word);
  const path = isText ? null : (word ?? null);
  const statements = isText ? [word] : (command ?? null);
  const { stdin, stdout } = process;
  const progress = new TerminalLine(process.stderr);
  const isPrompt = statements === null && path === null && stdin.isTTY;
  const checkInput = (file: string): void => {
    if (statements !== null || ![file, path ?? '-'].map(inputPath).every(isStandardInput)) return;
    const advice = 'Specify a file, or pass the statements with -c.';
    throw new BaristaError('ERR_OPTION', 'standard input is already used for the statements', { advice });
  };
  await using client = await libraryClient(request);
  const shell = new SqlShell({
    group: client.group,
    database: client.group.sql(name),
    timeoutMs: callMs(request),
    looseQuotes: !isPrompt && statements === null,
    mode,
    screen: { width: stdout.isTTY ? stdout.columns : null },
    print: (text) => {
      progress.clear();
      return show(text);
    },
    note: (text) => {
      progress.clear();
      process.stderr.write(printableLines(text));
    },
    checkInput,
    open: (file) => {
      checkInput(file);
      return { ...sourceAt(file), progress };
    },
  });
  try {
    if (isPrompt) {
      const history = new History(join(dirname(historyFile(process.env)), 'sql-history'));
      const output = stdout.isTTY ? stdout : process.stderr;
      await runPrompt({ shell, name, input: stdin, output, history, progress });
    } else if (statements !== null) {
      for (const text of statements) {
        if (!(await runSqlScript(shell, { name: null, chunks: textChunks(text), bytes: null, progress }))) break;
      }
    } else await runSqlScript(shell, { ...sourceAt(path ?? '-'), progress });
    if (!isPrompt && shell.isInTransaction) {
      const advice = 'The transaction was rolled back. End it with COMMIT;';
      throw new BaristaError('ERR_TRANSACTION', 'the script ends inside a transaction', { advice });
    }
  } finally {
    await shell.end().catch(() => undefined);
  }
  return 0;
}

async function* textChunks(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}

/** Opens a file; `-` is standard input. */
function sourceAt(path: string): Omit<Source, 'progress'> {
  if (isStandardInput(inputPath(path))) {
    const stats = fstatSync(process.stdin.fd);
    return { name: 'standard input', chunks: process.stdin, bytes: stats.isFile() ? stats.size : null };
  }
  try {
    const stats = statSync(path);
    if (stats.isDirectory()) throw fileError('ERR_OPTION', null, 'read', path, 'EISDIR');
    return { name: path, chunks: createReadStream(path, { highWaterMark: CHUNK_BYTES }), bytes: stats.size };
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path);
  }
}
