import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { json } from '../../src/server/library.js';
import { Chain, untilHas } from './chain.js';
import { hub } from './processes.js';
import { until } from './until.js';

interface Database {
  create(): string | Promise<string>;
  archived(url: string, site: string): Promise<readonly object[]>;
  /** The content of all tables, as text. */
  dump(url: string): Promise<string>;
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

  test('hub erase says what each argument matches, and takes a prefix only with --prefix', async () => {
    const chain = await Chain.start(await database.create());
    await chain.add('shop', { archive: ['c/'] });
    const till = await chain.replica('shop', 'till');
    const keys = ['c/17/address', 'c/17/name', 'c/170/name', 'c/18/name'];
    for (const key of keys) await till.session.put(key, key.startsWith('c/17/') ? 'secret' : 'neighbour');
    await chain.untilSent(till);
    const erase = (...words: string[]) => hub(chain.url, ['erase', 'shop', ...words]);
    const asked = await erase('--prefix', 'c/17');
    expect(asked).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('3 keys with 3 values') });
    expect(asked.stderr).toContain('"c/170/name"');

    for (const key of keys.slice(0, 2)) await till.session.delete(key);
    await chain.untilSent(till);
    await chain.untilCaughtUp('shop');
    const mistaken = await erase('c/17/', '--yes');
    expect(mistaken).toMatchObject({ exitCode: 1, stdout: 'values erased: 0\nkey "c/17/": nothing found' });
    expect(mistaken.stderr).toMatch(/c\/17\/address.*--prefix/s);
    expect(await database.dump(chain.url)).toContain('secret');

    const { exitCode, stdout } = await erase('typo', '--prefix', 'c/17/', '--prefix', 'c/19/', '--yes');
    expect([exitCode, ...stdout.split('\n').slice(0, 4)]).toEqual([
      0,
      'values erased: 2',
      'key "typo": nothing found',
      'prefix "c/17/": erased 2 values of 2 keys',
      'prefix "c/19/": nothing found',
    ]);
    expect(await database.dump(chain.url)).not.toContain('secret');
    expect(await chain.content('shop')).toEqual({ 'c/170/name': 'neighbour', 'c/18/name': 'neighbour' });

    expect((await erase('typo', '--yes')).exitCode).toBe(1);
    expect((await erase('--prefix', 'c/17/', '--yes')).exitCode).toBe(0);

    // The site still has this customer, also at the second attempt, and so has a feed.
    for (const _ of [1, 2]) expect((await erase('--prefix', 'c/18/', '--yes')).exitCode).toBe(1);
    await till.stop();
    await chain.send('all', { 'c/17/note': 'x' });
    expect(await erase('--prefix', 'c/17/', '--yes')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('feed all'),
    });
  });

  test.each([
    ['was deleted', (session) => session.delete('c/17')],
    [
      'was deleted, and then changed without effect',
      (session) => session.delete('c/17').then(() => session.removeFromSet('c/17', 'secret')),
    ],
    ['has expired', (session) => session.put('c/17', 'secret-2', { ttlMs: 1 })],
  ])('a site that is restored from a backup loses an erased key that %s', async (_, remove) => {
    const chain = await Chain.start(await database.create());
    const [lost, backup] = ['lost', 'backup'].map((name) => join(chain.folder, name));
    await chain.add('shop', { archive: [''] });
    let till = await chain.replica('shop', 'till', { dataDir: lost });
    await till.session.put('c/17', 'secret-1');
    await chain.untilSent(till);
    await till.stop();
    cpSync(lost, backup, { recursive: true });

    till = await chain.replica('shop', 'till', { dataDir: lost });
    await remove(till.session);
    await till.session.put('sale/1', 'tea');
    await chain.untilSent(till);
    await chain.untilCaughtUp('shop');
    await till.stop();
    for (const _ of [1, 2]) expect((await hub(chain.url, ['erase', 'shop', 'c/17', '--yes'])).exitCode).toBe(0);
    expect(await database.dump(chain.url)).not.toContain('secret');

    till = await chain.replica('shop', 'till', { dataDir: backup, newIncarnation: true });
    await untilHas(till, { 'sale/1': 'tea' });
    await till.session.put('sale/2', 'cake');
    expect(await chain.untilSent(till)).toEqual({ 'sale/1': 'tea', 'sale/2': 'cake' });
    expect(await database.dump(chain.url)).not.toContain('secret');
  });

  test('hub add says which prefixes it replaces, and its advice restores them', async () => {
    const { url, engine } = await Chain.start(await database.create());
    const add = (...words: string[]) => hub(url, ['add', 'shop', ...words]);
    expect((await add('--archive', 'sale/,refund/')).stderr).toBe('');
    expect((await add('--new-token')).stderr).toBe('');
    expect((await add('--archive', 'sale/,refund/,order/')).stderr).not.toContain('no longer');

    const { exitCode, stdout, stderr } = await add('--archive', 'order/');
    expect([exitCode, stdout, stderr]).toEqual([
      0,
      '',
      expect.stringContaining('no longer covers "sale/", "refund/".'),
    ]);
    await add(.../barista hub add shop (.*)/.exec(stderr)[1].split(' '));
    expect((await engine.site('shop')).archived).toEqual(['sale/', 'refund/', 'order/']);
    expect((await add('--no-archive')).stderr).toContain('no longer covers "sale/"');
  });

  test('hub forget and hub remove say what they match', async () => {
    const chain = await Chain.start(await database.create());
    await chain.add('shop', { archive: [''] });
    const till = await chain.replica('shop', 'till');
    for (const [key, value] of ['a1', 'a2', 'b1']) {
      await till.session.put(key, value);
      await chain.untilSent(till);
    }
    await chain.untilCaughtUp('shop');
    const origin = till.origin();
    await till.stop();
    expect((await hub(chain.url, ['forget', 'shop', 'til'])).exitCode).toBe(1);
    expect((await hub(chain.url, ['forget', 'shop', 'till'])).stderr).toMatch(
      new RegExp(`matches ${origin}.*Forgot ${origin}`, 's'),
    );

    const content = expect.stringContaining('2 keys with 3 values');
    expect(await hub(chain.url, ['remove', 'shop'])).toMatchObject({ exitCode: 2, stderr: content });
    expect(await hub(chain.url, ['remove', 'shop', '--yes'])).toMatchObject({ exitCode: 0, stderr: content });
    expect((await hub(chain.url, ['remove', 'shop', '--yes'])).exitCode).toBe(1);
  });
}
