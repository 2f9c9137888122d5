import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hasChromium, launchChromium } from '../../support/browser.js';
import { onlyLong } from '../../support/length.js';
import { pictureOf, signIn, startPad, temporaryFolder } from './order-pad.js';

const PICTURE = 'examples/order-pad/screenshot.png';
const sizeOf = (png) => `${png.readUInt32BE(16)}x${png.readUInt32BE(20)}`;

describe.skipIf(!hasChromium)('the order pad', () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchChromium();
  });
  afterAll(() => browser?.close());

  test('two waiters work offline, by touch and by keyboard, and settle conflicts', async () => {
    const port = await startPad(['examples/order-pad/server.mjs', temporaryFolder()]);
    const [ana, bo] = [await signIn(browser, port, 'Ana'), await signIn(browser, port, 'Bo', 'dark')];
    await ana.tap('4', 'Add Espresso', 'Add Espresso', 'Done', '2', 'Add Flat white', 'Done');
    await ana.tap('5', 'Add Green tea', 'Done', '6', 'Add Lemonade', 'Done');
    await bo.shows('.ticket .total', ['€5.00', '€3.80', '€3.00', '€3.50']);

    // The page loads without a network, and keeps its unsent changes.
    // A worker that activates during a navigation controls only the next one, so the test does not wait for a controller.
    const workerState = () =>
      ana.page.evaluate(async () => (await navigator.serviceWorker.getRegistration())?.active?.state);
    await expect.poll(workerState, { timeout: 90_000 }).toBe('activated');
    for (const waiter of [ana, bo]) await waiter.setOnline(false);
    await ana.tap('Table 4', 'Add Croissant', 'Add Croissant');
    await ana.page.getByLabel('Note').fill('To go');
    await ana.tap('Done', 'Table 5', 'Take payment · €3.00');
    await ana.tap('1', 'Add Lemonade', 'Add Carrot cake', 'Done');
    await ana.shows('.sync', ['Offline · 7 to send']);
    await ana.page.reload();
    await ana.shows('.sync', ['Offline · 7 to send']);
    await ana.shows('.ticket h3', [
      'Table 4 Not sent €10.60',
      'Table 2 €3.80',
      'Table 6 €3.50',
      'Table 1 Not sent €7.70',
    ]);
    const offline = await ana.page.screenshot();

    for (const name of ['Table 6', 'Take payment · €3.50', 'Table 4', 'Add Flat white']) await bo.press(name);
    await bo.page.getByLabel('Note').fill('Oat milk');
    await bo.page.keyboard.press('Escape');
    await bo.shows('.ticket:first-child .lines', ['2 × Espresso 1 × Flat white Oat milk']);
    await bo.shows(':focus', ['Table 4']);
    await bo.tap('Table 4');
    await bo.button('Take payment · €8.80').waitFor();
    const editing = await bo.page.screenshot();
    await bo.tap('Done');

    // Bo's note was typed later, so it wins. All items are kept, and both payments count.
    for (const waiter of [ana, bo]) await waiter.setOnline(true);
    await ana.shows('.problem h2', ['Bo also changed the note of table 4']);
    await ana.shows('.version p', ['To go', 'Oat milk']);
    await ana.shows('.shift', ['Ana · €6.50 taken today']);
    await bo.shows('.shift', ['Bo · €6.50 taken today']);
    await bo.shows('.problem', []);
    const conflict = await ana.page.screenshot();
    await ana.press('Use mine');
    await ana.shows('.problem', []);
    await bo.shows('.ticket:first-child .lines', ['2 × Espresso 2 × Croissant 1 × Flat white To go']);

    // Both take the payment of table 2, and Bo's loses after it has reached the server. It counts once.
    await ana.setOnline(false);
    await bo.tap('Table 2', 'Take payment · €3.80', 'Table 1', 'Add Espresso', 'Done');
    await bo.shows('.ticket h3', ['Table 4 €14.40', 'Table 1 €10.20']);
    // Ana's payment of table 1 does not cover the espresso that she has not seen.
    await ana.tap('Table 2', 'Take payment · €3.80', 'Table 1', 'Take payment · €7.70');
    await ana.setOnline(true);
    await bo.shows('.problem h2', ['Ana also closed table 2']);
    await bo.shows('.problem p', [expect.stringContaining('You both recorded €3.80')]);
    await bo.page.setViewportSize({ width: 320, height: 568 });
    expect(await bo.page.evaluate(() => document.documentElement.scrollWidth)).toBe(320);
    await bo.tap('Dismiss');
    await bo.shows('.problem', []);
    await bo.shows('.ticket:last-child .lines', ['1 × Espresso €7.70 paid before']);
    for (const waiter of [ana, bo]) {
      await waiter.shows('.ticket .total', ['€14.40', '€2.50']);
      await waiter.shows('.shift', [expect.stringContaining('€18.00 taken today')]);
    }

    // A note from a pad that has not heard of a payment does not reopen the order.
    await bo.setOnline(false);
    await ana.tap('Table 4', 'Take payment · €14.40');
    await bo.tap('Table 4');
    await bo.page.getByLabel('Note').fill('No sugar');
    await bo.tap('Done');
    await bo.setOnline(true);
    for (const waiter of [ana, bo]) {
      await waiter.shows('.ticket .total', ['€2.50']);
      await waiter.shows('.shift', [expect.stringContaining('€32.40 taken today')]);
    }

    const picture = await pictureOf(browser, [
      ['Ana takes orders offline.', offline],
      ['Bo changes the same order.', editing],
      ['Back online, Ana settles the conflict.', conflict],
    ]);
    // Pixels depend on the machine's fonts, so only `npm run golden` replaces the picture.
    if (expect.getState().snapshotState._updateSnapshot === 'all') writeFileSync(PICTURE, picture);
    expect(sizeOf(readFileSync(PICTURE))).toBe(sizeOf(picture));
  });

  test('a note that is typed offline in two tabs takes a few writes, and is one problem', async () => {
    const port = await startPad(['examples/order-pad/server.mjs', temporaryFolder()]);
    const [ana, bo] = [await signIn(browser, port, 'Ana'), await signIn(browser, port, 'Bo')];
    await ana.tap('4', 'Add Espresso');
    await bo.shows('.ticket .total', ['€2.50']);
    const second = await ana.page.context().newPage();
    await second.goto(ana.page.url());
    await second.getByRole('button', { name: 'Table 4', exact: true }).tap();

    await ana.setOnline(false);
    const halves = ['No sugar, oat milk, and very hot. ', 'Bring it with the cake, please.'];
    for (const [at, page] of [ana.page, second].entries()) {
      await page.bringToFront();
      await expect
        .poll(() => page.getByLabel('Note').inputValue(), { timeout: 90_000 })
        .toBe(halves.slice(0, at).join(''));
      await page.getByLabel('Note').press('End');
      await page.getByLabel('Note').pressSequentially(halves[at]);
    }
    await ana.page.bringToFront();
    await expect.poll(() => ana.page.getByLabel('Note').inputValue(), { timeout: 90_000 }).toBe(halves.join(''));
    await ana.tap('Done');
    // The storage itself has no more records than the pending writes, and the order that was sent before.
    const stored = () =>
      ana.page.evaluate(async () => {
        const result = (request) =>
          new Promise((resolve) => request.addEventListener('success', () => resolve(request.result)));
        const database = await result(indexedDB.open((await indexedDB.databases())[0].name));
        return result(database.transaction('outbox').objectStore('outbox').count()).finally(() => database.close());
      });
    await expect.poll(stored, { timeout: 90_000 }).toBeLessThan(16);

    await bo.tap('Table 4');
    await bo.page.getByLabel('Note').fill('Decaf');
    await bo.tap('Add Croissant', 'Done');
    await ana.setOnline(true);
    await ana.shows('.version p', [halves.join(''), 'Decaf']);
    await ana.tap('Use mine');
    await ana.shows('.problem', []);
    await bo.shows('.ticket .lines', [`1 × Espresso 1 × Croissant ${halves.join('')}`]);
    expect(await second.locator('.problem').count()).toBe(0);
  });

  /** Copies the example into a project that has the packages installed. */
  function project() {
    const folder = temporaryFolder();
    cpSync('examples/order-pad', join(folder, 'order-pad'), { recursive: true });
    mkdirSync(join(folder, 'node_modules'));
    symlinkSync(resolve('.'), join(folder, 'node_modules/barista'));
    for (const name of ['react', 'react-dom', 'vite']) {
      symlinkSync(resolve('node_modules', name), join(folder, 'node_modules', name));
    }
    return folder;
  }

  test('a copy runs beside the installed package, and has what a browser needs to install it', async () => {
    const { page } = await signIn(browser, await startPad(['order-pad/server.mjs'], project()), '<b>Cy</b>');
    expect(await page.locator('.shift a').textContent()).toBe('<b>Cy</b>');
    const session = await page.context().newCDPSession(page);
    const { errors, data } = await session.send('Page.getAppManifest');
    const { display, icons } = JSON.parse(data);
    expect([errors, display]).toEqual([[], 'standalone']);
    const sizes = icons.map(({ src }) => sizeOf(readFileSync(`examples/order-pad/public${src}`)));
    expect(sizes).toEqual(['192x192', '512x512']);
    const { installabilityErrors } = await session.send('Page.getInstallabilityErrors');
    expect(installabilityErrors.filter(({ errorId }) => errorId !== 'in-incognito')).toEqual([]);
  });

  onlyLong('--dev serves the sources, which work under StrictMode', async () => {
    const cy = await signIn(browser, await startPad(['order-pad/server.mjs', '--dev'], project()), 'Cy');
    await cy.tap('3', 'Add Espresso', 'Take payment · €2.50');
    await cy.shows('.shift', ['Cy · €2.50 taken today']);
  });
});
