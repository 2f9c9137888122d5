import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { addSite } from '../../src/hub/admin.js';
import { newPageId } from '../../src/hub/engine.js';
import { openEngine } from '../../src/hub/open-engine.js';
import { json } from '../../src/server/library.js';
import {
  releaseWithFormat3,
  releaseWithFormat5,
  releaseWithFormat6,
  releaseWithSkips,
} from '../system/releases/released.js';
import { Chain } from './chain.js';
import { allRows } from './engine-conformance.js';
import { hub } from './processes.js';
import { until } from './until.js';

interface Database {
  create(): string | Promise<string>;
  archived(url: string, site: string): Promise<readonly object[]>;
  /** The content of all tables, as text. */
  dump(url: string): Promise<string>;
  /** Stores a row of the site `shop` with the fields that every release has. */
  insert(url: string, key: string, value: string): Promise<unknown>;
}

/** The archive and `barista hub erase`, as an operator uses them. */
export function runArchiveStories(database: Database): void {
  test('a late refund does not destroy an expired sale', async () => {
    const chain = await Chain.start(await database.create());
    const sales = (await chain.replica('shop', 'till')).session.collection('sale/', json());
    await sales.put('1', { cents: 24_900 }, { ttlMs: 1_000 });
    await until(
      'the sale has expired',
      async () => (await chain.engine.get('shop', 'sale/1')) !== null && (await sales.get('1')) === undefined,
    );
    await sales.merge('1', { refunded: true });
    await chain.untilHubHas('shop', { 'sale/1': '{"refunded":true}' });
    expect(await database.archived(chain.url, 'shop')).toMatchObject([{ json: { cents: 24_900 }, reason: 'expired' }]);
  });

  test('hub erase leaves no value in any table, and fails while the site has the key', async () => {
    const url = await database.create();
    const chain = await Chain.start(url);
    const till = await chain.replica('shop', 'till');
    expect((await hub(url, ['add', 'shop', '--archive', 'c/'])).exitCode).toBe(0);
    await till.session.put('c/10', 'neighbour');
    for (const value of ['secret-1', 'secret-2']) {
      await till.session.put('c/1', value);
      await chain.untilSent(till);
    }
    expect((await hub(url, ['erase', 'shop', 'c/1'])).exitCode).toBe(2);
    expect(await database.dump(url)).toContain('secret-1');

    const erase = () => hub(url, ['erase', 'shop', 'c/1', '--yes']);
    expect(await erase()).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('still has') });
    expect(await database.dump(url)).not.toContain('secret');
    await till.session.delete('c/1');
    await until('the hub has the delete', async () => (await chain.engine.statesOf('shop', ['c/1']))[0].stamp !== '');
    await chain.untilCaughtUp('shop');
    expect((await erase()).exitCode).toBe(0);
    expect(await chain.untilSent(till)).toEqual({ 'c/10': 'neighbour' });
  });

  test.each([
    ['0.2.0', releaseWithFormat3],
    ['0.3.0', releaseWithSkips],
    ['0.4.0', releaseWithFormat5],
    ['0.5.0', releaseWithFormat6],
  ])('a hub of %s keeps its rows, and can archive them', async (_, release) => {
    const [url, program] = [await database.create(), release()];
    const old = (...words: string[]) => execa(process.execPath, [program, 'hub', ...words, '--engine', url]);
    await until('the hub is initialized', () => old('init'));
    await old('add', 'shop');
    for (const key of ['a', 'b']) await database.insert(url, key, `old ${key}`);

    const engine = await openEngine(url);
    onTestFinished(() => engine.close());
    await until('the hub is upgraded', () => engine.init());
    expect((await allRows(engine, 'shop')).map(({ value }) => `${value}`)).toEqual(['old a', 'old b']);
    await addSite(engine, 'shop', { archive: ['a'] });
    await old('add', 'shop', '--new-token');
    const { position } = await engine.site('shop');
    const rows = [{ key: 'a', value: null, stamp: '2@till#1', expires: null }];
    await engine.commit('shop', {
      follows: position.page,
      position: { ...position, page: newPageId() },
      rows,
      report: null,
    });
    expect(await database.archived(url, 'shop')).toMatchObject([{ key: 'a', value: 'old a' }]);
  });
}
