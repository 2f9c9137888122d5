import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { isFolder } from '../../net/tls/folder.js';
import { type BackupName, parseName } from './folder.js';

/** How far the clock that named a backup may be ahead of this machine's without a warning. */
const AHEAD_MS_MAX = 60 * 60_000;
/** The most files that a message names. */
const NAMED_MAX = 8;

export interface ChosenBackup {
  readonly path: string;
  /** Reasons why the operator may want another file. */
  readonly warnings: readonly string[];
}

interface DatedFile extends BackupName {
  readonly path: string;
}

/**
 * Chooses the latest backup of a directory, or of several files, and prefers a complete one. It goes by the times in
 * the names, as rotation does, because a copy has a new modification time. A single file is chosen whatever its name.
 * Throws ERR_BUNDLE if a directory has no backup, and ERR_OPTION if the choice would be a guess.
 */
export function chooseBackup(paths: readonly [string, ...string[]]): ChosenBackup {
  // A path that cannot be examined counts as a file. Opening it reports the error.
  const isDirectory = paths.length === 1 && isFolder(paths[0]);
  const files = isDirectory ? backupsIn(paths[0]) : paths;
  const [first, second] = files;
  if (first === undefined) {
    const advice = 'Specify the directory that `barista backup` writes to, or a file.';
    throw new BaristaError('ERR_BUNDLE', `${paths[0]} has no file named *.backup`, { advice });
  }
  if (second === undefined) return { path: first, warnings: [] };
  const dated = files.flatMap((path): DatedFile[] => {
    const name = parseName(basename(path));
    return name === null ? [] : [{ ...name, path }];
  });
  dated.sort((a, b) => b.takenMs - a.takenMs);
  const undated = files.filter((path) => parseName(basename(path)) === null);
  const [newest] = dated;
  if (newest === undefined || (!isDirectory && undated.length > 0)) {
    const message = `cannot choose the latest backup, because these names have no time: ${listOf(undated)}`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Specify one file.' });
  }
  const latestOf = (prefix: string): DatedFile => {
    const own = dated.filter((file) => file.prefix === prefix);
    return own.find(({ isPartial }) => !isPartial) ?? own[0] ?? newest;
  };
  const prefixes = [...new Set(dated.map(({ prefix }) => prefix))];
  if (prefixes.length > 1) {
    const advice = `Specify one file. The latest of each are: ${listOf(prefixes.map((it) => latestOf(it).path))}`;
    throw new BaristaError('ERR_OPTION', 'the backups are of several replicas or clusters', { advice });
  }
  const { path, takenMs } = latestOf(newest.prefix);
  const warnings = [
    ...(newest.takenMs > takenMs ? [`${newest.path} is newer, but partial; to use it, specify that file`] : []),
    ...(undated.length > 0 ? [`ignored files whose names have no time: ${listOf(undated)}`] : []),
    ...(takenMs > Date.now() + AHEAD_MS_MAX ? [`${path} is dated in the future, so it may not be the latest`] : []),
  ];
  return { path, warnings };
}

function backupsIn(folder: string): readonly string[] {
  try {
    // On a foreign file system, macOS stores the attributes of NAME in ._NAME.
    const names = readdirSync(folder).filter((name) => name.endsWith('.backup') && !name.startsWith('._'));
    return names.sort().map((name) => join(folder, name));
  } catch (thrown) {
    throw fileError('ERR_BUNDLE', thrown, 'read', folder);
  }
}

function listOf(paths: readonly string[]): string {
  const more = paths.length > NAMED_MAX ? ` and ${paths.length - NAMED_MAX} more` : '';
  return paths.slice(0, NAMED_MAX).join(', ') + more;
}
