import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { printable } from '../../base/printable.js';
import { syncDirectory } from '../../disk/node/directory.js';
import { TarError } from './tar.js';

/* The tablespaces of a restored PostgreSQL. They are the only files that a restore writes outside its data directory. */

/** Marks a folder that is being restored, and names the data directory. A failed restore removes no other folder. */
const CLAIM_FILE = 'barista-restoring';

export interface Tablespace {
  readonly oid: string;
  /** The directory of `CREATE TABLESPACE`. */
  readonly location: string;
  /** The folder in it that holds the files of one version of PostgreSQL, such as `PG_15_202209061`. */
  readonly folder: string;
}

/** Returns the locations by OID. PostgreSQL puts a backslash before each backslash and line break in a location. */
export function parseTablespaceMap(text: string): ReadonlyMap<string, string> {
  const lines = text.match(/(?:\\.|[^\\\r\n])+/gs) ?? [];
  return new Map(
    lines.map((line) => {
      const [, oid, location] = /^(\d+) (.+)$/s.exec(line.replaceAll(/\\(.)/gs, '$1')) ?? [];
      if (oid === undefined || location === undefined) throw new TarError('has a corrupt tablespace_map');
      return [oid, location];
    }),
  );
}

/** Applies `--tablespace OLD=NEW`. Throws ERR_OPTION for a mapping that matches no tablespace. */
export function relocate(tablespaces: readonly Tablespace[], mappings: readonly string[]): readonly Tablespace[] {
  const moved = new Map<Tablespace, string>();
  for (const mapping of mappings) {
    // A location may contain `=`, so each one is tried as the part before it.
    const oldOf = ({ location }: Tablespace): string | undefined =>
      [`${location}=`, `${location}/=`].find((old) => mapping.startsWith(old) && mapping !== old);
    const tablespace = tablespaces.find(oldOf);
    if (tablespace === undefined) {
      const known = tablespaces.map(({ location }) => printable(location)).join(', ') || 'none';
      const advice = `Specify OLD=NEW. The tablespaces of this backup: ${known}.`;
      throw new BaristaError('ERR_OPTION', `--tablespace ${printable(mapping)} matches no tablespace`, { advice });
    }
    moved.set(tablespace, resolve(mapping.slice(oldOf(tablespace)?.length)));
  }
  return tablespaces.map((tablespace) => ({ ...tablespace, location: moved.get(tablespace) ?? tablespace.location }));
}

/** Throws ERR_OPTION unless each tablespace can be restored without touching existing data. */
export function checkVacant(tablespaces: readonly Tablespace[]): void {
  const taken = new Set<string>();
  for (const { location, folder } of tablespaces) {
    const path = join(location, folder);
    if (isAbsolute(location) && !taken.has(path) && !existsSync(path)) {
      taken.add(path);
      continue;
    }
    const why = isAbsolute(location) ? `already holds a tablespace, in ${folder}` : 'is not an absolute path here';
    const advice = `Nothing was restored. Move that folder away, or choose another directory: --tablespace ${printable(location)}=DIR`;
    throw new BaristaError('ERR_OPTION', `${printable(location)} ${why}`, { advice });
  }
}

/** Creates the folder of each tablespace, and links the data directory to it. */
export function claimTablespaces(dataDir: string, tablespaces: readonly Tablespace[]): void {
  for (const { oid, location, folder } of tablespaces) {
    try {
      mkdirSync(linksIn(dataDir), { recursive: true, mode: 0o700 });
      symlinkSync(location, join(linksIn(dataDir), oid), 'junction');
      // PostgreSQL may run as another user, which must be able to enter the parents.
      mkdirSync(dirname(location), { recursive: true });
      mkdirSync(location, { recursive: true, mode: 0o700 });
      mkdirSync(join(location, folder), { mode: 0o700 });
      writeFileSync(join(location, folder, CLAIM_FILE), realpathSync(dataDir), { flush: true });
      for (const parent of [location, dirname(location)]) syncDirectory(parent);
    } catch (thrown) {
      const error = fileError('ERR_STORAGE', thrown, 'restore a tablespace to', printable(location));
      const advice = `${error.advice} To use another directory: --tablespace ${printable(location)}=DIR`;
      throw new BaristaError('ERR_STORAGE', error.message, { cause: thrown, advice });
    }
  }
}

export function releaseTablespaces(tablespaces: readonly Tablespace[]): void {
  for (const { location, folder } of tablespaces) {
    rmSync(join(location, folder, CLAIM_FILE));
    syncDirectory(join(location, folder));
  }
}

/** Removes the folders that an unfinished restore to `dataDir` has claimed. */
export function removeClaimedTablespaces(dataDir: string): void {
  const pathsIn = (folder: string): readonly string[] =>
    existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : [];
  for (const folder of pathsIn(linksIn(dataDir)).flatMap(pathsIn)) {
    const claim = join(folder, CLAIM_FILE);
    if (!existsSync(claim) || readFileSync(claim, 'utf8') !== realpathSync(dataDir)) continue;
    // The claim goes last, so that an interrupted removal can be repeated.
    for (const path of pathsIn(folder).filter((one) => one !== claim)) rmSync(path, { recursive: true });
    rmSync(folder, { recursive: true });
  }
}

function linksIn(dataDir: string): string {
  return join(dataDir, 'postgres', 'data', 'pg_tblspc');
}
