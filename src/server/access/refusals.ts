import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { type Done, fail } from '../../base/outcome.js';
import type { Principal } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import { isMet, type Need } from './needs.js';
import { type Grants, isEmpty, type Role } from './record.js';

/** The maximum number of characters of a key in a message. */
const SHOWN_MAX = 80;

export type User = Extract<Principal, { kind: 'user' }>;

/** The permissions that the guards of the store and of the group enforce. */
export interface Permissions {
  /** This replica's configured id. Its own certificate has full access to it. */
  readonly self: string;
  /** The grants of a user, subject to the user's token if one was presented; null if there are none. */
  grantsOf(user: User): Grants | null;
  isRevoked(replica: ReplicaId): boolean;
  /** True unless the replica may write every key. */
  isRestricted(replica: ReplicaId): boolean;
}

/** Returns the error if a user lacks a required permission; otherwise null. */
export function refusalOfUser(
  needs: readonly Need[],
  user: User,
  permissions: Pick<Permissions, 'grantsOf'>,
): BaristaError | null {
  const grants = permissions.grantsOf(user);
  const refuse = (why: string): BaristaError => new BaristaError('ERR_DENIED', `user ${printable(user.name)} ${why}`);
  if (grants === null || isEmpty(grants)) return refuse('has no permissions');
  const missing = needs.find((need) => !isMet(need, grants));
  return missing === undefined ? null : refuse(describe(missing));
}

export function unknownCaller(): BaristaError {
  return new BaristaError('ERR_DENIED', 'this replica requires authentication with a certificate or a token');
}

export function revoked(replica: string): BaristaError {
  return new BaristaError('ERR_DENIED', `the permissions of replica ${printable(replica)} were revoked`);
}

/** Returns a `done` that withholds the reply if `check` refuses the caller by then. */
export function rechecking<T>(check: () => BaristaError | null, done: Done<T>): Done<T> {
  return (outcome) => {
    const refusal = outcome.ok ? check() : null;
    done(refusal === null ? outcome : fail(refusal));
  };
}

/** Returns a `done` that withholds the reply if the caller is another replica, and has been revoked by then. */
export function unlessRevoked<T>(principal: Principal, permissions: Permissions, done: Done<T>): Done<T> {
  if (principal.kind !== 'replica') return done;
  const id = baseIdOf(principal.id as ReplicaId) as ReplicaId;
  return id === permissions.self ? done : rechecking(() => (permissions.isRevoked(id) ? revoked(id) : null), done);
}

const DENIALS: Readonly<Record<Role, string>> = {
  read: 'may not read',
  write: 'may not write',
  replicate: 'may not replicate',
  admin: 'is not an admin',
};

/** Describes a missing permission by the names that the caller used. */
function describe({ role, on, database, node }: Need): string {
  const denial = DENIALS[role];
  if (role === 'admin') return `${denial}: the call requires the admin role`;
  const where = database === undefined ? describeKeys(on, node !== undefined) : `database ${shown(database)}`;
  return `${denial} ${where}: that requires the ${role} role`;
}

function describeKeys(on: Need['on'], isNode: boolean): string {
  if ('key' in on) return shown(on.key);
  if ('prefix' in on) {
    if (isNode) return `the subtree ${shown(on.prefix)}`;
    return on.prefix === '' ? 'all keys' : `all keys with the prefix ${shown(on.prefix)}`;
  }
  const from = on.from === null ? '' : ` from ${shown(on.from)}`;
  return `all keys${from}${on.before === null ? '' : ` before ${shown(on.before)}`}`;
}

function shown(key: string): string {
  const text = JSON.stringify(key);
  return text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}..."` : text;
}
