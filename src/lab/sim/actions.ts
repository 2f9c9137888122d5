import { checkId, checkKey } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { BATCH_PARTS_MAX, TTL_MS_MAX } from '../../base/limits.js';
import { wrongPath } from '../../group/machine/tree-path.js';
import { checkOperation } from '../../kv/machine/kv.js';
import { isProcedureName } from '../../kv/machine/procedures.js';
import { DEVICE_ACTIONS } from './device/actions.js';
import { chance, choice, flag, orNull, pair, record, text, type UnionOf, union, whole, word } from './script-forms.js';

/* The actions on a simulated world, with their script syntax. The help of `barista master` describes each. */

export const REPLICA = text('REPLICA', checkId);
export const CLIENT = text('CLIENT', checkId);
const KEY = text('KEY', checkKey);
const KEYS = word<readonly string[]>(
  'KEYS',
  'a comma-separated list of distinct keys',
  (written) => keysIn(written),
  (keys) => keys.join(','),
);
const VALUE = text('VALUE', () => null);
const PATH = text('PATH', (path) => {
  const wrong = path === '/' ? null : wrongPath(path);
  return wrong === null ? null : new BaristaError('ERR_INVALID_KEY', `the path ${JSON.stringify(path)} ${wrong}`);
});
const MODE = choice('current', 'here');
const VERSION = orNull(whole('VERSION', 0), 'any');
const MEMBER = text('MEMBER', (member) => checkOperation({ kind: 'setAdd', member }));
const PROCEDURE = word('PROCEDURE', 'a merge procedure, named as keep-both@1', (written) =>
  isProcedureName(written) ? written : undefined,
);
const EXPECTS = word<'anything' | 'absent' | `=${string}`>(
  'anything|absent|=VALUE',
  '"anything", "absent", or "=" and a value',
  (written) => {
    if (written === 'anything' || written === 'absent') return written;
    return written.startsWith('=') ? `=${written.slice(1)}` : undefined;
  },
);
export const MS = whole('MS', 0);
const TTL = whole('TTL_MS', 1, TTL_MS_MAX);
const NTH = whole('NTH', 1);

const ONE_WAY = { from: text('FROM', checkId), to: text('TO', checkId) };
const SPELLS = { upMs: whole('UP_MS', 1), downMs: whole('DOWN_MS', 0) };

/** The largest value of a stream. */
const STREAM_BYTES_MAX = 1024 * 1024;

export const DISK_FAULT = union('FAULT', {
  fail: {
    call: choice('append', 'sync', 'commit'),
    nth: NTH,
    lasting: flag('lasting', 'once'),
  },
  power: { nth: NTH },
  full: {},
  slow: { delayMs: MS },
  flip: { nth: whole('NTH', 0) },
  mend: {},
});

export type DiskFault = ReturnType<typeof DISK_FAULT.read>;

const CONDITIONS = record({
  loss: chance('LOSS'),
  duplication: chance('DUPLICATION'),
  reordering: chance('REORDERING'),
  delayMs: pair(whole('DELAY_MIN_MS', 0), whole('DELAY_MAX_MS', 0)),
});

/** Network conditions, which apply to each message while they last. Chances are from 0 to 1. */
export type NetworkConditions = ReturnType<typeof CONDITIONS.read>;

/** The conditions of a network without faults. */
export const CALM: NetworkConditions = { loss: 0, duplication: 0, reordering: 0, delayMs: [1, 5] };

/** The operations on the tree and the keys of a group. */
const GROUP_ACTIONS = {
  agreedPut: { client: CLIENT, key: KEY, version: VERSION, value: VALUE },
  agreedDelete: { client: CLIENT, key: KEY },
  agreedBatch: { client: CLIENT, keys: KEYS, value: VALUE },
  agreedGet: { client: CLIENT, key: KEY, mode: MODE },
  agreedKeys: { client: CLIENT, key: KEY, mode: MODE },
  treeCreate: {
    client: CLIENT,
    path: PATH,
    how: choice('lasting', 'ephemeral', 'numbered', 'ephemeral-numbered'),
    value: VALUE,
  },
  treeSet: { client: CLIENT, path: PATH, version: VERSION, value: VALUE },
  treeRemove: { client: CLIENT, path: PATH },
  treeList: { client: CLIENT, path: PATH, mode: MODE },
  openSession: { client: CLIENT, timeoutMs: whole('MS', 1) },
  endSession: { client: CLIENT },
  watchTree: { client: CLIENT, path: PATH },
};

/** An operation of a client on the tree or the keys of a group. */
export type GroupAction = UnionOf<typeof GROUP_ACTIONS>;

/** The transactions on an SQL database of a group. */
const SQL_ACTIONS = {
  sqlAdd: { client: CLIENT, list: KEY, how: choice('always', 'new', 'alone', 'even'), bytes: whole('BYTES', 0) },
  sqlMove: { client: CLIENT, list: KEY, other: KEY, how: choice('commit', 'rollback'), pauseMs: whole('PAUSE_MS', 0) },
  sqlSee: { client: CLIENT, mode: choice('current', 'leader', 'here') },
  sqlTidy: { client: CLIENT, how: choice('vacuum', 'index', 'unindex', 'check') },
};

export type SqlAction = UnionOf<typeof SQL_ACTIONS>;

const ACTIONS = {
  put: { client: CLIENT, key: KEY, value: VALUE },
  delete: { client: CLIENT, key: KEY },
  increment: { client: CLIENT, key: KEY, by: whole('NUMBER', -Number.MAX_SAFE_INTEGER) },
  append: { client: CLIENT, key: KEY, value: VALUE },
  setAdd: { client: CLIENT, key: KEY, member: MEMBER },
  setRemove: { client: CLIENT, key: KEY, member: MEMBER },
  putIfAbsent: { client: CLIENT, key: KEY, value: VALUE },
  putFor: { client: CLIENT, key: KEY, ttlMs: TTL, value: VALUE },
  putIfAbsentFor: { client: CLIENT, key: KEY, ttlMs: TTL, value: VALUE },
  merge: { client: CLIENT, key: KEY, procedure: PROCEDURE, expects: EXPECTS, value: VALUE },
  mergeReading: { client: CLIENT, key: KEY, others: KEYS, procedure: PROCEDURE, value: VALUE },
  batch: { client: CLIENT, keys: KEYS, value: VALUE },
  batchFor: { client: CLIENT, keys: KEYS, ttlMs: TTL, value: VALUE },
  stream: {
    client: CLIENT,
    prefix: text('PREFIX', checkKey),
    keys: whole('KEY_COUNT', 1),
    count: whole('COUNT', 1),
    bytes: whole('BYTES', 0, STREAM_BYTES_MAX),
    everyMs: whole('EVERY_MS', 1),
  },
  get: { client: CLIENT, key: KEY },
  getMany: { client: CLIENT, keys: KEYS },
  roam: { client: CLIENT, replica: REPLICA },
  ...GROUP_ACTIONS,
  ...SQL_ACTIONS,
  ...DEVICE_ACTIONS,
  member: { replica: REPLICA, part: choice('voter', 'witness', 'none') },
  lead: { replica: REPLICA },
  cut: ONE_WAY,
  mend: ONE_WAY,
  silence: ONE_WAY,
  pace: { ...ONE_WAY, bytesPerSecond: whole('BYTES_PER_SECOND', 0), delayMs: whole('DELAY_MS', 0) },
  spells: { ...ONE_WAY, ...SPELLS },
  clog: { ...ONE_WAY, forMs: MS },
  narrow: { ...ONE_WAY, bytes: whole('BYTES', 1), forMs: MS },
  mute: { replica: REPLICA, forMs: MS },
  strand: { replica: REPLICA, nth: NTH, forMs: MS },
  weather: { weather: CONDITIONS },
  crash: { replica: REPLICA, how: choice('kill', 'power') },
  nightly: { replica: REPLICA, ...SPELLS, how: choice('kill', 'power') },
  start: { replica: REPLICA },
  pause: { replica: REPLICA },
  resume: { replica: REPLICA },
  sleep: { who: text('REPLICA|CLIENT', checkId), forMs: MS },
  move: { replica: REPLICA },
  hide: { replica: REPLICA },
  unhide: { replica: REPLICA },
  nat: { replica: REPLICA },
  disk: { replica: REPLICA, fault: DISK_FAULT },
  wipe: { replica: REPLICA },
  misstart: { replica: REPLICA, forMs: MS },
  backup: { replica: REPLICA },
  restore: { replica: REPLICA },
  revert: { replica: REPLICA },
  clone: { replica: REPLICA, forMs: MS },
  twin: { replica: REPLICA, forMs: MS },
  stray: { replica: REPLICA, forMs: MS },
  clock: { replica: REPLICA, skewMs: whole('SKEW_MS', -Number.MAX_SAFE_INTEGER) },
  keepClock: { replica: REPLICA },
  skip: { ms: MS },
  join: { replica: REPLICA },
  meet: ONE_WAY,
  restrict: { replica: REPLICA },
  horizon: { replica: REPLICA, ms: orNull(whole('MS', 1), 'never') },
  retire: { replica: REPLICA, at: text('AT', checkId) },
  version: { replica: REPLICA, protocol: whole('PROTOCOL', 0) },
  lie: { replica: REPLICA, forMs: MS },
};

export function isGroupAction(action: Action): action is GroupAction {
  return Object.hasOwn(GROUP_ACTIONS, action.kind);
}

export function isSqlAction(action: Action): action is SqlAction {
  return Object.hasOwn(SQL_ACTIONS, action.kind);
}

/** One action on the world. Replicas and clients are named by their ids. */
export type Action = UnionOf<typeof ACTIONS>;
export const ACTION = union('ACTION', ACTIONS);

/**
 * Returns the index of the word that takes the rest of the line, for an action of that kind that begins at `start`; -1
 * if there is none.
 */
export function actionRestAt(kind: string, start: number): number {
  const fields = Object.hasOwn(ACTIONS, kind) ? Object.values(ACTIONS[kind as keyof typeof ACTIONS]) : [];
  const last = fields.at(-1);
  return last === VALUE || last === MEMBER ? start + fields.length : -1;
}

function keysIn(written: string): readonly string[] | undefined {
  const keys = written.split(',');
  const isGood = keys.length <= BATCH_PARTS_MAX && new Set(keys).size === keys.length;
  return isGood && keys.every((key) => checkKey(key) === null) ? keys : undefined;
}
