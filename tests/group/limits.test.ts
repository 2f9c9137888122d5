import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { constants } from 'node:sqlite';
import { PassThrough } from 'node:stream';
import { connect } from 'node:tls';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { TTL_MS_MAX } from '../../src/base/limits.js';
import { SILENT_LOG } from '../../src/base/log.js';
import { admit } from '../../src/group/host/admission.js';
import { BackupSource } from '../../src/group/host/backup-source.js';
import { GROUP_LIMITS } from '../../src/group/host/limits.js';
import { readNodes } from '../../src/group/host/node-reads.js';
import { readMessage } from '../../src/group/postgres/proxy/first-message.js';
import { requestAsMember } from '../../src/group/postgres/proxy/member-handshake.js';
import { PostgresProxy } from '../../src/group/postgres/proxy/proxy.js';
import { MISSING_CERTIFICATE, TlsAcceptor } from '../../src/group/postgres/proxy/tls-acceptor.js';
import { DatabaseReaders } from '../../src/group/sqlite/database-readers.js';
import { LargeResults } from '../../src/group/sqlite/large-results.js';
import { StatementGuard } from '../../src/group/sqlite/process/statement-guard.js';
import { CredentialFiles } from '../../src/net/tls/credential-files.js';
import { freshFolder } from '../net/tls/certificates.js';
import { Shop } from '../server/access/shop.js';
import { Hosts } from './host/hosts.js';

/* Single checks and limits of a member, against a caller that asks for more. */

const MIB = 2 ** 20;
const times = (length, make) => Array.from({ length }, (_, at) => make(at));
const TIMERS = { after: () => () => {} };
const commandOf = (action, client = 'c') => ({ client, clientTime: 1, answered: 0, action });
const changing = (space, ...changes) => commandOf({ kind: 'change', space, changes });
const putting = (path, more = {}) => ({ kind: 'put', path, value: new Uint8Array(), ...more });

test.each([
  ['16 MiB', 15, (count) => changing('keys', ...times(count, (at) => putting(`k${at}`, { value: Buffer.alloc(MIB) })))],
  ['a time to live of ten years', TTL_MS_MAX, (ttlMs) => changing('keys', putting('k', { ttlMs }))],
  [
    'a path that leaves room for its number',
    4_086,
    (length) => changing('tree', { ...putting('/'.padEnd(length, 'n')), kind: 'create', isNumbered: true }),
  ],
])('a change has at most %s', (_, max, make) => {
  expect([admit(make(max)).ok, admit(make(max + 1)).ok]).toEqual([true, false]);
});

test.each([
  ['10,000 nodes', 10_001, 0, 10_000],
  ['4 MiB', 5, MIB, 3],
])('a page of nodes with their values has at most %s', (_, count, bytes, max) => {
  const node = { value: new Uint8Array(bytes) };
  const nodes = { get: (path) => (path === '/a' ? null : node), names: () => times(count, (at) => `n${at}`) };
  const { value } = readNodes(nodes, { space: 'tree', path: '/a', limit: 1_000_000, hasValues: true }, 1, 0);
  expect([value.children.length, value.hasMore]).toEqual([max, true]);
});

describe('a leader', () => {
  function leading(limits) {
    const hosts = new Hosts(1, 3, { limits: { ...GROUP_LIMITS, electionMs: 200, heartbeatMs: 40, ...limits } });
    hosts.pass(3_000);
    return { hosts, leader: hosts.up().find((host) => host.leader === host.self) };
  }

  test.each([
    ['changes', (leader, at, done) => leader.propose(admit(commandOf({ kind: 'end' }, `c${at}`)).value, 0, done)],
    ['reads', (leader, _at, done) => leader.confirm(0, done)],
  ])('lets only so many %s wait for a quorum', (_, ask) => {
    const { leader } = leading({ waitingMax: 2 });
    const codes = [];
    for (let at = 0; at < 100; at++) ask(leader, at, ({ error }) => codes.push([at, error?.code]));
    expect(codes.at(-1)).toEqual([99, 'ERR_OVERLOADED']);
    expect(codes[0][0]).toBeGreaterThanOrEqual(2);
  });
});

test('a member prepares at most 3 backups at a time', () => {
  const source = new BackupSource(TIMERS, undefined, () => null);
  const codes = [];
  for (let at = 0; at < 4; at++)
    source.read({ confirm() {} }, { database: null, copy: 0 }, ({ error }) => codes.push([at, error.code]));
  expect(codes).toEqual([[3, 'ERR_OVERLOADED']]);
});

describe('a database', () => {
  test('has at most 4 processes that read', () => {
    const started = [];
    const start = () => started.push('reader') && { send() {} };
    const readers = new DatabaseReaders('unused', { start, clock: Date }, () => false);
    for (let at = 0; at < 5; at++) readers.read({}, () => {});
    expect(started).toHaveLength(4);
  });

  test('keeps at most 64 large results', () => {
    const results = new LargeResults(join(freshFolder(), 'shop'), TIMERS);
    onTestFinished(() => results.close());
    const requests = times(65, (at) => ({ client: 'c', clientTime: at }));
    for (const request of requests) {
      const path = results.newFile();
      writeFileSync(path, new Uint8Array(4));
      results.begin(request, path, 1, () => {});
    }
    expect(requests.slice(0, 2).map((request) => results.has(request))).toEqual([false, true]);
  });

  test('loads no extension, whatever its build of SQLite lists', () => {
    const guard = new StatementGuard(true, false, { functions: new Set(), modules: new Set() });
    guard.scope = 'call';
    const verdicts = ['abs', 'load_extension'].map((name) => guard.authorize(constants.SQLITE_FUNCTION, null, name));
    expect(verdicts).toEqual([constants.SQLITE_OK, constants.SQLITE_DENY]);
  });
});

describe("PostgreSQL's proxy", () => {
  const shop = new Shop();
  const access = { files: new CredentialFiles(shop.tls('replica', 'depot')), refusalOf: () => null };

  test('reads no message of more than 10,000 bytes before the login', async () => {
    const reading = (length) => {
      const message = Buffer.alloc(5 + length);
      message.writeUInt32BE(4 + length, 1);
      const socket = new PassThrough();
      socket.write(message);
      return readMessage(socket, 60_000);
    };
    expect([(await reading(10_000)).content.length, await reading(10_001)]).toEqual([10_000, null]);
  });

  test('asks a client without a certificate for one', () => {
    const acceptor = new TlsAcceptor(access, undefined, SILENT_LOG);
    expect(acceptor.refusalOf({ kind: 'user', name: 'ann' }, 'ann')).toBeNull();
    expect(acceptor.refusalOf({ kind: 'nobody' }, 'ann')).toBe(MISSING_CERTIFICATE);
  });

  test('cuts off a member when it is revoked, and does not admit it again', async () => {
    // No timeout or periodic check may close the connection.
    vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval'] });
    onTestFinished(() => vi.useRealTimers());
    let [isRevoked, onChange] = [false, null];
    const changing = { ...access, isRevoked: () => isRevoked, onDenied() {}, onChange: (it) => (onChange = it) };
    const backend = { epoch: 3, isPrimary: true, secret: 'one', numberOf: () => 2, peers: { isMember: () => true } };
    const proxy = new PostgresProxy(backend, { access: changing }, SILENT_LOG);
    onTestFinished(() => proxy.close());
    const address = await proxy.listen({ host: '127.0.0.1', port: 0 });
    const options = { ...address, ...shop.tls('replica', 'till'), checkServerIdentity: () => undefined };
    const joining = (socket) => requestAsMember(socket, { wants: 'session', epoch: 3, member: 2 }, 'one');

    const [first, second] = [1, 2].map(() => connect(options).on('error', () => {}));
    expect(await joining(first)).toBe(true);
    isRevoked = true;
    onChange();
    await new Promise((resolve) => first.resume().on('close', resolve));
    expect(await joining(second)).toBe(false);
  });

  test('refuses the certificate of another CA', async () => {
    await using server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const options = { ...new Shop().tls('user', 'ann'), ca: shop.ca, checkServerIdentity: () => undefined };
    const client = connect({ ...options, host: '127.0.0.1', port: server.address().port }).on('error', () => {});
    const [raw] = await once(server, 'connection');
    const outcome = await new TlsAcceptor(access, undefined, SILENT_LOG).secure(raw, true).catch(({ code }) => code);
    for (const socket of [client, raw]) socket.destroy();
    expect(outcome).toBe('ERR_TLS');
  });
});
