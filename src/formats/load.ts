import { accessSync, constants, createReadStream, statSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { checkKey } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { withExtraAdvice } from '../base/extra-advice.js';
import { fileError } from '../base/file-error.js';
import { TTL_MS_MAX } from '../base/limits.js';
import { formatCount } from '../base/printable.js';
import { isStream } from '../client/files/paths.js';
import { readStream } from '../client/files/streams.js';
import { binary, type Session } from '../client/library.js';
import { badLine, type Entry, together } from './entry.js';
import type { EntryForm } from './entry-reader.js';
import { readEntries } from './entry-reader.js';
import { EntryWriter } from './entry-writer.js';
import { FileProgress } from './file-progress.js';
import type { FileStore } from './file-store.js';
import type { Observer } from './observer.js';

export interface LoadForm extends EntryForm {
  /** The file to read; null: standard input. */
  readonly path: string | null;
  /** The text to put before each key of the file. */
  readonly prefix: string;
  /** True to keep the values that keys already have. */
  readonly ifAbsent: boolean;
  /** The first line to load; null: the first in the file. */
  readonly fromLine: number | null;
}

interface Loaded {
  readonly entries: number;
  /** The entries that were skipped because they had expired. */
  readonly expired: number;
}

/** A position in a file, after an entry. */
interface LoadPosition {
  readonly entries: number;
  /** The checksum of these entries, which identifies the file even if its rest was corrected. */
  readonly checksum: number;
  /** The line at which the last of them begins. */
  readonly line: number;
}

/** The progress of a load. */
interface LoadProgress extends LoadPosition {
  /** The writing session's token, with which a replica can check that it has everything that was written. */
  readonly token: string;
}

/** Where the entries go. */
interface Target {
  readonly session: Session<Uint8Array>;
  /** How far this machine's clock is ahead of the replicas' agreed time, by which values expire. */
  readonly clockErrorMs: number;
}

const BEGINNING: LoadPosition = { entries: 0, checksum: 0, line: 0 };

/** Loads the entries of a file into the store. An error reports how much was loaded, and how to resume. */
export async function load(client: FileStore, task: LoadForm, observer: Observer): Promise<Loaded> {
  if (task.records === true && (task.valueColumn !== null || !task.header))
    throw new BaristaError('ERR_OPTION', '--records needs a header, and excludes --value');
  const isFile = task.path !== null && checkFile(task.path);
  const progress = new FileProgress<LoadProgress>(task.fromLine === null && isFile ? task.path : null);
  const clockErrorMs = client.endpoints?.find((it) => it.clockErrorMs !== null)?.clockErrorMs ?? 0;
  const kept = progress.read(isLoadProgress);
  const earlier = kept === null ? null : await sessionOf(client, kept);
  if (kept !== null) {
    if (earlier !== null && (await hasSamePrefix(task, kept))) {
      observer.note(
        `${formatCount(kept.entries)} entries were already loaded: resuming after line ${formatCount(kept.line)}`,
      );
      return await loadFrom(kept, { session: earlier, clockErrorMs }, task, progress, observer);
    }
    const why = earlier === null ? 'the replica does not have the loaded entries' : 'the file has changed';
    observer.note(`an earlier load reached line ${formatCount(kept.line)}, but ${why}: starting over`);
    progress.remove();
  }
  const session = client.session({ codec: binary });
  return await loadFrom(BEGINNING, { session, clockErrorMs }, task, progress, observer);
}

/**
 * Returns true for a file beside which progress can be saved, false for a pipe, which can be read only once. Throws
 * ERR_OPTION if the path cannot be read.
 */
export function checkFile(path: string): boolean {
  try {
    const stats = statSync(path);
    accessSync(path, constants.R_OK);
    if (!stats.isDirectory()) return !isStream(path);
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path);
  }
  throw fileError('ERR_OPTION', null, 'read', path, 'EISDIR');
}

function isLoadProgress(read: unknown): read is LoadProgress {
  const { entries, checksum, line, token } = (read ?? {}) as Partial<LoadProgress>;
  return [entries, checksum, line].every(Number.isSafeInteger) && typeof token === 'string';
}

/**
 * Resumes the session of an earlier load. Null if the replica is missing some of its writes, or belongs to another
 * cluster.
 */
async function sessionOf(client: FileStore, { token }: LoadProgress): Promise<Session<Uint8Array> | null> {
  try {
    const session = client.session({ codec: binary, token });
    // A scan of all keys requires every write of the session.
    return (await session.scan({ limit: 1 })).kind === 'missing' ? null : session;
  } catch (thrown) {
    if (thrown instanceof BaristaError && thrown.code === 'ERR_TOKEN') return null;
    throw thrown;
  }
}

/** True if the file still begins with the entries that were loaded. */
async function hasSamePrefix(task: LoadForm, kept: LoadPosition): Promise<boolean> {
  let position = BEGINNING;
  try {
    for await (const entries of entriesOf(task, () => {})) {
      for (const entry of entries) {
        position = advance(position, entry);
        if (position.entries === kept.entries) return position.checksum === kept.checksum;
      }
    }
  } catch {
    // The load reads the same file next, and reports the error.
  }
  return false;
}

function advance({ entries, checksum }: LoadPosition, { key, value, line }: Entry): LoadPosition {
  return { entries: entries + 1, checksum: crc32(value, crc32(key, checksum)), line };
}

async function loadFrom(
  from: LoadPosition,
  { session, clockErrorMs }: Target,
  task: LoadForm,
  progress: FileProgress<LoadProgress>,
  observer: Observer,
): Promise<Loaded> {
  const writer = new EntryWriter<LoadPosition>(session, task.ifAbsent, from);
  const loaded = (): LoadProgress => ({ ...writer.written, token: session.token() });
  let sharesLines = false;
  const kept = (): string => {
    const { entries, line } = writer.written;
    if (entries === 0) return 'Nothing was loaded.';
    const again = progress.save(loaded())
      ? 'Run the command again to resume.'
      : `To resume, run the command again with --from-line ${sharesLines ? line : line + 1}.`;
    return `Loaded ${formatCount(entries)} entries (through line ${formatCount(line)}). ${again}`;
  };
  let position = BEGINNING;
  let expired = 0;
  let bytes = 0;
  const end = observer.begin(kept);
  try {
    for await (const entries of entriesOf(task, (count) => {
      bytes += count;
    })) {
      for (const entry of entries) {
        position = advance(position, entry);
        sharesLines ||= entry.sharesLine === true;
        if (position.entries <= from.entries) continue;
        if (task.fromLine !== null && entry.line < task.fromLine) continue;
        const ttlMs = entry.untilMs === null ? null : entry.untilMs - (Date.now() - clockErrorMs);
        if (ttlMs !== null && ttlMs > TTL_MS_MAX) {
          throw badLine(
            entry.line,
            'it expires more than ten years from now',
            'Omit "until" for a value that never expires.',
          );
        }
        if (ttlMs !== null && ttlMs <= 0) {
          expired += 1;
          writer.skip(position);
          continue;
        }
        const full = writer.add(entry, ttlMs, position);
        if (full === null) continue;
        await full;
        progress.saveIfDue(loaded);
        observer.progress({ entries: position.entries, resumed: from.entries, bytes });
      }
    }
    await writer.end();
  } catch (thrown) {
    // The entries before an invalid line are still written.
    await writer.end().catch(() => undefined);
    throw thrown instanceof BaristaError ? withExtraAdvice(named(thrown, task), kept()) : thrown;
  } finally {
    end();
  }
  progress.remove();
  return { entries: position.entries, expired };
}

/** Prefixes the line number in an error with the file name. */
function named(error: BaristaError, { path }: LoadForm): BaristaError {
  if (error.reason !== 'invalid-line') return error;
  return error.told(`${path ?? 'standard input'}, ${error.message}`);
}

async function* entriesOf(task: LoadForm, onBytes: (bytes: number) => void): AsyncGenerator<readonly Entry[]> {
  function* prefixed(entries: readonly Entry[]): Generator<Entry> {
    for (const entry of entries) {
      const key = task.prefix + entry.key;
      const wrong = checkKey(key);
      if (wrong !== null) throw wrong.told(`line ${entry.line}: ${wrong.message}`, wrong.code, 'invalid-line');
      yield { ...entry, key };
    }
  }
  for await (const entries of readEntries(bytesOf(task.path, onBytes), task))
    yield* task.prefix === '' ? [entries] : together(prefixed(entries));
}

async function* bytesOf(path: string | null, onBytes: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  try {
    const stream =
      path === null
        ? process.stdin
        : isStream(path)
          ? readStream(path, 'ERR_OPTION')
          : createReadStream(path, { highWaterMark: 256 * 1024 });
    for await (const chunk of stream as AsyncIterable<Uint8Array>) {
      onBytes(chunk.length);
      yield chunk;
    }
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path ?? 'standard input');
  }
}
