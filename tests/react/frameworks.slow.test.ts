import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { build } from 'esbuild';
import { compile } from 'svelte/compiler';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { compileScript, parse } from 'vue/compiler-sfc';
import { json, openReplica } from '../../src/server/library.js';
import { hasChromium, launchChromium } from '../support/browser.js';

/* Runs the components of docs/guide/frameworks.md with the real frameworks, in Chromium. */

const GUIDE = readFileSync('docs/guide/frameworks.md', 'utf8');
const blockOf = (start) => GUIDE.split(`\`\`\`${start}\n`)[1].split('```')[0];
const MODULES = {
  'shop.js': () => blockOf('jsx\n// shop.js'),
  'App.jsx': () => blockOf('jsx\n// App.jsx'),
  'OrderForm.jsx': () => blockOf('jsx\n// OrderForm.jsx'),
  'Table.svelte': () => compile(blockOf('svelte'), {}).js.code,
  'Table.vue': () => compileScript(parse(blockOf('vue')).descriptor, { id: 'table', inlineTemplate: true }).content,
};
const guide = {
  name: 'guide',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^\.\/(?:shop\.js|App\.jsx|OrderForm\.jsx|Table\.\w+)$/ }, ({ path }) => ({
      path,
      namespace: 'guide',
    }));
    onLoad({ filter: /./, namespace: 'guide' }, ({ path }) => {
      return { contents: MODULES[path.slice(2)](), loader: 'jsx', resolveDir: process.cwd() };
    });
  },
};
const SVG = Buffer.from('<svg xmlns="http://www.w3.org/2000/svg" />');
const PNG = readFileSync('examples/order-pad/public/icon-192.png');
const eventually = (read) => expect.poll(read, { interval: 25 });

describe.skipIf(!hasChromium)('in a page', () => {
  let browser = null;
  beforeAll(async () => {
    browser = await launchChromium();
  });
  afterAll(() => browser?.close());

  /** Serves a script and its devices on one port. */
  async function show(contents, hooks = {}) {
    const stdin = {
      contents: `const root = document.querySelector('div'); ${contents}`,
      resolveDir: '.',
      loader: 'jsx',
    };
    const options = { bundle: true, format: 'esm', jsx: 'automatic', write: false, plugins: [guide] };
    const [{ text }] = (await build({ stdin, ...options })).outputFiles;
    const http = createServer(({ url }, response) => {
      response.setHeader('content-type', url === '/page.js' ? 'text/javascript' : 'text/html');
      response.end(url === '/page.js' ? text : '<div></div><script type="module" src="/page.js"></script>');
    });
    await once(http.listen(0, '127.0.0.1'), 'listening');
    const replica = await openReplica({ id: 'hub' });
    const devices = await replica.serveDevices(http, {
      ...hooks,
      authorize: ({ user = 'ana' }) => ({ user, write: [''] }),
    });
    const session = replica.session();
    const orders = session.collection('order/', json());
    await orders.put('a', { table: 4, note: 'leak found' });
    await orders.put('b', { table: 5, note: 'other' });
    const context = await browser.newContext();
    const [page, errors] = [await context.newPage(), []];
    page.on('pageerror', ({ message }) => errors.push(message));
    onTestFinished(async () => {
      await context.close();
      await replica.close();
      http.close();
      http.closeAllConnections();
      expect(errors).toEqual([]);
    });
    await page.goto(`http://127.0.0.1:${http.address().port}`);
    return { page, session, orders, devices };
  }

  /** Types before the text, waiting for each write, and then quickly after it. */
  async function type(page, orders) {
    await eventually(() => page.locator('input').inputValue()).toBe('leak found');
    await page.click('input');
    await page.keyboard.press('Home');
    for (const [i, character] of [...'big '].entries()) {
      await page.keyboard.type(character);
      await eventually(async () => (await orders.get('a')).note).toBe(`${'big '.slice(0, i + 1)}leak found`);
    }
    await page.keyboard.type('4006381333931 ');
    await eventually(() => orders.get('a')).toEqual({ table: 4, note: 'big 4006381333931 leak found' });
    expect(await page.locator('input').evaluate((it) => [it.value, it.selectionStart])).toEqual([
      'big 4006381333931 leak found',
      18,
    ]);
  }

  const REACT = `
    import { StrictMode } from 'react';
    import { createRoot } from 'react-dom/client';
    const app = createRoot(root);
    globalThis.render = (element) => app.render(<StrictMode>{element}</StrictMode>);`;
  const APP = `${REACT} import { App } from './App.jsx'; globalThis.signIn = (user) => render(user && <App user={user} />); signIn('ana');`;

  test('useField keeps the text and the caret, and shows the edits of others', async () => {
    const { page, orders } = await show(APP);
    await type(page, orders);
    await orders.merge('a', { note: 'fixed' });
    await eventually(() => page.locator('input').inputValue()).toBe('fixed');
  });

  test('a field that shows useKey and merges in onChange keeps them too', async () => {
    const { page, orders } = await show(`${REACT}
      import { useKey } from 'barista/react';
      import { openShop } from './shop.js';
      const { orders } = await openShop('ana');
      function Note() {
        const { data } = useKey(orders, 'a');
        return data && <input value={data.note} onChange={({ target }) => orders.merge('a', { note: target.value })} />;
      }
      render(<Note />);`);
    await type(page, orders);
  });

  test('useField keeps a text that the schema rejects, until the user corrects it', async () => {
    const { page, orders } = await show(`${REACT}
      import { json } from 'barista/device';
      import { useField } from 'barista/react';
      import * as v from 'valibot';
      import { openShop } from './shop.js';
      const { device } = await openShop('ana');
      const orders = device.collection('order/', json(v.looseObject({ note: v.pipe(v.string(), v.minLength(3)) })));
      function Note() {
        const { props, error } = useField(orders, 'a', { field: 'note' });
        return <><input {...props} /><p>{error?.code}</p></>;
      }
      render(<Note />);`);
    await page.fill('input', 'ok');
    await eventually(() => page.textContent('p')).toBe('ERR_INVALID_VALUE');
    await page.keyboard.type('ay');
    await eventually(async () => [(await orders.get('a')).note, await page.textContent('p')]).toEqual(['okay', '']);
  });

  test('useField keeps spaces that the schema trims, and the unfinished texts of a number input', async () => {
    const { page, orders } = await show(`${REACT}
      import { json } from 'barista/device';
      import { useField } from 'barista/react';
      import * as v from 'valibot';
      import { openShop } from './shop.js';
      const { device } = await openShop('ana');
      const orders = device.collection('order/', json(v.object({ note: v.pipe(v.string(), v.trim()), table: v.number() })));
      function Order() {
        const [note, table] = [useField(orders, 'a', { field: 'note' }), useField(orders, 'a', { field: 'table' })];
        return <><input id="note" {...note.props} /><input id="table" type="number" {...table.props} /></>;
      }
      render(<Order />);`);
    await eventually(() => page.inputValue('#table')).toBe('4');
    for (const [input, text] of [
      ['#note', 'oat milk '],
      ['#table', '-1.05e2'],
    ]) {
      await page.locator(input).selectText();
      await page.keyboard.type(text, { delay: 100 });
      expect(await page.inputValue(input)).toBe(text);
    }
    await eventually(() => orders.get('a')).toEqual({ table: -105, note: 'oat milk ' });
    expect(await page.inputValue('#note')).toBe('oat milk');
  });

  test('a form that is open while another tab changes its record saves only its difference', async () => {
    const { page, orders } = await show(`${REACT}
      import { OrderForm } from './OrderForm.jsx';
      import { openShop } from './shop.js';
      const { orders } = await openShop('ana');
      globalThis.orders = orders;
      const onSaved = () => render(<p>Saved</p>);
      const stop = orders.live('a', (order) => render(<OrderForm {...{ orders, order, onSaved }} id="a" user="ana" />));
      globalThis.stop = stop;`);
    await page.fill('input', 'no sugar');
    const other = await page.context().newPage();
    await other.goto(page.url());
    await other.waitForSelector('button:disabled');
    await other.evaluate(() => globalThis.orders.merge('a', { table: 7, updatedBy: 'ben' }).then(() => null));
    await eventually(() => page.evaluate(() => globalThis.orders.get('a'))).toMatchObject({ table: 7 });

    await page.bringToFront();
    await page.evaluate(() => globalThis.stop());
    expect(await page.inputValue('input')).toBe('no sugar');
    await page.click('button');
    await eventually(() => page.textContent('p')).toBe('Saved');
    await eventually(() => orders.get('a')).toEqual({ table: 7, note: 'no sugar', updatedBy: 'ana' });
  });

  test('useField keeps a keystroke that the server refuses, and shows the reason', async () => {
    const validate = ({ changes }) => changes.every(({ result }) => result.json.table >= 10) || 'tables begin at 10';
    const { page, orders } = await show(
      `${REACT}
      import { useField, useProblems } from 'barista/react';
      import { openShop } from './shop.js';
      const { device, orders } = await openShop('ana');
      function Table() {
        const { props, error } = useField(orders, 'a', { field: 'table' });
        return <><input {...props} /><p>{useProblems(device).length} {error?.message}</p></>;
      }
      render(<Table />);`,
      { validate },
    );
    await eventually(() => page.inputValue('input')).toBe('4');
    await page.locator('input').selectText();
    await page.keyboard.type('1');
    await eventually(() => page.textContent('p')).toMatch(/^1 .*tables begin at 10/);
    await page.keyboard.type('20');
    await eventually(async () => [(await orders.get('a')).table, await page.textContent('p')]).toEqual([120, '0 ']);
  });

  test('useDevice closes its device for another user, and when it unmounts', async () => {
    const { page, devices } = await show(APP);
    const databases = () => page.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name).sort());
    await page.waitForSelector('input');
    await page.evaluate(() => globalThis.signIn('bo'));
    await eventually(databases).toEqual(['barista/shop/ana', 'barista/shop/bo']);
    await page.waitForSelector('input');
    await eventually(() => devices.connected).toBe(1);
    await page.evaluate(() => globalThis.signIn(null));
    await eventually(() => devices.connected).toBe(0);
  });

  test('useAttachmentUrl follows its key, revokes old URLs, and disarms documents', async () => {
    const { page, session } = await show(APP);
    const photos = session.attachments('photo/');
    const typeOf = (url) =>
      page.evaluate(
        (it) =>
          fetch(it).then(
            (response) => response.headers.get('content-type'),
            () => 'revoked',
          ),
        url,
      );
    await photos.put('a', PNG, { type: 'image/png' });
    await eventually(() => page.locator('img').evaluate((it) => it.naturalWidth)).toBe(192);
    const first = await page.getAttribute('img', 'src');
    await photos.put('a', SVG, { type: 'image/svg+xml' });
    await eventually(async () => typeOf(await page.getAttribute('img', 'src'))).toBe('application/octet-stream');
    expect(await typeOf(first)).toBe('revoked');
    // Under this media type, Firefox sniffs the content.
    const second = await page.getAttribute('img', 'src');
    await photos.put('a', SVG, { type: 'application/x-unknown-content-type' });
    await eventually(() => typeOf(second)).toBe('revoked');
    await eventually(async () => typeOf(await page.getAttribute('img', 'src'))).toBe('application/octet-stream');
    await photos.delete('a');
    await eventually(() => page.locator('img').count()).toBe(0);
  });

  test.each([
    [
      'Svelte',
      `import { mount, unmount } from 'svelte';
      import { fromStore, writable } from 'svelte/store';
      import Table from './Table.svelte';
      const table = fromStore(writable(4));
      const app = mount(Table, { target: root, props: { orders, get table() { return table.current; } } });
      Object.assign(globalThis, { choose: (it) => (table.current = it), leave: () => unmount(app) });`,
    ],
    [
      'Vue',
      `import { createApp, h, ref } from 'vue';
      import Table from './Table.vue';
      const table = ref(4);
      const app = createApp(() => h(Table, { orders, table: table.value }));
      app.mount(root);
      Object.assign(globalThis, { choose: (it) => (table.value = it), leave: () => app.unmount() });`,
    ],
  ])('%s follows a live query and its arguments, and stops it', async (_, script) => {
    const { page, orders } = await show(`
      import { openShop } from './shop.js';
      const { orders } = await openShop('ana');
      globalThis.running = 0;
      const live = orders.live.bind(orders);
      orders.live = (query) => {
        const store = live(query);
        return { subscribe: (run) => { const stop = store.subscribe(run); running++; return () => (running--, stop()); } };
      };
      ${script}`);
    const notes = () => page.locator('li').allTextContents();
    await eventually(notes).toEqual(['leak found']);
    await orders.put('c', { table: 4, note: 'new' });
    await eventually(notes).toEqual(['leak found', 'new']);
    await page.evaluate(() => void globalThis.choose(5));
    await eventually(notes).toEqual(['other']);
    expect(await page.evaluate(() => globalThis.running)).toBe(1);
    await page.evaluate(() => globalThis.leave());
    await eventually(() => page.evaluate(() => globalThis.running)).toBe(0);
  });
});
