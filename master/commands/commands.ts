import { BaristaError } from '../../src/base/errors.js';
import { didYouMean } from '../../src/base/nearest.js';
import { unwrap } from '../../src/base/outcome.js';
import { printable, quoted } from '../../src/base/printable.js';
import { actionRestAt } from '../../src/lab/sim/actions.js';
import type { GetResult } from '../cluster/results.js';
import { formatGet } from '../output/format.js';
import { clockOffsetOf, guaranteesOf, idsOf, sleepMsOf } from '../parsing/argument-syntax.js';
import { byNames } from '../parsing/operation-syntax.js';
import { describeVerdict } from '../worlds/simulation.js';
import {
  accepts,
  CLIENT,
  type Command,
  type CommandResult,
  define,
  JOINS_IN_FLIGHT_MAX,
  KEY,
  type Output,
  type Parameter,
  resultOfRead,
  SERVER,
} from './command.js';
import { DEVICE_COMMANDS } from './device-commands.js';
import { EXPECT_CONVERGED, EXPECTATIONS } from './expect-commands.js';
import { GROUP_COMMANDS } from './group-commands.js';
import { INSPECT_COMMANDS } from './inspect-commands.js';
import { LINK_COMMANDS } from './link-commands.js';
import { WRITE_COMMANDS } from './write-commands.js';

function printGet(key: string, result: GetResult, output: Output): CommandResult {
  output.print(formatGet(key, result));
  return resultOfRead(result.kind);
}

/** An ID may contain a comma, so a list that is written with commas starts other replicas than its author meant. */
function remarkOnLists(ids: readonly string[]): CommandResult {
  const list = ids.find((id) => id.includes(','));
  if (list === undefined) return 'ran';
  return {
    remarks: [`comma in an ID: ${quoted(list)} is one replica; separate IDs with spaces, as in joinServers a b c`],
  };
}

const NEW_SERVER: Parameter = { name: 'SERVER', ids: 'none' };
const NEW_CLIENT: Parameter = { name: 'CLIENT', ids: 'none' };
const MS: Parameter = { name: 'MS', ids: 'none' };
const SETTING: Parameter = { name: 'SETTING', ids: 'none' };
const ACTION: Parameter = { name: 'ACTION', ids: 'none' };

/** All commands, in the order of the help. */
export const COMMANDS: readonly Command[] = [
  define({
    name: 'options',
    parameters: [{ name: 'OPTION', ids: 'none' }],
    repeats: true,
    help: 'sets options of the run, such as --tie-break lower; must precede all other commands',
    // The lines at the beginning of a script are taken out before it runs, so this is a misplaced one.
    async run() {
      const advice = 'Move it to the top of the script. For the prompt, pass the options to barista master.';
      throw new BaristaError('ERR_SYNTAX', 'options must precede all other commands of a script', { advice });
    },
  }),
  define({
    name: 'joinServer',
    parameters: [NEW_SERVER],
    help: 'starts a replica and links it with every running replica',
    pace: 'overlaps',
    async run(cluster, [server]) {
      await cluster.joinServer(server);
      return remarkOnLists([server]);
    },
  }),
  define({
    name: 'joinServers',
    parameters: [NEW_SERVER],
    repeats: true,
    help: 'starts several replicas; a range such as s1..s5 names each of them',
    async run(cluster, words) {
      const ids = idsOf(words);
      const joins: PromiseSettledResult<void>[] = [];
      for (let at = 0; at < ids.length; at += JOINS_IN_FLIGHT_MAX) {
        const due = ids.slice(at, at + JOINS_IN_FLIGHT_MAX);
        joins.push(...(await Promise.allSettled(due.map((id) => cluster.joinServer(id)))));
      }
      for (const join of joins) if (join.status === 'rejected') throw join.reason;
      return remarkOnLists(ids);
    },
  }),
  define({
    name: 'killServer',
    parameters: [SERVER],
    help: 'kills a replica; its ID may join again, as a new incarnation with an empty store',
    async run(cluster, [server]) {
      await cluster.killServer(server);
      return 'ran';
    },
  }),
  define({
    name: 'restartServer',
    parameters: [NEW_SERVER],
    help: 'restarts a killed replica with its data and links it as joinServer does; requires --durable or --data-dir',
    pace: 'overlaps',
    async run(cluster, [server]) {
      await cluster.restartServer(server);
      return 'ran';
    },
  }),
  define({
    name: 'joinClient',
    parameters: [NEW_CLIENT, SERVER, { name: 'GUARANTEES', ids: 'none', isOptional: true }],
    help: 'starts a client linked to one replica; GUARANTEES replaces --guarantees for this client',
    pace: 'overlaps',
    async run(cluster, [client, server, guarantees]) {
      await cluster.joinClient(client, server, guarantees === undefined ? undefined : guaranteesOf(guarantees));
      return 'ran';
    },
  }),
  ...LINK_COMMANDS,
  define({
    name: 'compact',
    parameters: [],
    help:
      'stabilizes, then compacts the writes that all replicas have and no client can retry (all writes with ' +
      '--retry-window 0ms)',
    pace: 'long',
    async run(cluster) {
      await cluster.compact();
      return 'ran';
    },
  }),
  define({
    name: 'retireServer',
    parameters: [SERVER],
    help: 'permanently removes a replica; if it is running, it continues as a new incarnation',
    async run(cluster, [server]) {
      await cluster.retireServer(server);
      return 'ran';
    },
  }),
  ...WRITE_COMMANDS,
  define({
    name: 'get',
    parameters: [CLIENT, KEY],
    help: 'reads a key',
    prints:
      'KEY:VALUE; KEY:ERR_KEY if the key is absent; KEY:ERR_DEP if no replica meets the session guarantees; ' +
      'KEY:ERR_CONN if none responds; KEY:ERR_NOT_LOADED if a device has not loaded the prefix',
    async run(cluster, [client, key], output) {
      return printGet(key, await cluster.get(client, key), output);
    },
    begin: (cluster, [client, key], ended) =>
      cluster.pipelineGet(client, key, (outcome) => ended((output) => printGet(key, unwrap(outcome), output))),
  }),
  ...INSPECT_COMMANDS,
  ...EXPECTATIONS,
  EXPECT_CONVERGED,
  define({
    name: 'setClock',
    parameters: [SERVER, { name: 'OFFSET', ids: 'none' }],
    help: "makes a replica's clock wrong by a duration such as +2h or -90s; 0 corrects it; requires --clock hybrid",
    async run(cluster, [server, offset]) {
      await cluster.setClock(server, clockOffsetOf(offset));
      return 'ran';
    },
  }),
  define({
    name: 'pause',
    parameters: [SERVER],
    help: 'suspends a replica: it keeps its state and does not respond',
    async run(cluster, [server]) {
      await cluster.pause(server);
      return 'ran';
    },
  }),
  define({
    name: 'resume',
    parameters: [SERVER],
    help: 'resumes a paused replica',
    async run(cluster, [server]) {
      return { remarks: await cluster.resume(server) };
    },
  }),
  ...DEVICE_COMMANDS,
  ...GROUP_COMMANDS,
  define({
    name: 'simulate',
    parameters: [SETTING],
    repeats: true,
    help: 'configures a separate simulation; simulate, at and check require --world simulated',
    async run(cluster, settings) {
      cluster.simulation().set(settings);
      return 'ran';
    },
  }),
  define({
    name: 'at',
    parameters: [MS, ACTION],
    repeats: true,
    restAt: ([, , kind = '']) => actionRestAt(kind, 2),
    help: 'schedules an action in the simulation',
    async run(cluster, [ms, ...action]) {
      cluster.simulation().add(ms, action);
      return 'ran';
    },
  }),
  define({
    name: 'check',
    parameters: [],
    help: 'runs the simulation, checks its history and discards it',
    prints: 'ok and a hash of the run, or one line per violation',
    pace: 'long',
    async run(cluster, _, output) {
      const { verdict, remarks } = await cluster.simulation().check();
      for (const line of describeVerdict(verdict)) output.print(printable(line));
      return verdict.violations.length === 0 ? { remarks } : 'failed';
    },
  }),
  define({
    name: 'sleep',
    parameters: [MS],
    help: 'waits for the given number of milliseconds',
    pace: 'long',
    async run(cluster, [ms]) {
      await cluster.sleep(sleepMsOf(ms));
      return 'ran';
    },
  }),
  define({
    name: 'done',
    parameters: [],
    help: 'ends the script',
    async run() {
      return 'ends';
    },
  }),
];

/** The names that the command line and other shells use for these commands. */
const NAMED_ELSEWHERE: ReadonlyMap<string, string> = new Map([
  ['set', 'put'],
  ['write', 'put'],
  ['del', 'delete'],
  ['read', 'get'],
]);

/** The comment markers of other languages. */
const FOREIGN_COMMENT = /^(\/[/*]|--|;|%)/;

const BY_NAME = byNames(COMMANDS, ({ name }) => name);

export function findCommand(name: string): Command | undefined {
  return BY_NAME.get(name);
}

/** Returns the command of that name. Throws for an unknown name, and suggests the nearest one. */
export function commandNamed(name: string, alsoKnown: readonly string[] = []): Command {
  const command = BY_NAME.get(name);
  if (command !== undefined) return command;
  if (FOREIGN_COMMENT.test(name)) {
    const advice = 'Comments start with #.';
    throw new BaristaError('ERR_UNKNOWN_COMMAND', `unknown command ${quoted(name)}`, { advice });
  }
  const known = [...alsoKnown, ...COMMANDS.map((command) => command.name)];
  // Whoever writes `help` does not mean `heal`.
  const meant = name === 'help' ? '' : didYouMean(NAMED_ELSEWHERE.get(name.toLowerCase()) ?? name, known);
  throw new BaristaError('ERR_UNKNOWN_COMMAND', `unknown command ${quoted(name)}${meant}`);
}

/** Returns, for the first words of a line, the index of the word that takes the rest of the line; -1 if none does. */
export function restAt(words: readonly string[]): number {
  const [name = ''] = words;
  return BY_NAME.get(name)?.restAt(words) ?? -1;
}

/** Returns the words after the command's name. Throws if their number is wrong. */
export function argumentsOf(command: Command, words: readonly string[]): readonly string[] {
  const args = words.slice(1);
  if (accepts(command, args.length)) return args;
  const expected = command.parameters.length;
  const fewer = accepts(command, expected - 1) ? `${expected - 1} or ` : '';
  const takes = `${command.repeats ? 'at least ' : fewer}${count(expected)}`;
  const message = `${command.name} takes ${takes}, but was given ${args.length}`;
  throw new BaristaError('ERR_SYNTAX', message, { advice: `Usage: ${hint(command, args)}` });
}

function hint(command: Command, args: readonly string[]): string {
  const usage = usageOf(command);
  const missing = args.length + 1;
  if (missing === command.parameters.length && command.restAt([command.name, ...args]) === missing)
    return `${usage} ("" is the empty value)`;
  const tooMany = args.length > command.parameters.length && command.parameters.length > 0;
  return tooMany ? `${usage} (quote an argument that contains spaces: "a b")` : usage;
}

function count(words: number): string {
  if (words === 0) return 'no arguments';
  return words === 1 ? '1 argument' : `${words} arguments`;
}

/** Returns how to write the command, such as `get CLIENT KEY`. */
export function usageOf(command: Command): string {
  const words = command.parameters.map(({ name, isOptional }, i) => {
    if (isOptional === true) return `[${name}]`;
    const twins = command.parameters.filter((other) => other.name === name).length > 1;
    return twins ? `${name}${i + 1}` : name;
  });
  return [command.name, ...words, ...(command.repeats ? ['...'] : [])].join(' ');
}

const HELP_WIDTH = 80;

/** Formats the help: what each command does and prints. */
export function describeCommands(commands: readonly Command[] = COMMANDS): string {
  return commands
    .map((command) =>
      helpEntry(usageOf(command), command.help, ...(command.prints === null ? [] : [`-> ${command.prints}`])),
    )
    .join('\n');
}

/** Formats a usage with its description indented below it. */
export function helpEntry(usage: string, ...paragraphs: readonly string[]): string {
  const [first, ...rest] = wrap(usage, HELP_WIDTH - 4);
  const lines = paragraphs.filter((text) => text !== '').flatMap((text) => wrap(text, HELP_WIDTH - 6));
  return [`  ${first}`, ...rest.map((line) => `    ${line}`), ...lines.map((line) => `      ${line}`)].join('\n');
}

function wrap(text: string, width: number): readonly string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  return [...lines, line];
}
