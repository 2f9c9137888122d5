import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../src/client/library.js';
import { restoreSite } from '../../src/server/backup/restore-site.js';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { wrongClock } from '../support/wrong-clock.js';
import { openFixture } from '../system/releases/opened.js';
import { Chain, compactAll, lowerLimits } from './chain.js';
import { serverForAll } from './postgres-server.js';
import { Daemon } from './processes.js';
import { until } from './until.js';

const [HOUR, DAY] = [3_600_000, 86_400_000];
const UNLIMITED = { maxDriftMs: undefined };
const hoursTo = (time) => Math.round((time - Date.now()) / HOUR);

describe.skipIf(MISSING !== null)('a site with a wrong clock', () => {
  const server = serverForAll();
  const newChain = async () => Chain.start(await server().newDatabase());

  /** A replica of the site `shop` in a process of its own. */
  async function daemon(chain, id, errorMs, words = []) {
    if (!chain.tokens.has('shop')) await chain.add('shop');
    const token = join(chain.folder, 'token');
    writeFileSync(token, chain.tokens.get('shop'));
    const hub = ['--hub', chain.worker.at, '--hub-token-file', token];
    const all = ['server', '--id', id, '--cluster', 'shop', '--port', '0', '--anti-entropy', '300ms', ...hub, ...words];
    const started = await new Daemon(all, CLI, wrongClock(errorMs)).start();
    const client = await connect({ endpoints: [started.at], timeoutMs: 60_000, attemptMs: 60_000 });
    onTestFinished(() => client.close());
    return Object.assign(started, { session: client.session() });
  }

  const untilRow = (chain, key) =>
    until('the row has arrived', async () => (await chain.engine.get('shop', key)) ?? false);

  async function restored(chain) {
    const dataDir = join(chain.folder, 'restored');
    const { keys } = await restoreSite(chain.engine, await chain.engine.site('shop'), 'new', dataDir);
    return { keys, ...(await chain.replica('shop', 'new', { ...UNLIMITED, dataDir })) };
  }

  test.each([-40 * DAY, 40 * DAY])(
    'sends rows that expire on time, if the error of %i ms is outvoted',
    async (errorMs) => {
      const chain = await newChain();
      const office = await chain.replica('shop', 'office', { ...UNLIMITED, hub: null });
      const van = await chain.replica('shop', 'van', { ...UNLIMITED, hub: null, peers: [office] });
      const peers = [office, van].flatMap(({ driver, listener }) => [
        '--peer',
        `${driver.feeds.core.id}=127.0.0.1:${listener.address.port}`,
      ]);
      const till = await daemon(chain, 'till', errorMs, peers);
      await till.session.put('open', 'yes');
      for (const { session, driver } of [office, van])
        await session.put(`at/${driver.feeds.core.id}`, 'x', { ttlMs: 2 * HOUR });
      for (const key of ['at/office', 'at/van']) await untilRow(chain, key);
      await till.session.put('at/till', 'x', { ttlMs: 2 * HOUR });
      for (const key of ['at/office', 'at/van', 'at/till'])
        expect(hoursTo((await untilRow(chain, key)).expires)).toBe(2);
      await chain.untilCaughtUp('shop');

      await Promise.all([till.kill(), office.stop(), van.stop()]);
      const next = await restored(chain);
      await next.session.put('open', 'no');
      expect([next.keys, await chain.untilSent(next)]).toEqual([
        4,
        { open: 'no', 'at/office': 'x', 'at/van': 'x', 'at/till': 'x' },
      ]);
    },
  );

  test('keeps an expired value for the hub, although its stamp is later than its expiry', async () => {
    lowerLimits({ aloneWritesMax: 0 });
    const chain = await newChain();
    const link = await chain.link();
    const till = await chain.replica('shop', 'till', { ...UNLIMITED, hub: link.hub, retryWindowMs: 0 });
    const [now, steady] = [Date.now, performance.now.bind(performance)];
    const ahead = { wall: HOUR, steady: 0 };
    const spies = [
      vi.spyOn(Date, 'now').mockImplementation(() => now() + ahead.wall),
      vi.spyOn(performance, 'now').mockImplementation(() => steady() + ahead.steady),
    ];
    onTestFinished(() => {
      for (const spy of spies) spy.mockRestore();
    });
    await till.session.put('open', 'yes');
    ahead.wall = 0;
    await chain.untilSent(till);
    link.cut();
    await till.session.put('sale', 'soup', { ttlMs: 1 });
    // Within a day, the time of day catches up with the accept time.
    Object.assign(ahead, { wall: DAY, steady: DAY });
    await pause(5);
    await compactAll(till);
    await till.compact();
    link.isDown = false;
    expect(`${(await untilRow(chain, 'sale')).value}`).toBe('soup');
    await until('the site drops the value', async () => {
      await till.compact();
      return till.driver.feeds.core.status.counts.tombstones === 1;
    });
  });

  test('is restored with the times to live that it had after a skip of 0.3.0', async () => {
    const chain = await newChain();
    await chain.add('default');
    const shop = await openFixture('0.3.0', 'skip');
    writeFileSync(shop.path('token'), chain.tokens.get('default'));
    await shop.start('office', `--retry-window 1s --hub ${chain.worker.at} --hub-token-file token`);
    const row = await until('the row has arrived', async () => (await chain.engine.get('default', 'after')) ?? false);
    expect(hoursTo(row.expires)).toBe(300);
    await restoreSite(chain.engine, await chain.engine.site('default'), 'new', shop.path('new'));
    const { expiryOf } = await shop.start('new', '--retry-window 1s');
    expect(hoursTo(await expiryOf('after'))).toBe(300);
  });
});
