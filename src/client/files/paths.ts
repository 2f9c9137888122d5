import { lstatSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { dirname, isAbsolute, sep } from 'node:path';

/*
 * What a path that a user gave refers to. The standard streams are recognized by name and never opened again, because
 * that fails for a socket and on Windows, and truncates a file that the shell opened with `>>`.
 */

export const STANDARD_INPUT = '/dev/stdin';
export const STANDARD_OUTPUT = '/dev/stdout';

const DESCRIPTOR = /^\/(?:dev|proc\/self)\/fd\/(\d+)$/;
/** The most links in a chain, as in Linux. */
const LINKS_MAX = 40;

/** Returns the number of the open descriptor that a path names; null for any other path. */
function descriptorOf(path: string): number | null {
  const named = [STANDARD_INPUT, STANDARD_OUTPUT, '/dev/stderr'].indexOf(path);
  if (named >= 0) return named;
  const number = DESCRIPTOR.exec(path)?.[1];
  return number === undefined ? null : Number(number);
}

export function isStandardInput(path: string): boolean {
  return descriptorOf(finalPathOf(path)) === 0;
}

export function isStandardOutput(path: string): boolean {
  return descriptorOf(finalPathOf(path)) === 1;
}

/** True for a pipe, a device or an open descriptor. It is read or written once, in order, and is never replaced. */
export function isStream(path: string): boolean {
  if (descriptorOf(finalPathOf(path)) !== null) return true;
  try {
    const stats = statSync(path);
    return !stats.isFile() && !stats.isDirectory();
  } catch {
    // Opening the path reports the error.
    return false;
  }
}

/** Follows symbolic links, also to a file that does not exist yet. Replacing the result keeps the links. */
export function finalPathOf(path: string): string {
  let final = path;
  try {
    for (let links = 0; descriptorOf(final) === null && lstatSync(final).isSymbolicLink(); links++) {
      if (links === LINKS_MAX) return path;
      const target = readlinkSync(final);
      // `join` would drop a `..` together with the link before it.
      final = isAbsolute(target) ? target : `${realpathSync.native(dirname(final))}${sep}${target}`;
    }
  } catch {
    // The file does not exist yet, or opening it reports the error.
  }
  return final;
}

/** Names a path in a message. */
export function describePath(path: string): string {
  return path === STANDARD_INPUT ? 'standard input' : path === STANDARD_OUTPUT ? 'standard output' : path;
}
