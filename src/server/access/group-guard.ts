import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Principal } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import {
  type GroupCallName,
  type GroupService,
  NO_GROUP,
  type RaftRequest,
  type SqlRequest,
} from '../../group/host/calls.js';
import { type EphemeralNodes, needsInGroup, onDatabase } from './needs.js';
import {
  type Permissions,
  rechecking,
  refusalOfUser,
  revoked,
  type User,
  unknownCaller,
  unlessRevoked,
} from './refusals.js';
import { withUser } from './retry-owners.js';

/** The state of the local member on which permissions depend. */
export interface GuardedGroup extends GroupService {
  /** The id of the group; null unless this replica is a member. */
  readonly id: string | null;
  /** True if the leader is known and is in the local membership list. */
  readonly knowsLeader: boolean;
  hasMember(replica: string): boolean;
  readonly ephemeralNodes: EphemeralNodes;
}

/**
 * The calls that members may make to each other. Members forward client requests that they have authorized. Only an
 * operator changes the membership.
 */
const MEMBER_CALLS: ReadonlySet<GroupCallName> = new Set([
  'agree',
  'changeMany',
  'keepSession',
  'readNode',
  'watchNodes',
  'groupState',
  'tell',
  'confirm',
  'backup',
  'sql',
  'copySql',
  'sqlDatabases',
]);

/** The calls that return data, and may wait for it. Meanwhile a user may lose the permission. */
const WAITING: ReadonlySet<GroupCallName> = new Set([
  'readNode',
  'watchNodes',
  'backup',
  'sql',
  'copySql',
  'sqlDatabases',
]);

/** Wraps the group's service with a permission check on every call. */
export function guardedGroup(group: GuardedGroup, permissions: Permissions): GroupService {
  const answers = (Object.keys(NO_GROUP) as GroupCallName[]).map((name) => {
    const answer = (request: unknown, done: Done<never>, principal: Principal): void => {
      const check = (): BaristaError | null => refusalOf(name, request, principal, group, permissions);
      const refusal = check();
      if (refusal !== null) return done(fail(refusal));

      if (principal.kind === 'user') {
        const mayHaveWritten = name === 'sql' && (request as SqlRequest).kind !== 'read';
        const recheck = mayHaveWritten ? () => withheldResult(request as SqlRequest, principal, permissions) : check;
        const answered = WAITING.has(name) ? rechecking(recheck, done) : done;
        return (group[name] as typeof answer).call(group, withUser(name, request, principal), answered, principal);
      }

      // The reply to a held `tell` carries log entries, and a copy of a database may take minutes.
      const answered = name === 'watchNodes' ? rechecking(check, done) : unlessRevoked(principal, permissions, done);
      (group[name] as typeof answer).call(group, request, answered, principal);
    };
    return [name, answer];
  });
  const guarded = Object.fromEntries(answers) as GroupService;
  return {
    ...guarded,
    // No prefix describes a set of exact names, so a user with such grants gets the list of the readable databases.
    sqlDatabases: (request, done, principal) => {
      const grants = principal?.kind === 'user' ? permissions.grantsOf(principal) : null;
      if (principal?.kind !== 'user' || (grants?.readDatabases === undefined && grants?.exactDatabases !== true))
        return guarded.sqlDatabases(request, done, principal);
      const isReadable = (name: string): boolean =>
        refusalOfUser([onDatabase('read', name)], principal, permissions) === null;
      group.sqlDatabases(request, (outcome) =>
        done(outcome.ok ? succeed(outcome.value.filter(({ name }) => isReadable(name))) : outcome),
      );
    },
  };
}

/** The error for the result of a statement whose user may no longer read it. ERR_DENIED would mean that nothing has changed. */
function withheldResult({ database }: SqlRequest, user: User, permissions: Permissions): BaristaError | null {
  const refusal = refusalOfUser([onDatabase('read', database)], user, permissions);
  if (refusal === null) return null;
  return new BaristaError('ERR_OUTCOME', `the result of the statement is withheld: ${refusal.message}`, {
    reason: 'forgotten',
  });
}

function refusalOf(
  name: GroupCallName,
  request: unknown,
  principal: Principal,
  group: GuardedGroup,
  permissions: Permissions,
): BaristaError | null {
  if (principal.kind === 'anybody') return null;
  if (principal.kind === 'nobody') return unknownCaller();
  if (principal.kind === 'user') {
    const needs = needsInGroup(name, request, group.ephemeralNodes);
    if (needs !== null) return refusalOfUser(needs, principal, permissions);
    return new BaristaError('ERR_DENIED', `only members of the group may call "${name}"`);
  }
  const id = baseIdOf(principal.id as ReplicaId) as ReplicaId;
  if (id === permissions.self) return null;
  if (permissions.isRevoked(id)) return revoked(id);
  const isMember = group.hasMember(id);
  if (isMember ? MEMBER_CALLS.has(name) : isOpenToNonMembers(name, request, group, permissions.isRestricted(id)))
    return null;
  const lack = isMember ? 'is not an admin' : 'is not a member of the group';
  return new BaristaError('ERR_DENIED', `replica ${printable(id)} ${lack}, and may not call "${name}"`);
}

function isOpenToNonMembers(
  name: GroupCallName,
  request: unknown,
  group: GuardedGroup,
  isRestricted: boolean,
): boolean {
  if (name === 'groupState') return !isRestricted;
  if (name !== 'tell') return false;
  // Messages for another group are never delivered. The error tells a former member that the group was rescued.
  if ((request as RaftRequest).id !== group.id) return true;
  // A member that missed a membership change can only catch up from a leader that it does not know yet.
  return !isRestricted && !group.knowsLeader;
}
