import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { addSite, revokeSite } from '../../src/hub/admin.js';
import { CLI } from '../support/barista.js';
import { Chain, compactAll, lowerLimits, untilHas, writeMany } from './chain.js';
import type { HeadOffice } from './head-office.js';
import { hub } from './processes.js';
import { until } from './until.js';

const cents = (amount: number): string => `{"cents":${amount}}`;

function runAt(till, ...words: string[]) {
  const at = till.at ?? `127.0.0.1:${till.listener.address.port}`;
  return execa(process.execPath, [CLI, ...words, '--at', at, '--timeout', '60s'], { reject: false });
}

/** Runs `barista drop` for the sales, however new they are, without credentials for the hub. */
export function dropAt(till, ...more: string[]) {
  return runAt(
    till,
    'drop',
    '--prefix',
    'sale/',
    '--min-age',
    '0s',
    ...(more.includes('--before') ? [] : ['--before', 'sale/z']),
    ...more,
  );
}

/** What a drop leaves at the site and at the hub. */
export function runDropStories(office: HeadOffice): void {
  async function newShop(changes: object = { archive: ['sale/'] }, options = {}) {
    const chain = await Chain.start(await office.create());
    await chain.add('shop', changes);
    const path = (name: string): string => join(chain.folder, name);
    const start = (name: string, more = {}) =>
      chain.replica('shop', 'till', { dataDir: path(name), ...options, ...more });
    const till = await start('till');
    await till.session.put('sale/1', cents(100));
    await till.session.put('sale/2', cents(200));
    await chain.untilSent(till);
    return { chain, url: chain.url, path, start, till };
  }

  test('a sale stays at the shop until the hub has had it for a week, so a restore of the hub loses none', async () => {
    const { chain, url, till } = await newShop();
    await office.age(url, 'values', 8);
    const restore = await office.backUp(chain);
    await till.session.put('sale/3', cents(400));
    await chain.untilSent(till);
    await office.age(url, 'values', 6);

    const { exitCode, stdout, stderr } = await runAt(till, 'drop', '--prefix', 'sale/', '--before', 'sale/z');
    expect([exitCode, stdout]).toEqual([1, 'dropped 2\nkept 1\nyoung 1']);
    expect(stderr).toContain('--min-age');
    await chain.untilSent(till);
    await restore();
    await chain.untilHubHas('shop', { 'sale/3': cents(400) });
    expect(await office.takings(url)).toBe(700);
    expect((await dropAt(till)).stdout).toBe('dropped 1\nkept 0');
  });

  test('a restored hub accepts the tokens that it has lost, and then refuses the earlier ones', async () => {
    const { chain, path, till } = await newShop();
    await till.stop();
    const restore = await office.backUp(chain);
    const tokens = [chain.tokens.get('shop')];
    for (let left = 2; left > 0; left--) tokens.push(await addSite(chain.engine, 'shop', { isTokenNew: true }));
    const other = await addSite(chain.engine, 'other');
    chain.worker.close();
    await restore();
    await chain.add('shop', { feeds: ['all', 'north'] });
    chain.worker = await chain.startWorker();
    const outcomeOf = async (token) => {
      const { uplink, stop } = await chain.replica('shop', 'till', { dataDir: path('till'), hub: { token } });
      await until('the hub has answered', () => uplink.state.contactAt !== null || uplink.state.error !== null);
      const { error } = uplink.state;
      await stop();
      return error?.code ?? 'ok';
    };

    const forged = tokens[2].slice(0, -1) + (tokens[2].endsWith('A') ? 'B' : 'A');
    const outcomes = [];
    for (const token of [other, forged, tokens[1], tokens[0], tokens[2], tokens[1]])
      outcomes.push(await outcomeOf(token));
    expect(outcomes).toEqual(['ERR_DENIED', 'ERR_DENIED', 'ok', 'ERR_DENIED', 'ok', 'ERR_DENIED']);
    await revokeSite(chain.engine, 'shop');
    expect(await outcomeOf(tokens[2])).toBe('ERR_DENIED');
  });

  test('takings count a dropped sale, and no cancelled one', async () => {
    const { chain, url, till } = await newShop();
    await till.session.put('sale/3', cents(5_000));
    await chain.untilSent(till);
    const deletes = await office.watchDeletes(url);
    await till.session.delete('sale/3');
    await chain.untilSent(till);
    expect(await office.takings(url)).toBe(300);

    const { exitCode, stdout } = await dropAt(till, '--json');
    expect([exitCode, JSON.parse(stdout)]).toEqual([0, { dropped: 2, kept: 0, attachments: 0, dryRun: false }]);
    expect(await chain.untilSent(till)).toEqual({});
    expect(await office.takings(url)).toBe(300);
    const archive = ['sale/1 deleted true', 'sale/2 deleted true', 'sale/3 deleted false'];
    expect(await office.archive(url)).toEqual(archive);
    expect(await deletes()).toEqual(['sale/1 dropped', 'sale/2 dropped', 'sale/3 deleted']);

    // The key is used again, and that sale is cancelled.
    await till.session.put('sale/2', cents(900));
    await chain.untilSent(till);
    await till.session.delete('sale/2');
    await chain.untilSent(till);
    expect((await hub(url, ['rename', 'shop', 'oslo'])).exitCode).toBe(0);
    expect(await office.archive(url)).toEqual([...archive, 'sale/2 deleted false'].sort());
  });

  test('a drop at a replica without a hub arrives as one, and an erasure removes its value', async () => {
    const { chain, url, path, till } = await newShop();
    const other = await chain.replica('shop', 'other', { hub: null, peers: [till] });
    await untilHas(other, await till.content());
    expect(await dropAt(other)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('no hub') });
    writeFileSync(path('token'), chain.tokens.get('shop'));
    expect((await dropAt(other, '--hub', chain.worker.at, '--hub-token-file', path('token'))).exitCode).toBe(0);
    await chain.untilHubHas('shop', {});
    await chain.untilCaughtUp('shop');
    expect(await office.archive(url)).toEqual(['sale/1 deleted true', 'sale/2 deleted true']);

    expect((await hub(url, ['erase', 'shop', 'sale/2', '--yes'])).exitCode).toBe(0);
    expect(await office.dump(url)).not.toContain(cents(200));
  });

  test('attachments stay, unless the caller discards them', async () => {
    const { chain, path, till } = await newShop();
    writeFileSync(path('scan'), 'signed');
    await runAt(till, 'attachment', 'put', 'sale/1/receipt', path('scan'));
    await chain.untilSent(till);

    expect(await dropAt(till)).toMatchObject({
      exitCode: 1,
      stdout: 'dropped 2\nkept 1\nattachments 1',
      stderr: expect.stringContaining('"sale/1/receipt"'),
    });
    const kept = { exitCode: 0, stdout: 'dropped 0\nkept 1\nattachments 1' };
    expect(await dropAt(till, '--attachments', 'keep')).toMatchObject(kept);
    expect((await dropAt(till, '--attachments', 'yes')).exitCode).toBe(2);
    expect((await runAt(till, 'attachment', 'get', 'sale/1/receipt', '-')).stdout).toBe('signed');
    expect(await dropAt(till, '--attachments', 'discard')).toMatchObject({ exitCode: 0, stdout: 'dropped 1\nkept 0' });
    expect(await till.content()).toEqual({});
  });

  test.each([
    ['no archive', {}],
    ['--no-archive', { archive: [] }],
    ['other prefixes', { archive: ['refund/'] }],
  ])('a hub that is restored with %s keeps the dropped sales, and no deleted key', async (_, changes) => {
    const { chain, url, till } = await newShop(changes, { retryWindowMs: 0 });
    await till.session.put('note', 'personal');
    await chain.untilSent(till);
    const restore = await office.backUp(chain);
    await chain.add('shop', { archive: ['sale/'] });
    expect((await dropAt(till)).exitCode).toBe(0);
    await till.session.delete('note');
    await chain.untilSent(till);
    await compactAll(till);

    await restore();
    await chain.untilHubHas('shop', {});
    expect(await office.archive(url)).toEqual(['sale/1 deleted true', 'sale/2 deleted true']);
  });

  test('a restored hub keeps the dropped sales whose tombstones the shop no longer has', async () => {
    lowerLimits({ tombstonesMax: 8 });
    const { chain, url, till } = await newShop({}, { retryWindowMs: 0 });
    await writeMany(till.session, 40, (i) => ({ key: `sale/old-${i}`, kind: 'put', value: cents(1) }));
    await till.session.put('note', 'personal');
    await chain.untilSent(till);
    const restore = await office.backUp(chain);
    await chain.add('shop', { archive: ['sale/'] });
    await till.session.delete('note');
    expect((await dropAt(till)).stdout).toBe('dropped 42\nkept 0');
    await chain.untilSent(till);
    await writeMany(till.session, 40, (i) => ({ key: `other/${i}`, kind: 'delete' }));
    await compactAll(till);
    await until('the tombstones are gone', () => till.driver.feeds.core.exchange.baseOf('sale/1') === null);

    await restore();
    await chain.untilHubHas('shop', {});
    expect((await office.archive(url)).filter((it) => it.endsWith('deleted true'))).toHaveLength(42);
    expect(await office.dump(url, 'displaced')).not.toContain('personal');
  });

  test.each([[['states']], [['states', 'archive']]] as const)(
    'a restored shop drops its sales again after head office has pruned %s',
    async (tables) => {
      const { chain, url, path, start, till } = await newShop();
      await till.stop();
      cpSync(path('till'), path('backup'), { recursive: true });
      const later = await start('till');
      await later.session.put('sale/2', cents(250));
      await chain.untilSent(later);
      expect((await dropAt(later)).exitCode).toBe(0);
      await chain.untilSent(later);
      await later.stop();
      for (const table of tables) await office.prune(url, table);

      const restored = await start('backup', { newIncarnation: true });
      await chain.untilCaughtUp('shop');
      expect(await dropAt(restored, '--dry-run')).toMatchObject({ exitCode: 0, stdout: 'would drop 2\nkept 0' });
      expect(await chain.content('shop')).toEqual({});
      expect(await dropAt(restored)).toMatchObject({ exitCode: 0, stdout: 'dropped 2\nkept 0' });
      expect(await chain.untilSent(restored)).toEqual({});
      // Once the archive is pruned too, the backup has the only amounts that are left.
      expect(await office.takings(url)).toBe(tables.length === 1 ? 350 : 300);
    },
  );

  test('a sale that head office has removed is sent again, and an erased one is not', async () => {
    const { chain, url, till } = await newShop();
    expect((await hub(url, ['erase', 'shop', 'sale/2', '--yes'])).exitCode).toBe(1);
    for (const table of ['values', 'archive'] as const) await office.prune(url, table);

    expect(await dropAt(till)).toMatchObject({ exitCode: 1, stdout: 'dropped 1\nkept 1' });
    await until('the hub has archived the sale', async () => (await office.archive(url)).length > 0);
    expect(await office.archive(url)).toEqual(['sale/1 deleted true']);
    expect(await till.content()).toEqual({ 'sale/2': cents(200) });
    expect(await chain.content('shop')).toEqual({});
  });

  test('a restored shop does not turn a cancellation into a drop', async () => {
    const { chain, url, path, start, till } = await newShop();
    await till.stop();
    cpSync(path('till'), path('backup'), { recursive: true });
    const later = await start('till');
    await later.session.delete('sale/2');
    await chain.untilSent(later);
    await later.stop();

    const restored = await start('backup', { newIncarnation: true, hub: null });
    writeFileSync(path('token'), chain.tokens.get('shop'));
    const dropped = await dropAt(restored, '--hub', chain.worker.at, '--hub-token-file', path('token'));
    expect(dropped.stdout).toBe('dropped 1\nkept 1');
    expect(await office.takings(url)).toBe(100);
  });
}
