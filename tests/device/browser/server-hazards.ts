import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { eventually } from './browsers.js';
import { PLAIN_HOST, startServer, startSite } from './site.js';

const DAY = 86_400_000;

/** Moves the clock of the replicas, which run in this process. */
function passTime(ms) {
  const { now } = Date;
  Date.now = () => now() + ms;
  onTestFinished(() => {
    Date.now = now;
  });
}

/** Opens a tab whose device has synced. */
export async function setUp(browser, replicaOptions = {}) {
  const [site, server] = [await startSite(), await startServer(replicaOptions)];
  const options = { servers: [server.url] };
  const tab = await browser.tab(site, options);
  await tab.synced();
  return { site, server, options, tab };
}

/** Has the server accept an increment, and loses its reply. */
async function loseReply(server, tab) {
  const before = await server.count('sold');
  server.set('mute');
  await tab.increment();
  await eventually(() => server.count('sold')).toBe(before + 1);
  server.set('down');
  expect((await tab.state()).pending).toBe(1);
  await tab.run((app) => app.device.close());
}

/** The hazards that come from servers, networks, clocks and users. */
export function serverHazards(browser) {
  test('a write whose reply was lost counts once, also weeks later at another server', async () => {
    const { server, tab } = await setUp(browser, { listen: 0 });
    const other = await startServer({ id: 'b', listen: 0, peers: [`127.0.0.1:${server.replica.address.port}`] });
    await loseReply(server, tab);
    await eventually(() => other.count('sold')).toBe(1);
    passTime(21 * DAY);
    await tab.run((app, ms) => app.shiftClock(ms), 21 * DAY);
    await tab.open({ servers: [server.url, other.url] });
    await tab.increment(10);
    await tab.synced();
    expect(await tab.state()).toMatchObject({ server: other.url, problems: [] });
    expect([await other.count('sold'), await tab.run((app) => app.counts.get('sold'))]).toEqual([11, 11]);
  });

  test.for([true, false])('after a server was restored, with resend: %s', async (resend) => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-restored-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const [dataDir, backup] = [join(folder, 'data'), join(folder, 'backup')];
    const { server, tab } = await setUp(browser, { dataDir });
    await tab.increment();
    await tab.synced();
    await server.replica.close();
    cpSync(dataDir, backup, { recursive: true });
    await server.start({ dataDir });
    await server.put('shop/other', 'lost with the server');
    await tab.increment(10);
    await tab.synced();
    await server.replica.close();
    await server.start({ dataDir: backup, newIncarnation: true }, { resend });
    await eventually(() => tab.wake().then(tab.values)).toEqual({});
    await tab.synced();
    expect(await server.count('sold')).toBe(resend ? 11 : 1);
    expect((await tab.state()).problems).toEqual(resend ? [] : ['refused count/sold']);
  });

  test('a restored device reports the write that its original may have sent, and its new writes count', async () => {
    const { server, tab, options } = await setUp(browser);
    server.set('down');
    await tab.increment();
    const backup = await tab.run((app) => app.dump());
    server.set('up');
    await tab.increment(10);
    await tab.synced();
    await tab.run((app, dump) => app.device.close().then(() => app.restore(dump)), backup);
    await tab.open({ servers: [] });
    await tab.increment(100);
    await tab.run((app) => app.device.close());
    await tab.open(options);
    await tab.synced();
    expect(await server.count('sold')).toBe(111);
    expect((await tab.state()).problems).toEqual(['unsure count/sold']);
  });

  test('a device and its clone both keep counting', async () => {
    const { server, tab, options } = await setUp(browser);
    const clone = await browser.tab(await startSite());
    await clone.run((app, dump) => app.restore(dump), await tab.run((app) => app.dump()));
    await tab.increment();
    await tab.synced();
    await clone.open(options);
    await clone.synced();
    for (const [each, by] of [
      [clone, 10],
      [tab, 100],
    ]) {
      await each.increment(by);
      await each.synced();
    }
    expect(await server.count('sold')).toBe(111);
  });

  test('after 400 days, a write whose mark the server still stores does not count again', async () => {
    const { server, tab, options } = await setUp(browser);
    await loseReply(server, tab);
    passTime(402 * DAY);
    await tab.run((app, ms) => app.shiftClock(ms), 402 * DAY);
    server.set('up');
    await tab.open(options);
    await tab.increment(10);
    await tab.synced();
    expect([await server.count('sold'), (await tab.state()).problems]).toEqual([11, []]);
  });

  test.for([-5, 5])('a device whose clock is wrong by %i years syncs, and loses to a later put', async (years) => {
    const [site, server] = [await startSite(), await startServer()];
    const tab = await browser.tab(site);
    await tab.run((app, ms) => app.shiftClock(ms), years * 365 * DAY);
    await tab.open({ servers: [server.url] });
    await tab.put('first', 'sent');
    await tab.synced();
    server.set('down');
    await tab.put('table', 'earlier');
    // The device knows the server's clock only to within a round trip.
    passTime(60_000);
    await server.put('shop/table', 'later');
    await tab.run((app, ms) => app.shiftClock(ms), years * 365 * DAY + 60_000);
    server.set('up');
    await tab.synced();
    expect(await tab.values()).toEqual({ first: 'sent', table: 'later' });
    expect((await tab.state()).problems).toEqual(['lost shop/table']);
  });

  test('a revoked prefix is erased from the storage, and its pending write is refused and kept', async () => {
    const { server, tab } = await setUp(browser);
    await server.put('shop/wages', 'confidential');
    await eventually(tab.values).toEqual({ wages: 'confidential' });
    server.set('down');
    await tab.put('note', 'mine');
    await tab.increment();
    server.allowed = ['count/'];
    server.set('up');
    await tab.synced();
    expect(await tab.state()).toMatchObject({ denied: ['shop/'], problems: ['refused shop/note'] });
    expect(await tab.run((app) => app.codeOf(app.shop.get('wages')))).toBe('ERR_DENIED');
    await eventually(async () => JSON.stringify(await tab.run((app) => app.dump()))).not.toContain('confidential');
    expect(await server.count('sold')).toBe(1);
  });

  test('the outbox waits while the token is expired, and while the server is busy', async () => {
    const { server, tab } = await setUp(browser);
    await tab.run((app) => Object.assign(app, { token: 'expired' }).token);
    server.devices.disconnect('ana');
    await eventually(tab.state).toMatchObject({ link: 'offline', error: expect.stringMatching(/DENIED|AUTH/) });
    await tab.increment();
    server.validate = () => {
      if (server.received.length <= 2) throw Object.assign(new Error('busy'), { retry: true });
    };
    await tab.run((app) => Object.assign(app, { token: 'ana' }).token);
    await tab.synced();
    expect([server.received.length, await server.count('sold'), (await tab.state()).problems]).toEqual([3, 1, []]);
  });

  test('a logout keeps pending writes, and the next user neither sees nor sends them', async () => {
    const { server, tab, options } = await setUp(browser);
    server.set('down');
    await tab.put('order', 'of ana');
    expect(await tab.run((app) => app.codeOf(app.device.logout()))).toBe('ERR_OPTION');
    await tab.run((app) => app.device.logout({ keep: true }));
    server.set('up');
    await tab.open({ ...options, user: 'bo' });
    await tab.increment();
    await tab.synced();
    expect(await tab.values()).toEqual({});
    await tab.run((app) => app.device.logout());
    await eventually(() => tab.run((app) => app.databases())).toEqual(['barista/pad/ana']);
    await tab.open({ ...options, token: 'bo' });
    await eventually(tab.state).toMatchObject({ link: 'offline', pending: 1 });
    await tab.run((app) => Object.assign(app, { token: 'ana' }).token);
    await tab.synced();
    expect(server.received).toEqual(['bo count/sold', 'ana shop/order']);
  });

  test.for(['blocks WebSocket', 'buffers WebSocket'])('behind a proxy that %s, the device polls', async (link) => {
    const [site, server] = [await startSite(), await startServer()];
    server.set(link);
    const tab = await browser.tab(site, { servers: [server.url] });
    await tab.increment();
    await tab.run((app) => app.device.synced());
    await server.put('shop/menu', 'tea');
    await eventually(tab.values).toEqual({ menu: 'tea' });
    expect([await server.count('sold'), server.requests[0]]).toEqual([1, 'WebSocket']);
    expect(server.requests).toContain('POST');
  });

  test('over plain HTTP, without Web Locks, all tabs sync and each write counts once', async () => {
    const [site, server] = [await startSite(), await startServer()];
    const open = () => browser.tab({ origin: `http://${PLAIN_HOST}:${site.port}` }, { servers: [server.url] });
    const tabs = [await open(), await open()];
    expect(await tabs[0].run(() => [isSecureContext, 'locks' in navigator])).toEqual([false, false]);
    const sell = async (app) => {
      for (let i = 0; i < 25; i++) await app.counts.increment('sold');
    };
    await Promise.all(tabs.map((tab) => tab.run(sell)));
    for (const tab of tabs) await tab.synced();
    for (const tab of tabs) await eventually(() => tab.run((app) => app.counts.get('sold'))).toBe(50);
    expect([await server.count('sold'), (await tabs[0].state()).problems]).toEqual([50, []]);
    await eventually(() => server.devices.connected).toBe(2);
  });

  test('a request to a host that the policy does not list is noticed', async () => {
    const site = await startSite();
    const url = `http://localhost:${site.port}/`;
    await (await browser.tab(site)).run((app, it) => app.codeOf(fetch(it)), url);
    await eventually(() => site.violations).toHaveLength(1);
    expect(site.violations.pop()).toContain('localhost');
  });
}
