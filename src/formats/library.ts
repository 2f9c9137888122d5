import { BaristaError } from '../base/errors.js';
import { checkOptions } from '../client/session/call-options.js';
import { formatOfName, isSeparator } from './entry.js';
import type { FileStore } from './file-store.js';
import type { Observer } from './observer.js';

export type { FileStore };

/* `barista dump` and `barista load` for programs. The parsers are loaded on first use. */

export interface FileOptions {
  /** By default a dump is CSV if its name ends in `.csv`, and a load detects the format. */
  readonly format?: 'jsonl' | 'csv';
  /** The separator of CSV. A dump writes commas by default, and a load detects it. */
  readonly separator?: string;
  /** Called with the number of entries that are done. */
  readonly onProgress?: (entries: number) => void;
  /** Stops the work at its next progress, with ERR_ABORTED. The same call then resumes it. */
  readonly signal?: AbortSignal;
}

export interface DumpFileOptions extends FileOptions {
  /** Only keys with this prefix. */
  readonly prefix?: string;
  /** True to dump what a replica has although its first sync is unfinished. By default that fails with ERR_PARTIAL. */
  readonly partial?: boolean;
  /** The name of the key column, to write the fields of records as columns of CSV. Keys lose the prefix. */
  readonly key?: string;
}

export interface LoadFileOptions extends FileOptions {
  /** The encoding, such as `windows-1252`. Default: that of the byte-order mark, else UTF-8. */
  readonly encoding?: string;
  /** The columns or fields of keys and values. */
  readonly key?: string;
  readonly value?: string;
  /** The text to put before each key. */
  readonly prefix?: string;
  /** True to load each row or object as a record. Default: if `key` is set, and the file has no values. */
  readonly records?: boolean;
  /** False if the first line of CSV is data. */
  readonly header?: boolean;
  /** True to keep the values that keys already have. */
  readonly ifAbsent?: boolean;
}

const COMMON = { format: true, separator: true, onProgress: true, signal: true } as const;

/** Writes keys and values to a file, which is replaced when it is complete. After a failure, the same call resumes. */
export async function dumpFile(
  client: FileStore,
  path: string,
  options: DumpFileOptions = {},
): Promise<{ readonly entries: number; readonly bytes: number }> {
  checkOptions(options, { ...COMMON, prefix: true, partial: true, key: true }, 'dumpFile');
  const observer = observerOf(path, options);
  const { format = formatOfName(path), separator = ',', prefix = '', partial = false } = options;
  const { dumpTo } = await import('./dump.js');
  return dumpTo(
    client,
    path,
    { format, separator, prefix, partial, after: null, keyColumn: options.key ?? null },
    observer,
  );
}

/** Puts the entries of a file. It stops at an invalid line, and the same call resumes after the line is corrected. */
export async function loadFile(
  client: FileStore,
  path: string,
  options: LoadFileOptions = {},
): Promise<{ readonly entries: number; readonly expired: number }> {
  checkOptions(
    options,
    { ...COMMON, encoding: true, key: true, value: true, prefix: true, records: true, header: true, ifAbsent: true },
    'loadFile',
  );
  const observer = observerOf(path, options);
  const { format = null, separator = null, encoding = null, header = true, ifAbsent = false } = options;
  const { key: keyColumn = null, value: valueColumn = null, prefix = '', records = false } = options;
  const columns = { keyColumn, valueColumn, prefix, records };
  const { load } = await import('./load.js');
  return load(client, { path, fromLine: null, format, separator, encoding, header, ifAbsent, ...columns }, observer);
}

function observerOf(path: string, { format, separator, onProgress, signal }: FileOptions): Observer {
  if (typeof path !== 'string' || path === '') throw new BaristaError('ERR_OPTION', 'the path must be a file name');
  if (format !== undefined && format !== 'csv' && format !== 'jsonl') {
    throw new BaristaError('ERR_OPTION', "format must be 'csv' or 'jsonl'");
  }
  if (separator !== undefined && !isSeparator(separator)) {
    throw new BaristaError('ERR_OPTION', 'separator must be one character, and not a quote or a line break');
  }
  const checkSignal = (): void => {
    if (signal?.aborted === true) throw new BaristaError('ERR_ABORTED', 'the call was aborted');
  };
  checkSignal();
  return {
    note: (text) => process.emitWarning(text, 'BaristaWarning'),
    progress: ({ entries }) => {
      onProgress?.(entries);
      checkSignal();
    },
    begin: () => () => undefined,
  };
}
