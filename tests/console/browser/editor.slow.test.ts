import { describe, expect, test } from 'vitest';
import { binary, millisecondsOf } from '../../../src/client/library.js';
import { hasChromium } from '../../support/browser.js';
import { embedded, running } from '../running.js';
import { browserForAll } from './tab.js';

describe.skipIf(!hasChromium)("the console's editor", () => {
  const open = browserForAll();

  async function depot() {
    const { replica, at } = await embedded('depot');
    const tab = await open((await running(['console', '--at', at])).first.console);
    await tab.button('Write a key').waitFor();
    const [session, dialog] = [replica.session(), tab.page.getByRole('dialog')];
    const field = dialog.getByRole('textbox', { name: 'Value' });
    const show = async (key) => {
      await tab.goTo(`keys?key=${encodeURIComponent(key)}`);
      await tab.shows('.title', [key]);
    };
    const edit = async (key) => {
      await show(key);
      await tab.click('Edit');
      await field.waitFor();
    };
    const read = async (key) => (await session.get(key)).value;
    return { replica, tab, page: tab.page, session, dialog, field, show, edit, read };
  }

  test('a counter stays a counter, and adding loses no concurrent sale', async () => {
    const { tab, page, session, dialog, field, edit, read } = await depot();
    const stock = session.counters('stock/');
    await stock.put('tea', 41);
    await edit('stock/tea');
    for (const wrong of ['5.5', '007', '1e3', '9007199254740992', 'five']) {
      await field.fill(wrong);
      await field.press('Enter');
      await tab.shows('dialog [role=status]', [/^A counter is an integer/]);
    }
    await tab.check('counter-invalid');
    expect(await read('stock/tea')).toBe('41');
    await field.fill('50 ');
    await field.press('Enter');
    await dialog.waitFor({ state: 'detached' });
    await stock.increment('tea', -1);
    expect(await stock.get('tea')).toBe(49);

    await page.getByLabel('Amount').fill('+10');
    await stock.increment('tea', -1);
    await tab.button('Add').dblclick();
    await tab.shows('pre', ['58', '58']);
    await tab.check('counter');
    await page.getByLabel('Amount').fill('9007199254740991');
    await tab.click('Add');
    await tab.shows('[role=alert]', [/would be beyond/]);

    await tab.click('Set…');
    await field.fill('sold out');
    await page.getByLabel('Kind').selectOption('Text');
    await tab.button('Replace').dblclick();
    await tab.shows('.question strong', [/from Counter to Text/]);
    await tab.check('kind-question');
    expect(await read('stock/tea')).toBe('58');
    await tab.confirm('Replace anyway');
    expect([await read('stock/tea'), await session.conflicts().count()]).toEqual(['sold out', 0]);
  });

  test('JSON is formatted and validated, and only what was typed changes', async () => {
    const { tab, page, session, field, show, edit, read } = await depot();
    const order = '{"id":248480010225057793,"price":2.50,"2":1e400,"a":"00014","a":"x  \\u00e9","b":{}}';
    await session.put('order/7', order);
    await show('order/7');
    const editors = () => page.evaluate(() => performance.getEntriesByName(`${origin}/console-editor.js`).length);
    expect(await editors()).toBe(0);
    await edit('order/7');
    expect([await editors(), await page.locator('.cm-line').count()]).toEqual([1, 8]);
    await tab.check('json');
    await page.locator('.cm-line').nth(2).click();
    await page.keyboard.press('End');
    await page.keyboard.press('Backspace');
    await tab.shows('dialog [role=status]', [/^This is not valid JSON/]);
    await page.locator('.cm-lintPoint, .cm-lintRange').waitFor({ state: 'attached' });
    await tab.check('json-invalid');
    await tab.button('Replace').click({ force: true });
    expect(await read('order/7')).toBe(order);
    await field.focus();
    await page.keyboard.type('1,');
    await tab.confirm('Replace');
    expect(await read('order/7')).toBe(order.replace('2.50', '2.501'));

    await edit('order/7');
    await page.locator('.cm-matchingBracket').first().waitFor();
    await field.fill('[]');
    await page.keyboard.press('Control+F');
    await page.keyboard.type('[');
    await page.keyboard.press('Enter');
    await tab.check('json-search');
    await page.keyboard.press('Escape');
    await tab.shows('.question, .cm-search', []);
    await tab.click('Cancel');
    await tab.confirm('Discard');

    await session.put('open', 'true');
    await edit('open');
    await page.keyboard.press('Control+A');
    await page.keyboard.type('flase');
    await tab.shows('.cm-line', ['flase']);
    await tab.check('json-retyped');
    await tab.shows('dialog [role=status]', [/^This is not valid JSON/]);
    await field.fill('false\n');
    await tab.confirm('Replace');
    expect(await read('open')).toBe('false');

    await tab.follow('Keys');
    await tab.click('New key');
    await page.getByLabel('Key', { exact: true }).fill('order/8');
    for (const [text, question] of [
      ['{"drink":"tea" "cents":270}', /not valid JSON/],
      ['50\n', /not a counter/],
    ]) {
      await field.fill(text);
      await tab.click('Write');
      await tab.shows('.question strong', [question]);
      await tab.click('Keep editing');
    }
    expect(await read('order/8')).toBeUndefined();
  });

  test('line ends, layout and leading zeros survive an edit, also of a large value', async () => {
    const { tab, page, session, edit, read } = await depot();
    const large = `${'a line of text\n'.repeat(60_000)}end`;
    for (const [key, before, typed, after] of [
      ['crlf', 'a\r\nb', '\nc', 'a\r\nb\r\nc'],
      ['mixed', '\ufeffa\r\nb\nc\rd', 'e', '\ufeffa\r\nb\nc\rde'],
      ['zeros', '00014', '0', '000140'],
      ['layout', '{\n\t"a": 1\n}', ' ', '{\n\t"a": 1\n} '],
      ['large', large, '!', `${large}!`],
    ]) {
      await session.put(key, before);
      await edit(key);
      await page.keyboard.press('Control+End');
      await page.keyboard.type(typed);
      await tab.confirm('Replace');
      expect((await read(key)) === after, key).toBe(true);
    }
  });

  test('a set adds and removes members, and bytes are downloaded and uploaded whole', async () => {
    const { replica, tab, page, session, show, read } = await depot();
    await session.addToSet('tags', 'hot');
    await show('tags');
    await page.getByLabel('Member to find').fill('iced ');
    await session.addToSet('tags', 'decaf');
    await page.keyboard.press('Enter');
    await tab.shows('.members .name', ['decaf', 'hot', 'iced␣']);
    await tab.check('set');
    for (const member of ['decaf', 'hot', 'iced␣']) {
      await tab.click(`Remove ${member}`);
      await tab.confirm('Remove');
    }
    await page.getByText('Set, 0 members').waitFor();
    expect(await read('tags')).toBe('[]');

    const bytes = replica.session({ codec: binary });
    const photo = (length, step) => Buffer.from(Array.from({ length }, (_, n) => n * step));
    const choose = (buffer) =>
      page.getByLabel('File to upload').setInputFiles({ name: 'f', mimeType: 'image/png', buffer });
    await bytes.put('photo', photo(50_000, 7));
    await show('photo');
    expect(await tab.download('Download')).toEqual(photo(50_000, 7));
    await tab.click('Upload');
    await choose(photo(2 ** 20 + 1, 3));
    await tab.shows('dialog [role=status]', [/larger than the limit/]);
    await choose(photo(2 ** 20, 3));
    await tab.shows('dialog [role=status]', ['']);
    await tab.check('upload');
    await tab.confirm('Replace');
    expect(photo(2 ** 20, 3).equals((await bytes.get('photo')).value)).toBe(true);
  });

  test('a time to live is kept unless it is changed', async () => {
    const { tab, page, session, field, edit } = await depot();
    const expiry = async () => millisecondsOf((await session.get('offer')).expires);
    await session.put('offer', 'tea', { ttlMs: 3_600_000 });
    const before = await expiry();
    await edit('offer');
    await field.fill('coffee');
    await tab.check('ttl');
    await tab.confirm('Replace');
    expect(Math.abs((await expiry()) - before)).toBeLessThan(1_000);

    await edit('offer');
    await page.getByLabel('Time to live').selectOption('new');
    await page.getByLabel('Duration').fill('0');
    expect(await tab.button('Replace').isDisabled()).toBe(true);
    await page.getByLabel('Duration').fill('48');
    await tab.confirm('Replace');
    expect(Math.round(((await expiry()) - before) / 3_600_000)).toBe(47);

    // A key that vanishes during the edit must not silently return for ever.
    await edit('offer');
    await session.delete('offer');
    await tab.click('Replace');
    await tab.shows('dialog [role=alert]', [/^ERR_CONFLICT/]);
    await page.getByRole('dialog').getByRole('button', { name: 'Write' }).click();
    await tab.shows('.question strong', [/without a time to live/]);
    await tab.click('Keep editing');
    await tab.click('Cancel');

    await session.put('offer', 'tea', { ttlMs: 3_600_000 });
    await edit('offer');
    await page.getByLabel('Time to live').selectOption('Remove');
    await tab.confirm('Replace');
    expect(await session.get('offer')).not.toHaveProperty('expires');
  });

  test('an edit is discarded only after a question, and never hides the write of a second client', async () => {
    const { replica, tab, page, session, dialog, field, show, read } = await depot();
    await session.put('note', 'first');
    await show('note');
    await tab.shows('pre', ['first', 'first']);
    // The page has not refreshed yet, but the editor begins with the newer value.
    await replica.session().put('note', 'second');
    await tab.click('Edit');
    await tab.shows('.cm-line', ['second']);
    await field.fill('mine');
    for (let presses = 0; presses < 5; presses++) await page.keyboard.press('Escape');
    await tab.shows('.question strong', ['Discard your edit?']);
    await tab.check('discard-question');
    await tab.click('Keep editing');

    const asked = [];
    page.on('dialog', (question) => question.dismiss().then(() => asked.push(question.type())));
    await page.evaluate(() => history.back());
    await expect.poll(() => asked).toEqual(['confirm']);
    await expect.poll(() => page.url()).toContain('key=note');
    await page.evaluate(() => void setTimeout(() => location.reload()));
    await expect.poll(() => asked).toEqual(['confirm', 'beforeunload']);

    await replica.session().put('note', 'third');
    await tab.click('Replace');
    await tab.shows('dialog ins, .cm-line', ['mine', 'third']);
    await tab.check('edit-overtaken');
    await tab.click('Cancel');
    await tab.confirm('Discard');
    expect([await read('note'), await dialog.count()]).toEqual(['third', 0]);
  });
});
