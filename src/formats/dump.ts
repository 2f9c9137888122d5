import { statSync } from 'node:fs';
import { BaristaError } from '../base/errors.js';
import { withExtraAdvice } from '../base/extra-advice.js';
import { newFileError } from '../base/file-error.js';
import { formatCount, quoted } from '../base/printable.js';
import { finalPathOf, isStream } from '../client/files/paths.js';
import { binary, type Scan, type ScanOptions, type Session } from '../client/library.js';
import { beginScan } from './begin-scan.js';
import { chunksOf } from './dump-chunks.js';
import { DumpFile } from './dump-file.js';
import { type EntryLayout, entryText, headerText, type WrittenForm } from './entry-text.js';
import { FileProgress } from './file-progress.js';
import type { FileStore } from './file-store.js';
import type { Observer } from './observer.js';
import { recordLayout } from './record-columns.js';

export interface DumpForm extends WrittenForm {
  readonly prefix: string;
  /** The exclusive lower bound of the dumped keys; null for no bound. */
  readonly after: string | null;
  /** True to accept a replica whose first sync is unfinished. */
  readonly partial?: boolean;
  /** The name of the key column, to write each field of a record as a column; null to write whole values. */
  readonly keyColumn: string | null;
}

/** The progress of a dump. */
interface DumpProgress {
  readonly entries: number;
  readonly bytes: number;
  /** The cursor from which the scan continues. */
  readonly cursor: string;
  /** The reading session's token, with which a replica can check that it has everything that was read. */
  readonly token: string;
  /** The options that determine the file's content. A command with other options starts over. */
  readonly form: string;
}

const BEGINNING = { entries: 0, bytes: 0, cursor: '' };

/** Yields the store as text, for a stream. */
export async function* dumpText(
  client: FileStore,
  task: DumpForm,
  observer: Observer,
): AsyncGenerator<string, undefined> {
  const session = client.session({ codec: binary });
  const { after } = task;
  let lastKey: string | null = null;
  try {
    const layout = await layoutOf(client, task);
    const scan = await beginScan(session, rangeOf(task));
    if (after === null) yield layout.header;
    for await (const chunk of chunksOf(session, scan, layout, task, observer.note)) {
      yield chunk.text;
      lastKey = chunk.lastKey;
    }
  } catch (thrown) {
    if (!(thrown instanceof BaristaError) || lastKey === null) throw thrown;
    throw withExtraAdvice(thrown, `To resume, run the command again with --after ${quoted(lastKey)}.`);
  }
  return undefined;
}

/** Dumps the store to a temporary file, and renames it when it is complete. */
export async function dumpTo(
  client: FileStore,
  path: string,
  task: DumpForm,
  observer: Observer,
): Promise<{ readonly entries: number; readonly bytes: number }> {
  const target = checkDumpPath(path);
  const unfinished = `${target}.part`;
  const layout = await layoutOf(client, task);
  using file = DumpFile.open(unfinished);
  const progress = new FileProgress<DumpProgress>(unfinished);
  const form = JSON.stringify([task.format, task.separator, task.prefix, task.after, task.partial, layout.header]);
  const saved = progress.read(isDumpProgress);
  const earlier = saved?.form === form && file.size >= saved.bytes ? await resumeScan(client, saved, task) : null;
  if (saved !== null && earlier !== null) {
    observer.note(`resuming after ${formatCount(saved.entries)} entries, with current values`);
  }
  const session = earlier?.session ?? client.session({ codec: binary });
  const scan = earlier?.scan ?? (await beginScan(session, rangeOf(task)));
  // The saved progress does not apply when starting over.
  if (earlier === null) progress.remove();
  // The position after the last completely written chunk.
  let position: Pick<DumpProgress, 'entries' | 'bytes' | 'cursor'> =
    earlier === null || saved === null ? BEGINNING : saved;
  file.truncate(position.bytes);
  const dumped = (): DumpProgress => {
    file.sync();
    const { entries, bytes, cursor } = position;
    return { entries, bytes, cursor, token: session.token(), form };
  };
  const resumeAdvice = (): string =>
    position.entries > 0 && saveNow(progress, dumped)
      ? `Wrote ${formatCount(position.entries)} entries. Run the command again to resume.`
      : 'Run the same command again.';
  const end = observer.begin(resumeAdvice);
  const resumed = position.entries;
  try {
    if (earlier === null && task.after === null) {
      // Without a byte-order mark, Excel reads a CSV file in the system's encoding.
      if (task.format === 'csv') file.write('\ufeff');
      file.write(layout.header);
    }
    for await (const { text, entries, cursor } of chunksOf(session, scan, layout, task, observer.note)) {
      file.write(text);
      position = { entries: position.entries + entries, bytes: file.bytes, cursor };
      progress.saveIfDue(dumped);
      observer.progress({ entries: position.entries, resumed, bytes: position.bytes });
    }
    file.end(target);
  } catch (thrown) {
    throw thrown instanceof BaristaError ? withExtraAdvice(thrown, resumeAdvice()) : thrown;
  } finally {
    end();
  }
  progress.remove();
  return { entries: position.entries, bytes: file.bytes };
}

/** Returns the layout of the dump. For columns of fields, it first reads all the records to find their names. */
async function layoutOf(client: FileStore, task: DumpForm): Promise<EntryLayout> {
  const { keyColumn, format } = task;
  if (keyColumn === null)
    return { header: headerText(task), hasExpiry: true, text: (...entry) => entryText(task, ...entry) };
  if (format !== 'csv' || keyColumn.trim() === '') {
    const advice = 'Specify the name of the column, and --format csv or a file whose name ends in .csv.';
    throw new BaristaError('ERR_OPTION', '--key names a column of CSV', { advice });
  }
  return await recordLayout(await beginScan(client.session({ codec: binary }), rangeOf({ ...task, after: null })), {
    ...task,
    keyColumn,
  });
}

/** Saves the progress. Returns false if that fails, since the disk may have caused the first failure. */
function saveNow(progress: FileProgress<DumpProgress>, dumped: () => DumpProgress): boolean {
  try {
    return progress.save(dumped());
  } catch {
    return false;
  }
}

function isDumpProgress(read: unknown): read is DumpProgress {
  const { entries, bytes, cursor, token, form } = (read ?? {}) as Partial<DumpProgress>;
  return (
    [entries, bytes].every(Number.isSafeInteger) && [cursor, token, form].every((text) => typeof text === 'string')
  );
}

/**
 * Returns the session and scan that resume an interrupted dump. Null if the replica is missing writes that the dump has
 * read, or belongs to another cluster.
 */
async function resumeScan(
  client: FileStore,
  { cursor, token }: DumpProgress,
  { partial }: DumpForm,
): Promise<{ readonly session: Session<Uint8Array>; readonly scan: Scan<Uint8Array> } | null> {
  try {
    const session = client.session({ codec: binary, token });
    const scan = await session.scan({ cursor, complete: !partial });
    return scan.kind === 'scan' ? { session, scan } : null;
  } catch (thrown) {
    if (thrown instanceof BaristaError && thrown.code === 'ERR_TOKEN') return null;
    throw thrown;
  }
}

function rangeOf({ prefix, after, partial }: DumpForm): ScanOptions {
  return { prefix, complete: !partial, ...(after === null ? {} : { from: after }) };
}

/** Returns the path of the final file, following a symbolic link. Throws for a folder or a pipe. */
export function checkDumpPath(path: string): string {
  try {
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true && !isStream(path)) return finalPathOf(path);
  } catch (thrown) {
    throw newFileError('ERR_OUTPUT', thrown, path);
  }
  const advice = 'Specify a file, or omit it to write to standard output.';
  throw new BaristaError('ERR_OPTION', `${path} is not a file`, { advice });
}
