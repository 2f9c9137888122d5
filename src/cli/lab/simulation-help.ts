import { helpEntry } from '../../../master/commands/commands.js';
import type { Action, DiskFault } from '../../lab/sim/actions.js';
import type { Plan } from '../../lab/sim/plan.js';
import { ACTION_USAGES, FAULT_USAGES, SETTING_USAGES } from '../../lab/sim/script.js';

/** Returns the text of `barista help simulations`. */
export function simulationHelp(): string {
  return `Simulations in a script (with --world simulated):
  simulate, at and check define a separate cluster, run it on virtual time, and
  check that no acknowledged write is lost, that replicas converge, and that
  session guarantees hold. \`barista sim\` writes such scripts for failed runs.
  Settings have defaults and may span several lines. List actions in order of
  time, in milliseconds since the start. An action that is impossible in the
  current state is skipped.

Settings:
${listed(SETTING_USAGES, SETTING_MEANINGS)}

Actions:
${listed(ACTION_USAGES, ACTION_MEANINGS)}

Disk faults (NTH counts disk calls from that time; 1 is the next call):
${listed(FAULT_USAGES, FAULT_MEANINGS)}
`;
}

const SETTING_MEANINGS: Readonly<Record<Exclude<keyof Plan, 'replicas' | 'clients' | 'devices' | 'actions'>, string>> &
  Readonly<Record<string, string>> = {
  seed: 'seeds all random choices',
  tieBreak: 'the replica ID that wins when timestamps are equal',
  clock: 'a counter, or the wall clock',
  retryWindowMs: 'how long a client may retry an operation',
  history: 'whole: nothing is pruned, and merges may read other keys',
  antiEntropyMs: 'the sync interval',
  compactMs: 'the compaction interval',
  maxDriftMs: "how far ahead a peer's clock may be",
  limits: 'small: lower internal limits, so that a few writes reach them',
  transferBytes: 'shrinks the steps in which a log is claimed and a snapshot is installed; 0: the smallest',
  group: 'the replicas named by `member` also form a group, with this election protocol',
  sql: 'the group also keeps an SQL database',
  progressFromMs: 'from this time on, writes must become readable as fast as the links allow, despite the faults',
  durationMs: 'the time at which all faults end; the replicas must then converge',
  replica: 'a replica that exists from the start',
  client: 'a client and its session guarantees, comma-separated; or none, or causal',
  device: 'a device with one tab, which syncs and follows nothing yet; its keys begin with d/',
  tries: 'the maximum number of replicas that the client tries',
  links: 'only the links that follow; without it all replicas are linked',
  link: 'links two replicas, including one that joins later',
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
  putIfAbsentFor: 'with a time to live',
  batch: 'writes the value to all of the keys atomically',
  batchFor: 'the same with a time to live',
  getMany: 'reads the keys from one snapshot',
  merge: 'like mergeFrom; "anything" always runs the procedure; the value is the rest of the line',
  mergeReading: 'like the script command: the procedure also reads other keys',
  stream: 'puts COUNT values of this size, to the keys PREFIX0, PREFIX1 and so on in turn',
  get: '',
  roam: 'the client tries this replica first from now on',
  agreedPut: 'sets a group key if it has the version (0: absent; any: unconditional)',
  agreedDelete: 'deletes a group key',
  agreedBatch: 'sets all of these keys atomically',
  agreedGet: 'reads a group key: linearizably (current) or from the local copy (here)',
  agreedKeys: 'lists the keys with this prefix',
  treeCreate: 'creates a tree node, optionally ephemeral or sequential',
  treeSet: 'sets the value of a node if it has the version',
  treeRemove: 'removes a node',
  treeList: 'reads a node and lists its children',
  openSession: 'opens a session with this time to live, and keeps it alive',
  endSession: 'closes the session and deletes its ephemeral nodes',
  watchTree: 'watches the subtree until the simulation ends',
  sqlAdd: 'appends an item to a list in the SQL database: always; if there is no such list; if its text is even',
  sqlMove: 'moves an item between lists in a transaction, with pauses between statements',
  sqlSee: 'reads the lists a, b, c, d and e',
  sqlTidy: 'changes how the database is stored, or compares it across members',
  deviceWrite:
    'a tab writes a batch of put:KEY, delete:KEY, append:KEY, increment:KEY:N, merge:KEY:N (a patch of field N), setAdd:KEY:N and setRemove:KEY:N; its values are NAME, and a put is padded to BYTES',
  directWrite: 'the same, by an ordinary client of the replica',
  follow: '',
  unfollow: '',
  tab: 'opens the tab, makes it start or stop syncing, or suspends it',
  killTab: 'kills the tab after this many further steps',
  deviceLink: "switches the device's network on or off",
  deviceRoam: "breaks the device's connections, and leads its next one to the replica",
  deviceDisk: "acts on the device's storage; power undoes its latest commits",
  deviceCopy: 'replaces the storage of the device by a copy of that of FROM',
  attachments: 'gives each later put of the device 100 bytes of content; the storage is full at the quota (0: never)',
  deviceClock: "sets the error of the device's clock",
  grant:
    'sets the prefixes that new connections of the device may read and write, and the lifetime of its tokens (0: unlimited)',
  member: 'an operator gives the replica this role in the group',
  lead: 'an operator transfers leadership to the replica',
  cut: 'drops messages in one direction',
  mend: 'delivers messages again',
  clog: 'delays messages in one direction, then delivers them together',
  silence: 'silently breaks the existing connections between two replicas; new ones work',
  narrow: 'drops the messages above this size in one direction, for this duration',
  pace: 'limits the rate one way, and adds a delay; 0 bytes a second is no limit',
  spells: 'from now on the link is up, both ways, and then cut, in turn; DOWN_MS 0 ends that',
  mute: "drops the replica's responses for this duration",
  strand: 'cuts the replica off for this duration, once its n-th batch has left a transfer unfinished',
  weather: 'sets the probability (0 to 1) of each message fault, and the delay, for the whole network',
  crash: 'kills the process; with power, unsynced disk writes are lost too',
  nightly: 'from now on the process runs, and is then down, in turn; DOWN_MS 0 ends that',
  start: 'restarts the process',
  pause: 'suspends the process',
  resume: 'resumes the process',
  sleep: 'stops its timers for this duration while its wall clock advances, and breaks its connections',
  move: 'moves it to another address without notifying its peers',
  hide: 'blocks inbound connections',
  unhide: 'allows inbound connections again',
  disk: 'see below',
  wipe: 'while it is down: erases its data, so that it restarts as a new incarnation',
  misstart: 'runs it on an empty data directory for this duration',
  backup: 'saves a copy of its data',
  restore: 'while it is down: restores the copy',
  revert: 'while it is down: takes its disk back to the copy, so that nothing shows it',
  clone: 'runs a second process on a copy of its data for this duration',
  stray: 'runs the replica in a foreign cluster with the same IDs for this duration',
  twin: 'runs a second replica with the same ID and separate data for this duration',
  clock: 'sets its wall clock ahead by this amount',
  keepClock: 'has no effect: a wall clock stays as it is when the faults end',
  skip: 'moves all wall clocks ahead at once, as a weekend does for machines that are off',
  join: 'starts a new replica',
  meet: 'creates the link only now; until then neither replica knows the other',
  nat: 'from now on no other replica can connect to it; clients can',
  restrict: 'peers take only its own writes from the replica, for the whole run',
  horizon: 'sets how long the cluster waits for absent replicas before it compacts without them',
  retire: 'retires the replica, by a request to the replica AT',
  version: 'the protocol version that it uses after its next start',
  lie: 'makes it send false data to its peers for this duration',
};

const FAULT_MEANINGS: Readonly<Record<DiskFault['kind'], string>> = {
  fail: 'that call fails, once or permanently',
  power: 'the machine loses power during that call',
  full: 'until the disk is repaired',
  slow: 'each call takes this long, until the disk is repaired',
  flip: 'while it is down: flips one bit, selected by NTH, in a file',
  mend: '',
};

function listed(usages: readonly string[], meanings: Readonly<Record<string, string>>): string {
  return usages.map((usage) => helpEntry(usage, meanings[usage.split(' ', 1)[0] ?? ''] ?? '')).join('\n');
}
