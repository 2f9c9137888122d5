import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { originOf } from '../../../src/base/ids.js';
import { endOfPrefix } from '../../../src/base/key-prefix.js';
import { fail, promised } from '../../../src/base/outcome.js';
import { HISTORY_KEYS } from '../../../src/base/reserved-keys.js';
import { RECORD_KEY } from '../../../src/group/postgres/failover/record.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { FrameSplitter } from '../../../src/net/frames.js';
import { BinaryReader, MessageHeader } from '../../../src/net/thrift.js';
import { METHODS, methodOf } from '../../../src/rpc/services.js';
import { keyOf } from '../../../src/server/access/record.js';
import { signRecord } from '../../../src/server/access/signature.js';
import { call, REQUESTS, struct } from '../../system/hostile/values.js';
import { codeOf, eventually, put, Shop } from './shop.js';

/*
 * Every method of the wire against every kind of caller, at a member of a group with TLS. A caller that a row does not
 * list must get ERR_DENIED. A new method fails the test until it has a row.
 */

const USERS = {
  reader: { read: [''] },
  writer: { read: ['till/', '/till/'], write: ['till/', '/till/'] },
  // Its grants have the same names as the key of the test, so that they would show if they applied to keys.
  exact: { readDatabases: ['till'], writeDatabases: ['till'], readSubtrees: ['/till'], writeSubtrees: ['/till'] },
  carrier: { replicate: [''] },
  operator: { admin: [''] },
  removed: {},
};
const REPLICAS = ['member', 'nonMember', 'limited', 'revoked'];
/** `admin` may also read and write everything. `unknown` has a certificate and no record. */
const CALLERS = ['anonymous', 'unknown', 'authority', ...Object.keys(USERS), ...REPLICAS, 'admin'];

const ANY_USER = 'reader writer exact carrier operator admin';
const READERS = 'reader writer admin';
const WRITERS = 'writer admin';
const ADMINS = 'operator admin';
const PEERS = 'member nonMember limited';

const range = (name) => ({ range: { from: name, before: endOfPrefix(name) }, after: null, snapshot: null });
const keyed = (key) => ({ key });
const prefixed = (prefix) => ({ prefix });
const ownOrigin = (_, { caller }) => ({ from: originOf(caller, 1) });
/** A user who transfers content names no origin. */
const originIfAny = ({ caller }) => ({ from: REPLICAS.includes(caller) ? originOf(caller, 1) : undefined });
const spaceOf = (path) => (path.startsWith('/') ? 'tree' : 'keys');
const removalOf = (path) => ({
  kind: 'change',
  space: spaceOf(path),
  changes: [{ kind: 'remove', path, version: null }],
});
const located = (path) => ({ space: spaceOf(path), path, after: undefined });

/**
 * For each method: the callers that it admits, and the fields in which the request differs from the sample. `keys`, `nodes`
 * and `databases` mark the methods that take such a name, and list who may use an ordinary one within the grants.
 */
const ROWS = {
  put: { keys: WRITERS, with: keyed },
  remove: { keys: WRITERS, with: keyed },
  write: { keys: WRITERS, with: keyed },
  batch: {
    keys: WRITERS,
    with: (key) => ({ parts: ['till/0', key].map((one) => ({ key: one, operation: put('x') })) }),
  },
  checkedBatch: {
    keys: WRITERS,
    with: (key) => ({ parts: [{ key: 'till/0', operation: put('x') }], checks: [{ key, expected: null }] }),
  },
  get: { keys: READERS, with: keyed },
  getMany: { keys: READERS, with: (key) => ({ keys: ['till/0', key] }) },
  scan: { keys: READERS, with: range },
  watch: { keys: READERS, with: prefixed },
  history: { keys: READERS, with: keyed },
  getAsOf: { keys: READERS, with: keyed },
  undo: { keys: WRITERS, with: (prefix) => ({ prefix, dryRun: false }) },
  keepHistory: { admits: ADMINS },
  conflicts: { keys: READERS, with: prefixed },
  writeAttachment: { keys: `${WRITERS} ${PEERS}`, with: (key, who) => ({ ...keyed(key), ...originIfAny(who) }) },
  readAttachment: {
    keys: `${READERS} ${PEERS}`,
    with: (key, who) => ({ name: { key, hash: '0'.repeat(64), size: 1 }, ...originIfAny(who) }),
  },
  missingAttachments: { admits: `carrier ${PEERS}`, with: ownOrigin },
  checkAttachments: { admits: 'admin' },
  confirmDrop: {
    keys: READERS,
    with: (key) => ({ entries: ['till/0', key].map((one) => ({ key: one, stamp: '', value: Uint8Array.of(0) })) }),
  },
  recordBackup: { admits: 'carrier' },
  fleet: { admits: `${ANY_USER} member nonMember` },
  remains: { admits: 'admin' },
  inspect: { admits: 'admin' },
  nextInspection: { admits: PEERS, with: (_, { caller }) => ({ from: caller }) },
  holds: { admits: ANY_USER },
  writeState: { admits: `${ANY_USER} authority` },
  authenticate: { admits: CALLERS.join(' '), with: () => ({ token: 'reader:secret' }) },
  status: { admits: `${ANY_USER} ${PEERS}` },
  pull: { admits: `carrier ${PEERS}`, with: ownOrigin },
  news: { admits: `carrier ${PEERS}`, with: ownOrigin },
  link: { admits: `${ADMINS} ${PEERS}`, with: (_, { caller, address }) => ({ peer: caller, address }) },
  unlink: { admits: ADMINS },
  throttle: { admits: ADMINS },
  stabilize: { admits: ADMINS, with: (name) => ({ accept: name === 'accept' }) },
  retire: { admits: ADMINS },
  store: { admits: 'admin', with: () => ({ after: null, entriesMax: 100 }) },
  log: { admits: 'admin', with: () => ({ after: null, writesMax: 100 }) },
  digest: { admits: 'admin' },
  exportBatch: { admits: 'carrier' },
  beginImport: { admits: 'carrier' },
  // Only the caller that began an import may continue it.
  importBatch: { admits: '' },
  change: {
    keys: `${WRITERS} member`,
    nodes: `${WRITERS} exact member`,
    with: (path) => ({ action: removalOf(path) }),
  },
  changeMany: {
    keys: `${WRITERS} member`,
    nodes: `${WRITERS} exact member`,
    with: (path) => ({ commands: [{ client: 'c', clientTime: 1, answered: 1, action: removalOf(path), budgetMs: 0 }] }),
  },
  readNode: { keys: `${READERS} member`, nodes: `${READERS} exact member`, with: located },
  watchNodes: {
    keys: `${READERS} member`,
    nodes: `${READERS} exact member`,
    with: (path) => ({ space: spaceOf(path), path, after: 0 }),
  },
  openSession: { admits: `${ANY_USER} member` },
  endSession: { admits: `${ANY_USER} member` },
  keepSession: { admits: `${ANY_USER} member` },
  confirm: { admits: `${ANY_USER} member` },
  groupState: { admits: `${ANY_USER} member nonMember` },
  tell: { admits: 'member', with: (_, { group }) => ({ id: group, sender: 99, receiver: 98 }) },
  sql: { databases: 'exact member admin', with: (database) => ({ database, kind: 'drop' }) },
  copySql: { databases: 'reader exact member admin', with: (database) => ({ database }) },
  sqlDatabases: { admits: 'reader exact member admin' },
  backup: { admits: 'carrier member' },
  found: { admits: ADMINS },
  changeMembers: { admits: ADMINS },
  handOver: { admits: ADMINS, with: () => 99 },
  rescue: { admits: ADMINS },
  leave: { admits: ADMINS },
  fence: { admits: ADMINS },
  resume: { admits: ADMINS },
  controlPostgres: { admits: ADMINS },
  shutdown: { admits: ADMINS },
};

/** For each kind of name: one within the grants of `writer` and `exact`, and one just outside. */
const NAMES = { keys: ['till/1', 'till'], nodes: ['/till/1', '/tills'], databases: ['till', 'tills'] };

function sampleOf(method) {
  // The shared sample of this method is malformed on purpose.
  if (method === 'importBatch') return { number: 1, batch: fail(new BaristaError('ERR_BUNDLE', 'cut off')) };
  const [splitter, reader] = [new FrameSplitter(1 << 20), new BinaryReader()];
  // So is the guessed batch of an import.
  const { 6: _guess, ...unguessed } = REQUESTS.beginImport;
  splitter.push(call(method, struct(method === 'beginImport' ? unguessed : REQUESTS[method])));
  splitter.next(reader);
  new MessageHeader().read(reader);
  return METHODS[method].arguments.read(reader);
}

async function cluster() {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub', 'member']);
  const [hub, member] = members;
  for (const [name, grants] of Object.entries(USERS)) {
    await shop.grant(hub, 'user', name, { grants: { read: [''] } });
    await shop.grant(hub, 'user', name, { grants, token: `${name}:secret` });
  }
  await shop.grant(hub, 'replica', 'limited', { grants: { replicate: ['till/', '/till/'] } });
  const record = await shop.grant(hub, 'replica', 'revoked');
  await admin.group.keys.put('ready', '');
  const connect = (caller) =>
    shop.connect(hub, caller === 'anonymous' ? {} : [REPLICAS.includes(caller) ? 'replica' : 'user', caller]);
  const connections = new Map(CALLERS.map((caller) => [caller, connect(caller)]));
  const state = () => promised((done) => connections.get('admin').call('groupState', undefined, 5_000, done));
  const { id: group } = await eventually(state, ({ leader }) => leader !== null);
  const ask = (method, caller, name = '') => {
    const [sample, changes] = [sampleOf(method), ROWS[method].with?.(name, { caller, group, address: member.address })];
    const fresh = sample?.client === undefined ? {} : { client: randomUUID() };
    const request =
      typeof sample === 'object' && !Array.isArray(sample)
        ? { ...sample, needs: new VersionVector(), ...fresh, ...changes }
        : (changes ?? sample);
    expect(methodOf(METHODS[method].call, request)).toBe(METHODS[method]);
    // A token changes the caller of its connection.
    const connection = method === 'authenticate' ? connect(caller) : connections.get(caller);
    return promised((done) => connection.call(METHODS[method].call, request, 10_000, done));
  };
  return { ask, recordKey: keyOf(record, signRecord(record, shop.authority.key)) };
}

const sorted = (callers) => callers.split(' ').filter(Boolean).sort().join(' ');

test('every method has a row', () => {
  expect(Object.keys(ROWS).sort()).toEqual(Object.keys(METHODS).sort());
});

test('each method admits the callers of its row, and denies all others', async () => {
  const { ask } = await cluster();
  const [found, expected] = [{}, {}];
  const check = async (method, name, callers, among = CALLERS) => {
    const codes = await Promise.all(among.map((caller) => codeOf(ask(method, caller, name))));
    expect(
      codes.filter((code) => /TIMEOUT|PROTOCOL|INTERNAL|undefined/.test(`${code}`)),
      method,
    ).toEqual([]);
    found[`${method} ${name}`] = sorted(among.filter((_, at) => codes[at] !== 'ERR_DENIED').join(' '));
    expected[`${method} ${name}`] = sorted(callers);
  };
  const { shutdown, link, ...others } = ROWS;
  for (const [method, row] of Object.entries({ ...others, link })) {
    if (row.admits !== undefined) await check(method, '', row.admits);
    for (const [kind, [within, outside]] of Object.entries(NAMES)) {
      if (row[kind] === undefined) continue;
      await check(method, within, row[kind]);
      await check(method, outside, row[kind].replace(/writer|exact/g, ''));
    }
  }
  await check(
    'shutdown',
    'denied',
    '',
    CALLERS.filter((caller) => !shutdown.admits.includes(caller)),
  );
  await check('stabilize', 'accept', 'authority');
  await check('shutdown', '', 'operator', ['operator']);
  expect(found).toEqual(expected);
});

test('no caller reads, lists, writes or deletes a reserved key, but the CA and admins list permissions', async () => {
  const { ask, recordKey } = await cluster();
  const reached = [];
  for (const [method, { keys }] of Object.entries(ROWS)) {
    const isList = method === 'store' || method === 'log';
    if (keys === undefined && !isList) continue;
    for (const name of isList ? [''] : ['\u0000', '\u0000access/', recordKey, RECORD_KEY, HISTORY_KEYS]) {
      const outcomes = await Promise.allSettled(CALLERS.map((caller) => ask(method, caller, name)));
      for (const [at, { status, value }] of outcomes.entries()) {
        const isWrite = ['write', 'writeAttachment', 'agree'].includes(METHODS[method].call) && name !== '\u0000';
        const isRevealed = /\\u0000access\/(user|replica)|"found"/.test(
          JSON.stringify(value, (_, field) => (typeof field === 'bigint' ? 0 : field)) ?? '',
        );
        if (status === 'fulfilled' && (isWrite || (isRevealed && !(name === '\u0000' && /^get/.test(method)))))
          reached.push(`${method} ${CALLERS[at]}`);
      }
    }
  }
  expect([...new Set(reached)].sort()).toEqual(['scan admin', 'scan authority', 'scan operator']);
});
