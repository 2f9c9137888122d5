import { type CallName, partsOf, type RequestOf } from '../bayou/calls.js';
import type { KeyRange } from '../bayou/read-messages.js';
import type { GroupCallName, GroupCalls } from '../group/calls.js';
import type { KvOperation } from '../machine/kv.js';
import type { Role } from './record.js';

/** A role that a user needs for a call, and the keys on which: a key, those with a prefix, or a range. */
export interface Need {
  readonly role: Role;
  readonly on: { readonly key: string } | { readonly prefix: string } | KeyRange;
}

type Requested<Name extends CallName> = RequestOf<KvOperation, Uint8Array, Name>;

/** The rights that users need for each call. Users with any rights at all may make the calls that need nothing. */
const NEEDS: { readonly [Name in CallName]: (request: Requested<Name>) => readonly Need[] } = {
  write: (request) =>
    partsOf(request).flatMap(({ key, operation }) => [
      need('write', { key }),
      ...readsOf(operation).map((other) => need('read', { key: other })),
    ]),
  read: ({ key }) => [need('read', { key })],
  readMany: ({ keys }) => keys.map((key) => need('read', { key })),
  scan: ({ range }) => [need('read', range)],
  watch: ({ prefix }) => [need('read', { prefix })],
  history: ({ key }) => [need('read', { key })],
  conflicts: ({ prefix }) => [need('read', { prefix })],
  authenticate: () => [],
  // These tell of stamps and replicas, and nothing of keys.
  holds: () => [],
  writeState: () => [],
  status: () => [],
  link: () => [all('admin')],
  unlink: () => [all('admin')],
  stabilize: () => [all('admin')],
  retire: () => [all('admin')],
  shutdown: () => [all('admin')],
  store: () => [all('admin'), all('read')],
  log: () => [all('admin'), all('read')],
  digest: () => [all('admin'), all('read')],
  // A user who carries bundles takes the part of a replica.
  exportBatch: () => [all('replicate')],
  beginImport: () => [all('replicate')],
  importBatch: () => [all('replicate')],
  pull: () => [all('replicate')],
  news: () => [all('replicate')],
};

/** Returns the rights that a user needs for a call. */
export function needsOf(name: CallName, request: unknown): readonly Need[] {
  return (NEEDS[name] as (request: unknown) => readonly Need[])(request);
}

type RequestedInGroup<Name extends GroupCallName> = GroupCalls[Name][0];

/** The same for calls about a group. The path of a node counts as a key. */
const NEEDS_IN_GROUP: { readonly [Name in GroupCallName]: (request: RequestedInGroup<Name>) => readonly Need[] } = {
  agree: ({ action }) =>
    action.kind === 'change'
      ? action.changes.map(({ kind, path }) => need(kind === 'check' ? 'read' : 'write', { key: path }))
      : [],
  keepSession: () => [],
  // The answer has the names of the nodes below.
  readNode: ({ path }) => [need('read', { prefix: path })],
  watchNodes: ({ path, isDeep }) => [need('read', isDeep ? { prefix: path } : { key: path })],
  groupState: () => [],
  found: () => [all('admin')],
  changeMembers: () => [all('admin')],
  tell: () => [all('replicate')],
  confirm: () => [],
  handOver: () => [all('admin')],
  controlPostgres: () => [all('admin')],
  rescue: () => [all('admin')],
  leave: () => [all('admin')],
  resume: () => [all('admin')],
  backup: () => [all('replicate')],
  // The name of a database counts as a key.
  sql: ({ database, kind }) =>
    kind === 'read' || kind === 'release' ? [need('read', { key: database })] : both(database),
  copySql: ({ database }) => [need('read', { key: database })],
  sqlDatabases: ({ prefix }) => [need('read', { prefix })],
};

/** A statement that changes rows also tells of them. */
function both(database: string): readonly Need[] {
  return [need('read', { key: database }), need('write', { key: database })];
}

export function needsInGroup(name: GroupCallName, request: unknown): readonly Need[] {
  return (NEEDS_IN_GROUP[name] as (request: unknown) => readonly Need[])(request);
}

function need(role: Role, on: Need['on']): Need {
  return { role, on };
}

function all(role: Role): Need {
  return { role, on: { prefix: '' } };
}

function readsOf(operation: KvOperation): readonly string[] {
  return operation.kind === 'merge' ? (operation.reads ?? []) : [];
}
