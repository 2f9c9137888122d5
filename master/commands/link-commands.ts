import type { Layout } from '../cluster/topology.js';
import { idsOf, sidesOf } from '../parsing/argument-syntax.js';
import { type Command, define, type Parameter, SERVER } from './command.js';

const ID: Parameter = { name: 'ID', ids: 'all' };

/** Returns the layout that a command asks for; null if it is not such a command. Throws for invalid arguments. */
export function layoutOf(name: string, args: readonly string[]): Layout | null {
  if (name === 'partition') return { kind: name, sides: sidesOf(args) };
  if (name === 'chain') return { kind: name, ids: idsOf(args) };
  return name === 'heal' ? { kind: name } : null;
}

function layoutCommand(name: Layout['kind'], parameters: readonly Parameter[], help: string): Command {
  return define({
    name,
    parameters,
    ...(parameters.length > 0 && { repeats: true }),
    help,
    async run(cluster, args) {
      return { remarks: await cluster.relink(layoutOf(name, args) as Layout) };
    },
  });
}

/** The script commands that change links, and sync over them. */
export const LINK_COMMANDS: readonly Command[] = [
  define({
    name: 'breakConnection',
    parameters: [ID, ID],
    help: 'disconnects two replicas, or a replica and a client or device, in both directions',
    async run(cluster, [a, b]) {
      return { remarks: await cluster.breakConnection(a, b) };
    },
  }),
  define({
    name: 'createConnection',
    parameters: [ID, ID],
    help: 'creates or restores a link',
    async run(cluster, [a, b]) {
      await cluster.createConnection(a, b);
      return 'ran';
    },
  }),
  layoutCommand(
    'partition',
    [SERVER],
    'cuts the links between sides, as in "partition a b | c d", and ends the previous partition; a replica may be ' +
      'on several sides; unnamed replicas form one more side',
  ),
  layoutCommand(
    'chain',
    [SERVER],
    'among these replicas, links only those that are adjacent in the list, as in "chain s1..s50"',
  ),
  layoutCommand('heal', [], 'links every replica with every other'),
  define({
    name: 'sync',
    parameters: [
      { name: 'FROM', ids: 'servers' },
      { name: 'TO', ids: 'servers' },
    ],
    help: 'makes the replica TO pull from the linked replica FROM, once',
    pace: 'long',
    async run(cluster, [from, to]) {
      await cluster.sync(from, to);
      return 'ran';
    },
  }),
  define({
    name: 'stabilize',
    parameters: [],
    help: 'waits until all replicas in each network partition have the same writes, and their devices are in sync',
    pace: 'long',
    async run(cluster) {
      return { remarks: await cluster.stabilize() };
    },
  }),
];
