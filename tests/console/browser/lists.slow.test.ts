import { describe, expect, test } from 'vitest';
import { hasChromium } from '../../support/browser.js';
import { embedded, running } from '../running.js';
import { browserForAll } from './tab.js';

const numbered = (length) => Array.from({ length }, (_, n) => String(n).padStart(3, '0'));

describe.skipIf(!hasChromium)("the console's lists and tiles", () => {
  const open = browserForAll();

  async function consoleOf(at) {
    const tab = await open((await running(['console', '--at', at])).first.console);
    await tab.button('Write a key').waitFor();
    return tab;
  }

  /** Returns a replica at which the first value of each key has lost to the second. */
  async function withConflicts(writes) {
    const sides = await Promise.all(['a', 'b'].map((id) => embedded(id, { antiEntropyMs: null })));
    for (const [side, { replica }] of sides.entries()) {
      const session = replica.session();
      for (const [key, ...values] of writes)
        await (values[side] === null ? session.delete(key) : session.put(key, values[side]));
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    const office = await embedded('office', { peers: sides.map(({ at }) => at) });
    await expect.poll(() => office.replica.conflicts().count()).toBe(writes.length);
    return office;
  }

  test('the page of a key whose history is kept shows its users, and its value at a chosen time', async () => {
    const { replica, at } = await embedded('depot');
    await replica.keepHistory('', 86_400_000);
    await replica.session({ user: 'ana' }).put('milk', 'fresh');
    // The field has whole seconds.
    await new Promise((resolve) => setTimeout(resolve, 1_100));
    const time = Temporal.Now.plainDateTimeISO().toString({ smallestUnit: 'second' }).replace(/:00$/, '');
    await replica.session({ user: 'ben' }).put('milk', 'sour');
    const tab = await consoleOf(at);
    await tab.follow('Keys');
    await tab.follow('milk');
    await tab.shows('[aria-label=History] td:nth-child(8)', ['ana', 'ben']);
    await tab.page.getByLabel('Value as of').fill(time);
    await expect.poll(() => tab.page.locator('label.field + .stack').last().textContent()).toContain('fresh');
  });

  test('the address keeps the place among keys, which can be counted, jumped to and reversed', async () => {
    const { replica, at } = await embedded('depot');
    await Promise.all(numbered(300).map((n) => replica.session().put(`order/${n}`, 'tea')));
    for (const key of ['milk', 'milk ', ' milk', 'milk\u00a0', 'milk␣', 'oat milk', 'oat  milk'])
      await replica.session().put(key, ' 1');
    const tab = await consoleOf(at);
    const { page } = tab;
    const startsAt = (key) => tab.shows('tbody tr:first-child .name', [key]);
    await tab.follow('Keys');
    await tab.shows('tbody .name', [
      '␣milk',
      'milk',
      'milk␣',
      'milk\\u00a0',
      'milk\\u2423',
      'oat␣␣milk',
      'oat milk',
      'order/',
    ]);
    await tab.shows('.count', ['307 keys']);
    await tab.check('keys-spaces');
    await tab.follow('order/');
    for (const first of ['000', '050', '100']) {
      await startsAt(`order/${first}`);
      await tab.click('Next');
    }
    await tab.follow('order/160');
    await tab.button('Delete').waitFor();
    await page.goBack();
    await startsAt('order/150');
    await tab.follow('order/160');
    await tab.click('Edit');
    await page.getByRole('textbox', { name: 'Value' }).fill('coffee');
    await tab.confirm('Replace');
    await tab.follow('Back to the list');
    await startsAt('order/150');
    await page.reload();
    await startsAt('order/150');
    await tab.shows('.count, .pager span', ['300 keys', 'Page 4']);
    await tab.click('Previous');
    await startsAt('order/100');

    await page.getByLabel('Reverse order').check();
    await startsAt('order/299');
    await page.getByLabel('Jump to key').fill('order/123');
    await tab.click('Go');
    await startsAt('order/123');
    await page.reload();
    await tab.click('Previous');
    await startsAt('order/173');
    await tab.check('keys-reverse');
    await page.getByLabel('Prefix').fill('order/2');
    await startsAt('order/299');
    await page.getByLabel('Jump to key').fill('milk');
    await page.keyboard.press('Enter');
    await startsAt('milk');
  });

  test.for(['before', 'after'])(
    'no tile is green if a replica stops %s the console starts, and lacks writes',
    async (when) => {
      const till = await embedded('till');
      const { replica, at } = await embedded('depot', { peers: [till.at] });
      await (await replica.session().put('first', '1')).replicated(2);
      if (when === 'before') await till.replica.close();
      const tab = await consoleOf(at);
      if (when === 'after') {
        await tab.shows('.tile dd.good', ['2 of 2 up', '1 of 1 up', 'in sync', 'none']);
        await till.replica.close();
      }
      for (const n of numbered(20)) await replica.session().put(`sale/${n}`, 'tea');
      await tab.shows('.tile dd', ['1 of 2 up', /of 1 up/, '1 replica may lack writes', 'none']);
      await tab.shows('.tile .good', []);
      await tab.check(`cluster-lacking-${when}`);
    },
  );

  test('a peer that has never responded is not in sync', async () => {
    const till = await embedded('till');
    await till.replica.close();
    const { replica, at } = await embedded('depot', { peers: [till.at] });
    await replica.session().put('sale', 'tea');
    const tab = await consoleOf(at);
    await tab.shows('.tile:nth-child(3) dd', ['1 replica may lack writes']);
    await tab.shows('.tile .good', []);
  });

  test('a split cluster, and an attachment without content, are warnings', async () => {
    const [till, depot] = await Promise.all([embedded('till'), embedded('depot')]);
    await till.replica.session().attachments('').put('photo', Buffer.from('content'));
    await depot.replica.session().put('copy', (await till.replica.session().get('photo')).value);
    const tab = await open((await running(['console', '--at', till.at, '--at', depot.at])).first.console);
    await tab.shows('.tile dd.bad, .replica.warn .label', ['0 of 0 up, split', 'till split off', 'depot split off']);
    await tab.shows('.notices li', [/no path of links joins \(till\), \(depot\)/]);
    await tab.check('cluster-split');
    await tab.goTo('keys?key=copy&at=depot');
    await tab.shows('.note.warn, .side .badge', [/^No reachable replica has the content/, 'Content missing']);
    await tab.check('key-no-content');
    await tab.goTo('keys?key=photo&at=till');
    await tab.shows('.side h4', ['Replica till', 'Replica depot']);
    await tab.shows('.note.warn, .side .badge', []);
  });

  test('many conflicts are counted, filtered and resolved at once', async () => {
    const { replica, at } = await withConflicts([
      ...numbered(300).map((n) => [`order/${n}`, 'tea', 'coffee']),
      ...numbered(40).map((n) => [`price/${n}`, 'lost', n === '001' ? null : 'won']),
    ]);
    const session = replica.session();
    const tab = await consoleOf(at);
    await tab.follow('340 open');
    await tab.shows('.count', ['340 conflicts']);
    await tab.page.getByLabel('At replica').selectOption('office');
    await tab.page.getByLabel('Prefix').fill('order/');
    await tab.shows('.count', ['300 conflicts']);
    await tab.click('Next');
    await tab.shows('article:first-of-type h2', ['order/025']);
    await tab.page.reload();
    await tab.shows('article:first-of-type h2', ['order/025']);
    await tab.click('Previous');
    await tab.shows('article:first-of-type h2', ['order/000']);
    await tab.click('Dismiss all 300');
    await session.putIfAbsent('order/000', 'unseen', { ttlMs: 600_000 });
    await tab.check('conflicts-dismiss-all');
    await tab.confirm('Dismiss');
    await tab.shows('.note.good, article h2', ['Dismissed 300 of 300 conflicts.', 'order/000']);
    expect(await session.conflicts().count()).toBe(41);
    await tab.shows('.lifetime', ['Time to live: 10 min', 'No time to live']);
    await tab.click('Restore');
    await tab.shows('.effect', ['This replaces the current value. The key then expires in 10 min.']);
    await tab.check('conflicts-ttl');
    await tab.click('Cancel');

    await session.put('price/002', 'newer');
    await tab.page.getByLabel('Prefix').fill('price/');
    await tab.click('Restore all 40');
    await tab.check('conflicts-restore-all');
    await tab.confirm('Restore');
    await tab.shows('.note.warn, article h2', [
      'Restored 39 of 40 conflicts. Skipped 1: the key was written again since.',
      'price/002',
    ]);
    await tab.check('conflicts-restored');
    const values = await Promise.all(['000', '001', '002'].map(async (n) => (await session.get(`price/${n}`)).value));
    expect(values).toEqual(['lost', 'lost', 'newer']);
  });

  test('of two patches, only the field that lost is marked', async () => {
    const sides = await Promise.all(['a', 'b'].map((id) => embedded(id, { antiEntropyMs: null })));
    const patches = ['{"assignee":"sales","by":"ana"}', '{"title":"slow","by":"ben"}'];
    for (const [side, { replica }] of sides.entries()) {
      await replica.session().merge('issue', patches[side], 'json-merge-patch@1');
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    const tab = await consoleOf((await embedded('office', { peers: sides.map(({ at }) => at) })).at);
    await tab.follow('1 open');
    await tab.shows('del, ins', ['ana', 'ben']);
    await tab.page.getByText('Lost fields: /by').waitFor();
  });

  test('the diff of large values opens at the difference', async () => {
    const menu = (length, drink) =>
      JSON.stringify(Array.from({ length }, (_, n) => ({ n, drink: n === length - 50 ? drink : 'thé' })));
    const { at } = await withConflicts([
      ['long', menu(400, 'mocha'), menu(400, 'latte')],
      ['huge', menu(30_000, 'mocha'), menu(30_000, 'latte')],
      ['word', `${'x'.repeat(15_000)}-mocha`, `${'x'.repeat(15_000)}-latte`],
    ]);
    const tab = await consoleOf(at);
    await tab.follow('3 open');
    await tab.shows('del, ins', Array(3).fill(['mocha', 'latte']).flat());
    const inView = (marks) =>
      marks.map((mark) => {
        const [own, frame] = [mark, mark.closest('.scrolling')].map((one) => one.getBoundingClientRect());
        return own.top >= frame.top && own.bottom <= frame.bottom;
      });
    expect(await tab.page.locator('del, ins').evaluateAll(inView)).toEqual(Array(6).fill(true));
    await tab.check('conflicts-large');
  });
});
