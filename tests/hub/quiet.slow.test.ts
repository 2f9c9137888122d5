import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { promised } from '../../src/base/outcome.js';
import { addSite, resetSite, revokeSite } from '../../src/hub/admin.js';
import { DEFAULT_PACE } from '../../src/hub/limits.js';
import { isBehind } from '../../src/hub/status.js';
import { MISSING } from '../group/postgres/installed.js';
import { Chain, untilHas } from './chain.js';
import { PostgresServer } from './postgres-server.js';
import { until } from './until.js';

/** A replica at this pace makes no report of its own accord within a test. */
const SILENT = { ...DEFAULT_PACE, reportMs: 3_600_000, lingerMs: 5 };

describe.skipIf(MISSING !== null)('a site with nothing to say', () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());
  const newChain = async () => Chain.start(await server.newDatabase());

  test('learns from the worker of a new feed, a reset and a revocation, and exchanges nothing else', async () => {
    const chain = await newChain();
    const link = await chain.link();
    await chain.add('other', { feeds: ['prices'] });
    await chain.send('prices', { 'price/tea': '2' });
    const vans = [];
    for (const site of ['fed', 'reset', 'revoked', 'parked']) {
      const van = await chain.replica(site, 'van', { hub: { pace: SILENT, ...(site === 'parked' && link.hub) } });
      await van.session.put('parked', 'yes');
      await chain.untilSent(van);
      vans.push(van);
    }
    const [fed, reset, revoked] = vans;
    await pause(1_000);
    const bytes = link.bytes;
    const { copy } = (await chain.engine.site('reset')).position;

    await addSite(chain.engine, 'fed', { feeds: ['prices'] });
    await resetSite(chain.engine, 'reset');
    await revokeSite(chain.engine, 'revoked');
    await untilHas(fed, { parked: 'yes', 'price/tea': '2' });
    await until('a new copy is sent', async () => (await chain.engine.site(reset.site)).position.copy > copy);
    await until('the site is refused', () => revoked.uplink.state.error?.code === 'ERR_DENIED');
    expect(revoked.uplink.notices[0]).toContain('retries within 25 minutes, or when it is restarted');
    expect([link.bytes - bytes, link.connections]).toEqual([0, 1]);
  });

  test('omits four reports in five, at under 100 bytes each, and is not listed as behind meanwhile', async () => {
    const chain = await newChain();
    const link = await chain.link();
    const van = await chain.replica('van-7', 'van', { hub: link.hub });
    await van.session.put('parked', 'yes');
    await chain.untilCaughtUp('van-7');
    await chain.untilStatus('van-7', { quietMs: 400 });
    const calls = () => chain.worker.tally.calls.get('state').get('ok');
    const before = { at: performance.now(), calls: calls(), bytes: link.bytes };
    await until('six reports have arrived', () => calls() >= before.calls + 6);
    // One may have been due, and another have said that the site has caught up.
    expect(performance.now() - before.at).toBeGreaterThan(4 * 500);
    expect((link.bytes - before.bytes) / (calls() - before.calls)).toBeLessThan(100);

    const sent = link.bytes;
    const { hubTraffic } = await promised((done) => van.status(done));
    expect(hubTraffic.sentBytes).toSatisfy((it) => it > sent && it < 2 * link.bytes);

    const status = await chain.status('van-7');
    const caughtUpAt = status.caughtUp.getTime();
    expect([isBehind(status, caughtUpAt + 400), isBehind(status, caughtUpAt + 401)]).toEqual([false, true]);
  });
});
