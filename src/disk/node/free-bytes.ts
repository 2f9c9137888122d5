import { statfsSync } from 'node:fs';

/** The disk space available to this user on the file system of `path`. */
export function freeBytes(path: string): number {
  const { bavail, bsize } = statfsSync(path);
  return bavail * bsize;
}
