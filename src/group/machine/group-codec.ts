import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import type { Changed, Node, NodeChange, NodeFault } from './nodes.js';

/** The newest version of messages, commands and snapshots that this member reads. See docs/internals/protocol/groups.md. */
export const GROUP_VERSION = 2;

/** The two sets of nodes that a group holds. */
export type Space = 'tree' | 'keys';

export interface ClientCommand {
  readonly client: string;
  /** Identifies the command across retries, at any member. It increases with each command of a client. */
  readonly clientTime: number;
  /** The client has received the results of all commands below this client time. */
  readonly answered: number;
  readonly action: Action;
  /** Identifies the authenticated user who sent it, if any. */
  readonly user?: string | undefined;
}

export type Action =
  /** If a change has a time to live, the leader sets `now` to the group clock. */
  | { readonly kind: 'change'; readonly space: Space; readonly changes: readonly NodeChange[]; readonly now?: number }
  /** Opens the client's session, or changes its timeout. */
  | { readonly kind: 'open'; readonly timeoutMs: number }
  /** Closes the session of `client`, at its request or after its timeout. */
  | { readonly kind: 'end' }
  /** Advances the group clock, and removes the keys that have expired. Only a leader proposes it. */
  | { readonly kind: 'expire'; readonly now: number };

/** The actions that a client may request. */
export type ClientAction = Exclude<Action, { readonly kind: 'expire' }>;

const SPACES: readonly Space[] = ['tree', 'keys'];
/** The actions from `timed change` on need version 2. */
const ACTIONS = ['change', 'open', 'end', 'timed change', 'expire'] as const;
const CHANGES = ['create', 'set', 'put', 'remove', 'check'] as const;
const FAULTS: readonly NodeFault[] = [
  'exists',
  'absent',
  'no parent',
  'has children',
  'version',
  'parent is ephemeral',
  'no session',
  'full',
  'forgotten',
];

/** Shared by all commands, to reuse its buffers. */
const COMMANDS = new ByteWriter(8 * 1024);

export function encodeCommand({ client, clientTime, answered, action, user }: ClientCommand): Uint8Array {
  const writer = COMMANDS;
  writer.text(client);
  writer.number(clientTime);
  writer.number(answered);
  const isTimed = action.kind === 'change' && action.changes.some((change) => 'ttlMs' in change);
  writer.number(ACTIONS.indexOf(isTimed ? 'timed change' : action.kind));
  if (isTimed || action.kind === 'expire') writer.number(action.now ?? 0);
  if (action.kind === 'open') writer.number(action.timeoutMs);
  if (action.kind === 'change') {
    writer.number(SPACES.indexOf(action.space));
    writer.number(action.changes.length);
    for (const change of action.changes) writeChange(writer, change, isTimed);
  }
  // Releases up to 0.5.0 stop reading before this.
  if (user !== undefined) writer.text(user);
  return writer.cut();
}

export function decodeCommand(bytes: Uint8Array): ClientCommand {
  const reader = new ByteReader(bytes);
  const command = {
    client: reader.text(),
    clientTime: reader.number(),
    answered: reader.number(),
    action: readAction(reader),
  };
  return reader.remaining > 0 ? { user: reader.text(), ...command } : command;
}

/** The version that a member must read to apply a client's or leader's command. A malformed one is skipped by any. */
export function versionOfCommand(bytes: Uint8Array): number {
  // A witness has empty commands, and an SQL commit begins with 0.
  if ((bytes[0] ?? 0) === 0) return 1;
  try {
    const reader = new ByteReader(bytes);
    reader.skipText();
    reader.number();
    reader.number();
    return reader.number() >= ACTIONS.indexOf('timed change') ? 2 : 1;
  } catch {
    return 1;
  }
}

function readAction(reader: ByteReader): Action {
  const kind = oneOf(ACTIONS, reader.number());
  if (kind === 'end') return { kind };
  if (kind === 'open') return { kind, timeoutMs: reader.number() };
  if (kind === 'expire') return { kind, now: reader.number() };
  const now = kind === 'timed change' ? reader.number() : null;
  const space = oneOf(SPACES, reader.number());
  const count = reader.number();
  // Most commands have one change, and an array that starts empty over-allocates.
  const changes = count === 0 ? [] : [readChange(reader, now !== null)];
  while (changes.length < count) changes.push(readChange(reader, now !== null));
  return now === null ? { kind: 'change', space, changes } : { kind: 'change', space, changes, now };
}

function writeChange(writer: ByteWriter, change: NodeChange, isTimed: boolean): void {
  writer.number(CHANGES.indexOf(change.kind));
  writer.text(change.path);
  if (change.kind === 'create') writer.number(Number(change.isEphemeral) + 2 * Number(change.isNumbered));
  // No node reaches either version, and 2^53 could not be read back.
  else writer.number(change.version === null ? 0 : Math.min(change.version + 1, Number.MAX_SAFE_INTEGER));
  if ('value' in change) writer.bytes(change.value);
  if (isTimed && change.kind === 'put') writer.number(change.ttlMs ?? 0);
}

function readChange(reader: ByteReader, isTimed: boolean): NodeChange {
  const kind = oneOf(CHANGES, reader.number());
  const path = reader.uncachedText();
  const number = reader.number();
  if (kind === 'create') {
    return { kind, path, isEphemeral: number % 2 === 1, isNumbered: number >= 2, value: reader.bytes() };
  }
  const version = number === 0 ? null : number - 1;
  if (kind === 'remove') return { kind, path, version };
  if (kind === 'check') return { kind, path, version: version ?? 0 };
  const value = reader.bytes();
  const ttlMs = isTimed && kind === 'put' ? reader.number() : 0;
  return ttlMs === 0 ? { kind, path, version, value } : { kind: 'put', path, version, value, ttlMs };
}

export function writeChanged(writer: ByteWriter, result: Changed): void {
  if (result.kind === 'fault') {
    writer.number(1 + FAULTS.indexOf(result.fault));
    writer.number(result.at);
    writer.number(result.version);
    return;
  }
  writer.number(0);
  writer.number(result.nodes.length);
  for (const { path, version } of result.nodes) {
    writer.text(path);
    writer.number(version);
  }
}

export function readChanged(reader: ByteReader): Changed {
  const code = reader.number();
  if (code === 0) {
    return {
      kind: 'changed',
      nodes: readList(reader, () => ({ path: reader.uncachedText(), version: reader.number() })),
    };
  }
  return { kind: 'fault', fault: oneOf(FAULTS, code - 1), at: reader.number(), version: reader.number() };
}

export function writeNode(writer: ByteWriter, path: string, node: Node, format: number): void {
  writer.text(path);
  writer.bytes(node.value);
  for (const number of [node.version, node.created, node.changed, node.numbered]) writer.number(number);
  writer.text(node.session ?? '');
  if (format > 1) writer.number(node.expires ?? 0);
}

export function readNode(reader: ByteReader, format: number): readonly [string, Node] {
  const [path, value] = [reader.uncachedText(), reader.bytes()];
  const [version, created, changed, numbered] = [reader.number(), reader.number(), reader.number(), reader.number()];
  const session = reader.text();
  const node = { value, version, created, changed, session: session === '' ? null : session, numbered };
  const expires = format > 1 ? reader.number() : 0;
  return [path, expires === 0 ? node : { expires, ...node }];
}

export function readList<T>(reader: ByteReader, read: () => T): T[] {
  const count = reader.number();
  const list: T[] = [];
  // A corrupt count fails at the end of the bytes.
  for (let i = 0; i < count; i++) list.push(read());
  return list;
}

function oneOf<T>(values: readonly T[], at: number): T {
  const value = values[at];
  if (value === undefined) throw new RangeError(`${at} is out of range for ${values.length} values`);
  return value;
}
