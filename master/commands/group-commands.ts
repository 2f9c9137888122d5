import { BaristaError } from '../../src/base/errors.js';
import { printable, quoted } from '../../src/base/printable.js';
import type { Space } from '../../src/group/machine/group-codec.js';
import type { NodeChange } from '../../src/group/machine/nodes.js';
import type { Cluster } from '../cluster/cluster.js';
import { describeNoEffect, formatChange, formatEntry, formatNode } from '../output/format.js';
import {
  CLIENT,
  type Command,
  type CommandResult,
  define,
  KEY,
  type Output,
  type Parameter,
  resultOfRead,
  SERVER,
} from './command.js';

const PATH: Parameter = { name: 'PATH', ids: 'none' };
const VALUE: Parameter = { name: 'VALUE', ids: 'none' };
const VERSION: Parameter = { name: 'VERSION', ids: 'none' };

const encoder = new TextEncoder();

/** The script commands for a Raft group and its tree and keys. */
export const GROUP_COMMANDS: readonly Command[] = [
  define({
    name: 'initGroup',
    parameters: [SERVER],
    repeats: true,
    help: 'initializes a Raft group of these servers, with a tree and keys; the first server becomes the leader',
    async run(cluster, servers) {
      await cluster.group.initialize(servers);
      return 'ran';
    },
  }),
  define({
    name: 'createNode',
    parameters: [CLIENT, PATH, VALUE],
    restAt: () => 3,
    help: 'creates a tree node under an existing parent; no effect if the node exists',
    async run(cluster, [client, path, value]) {
      const node = { path, value: encoder.encode(value), isEphemeral: false, isNumbered: false };
      return change(cluster, client, 'tree', { kind: 'create', ...node });
    },
  }),
  define({
    name: 'setNode',
    parameters: [CLIENT, PATH, VALUE],
    restAt: () => 3,
    help: 'sets the value of an existing node',
    async run(cluster, [client, path, value]) {
      return change(cluster, client, 'tree', { kind: 'set', path, value: encoder.encode(value), version: null });
    },
  }),
  define({
    name: 'removeNode',
    parameters: [CLIENT, PATH],
    help: 'removes a node that has no children',
    async run(cluster, [client, path]) {
      return change(cluster, client, 'tree', { kind: 'remove', path, version: null });
    },
  }),
  define({
    name: 'getNode',
    parameters: [CLIENT, PATH],
    help: 'reads a node',
    prints: 'PATH:VALUE; PATH:ERR_KEY if the node is absent; PATH:ERR_NO_MAJORITY without a quorum; PATH:ERR_CONN',
    run: (cluster, [client, path], output) => read(cluster, client, 'tree', path, output),
  }),
  define({
    name: 'putAgreed',
    parameters: [CLIENT, KEY, VALUE],
    restAt: () => 3,
    help: 'writes a group key; these are separate from the keys of put',
    async run(cluster, [client, key, value]) {
      return change(cluster, client, 'keys', { kind: 'put', path: key, value: encoder.encode(value), version: null });
    },
  }),
  define({
    name: 'putAgreedIf',
    parameters: [CLIENT, KEY, VERSION, VALUE],
    restAt: () => 4,
    help: 'writes a group key if it has this version: 0 if absent, 1 after the first write, then incremented by each change',
    async run(cluster, [client, key, version, value]) {
      const expected = versionFrom(version);
      const node = { path: key, value: encoder.encode(value), version: expected };
      return change(cluster, client, 'keys', { kind: 'put', ...node });
    },
  }),
  define({
    name: 'deleteAgreed',
    parameters: [CLIENT, KEY],
    help: 'deletes a group key',
    async run(cluster, [client, key]) {
      return change(cluster, client, 'keys', { kind: 'remove', path: key, version: null });
    },
  }),
  define({
    name: 'getAgreed',
    parameters: [CLIENT, KEY],
    help: 'reads a group key',
    prints: 'KEY:VALUE, or an error as for getNode',
    run: (cluster, [client, key], output) => read(cluster, client, 'keys', key, output),
  }),
  define({
    name: 'printLeader',
    parameters: [SERVER],
    help: 'prints the leader of the group, as known to a server',
    prints: 'SERVER, or none',
    async run(cluster, [server], output) {
      output.print(printable((await cluster.group.leader(server)) ?? 'none'));
      return 'ran';
    },
  }),
  define({
    name: 'printCommitted',
    parameters: [SERVER],
    help: 'prints the committed changes that a server knows, in order',
    prints: 'VERSION PATH or VERSION KEY per line; version 0 for a removal',
    async run(cluster, [server], output) {
      for (const event of await cluster.group.committed(server)) output.print(formatChange(event));
      return 'ran';
    },
  }),
  define({
    name: 'printTree',
    parameters: [SERVER],
    help: "prints a server's copy of the tree",
    prints: 'PATH:VALUE per line, parents first',
    run: (cluster, [server], output) => printHeld(cluster, server, 'tree', output),
  }),
  define({
    name: 'printAgreed',
    parameters: [SERVER],
    help: "prints a server's copy of the group keys",
    prints: 'KEY:VALUE per line, sorted by key',
    run: (cluster, [server], output) => printHeld(cluster, server, 'keys', output),
  }),
];

async function change(cluster: Cluster, client: string, space: Space, made: NodeChange): Promise<CommandResult> {
  const why = await cluster.group.change(client, space, made);
  return why === null ? 'ran' : { remarks: [describeNoEffect(made.path, why)] };
}

async function read(
  cluster: Cluster,
  client: string,
  space: Space,
  path: string,
  output: Output,
): Promise<CommandResult> {
  const result = await cluster.group.read(client, space, path);
  output.print(formatNode(path, result));
  return resultOfRead(result.kind);
}

async function printHeld(cluster: Cluster, server: string, space: Space, output: Output): Promise<CommandResult> {
  for (const { path, value } of await cluster.group.nodesAt(server, space)) output.print(formatEntry(path, value));
  return 'ran';
}

function versionFrom(text: string): number {
  const version = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(version)) return version;
  const advice = 'Expected an integer; 0 means that the key must be absent.';
  throw new BaristaError('ERR_SYNTAX', `invalid version ${quoted(text)}`, { advice });
}
