import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { deflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { MESSAGE_BYTES_MAX, SITE_CONNECTIONS_MAX } from '../../src/hub/limits.js';
import {
  decodeMessage,
  encodeMessage,
  QUIET_HEADER,
  requestOf,
  SITE_HEADER,
  SUBPROTOCOL,
} from '../../src/hub/protocol.js';
import { HubLink } from '../../src/hub/site/link.js';
import { workerUrlsOf } from '../../src/hub/site/options.js';
import { initFolder } from '../../src/net/tls/authority.js';
import { CredentialFiles } from '../../src/net/tls/credential-files.js';
import { MISSING } from '../group/postgres/installed.js';
import { Chain } from './chain.js';
import { PostgresServer } from './postgres-server.js';
import { until } from './until.js';

const STATE = { call: 'state', report: null };
const REPORT = { replica: 'till', backlog: 0, applied: [], problem: null };
const row = (key, fields) => ({ key, value: Buffer.from('x'), stamp: '1@till#1', expires: null, ...fields });
const commitAfter = (follows) => ({
  call: 'commit',
  follows,
  position: { page: 'next', cursor: '{}', copy: 1, isWhole: true },
  report: REPORT,
});

test.each([
  ['127.0.0.1:7080', undefined, 'ws://127.0.0.1:7080/'],
  ['127.0.0.1:7080', 'ca.crt', 'wss://127.0.0.1:7080/'],
  ['127.example:7080', undefined, 'wss://127.example:7080/'],
  ['hub.example:80', undefined, 'wss://hub.example:80/'],
  ['ws://hub.example/barista', undefined, 'ws://hub.example/barista'],
])('the address %s with the CA %s means %s', (worker, ca, url) => {
  expect(workerUrlsOf({ workers: [worker], token: 't', ca }, false).map(String)).toEqual([url]);
});

test('a damaged message is either valid or rejected as malformed', async () => {
  const valid = encodeMessage(commitAfter('page'), [row('a'), row('b', { value: null }), row('c', { expires: 5 })]);
  const edits = fc.array(fc.tuple(fc.nat(valid.length - 1), fc.nat(255)), { maxLength: 3 });
  const check = (changes, length) => {
    const bytes = Buffer.from(valid);
    for (const [at, byte] of changes) bytes[at] = byte;
    try {
      return requestOf(decodeMessage(bytes.subarray(0, length))).call === 'commit';
    } catch (error) {
      return error.code === 'ERR_PROTOCOL';
    }
  };
  await fc.assert(fc.property(edits, fc.nat(2 * valid.length), check), { numRuns: 1_000 });
});

describe.skipIf(MISSING !== null)('access to a hub', () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());

  const newChain = async () => Chain.start(await server.newDatabase());

  function linkTo({ at }, site, options, tls = null) {
    const link = new HubLink(site, { workers: [at], ...options }, tls === null ? null : new CredentialFiles(tls));
    onTestFinished(() => link.close());
    return link;
  }

  const codeOf = (call) =>
    call.then(
      () => 'ok',
      ({ code }) => code,
    );

  /** Creates a CA with a replica and a user. */
  function certificates(chain, name, cluster = name) {
    const folder = join(chain.folder, name);
    initFolder(
      folder,
      cluster,
      ['replica', 'user'].map((kind) => ({ kind, name: 'one' })),
      365,
    );
    const text = (file) => readFileSync(join(folder, file), 'utf8');
    return {
      ca: text('ca.crt'),
      replica: { cert: join(folder, 'replica-one.crt') },
      user: { cert: join(folder, 'user-one.crt') },
      pem: { cert: text('replica-one.crt'), key: text('replica-one.key') },
    };
  }

  test('a token opens only its own site, until it is replaced', async () => {
    const chain = await newChain();
    for (const site of ['oslo', 'rome']) await chain.add(site);
    const token = chain.tokens.get('oslo');
    const link = linkTo(chain.worker, 'oslo', { token });
    expect(await codeOf(link.call(STATE))).toBe('ok');
    for (const site of ['rome', 'nowhere'])
      expect(await codeOf(linkTo(chain.worker, site, { token }).call(STATE))).toBe('ERR_DENIED');
    await chain.add('oslo', { isTokenNew: true });
    expect(await codeOf(link.call(STATE))).toBe('ERR_DENIED');
    expect(JSON.stringify(await chain.engine.sites())).not.toContain(chain.tokens.get('oslo'));
  });

  test("a site can neither write another's rows nor read another's feed", async () => {
    const chain = await newChain();
    await chain.add('oslo', { feeds: ['north'] });
    await chain.add('rome');
    const link = linkTo(chain.worker, 'rome', { token: chain.tokens.get('rome') });
    const foreign = { ...commitAfter((await chain.engine.site('oslo')).position.page), site: 'oslo' };
    expect((await link.call(foreign, [row('a')])).head).toEqual({ isCommitted: false });
    expect(await chain.content('oslo')).toEqual({});
    await expect(link.call({ call: 'feed', feed: 'north', after: 0 })).rejects.toThrow(
      'does not follow the feed north',
    );
    await expect(link.call({ call: 'feed', feed: 'all', feeds: ['all', 'north'], after: 0 })).rejects.toThrow(
      'does not follow the feed north',
    );
  });

  test("a site proves its name with a replica's certificate from its own CA", async () => {
    const chain = await newChain();
    const [hub, oslo, rome, twin] = [['hub'], ['oslo'], ['rome'], ['twin', 'oslo']].map((names) =>
      certificates(chain, ...names),
    );
    const worker = await chain.startWorker({ certificate: hub.pem });
    await chain.add('oslo', { authority: oslo.ca });
    await chain.add('rome', { authority: rome.ca + oslo.ca });
    const attempt = (site, tls, ca = hub.ca) => codeOf(linkTo(worker, site, { ca }, tls).call(STATE));
    expect(await attempt('oslo', twin.replica)).toBe('ERR_DENIED');
    expect(await attempt('oslo', oslo.user)).toBe('ERR_DENIED');
    expect(await attempt('rome', oslo.replica)).toBe('ERR_DENIED');
    expect(await attempt('oslo', oslo.replica, rome.ca)).toBe('ERR_TLS');
    await chain.send('all', { price: '2' });
    const till = await chain.replica('oslo', 'one', { tls: oslo.replica, hub: { workers: [worker.at], ca: hub.ca } });
    await until('the price has returned', async () => (await chain.content('oslo')).price === '2');
    expect(till.warnings).toEqual([]);
  });

  test("a site's newest connections replace its oldest", async () => {
    const chain = await newChain();
    await chain.add('oslo');
    for (let i = 0; i < SITE_CONNECTIONS_MAX + 3; i++)
      await linkTo(chain.worker, 'oslo', { token: chain.tokens.get('oslo') }).call(STATE);
    await until('the oldest are closed', () => chain.worker.connections === SITE_CONNECTIONS_MAX);
  });

  test('an invalid page is rejected as a whole, and other sites continue', async () => {
    const chain = await newChain();
    const other = await chain.replica('rome', 'till');
    await chain.add('oslo');
    const token = chain.tokens.get('oslo');
    const commit = commitAfter((await chain.engine.site('oslo')).position.page);
    const invalid = [
      row(''),
      row('k'.repeat(4_097)),
      row('good'),
      row('b', { stamp: '\0' }),
      row('b', { expires: 2 ** 53 - 1 }),
      row('b', { value: Buffer.alloc(2 ** 20 + 1) }),
    ];
    for (const bad of invalid)
      expect(await codeOf(linkTo(chain.worker, 'oslo', { token }).call(commit, [row('good'), bad]))).toBe(
        'ERR_PROTOCOL',
      );
    const bomb = Buffer.concat([Buffer.of(1), deflateRawSync(Buffer.alloc(2 * MESSAGE_BYTES_MAX))]);
    for (const bytes of ['text', bomb, Buffer.alloc(MESSAGE_BYTES_MAX + 1)]) {
      const headers = { [SITE_HEADER]: 'oslo', [QUIET_HEADER]: '1', authorization: `Bearer ${token}` };
      const socket = new WebSocket(`ws://${chain.worker.at}`, SUBPROTOCOL, { headers });
      await once(socket, 'open');
      socket.on('error', () => undefined).send(bytes);
      await new Promise((resolve) => socket.once('close', resolve));
    }
    expect(await chain.content('oslo')).toEqual({});
    await other.session.put('a', '1');
    await chain.untilSent(other);
  });
});
