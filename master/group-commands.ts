import { BaristaError } from '../src/base/errors.js';
import { printable, quoted } from '../src/base/printable.js';
import type { Space } from '../src/group/machine/group-codec.js';
import type { NodeChange } from '../src/group/machine/nodes.js';
import type { Cluster } from './cluster.js';
import { CLIENT, type Command, define, type Ended, KEY, type Output, type Parameter, SERVER } from './command.js';
import { describeMisfit, formatChange, formatEntry, formatNode } from './format.js';

const PATH: Parameter = { name: 'PATH', ids: 'none' };
const VALUE: Parameter = { name: 'VALUE', ids: 'none' };
const VERSION: Parameter = { name: 'VERSION', ids: 'none' };

const encoder = new TextEncoder();

/** The commands for a group of servers that agree on a tree, and on keys, before a change counts. */
export const GROUP_COMMANDS: readonly Command[] = [
  define({
    name: 'foundGroup',
    parameters: [SERVER],
    repeats: true,
    help: 'founds a group of these servers, which agree by majority on a tree and on keys; the first one leads',
    async run(cluster, servers) {
      await cluster.group.found(servers);
      return 'ran';
    },
  }),
  define({
    name: 'createNode',
    parameters: [CLIENT, PATH, VALUE],
    restAt: () => 3,
    help: 'creates a node of the tree, below one that is there; no effect if it is there already',
    async run(cluster, [client, path, value]) {
      const node = { path, value: encoder.encode(value), isEphemeral: false, isNumbered: false };
      return change(cluster, client, 'tree', { kind: 'create', ...node });
    },
  }),
  define({
    name: 'setNode',
    parameters: [CLIENT, PATH, VALUE],
    restAt: () => 3,
    help: 'changes the value of a node that is there',
    async run(cluster, [client, path, value]) {
      return change(cluster, client, 'tree', { kind: 'set', path, value: encoder.encode(value), version: null });
    },
  }),
  define({
    name: 'removeNode',
    parameters: [CLIENT, PATH],
    help: 'removes a node that has none below it',
    async run(cluster, [client, path]) {
      return change(cluster, client, 'tree', { kind: 'remove', path, version: null });
    },
  }),
  define({
    name: 'getNode',
    parameters: [CLIENT, PATH],
    help: 'reads a node as the client',
    prints:
      'PATH:VALUE; or PATH:ERR_KEY: there is none; PATH:ERR_NO_MAJORITY: the servers in reach cannot know; PATH:ERR_CONN',
    run: (cluster, [client, path], output) => read(cluster, client, 'tree', path, output),
  }),
  define({
    name: 'putAgreed',
    parameters: [CLIENT, KEY, VALUE],
    restAt: () => 3,
    help: 'writes a key on which the group agrees; it is apart from the keys of put',
    async run(cluster, [client, key, value]) {
      return change(cluster, client, 'keys', { kind: 'put', path: key, value: encoder.encode(value), version: null });
    },
  }),
  define({
    name: 'putAgreedIf',
    parameters: [CLIENT, KEY, VERSION, VALUE],
    restAt: () => 4,
    help: 'likewise, if the key has this version: 0 if it is absent, 1 once it is written, and one more with each change',
    async run(cluster, [client, key, version, value]) {
      const expected = versionFrom(version);
      const node = { path: key, value: encoder.encode(value), version: expected };
      return change(cluster, client, 'keys', { kind: 'put', ...node });
    },
  }),
  define({
    name: 'deleteAgreed',
    parameters: [CLIENT, KEY],
    help: 'deletes it',
    async run(cluster, [client, key]) {
      return change(cluster, client, 'keys', { kind: 'remove', path: key, version: null });
    },
  }),
  define({
    name: 'getAgreed',
    parameters: [CLIENT, KEY],
    help: 'reads it as the client',
    prints: 'KEY:VALUE, or an error as getNode does',
    run: (cluster, [client, key], output) => read(cluster, client, 'keys', key, output),
  }),
  define({
    name: 'printLeader',
    parameters: [SERVER],
    help: 'shows who leads the group, as far as a server has heard',
    prints: 'SERVER, or none',
    async run(cluster, [server], output) {
      output.print(printable((await cluster.group.leader(server)) ?? 'none'));
      return 'ran';
    },
  }),
  define({
    name: 'printCommitted',
    parameters: [SERVER],
    help: 'shows the changes that a server knows to be committed, in their order',
    prints: 'VERSION PATH a line, or VERSION KEY; version 0 once it is removed',
    async run(cluster, [server], output) {
      for (const event of await cluster.group.agreed(server)) output.print(formatChange(event));
      return 'ran';
    },
  }),
  define({
    name: 'printTree',
    parameters: [SERVER],
    help: 'shows the tree as a server has it',
    prints: 'PATH:VALUE a line, parents first',
    run: (cluster, [server], output) => printHeld(cluster, server, 'tree', output),
  }),
  define({
    name: 'printAgreed',
    parameters: [SERVER],
    help: 'shows the agreed keys as a server has them',
    prints: 'KEY:VALUE a line, ascending by key',
    run: (cluster, [server], output) => printHeld(cluster, server, 'keys', output),
  }),
];

async function change(cluster: Cluster, client: string, space: Space, made: NodeChange): Promise<Ended> {
  const why = await cluster.group.change(client, space, made);
  return why === null ? 'ran' : { remarks: [describeMisfit(made.path, why)] };
}

async function read(cluster: Cluster, client: string, space: Space, path: string, output: Output): Promise<Ended> {
  const result = await cluster.group.read(client, space, path);
  output.print(formatNode(path, result));
  return result.kind === 'ERR_CONN' ? 'failed' : 'ran';
}

async function printHeld(cluster: Cluster, server: string, space: Space, output: Output): Promise<Ended> {
  for (const { path, value } of await cluster.group.held(server, space)) output.print(formatEntry(path, value));
  return 'ran';
}

function versionFrom(text: string): number {
  const version = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(version)) return version;
  const advice = 'It is a whole number, and 0 for a key that must be absent.';
  throw new BaristaError('ERR_SYNTAX', `${quoted(text)} is no version`, { advice });
}
