import { describeCommands } from '../../../master/commands.js';
import type { Action, DiskFault } from '../../lab/sim/actions.js';
import type { Plan } from '../../lab/sim/plan.js';
import { ACTION_USAGES, FAULT_USAGES, SETTING_USAGES } from '../../lab/sim/script.js';

/** Returns the text of `barista master --help` after the options. */
export function masterHelp(): string {
  return `
Commands, and what they print on standard output ("->"):
${describeCommands()}

Servers and clients share one space of ids. An accept time is the clock of the replica that took a write; an
incarnation tells the lives of one id apart. A value that is not UTF-8 is printed as 0x and hexadecimal digits;
control characters in keys and values are printed as \\n, \\t, \\u001b, ..., so that one item is one line.

Simulations (with --world simulated):
  simulate, at and check plan a world of its own, run it from its beginning on virtual time, and check what happened:
  that nothing acknowledged is lost, that replicas agree, that sessions see what they may. \`barista sim\` writes such
  scripts of runs that failed. Settings may stand in several lines, and have defaults. Actions stand in the order of
  their times, which are milliseconds since the world began; one that cannot be done as things are is left out.
  Settings:
${listed(SETTING_USAGES, SETTING_MEANINGS)}
  Actions:
${listed(ACTION_USAGES, ACTION_MEANINGS)}
  Faults of a disk; NTH counts its calls from that time on, 1 is the next:
${listed(FAULT_USAGES, FAULT_MEANINGS)}

Lines:
  One command a line; blank lines, and what follows a "#" at the beginning of a word, are skipped. Words are separated
  by any white space. A word that begins with a double quote is a JSON string, "a key\\twith a tab"; one that begins
  with a single quote is literal up to the next, 'a key'. The value of put is the rest of the line, trimmed and kept
  as it is, "#" and quotes included; if it is one quoted word and nothing else it is unquoted, so "" is the empty
  value and "  x " keeps its spaces. A line has at most 2 MiB. A script
  is UTF-8, or UTF-16 with a byte-order mark; its lines end as Unix, Windows or old Macs have it.

  Commands run in order, each finished before the next begins; only joins overlap with each other. A command that
  fails is reported on standard error with its line, and the script goes on. Results are shown before more of the
  script is awaited, so a program may write a command, and read its answer before it writes the next.

Exit status:
  0  all commands ran; ERR_KEY, ERR_DEP and, to getNode, ERR_NO_MAJORITY are answers, not failures
  1  a command failed: an unknown id, a wrong number of words, a replica that cannot be reached (get: ERR_CONN), a check
     that found something wrong
  2  a command or an option is not known, or the script cannot be read
  128 and the signal's number, if a signal ended it: 129 hang-up, 130 Ctrl-C, 141 nobody reads the results, 143 ended

Environment:
  XDG_STATE_HOME  the prompt keeps its history in $XDG_STATE_HOME/barista/history (default: ~/.local/state)

Examples:
  barista master examples/roaming-client.txt
  barista master --world simulated --tie-break lower script.txt
  echo 'joinServer s1' | barista master
`;
}

const SETTING_MEANINGS: Readonly<Record<Exclude<keyof Plan, 'replicas' | 'clients' | 'actions'>, string>> &
  Readonly<Record<string, string>> = {
  seed: 'decides everything that happens by chance',
  tieBreak: 'the replica id that wins on equal accept times',
  clock: 'a counter, or the wall clock',
  retryWindowMs: 'for how long a client may send an operation again',
  history: 'whole: nothing is pruned, and merges may read other keys',
  antiEntropyMs: 'how often replicas exchange writes',
  compactMs: 'how often they fold writes that all hold',
  maxDriftMs: 'how far ahead a replica lets another be',
  limits: 'small: what takes thousands of writes happens after a few',
  group: 'the replicas that `member` names also agree as a group, and change its leader in this way',
  sql: 'the group also keeps an SQL database',
  durationMs: 'the time at which all faults end; then the replicas must agree',
  replica: 'a replica that is there from the beginning',
  client: 'a client and the guarantees of its session, with commas between, or none',
  tries: 'how many replicas the client asks at most, one after the other',
  links: 'only the links that follow; without it all replicas are linked',
  link: 'links two replicas, also one that joins',
};

const ACTION_MEANINGS: Readonly<Record<Action['kind'], string>> = {
  put: 'the value is the rest of the line, as in put',
  delete: '',
  increment: '',
  append: '',
  setAdd: '',
  setRemove: '',
  putIfAbsent: '',
  putFor: 'with a time to live',
  putIfAbsentFor: 'likewise',
  batch: 'puts the value under all of the keys at once',
  batchFor: 'the same with a time to live',
  getMany: 'reads them in one state',
  merge: 'as mergeFrom; "anything" leaves it to the procedure; the value is the rest of the line',
  mergeReading: 'as in the command: the procedure is also told what other keys hold',
  get: '',
  roam: 'the client asks this replica first from now on',
  agreedPut: 'sets a key of the group, if it has the version: 0 if it is absent; any',
  agreedDelete: 'likewise',
  agreedBatch: 'sets all of these keys at once',
  agreedGet: 'reads a key of the group: what is current, or as the member here has it',
  agreedKeys: 'lists the keys that begin with this one',
  treeCreate: 'creates a node of the tree, which may end with the session, or get the next number',
  treeSet: 'sets its value, if it has the version',
  treeRemove: 'removes it',
  treeList: 'reads it, and lists what is below',
  openSession: 'the client has a session of that time-out, and keeps it',
  endSession: 'ends it, and its nodes',
  watchTree: 'the client follows all changes from there down, to the end',
  sqlAdd: 'appends an item to a list in the SQL database: always; if there is no such list; if its text is even',
  sqlMove: 'takes an item from one list to another in a transaction, with pauses between its statements',
  sqlSee: 'reads the lists a, b, c, d and e',
  sqlTidy: 'changes how the database is stored, or has the members compare it',
  member: 'an operator has the replica take this part in the group',
  lead: 'an operator has it lead',
  cut: 'messages one way are lost; the other way is another cut',
  mend: 'they arrive again',
  clog: 'messages one way wait so long, and come all at once',
  silence: 'present connections between the two carry nothing any more, and neither side is told; new ones work',
  pace: 'limits the rate one way, and adds a delay; 0 bytes a second is no limit',
  mute: 'its answers are lost for so long',
  weather: 'for the whole network: the chance of each, from 0 to 1, for a message, and its delay',
  crash: 'ends the process; with power everything that its disk had not stored is lost, too',
  start: 'the process runs again',
  pause: 'everything that reaches it waits',
  resume: 'it goes on',
  sleep: 'its timers stand still for so long, its wall clock goes on, and its connections are of no use after',
  move: 'it is reached at another address from now on, which nobody is told',
  hide: 'nobody can connect to it any more; it can to others',
  unhide: 'others can again',
  disk: 'see below',
  wipe: 'while it is down: it comes back empty, as a new incarnation',
  misstart: 'it runs for so long on an empty data directory, as one that was started without its own',
  backup: 'keeps a copy of its data',
  restore: 'while it is down: puts the copy back',
  clone: 'a second process runs on a copy of its data for so long',
  twin: 'a second replica runs under its id for so long, on data of its own',
  clock: 'its wall clock is ahead by so much',
  join: 'a replica that was not there begins',
  meet: 'the link between the two is made only now: until then neither knows the other',
  horizon: 'sets how long the cluster waits for absent replicas before it compacts without them',
  retire: 'tells the replica AT that it will not return',
  version: 'the protocol it speaks from its next start on',
  lie: 'it tells its peers lies for so long',
};

const FAULT_MEANINGS: Readonly<Record<DiskFault['kind'], string>> = {
  fail: 'that call fails, once or ever after',
  power: 'the machine loses power in that call',
  full: 'until it is mended',
  slow: 'each call takes so long, until it is mended',
  flip: 'while it is down: changes a bit of a file, which NTH picks',
  mend: '',
};

const USAGE_WIDTH = 36;

function listed(usages: readonly string[], meanings: Readonly<Record<string, string>>): string {
  const lines = usages.map((usage) => {
    const meaning = meanings[usage.split(' ', 1)[0] ?? ''] ?? '';
    const gap = usage.length < USAGE_WIDTH ? usage.padEnd(USAGE_WIDTH) : `${usage}  `;
    return `    ${gap}${meaning}`.trimEnd();
  });
  return lines.join('\n');
}
