import { EventEmitter } from 'node:events';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../src/base/log.js';
import { decodeMessage, encodeMessage, requestOf } from '../../src/hub/protocol.js';
import { provenSite } from '../../src/hub/worker/credentials.js';
import { refuseForbidden } from '../../src/hub/worker/restrictions.js';
import { fittingRecords } from '../../src/hub/worker/revocations.js';
import { SiteConnection } from '../../src/hub/worker/site-connection.js';
import { DeflateHistory } from '../../src/net/deflate-history.js';
import { issue } from '../../src/net/tls/issue.js';

/* Single checks and limits of a worker, without a database. Each test has the permitted case too. */

const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;
const times = (length, make) => Array.from({ length }, (_, at) => make(at));
const row = (more = {}) => ({ key: 'k', value: null, stamp: '', expires: null, ...more });
const reporting = (more) => ({
  head: { call: 'state', report: { replica: 'till', backlog: 0, applied: [], problem: null, ...more } },
});
const holding = (rows) => ({ head: { call: 'holds' }, rows });
const feeds = (count) => times(count, (at) => `f${at}`);

test.each([
  ['128 keys to confirm', 128, (count) => holding(times(count, (at) => row({ key: `k${at}` })))],
  ['a state of 4 MiB', 4 * MIB, (length) => holding([row({ state: new Uint8Array(length) })])],
  ['a stamp of 300 characters', 300, (length) => holding([row({ stamp: 's'.repeat(length) })])],
  ['32 feeds', 32, (count) => ({ head: { call: 'feed', feed: 'f0', after: 0, feeds: feeds(count) } })],
  ['32 positions in feeds', 32, (count) => reporting({ applied: feeds(count).map((feed) => [feed, 0]) })],
  ['a problem of 1,000 characters', 1_000, (length) => reporting({ problem: 'p'.repeat(length) })],
  ['16,384 revocations', 16_384, (count) => ({ head: { call: 'revocations', records: feeds(count), held: [] } })],
])('a request has at most %s', (_, max, messageOf) => {
  requestOf({ rows: [], ...messageOf(max) });
  expect(() => requestOf({ rows: [], ...messageOf(max + 1) })).toThrow(
    expect.objectContaining({ code: 'ERR_PROTOCOL' }),
  );
});

test('a site gets pages of at most 6 MiB', () => {
  const head = { call: 'scan', after: '', since: 0, bytesMax: 100 * MIB };
  expect(requestOf({ head, rows: [] }).bytesMax).toBe(6 * MIB);
});

test('a site keeps at most 512 KiB of revocations', () => {
  expect(fittingRecords(times(513, () => 'r'.repeat(1_024)))).toHaveLength(512);
});

const authority = issue('shop', { kind: 'authority', name: 'ca' }, Date.now() + 9 * HOUR_MS, null);
const { certificate } = issue('shop', { kind: 'replica', name: 'till' }, Date.now() + HOUR_MS, authority);
const SITE = {
  ...{ name: 'shop', cluster: 'shop', tokenHash: 'hash', authority: `${authority.certificate}`, renamedFrom: null },
  ...{ feeds: [], position: { page: 'p', cursor: null, copy: 0 }, contactAt: null },
};
const CLAIM = { cluster: 'shop', tokenHash: 'hash', chain: [], shown: null };

test("a site's token is good only under that site's name", () => {
  expect(provenSite(CLAIM, [SITE], Date.now())).toBe(SITE);
  expect(() => provenSite({ ...CLAIM, cluster: 'kiosk' }, [SITE], Date.now())).toThrow('does not accept');
});

test('a certificate is good only until it expires', () => {
  const claim = { ...CLAIM, tokenHash: null, chain: [certificate] };
  expect(provenSite(claim, [SITE], Date.now())).toBe(SITE);
  expect(() => provenSite(claim, [SITE], Date.now() + 2 * HOUR_MS)).toThrow('does not accept');
});

test("a restricted replica's report does not vouch for its own forbidden write", async () => {
  const verdicts = { prefixesOf: (id) => (id === 'till' ? ['till/'] : null) };
  const sendingAfter = (replica) => {
    const engine = {
      contacts: async () => [{ report: { replica, seen: [['till#1', 5]] } }],
      statesOf: async () => [null],
    };
    return refuseForbidden(engine, verdicts, SITE, { replica: 'till', rows: [row({ stamp: '5@till#1' })] });
  };
  await sendingAfter('depot');
  await expect(sendingAfter('till')).rejects.toMatchObject({ code: 'ERR_DENIED' });
});

describe("a site's connection", () => {
  const SWEEP = { call: 'sweep', after: '' };

  function connected({ site = SITE, claim = CLAIM, heldBytes = 0, prefixes = null, revokedAt = null } = {}) {
    vi.useFakeTimers({ toFake: ['performance', 'hrtime', 'setInterval', 'clearInterval'] });
    onTestFinished(() => vi.useRealTimers());
    const socket = Object.assign(new EventEmitter(), { bufferedAmount: 0, terminate: vi.fn(), close() {} });
    const engine = { stored: site, site: async () => engine.stored, sweep: async () => null };
    const verdicts = () => ({ revokedAt: () => revokedAt, prefixesOf: () => prefixes });
    const shared = { engine, log: SILENT_LOG, warn() {}, rules: { verdicts }, registrations: { current: (it) => it } };
    const carrier = { cork() {}, uncork() {} };
    new SiteConnection(socket, { claim, site, carrier }, { ...shared, tally: { heldBytes, calls: new Map() } });
    const history = new DeflateHistory();
    /** Resolves with the code of the reply's error, or with `done`. */
    const ask = (head, rows = []) =>
      new Promise((resolve) => {
        socket.send = (bytes) => resolve(decodeMessage(bytes, history).head.error?.code ?? 'done');
        socket.emit('message', Buffer.from(encodeMessage(head, rows)));
      });
    return { socket, engine, ask };
  }

  test('is cut if a call arrives before the last was answered', async () => {
    const { socket, ask } = connected();
    await ask(SWEEP);
    void ask(SWEEP);
    expect(socket.terminate).not.toHaveBeenCalled();
    void ask(SWEEP);
    expect(socket.terminate).toHaveBeenCalled();
  });

  test('is cut if it calls with more than 8 MiB of replies unread', () => {
    const { socket, ask } = connected();
    socket.bufferedAmount = 8 * MIB + 1;
    void ask(SWEEP);
    expect(socket.terminate).toHaveBeenCalled();
  });

  test('is refused while the worker holds 256 MiB of pages', async () => {
    expect(await connected({ heldBytes: 255 * MIB }).ask(SWEEP)).toBe('done');
    expect(await connected({ heldBytes: 256 * MIB }).ask(SWEEP)).toBe('ERR_OVERLOADED');
  });

  test('ends within 30 seconds after its token was replaced, whatever it calls', async () => {
    const { engine, ask } = connected();
    vi.advanceTimersByTime(31_000);
    expect(await ask(SWEEP)).toBe('done');
    engine.stored = { ...SITE, tokenHash: 'another' };
    vi.advanceTimersByTime(31_000);
    expect(await ask(SWEEP)).toBe('ERR_DENIED');
  });

  test('of a revoked replica without a certificate ends with its first report', async () => {
    const site = { ...SITE, revocations: { records: ['record'], barred: [] } };
    const { ask } = connected({ site, revokedAt: 1 });
    expect([await ask(SWEEP), await ask(reporting({}).head)]).toEqual(['done', 'ERR_DENIED']);
  });

  test('of a restricted replica sends no row again outside its prefixes', async () => {
    const site = { ...SITE, revocations: { records: ['record'], barred: [] } };
    const { ask } = connected({ site, claim: { ...CLAIM, shown: certificate }, prefixes: ['till/'] });
    expect(await ask({ call: 'resend' }, [row({ key: 'menu/tea' })])).toBe('ERR_DENIED');
  });
});
