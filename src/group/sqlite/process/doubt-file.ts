import { existsSync, readFileSync } from 'node:fs';
import { removeLeftover } from '../../../disk/node/remove-leftover.js';
import { replaceFile } from '../../../disk/node/replace-file.js';

/** The reason why a copy may be wrong. A file that ends with `-doubt` keeps it across checkpoints and restarts. */
export interface Doubt {
  /** Only a check after this entry can remove the doubt. */
  readonly index: number;
  /** True if the local file is known to be damaged. Otherwise the leader's may be. */
  readonly isCertain: boolean;
}

/** Returns null if the database is not in doubt. */
export function readDoubt(path: string): Doubt | null {
  if (!existsSync(`${path}-doubt`)) return null;
  const [index, kind] = readFileSync(`${path}-doubt`, 'utf8').split(' ');
  return { index: Number(index) || 0, isCertain: kind === 'damaged' };
}

export function writeDoubt(path: string, { index, isCertain }: Doubt): void {
  replaceFile(`${path}-doubt`, `${index} ${isCertain ? 'damaged' : 'differs'}`);
}

export function removeDoubt(path: string): void {
  removeLeftover(`${path}-doubt`);
}
