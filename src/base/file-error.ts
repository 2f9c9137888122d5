import { BaristaError, type ErrorCode, isError, messageOf } from './errors.js';

interface SystemErrorInfo {
  readonly why: string;
  readonly advice: string;
  /** True if the path is at fault, not the system. The message then omits the system error code. */
  readonly isPathError?: true;
}

const NO_SPACE = 'Free some disk space.';
const NO_PERMISSION = 'Grant this user access, or choose another path.';
const TOO_MANY = 'Raise the limit (ulimit -n), or close unused files.';
const NO_SUPPORT = 'Choose a path on a local disk.';
const NO_FOLDER = 'Choose another path: every component before a slash must be a directory.';

/** The explanation and advice for each system error code. */
const SYSTEM_ERRORS: Readonly<Record<string, SystemErrorInfo>> = {
  ENOSPC: { why: 'the disk is full', advice: NO_SPACE },
  EDQUOT: { why: 'the disk quota is exceeded', advice: NO_SPACE },
  EFBIG: { why: 'the file would be too large for the file system', advice: 'Choose a path on another disk.' },
  EROFS: { why: 'the file system is read-only', advice: 'Remount it read-write, or choose a path on another disk.' },
  EIO: { why: 'the disk reports an I/O error', advice: 'Check the disk, or choose a path on another disk.' },
  EACCES: { why: 'permission denied', advice: NO_PERMISSION },
  EPERM: { why: 'permission denied', advice: NO_PERMISSION },
  ENOENT: { why: 'no such file or directory', advice: 'Check the path.', isPathError: true },
  ENOTDIR: { why: 'a component of the path is not a directory', advice: NO_FOLDER, isPathError: true },
  EEXIST: { why: 'it is a file, not a directory', advice: 'Specify a directory.', isPathError: true },
  EISDIR: { why: 'it is a directory', advice: 'Specify a file.', isPathError: true },
  EMFILE: { why: 'the process has too many files open', advice: TOO_MANY },
  ENFILE: { why: 'the system has too many files open', advice: TOO_MANY },
  ENOLCK: { why: 'the file system does not support file locks', advice: NO_SUPPORT },
  ENOTSUP: { why: 'the file system does not support this operation', advice: NO_SUPPORT },
  EOPNOTSUPP: { why: 'the file system does not support this operation', advice: NO_SUPPORT },
};

/** The system error code, such as ENOENT; empty if there is none. */
export function systemCodeOf(thrown: unknown): string {
  return isError(thrown) && 'code' in thrown ? String(thrown.code) : '';
}

/** Describes a failed file operation with its cause and advice: `cannot write notes/all: the disk is full (ENOSPC)`. */
export function fileError(
  code: ErrorCode,
  thrown: unknown,
  action: string,
  path: string,
  system: string = systemCodeOf(thrown),
): BaristaError {
  if (thrown instanceof BaristaError) return thrown;
  const info = SYSTEM_ERRORS[system];
  const why = info === undefined ? messageOf(thrown) : `${info.why}${info.isPathError ? '' : ` (${system})`}`;
  const advice = info?.advice ?? 'Choose another path.';
  return BaristaError.of(code, `cannot ${action} ${path}: ${why}`, { cause: thrown, advice });
}

/** Like `fileError`, for creating a file. If the parent directory is missing, the message names it. */
export function newFileError(code: ErrorCode, thrown: unknown, path: string): BaristaError {
  const folder = /^(.+)[/\\][^/\\]*$/.exec(path)?.[1];
  if (systemCodeOf(thrown) !== 'ENOENT' || folder === undefined) return fileError(code, thrown, 'write', path);
  const advice = 'Create it first (mkdir -p), or choose another path.';
  return BaristaError.of(code, `cannot write ${path}: directory ${folder} does not exist`, { cause: thrown, advice });
}
