import { compareOrigins } from '../../src/base/ids.js';
import {
  formatClock,
  formatConflict,
  formatEntry,
  formatLogEntry,
  formatMember,
  formatSession,
} from '../output/format.js';
import { CLIENT, type Command, define, printEach, SERVER } from './command.js';

/** The script commands that print the state of a replica or a client, and change nothing. */
export const INSPECT_COMMANDS: readonly Command[] = [
  define({
    name: 'printStore',
    parameters: [{ ...SERVER, ids: 'stores' }],
    help: 'prints the store of a replica, or the keys that a device shows',
    prints: 'KEY:VALUE per line, sorted by key',
    async run(cluster, [server], output) {
      await printEach(cluster.store(server), ({ key, value }) => formatEntry(key, value), output);
      return 'ran';
    },
  }),
  define({
    name: 'printLog',
    parameters: [SERVER],
    help:
      'prints the write log of a replica in order; without --history whole, writes that the same client ' +
      'overwrote are omitted',
    prints:
      'one line per write: TIME@SERVER#INCARNATION CLIENT:CLIENT_TIME, then put KEY:VALUE, delete KEY, ' +
      'increment KEY:NUMBER, ...; with --stability, each line begins with stable or tentative',
    async run(cluster, [server], output) {
      await printEach(cluster.log(server), formatLogEntry, output);
      return 'ran';
    },
  }),
  define({
    name: 'printClock',
    parameters: [SERVER],
    help: 'prints the version vector of a replica',
    prints: 'SERVER#INCARNATION:TIME per line, sorted by ID; 0 for a member without writes',
    async run(cluster, [server], output) {
      for (const line of formatClock(await cluster.clock(server))) output.print(line);
      return 'ran';
    },
  }),
  define({
    name: 'printMembers',
    parameters: [SERVER],
    help: 'prints the members that a replica knows, including retired ones',
    prints: 'SERVER#INCARNATION per line, sorted by ID',
    async run(cluster, [server], output) {
      const members = await cluster.members(server);
      for (const member of [...members].sort(compareOrigins)) output.print(formatMember(member));
      return 'ran';
    },
  }),
  define({
    name: 'printConflicts',
    parameters: [SERVER],
    help: 'prints the writes that lost a conflict, as far as a replica knows',
    prints: 'one line per losing write: its stamp and operation; the winner; whether the two were concurrent',
    async run(cluster, [server], output) {
      await printEach(cluster.conflicts(server), formatConflict, output);
      return 'ran';
    },
  }),
  define({
    name: 'printSession',
    parameters: [CLIENT],
    help: "prints a client's guarantees, and the writes that a replica must have to serve it",
    prints: 'guarantees LIST; then reads of KEY need VECTOR for each key, and writes need VECTOR',
    async run(cluster, [client], output) {
      for (const line of formatSession(cluster.session(client))) output.print(line);
      return 'ran';
    },
  }),
];
