import type { Grants } from '../../server/access/record.js';

export interface AuthorityFlags {
  /** The directory with the CA key. */
  readonly authority: string;
}

export interface WaitFlags {
  readonly wait?: true;
  readonly replicationTimeout: number;
}

/** The options of a permission change, which the CA signs. */
export interface ChangeFlags extends AuthorityFlags, WaitFlags {
  readonly note?: string;
}

/** The empty prefix covers all keys. */
export interface UserFlags extends ChangeFlags {
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly readAll?: true;
  readonly writeAll?: true;
  readonly replicate?: true;
  readonly admin?: true;
  readonly readDatabase?: readonly string[];
  readonly writeDatabase?: readonly string[];
  readonly readTree?: readonly string[];
  readonly writeTree?: readonly string[];
  readonly for?: number | 'never';
  readonly token?: boolean;
  readonly newToken?: true;
}

export interface LimitFlags extends ChangeFlags {
  readonly to?: readonly string[];
  readonly revoke?: true;
  readonly lift?: true;
  readonly accept?: true;
}

const GRANT_FLAGS = [
  'read',
  'write',
  'readAll',
  'writeAll',
  'replicate',
  'admin',
  'readDatabase',
  'writeDatabase',
  'readTree',
  'writeTree',
] as const;

export function hasGrants(flags: UserFlags): boolean {
  return GRANT_FLAGS.some((name) => flags[name] !== undefined);
}

export function grantsOf(flags: UserFlags): Grants {
  const { replicate, admin, readDatabase = [], writeDatabase = [], readTree = [], writeTree = [] } = flags;
  const read = flags.readAll ? [''] : (flags.read ?? []);
  const write = flags.writeAll ? [''] : (flags.write ?? []);
  const named = {
    // A statement that changes rows can also return them, so writing includes reading.
    readDatabases: [...new Set([...readDatabase, ...writeDatabase])],
    writeDatabases: writeDatabase,
    readSubtrees: readTree,
    writeSubtrees: writeTree,
  };
  return {
    read,
    write,
    ...([...read, ...write].some((prefix) => prefix !== '') && { exactDatabases: true }),
    replicate: replicate === true ? [''] : [],
    admin: admin === true ? [''] : [],
    ...Object.fromEntries(Object.entries(named).filter(([, names]) => names.length > 0)),
  };
}
