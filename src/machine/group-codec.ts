import { ByteReader, ByteWriter } from '../base/byte-codec.js';
import type { Changed, Node, NodeChange, NodeFault } from './nodes.js';

/** The newest version of messages, commands and snapshots that this member reads. See docs/protocol/groups.md. */
export const GROUP_VERSION = 2;

/** The two sets of nodes that a group holds. */
export type Space = 'tree' | 'keys';

/** A command of a client to the group. */
export interface ClientCommand {
  readonly client: string;
  /** Names the command for good, also when it is sent again, elsewhere. Each command of a client has a higher one. */
  readonly clientTime: number;
  /** The client has the answers to all commands below this client time. */
  readonly answered: number;
  readonly action: Action;
}

export type Action =
  | { readonly kind: 'change'; readonly space: Space; readonly changes: readonly NodeChange[] }
  /** Begins the client's session, or gives it another time-out. */
  | { readonly kind: 'open'; readonly timeoutMs: number }
  /** Ends the session of `client`, which said so, or was silent for as long as its time-out. */
  | { readonly kind: 'end' };

const SPACES: readonly Space[] = ['tree', 'keys'];
const ACTIONS = ['change', 'open', 'end'] as const;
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

/** Commands that follow each other share its buffers. */
const COMMANDS = new ByteWriter(8 * 1024);

export function encodeCommand({ client, clientTime, answered, action }: ClientCommand): Uint8Array {
  const writer = COMMANDS;
  writer.text(client);
  writer.number(clientTime);
  writer.number(answered);
  writer.number(ACTIONS.indexOf(action.kind));
  if (action.kind === 'open') writer.number(action.timeoutMs);
  if (action.kind === 'change') {
    writer.number(SPACES.indexOf(action.space));
    writer.number(action.changes.length);
    for (const change of action.changes) writeChange(writer, change);
  }
  return writer.cut();
}

export function decodeCommand(bytes: Uint8Array): ClientCommand {
  const reader = new ByteReader(bytes);
  const [client, clientTime, answered] = [reader.text(), reader.number(), reader.number()];
  return { client, clientTime, answered, action: readAction(reader) };
}

function readAction(reader: ByteReader): Action {
  const kind = oneOf(ACTIONS, reader.number());
  if (kind === 'end') return { kind };
  if (kind === 'open') return { kind, timeoutMs: reader.number() };
  const space = oneOf(SPACES, reader.number());
  return { kind, space, changes: readList(reader, () => readChange(reader)) };
}

function writeChange(writer: ByteWriter, change: NodeChange): void {
  writer.number(CHANGES.indexOf(change.kind));
  writer.text(change.path);
  if (change.kind === 'create') writer.number(Number(change.isEphemeral) + 2 * Number(change.isNumbered));
  else writer.number(change.version === null ? 0 : change.version + 1);
  if ('value' in change) writer.bytes(change.value);
}

function readChange(reader: ByteReader): NodeChange {
  const kind = oneOf(CHANGES, reader.number());
  const path = reader.newText();
  const number = reader.number();
  if (kind === 'create') {
    return { kind, path, isEphemeral: number % 2 === 1, isNumbered: number >= 2, value: reader.bytes() };
  }
  const version = number === 0 ? null : number - 1;
  if (kind === 'remove') return { kind, path, version };
  if (kind === 'check') return { kind, path, version: version ?? 0 };
  return { kind, path, version, value: reader.bytes() };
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
    return { kind: 'changed', nodes: readList(reader, () => ({ path: reader.newText(), version: reader.number() })) };
  }
  return { kind: 'fault', fault: oneOf(FAULTS, code - 1), at: reader.number(), version: reader.number() };
}

export function writeNode(writer: ByteWriter, path: string, node: Node): void {
  writer.text(path);
  writer.bytes(node.value);
  for (const number of [node.version, node.created, node.changed, node.numbered]) writer.number(number);
  writer.text(node.session ?? '');
}

export function readNode(reader: ByteReader): readonly [string, Node] {
  const [path, value] = [reader.newText(), reader.bytes()];
  const [version, created, changed, numbered] = [reader.number(), reader.number(), reader.number(), reader.number()];
  const session = reader.text();
  return [path, { value, version, created, changed, numbered, session: session === '' ? null : session }];
}

export function readList<T>(reader: ByteReader, read: () => T): T[] {
  const count = reader.number();
  const list: T[] = [];
  // A count that is too large ends with the bytes.
  for (let i = 0; i < count; i++) list.push(read());
  return list;
}

function oneOf<T>(values: readonly T[], at: number): T {
  const value = values[at];
  if (value === undefined) throw new RangeError(`${at} names none of ${values.length} values`);
  return value;
}
