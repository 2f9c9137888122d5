import { readdirSync, readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { hasChromium, launchChromium } from '../../support/browser.js';
import { isLong } from '../../support/length.js';
import { draw, example, run } from './draw.js';

/** The large scripts in the long run, and the others in the short run. */
const SCRIPTS = ['examples', 'examples/bayou', 'tests/scripts'].flatMap((folder) =>
  readdirSync(folder)
    .filter((name) => name.endsWith('.txt') && /fifty|thousand/.test(name) === isLong)
    .map((name) => `${folder}/${name}`),
);

/** Runs in the page. Returns the texts that leave the picture, or overlap another. */
function misplacedTexts() {
  const sheet = document.documentElement.getBoundingClientRect();
  const boxes = [...document.querySelectorAll('text:not(.label)')]
    .filter((text) => text.textContent !== '' && !text.parentNode.getAttribute('transform')?.includes('rotate'))
    .map((text) => [text.textContent, text.getBoundingClientRect()]);
  const overlap = (a, b) =>
    a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 2 && b.top < a.bottom - 2;
  const lanes = [...document.querySelectorAll('svg > g:last-child > .lane')].map((lane) =>
    lane.getBoundingClientRect(),
  );
  const captions = [...document.querySelectorAll('svg > g:last-child > text:not(.label)')];
  return [
    ...boxes
      .filter(([, box], i) => box.right > sheet.right || boxes.slice(0, i).some(([, other]) => overlap(box, other)))
      .map(([text]) => text),
    ...captions
      .filter((text) => lanes.some(({ left }) => text.getBoundingClientRect().right > left))
      .map((text) => text.textContent),
  ];
}

describe.skipIf(!hasChromium)('in Chromium', () => {
  let browser: Browser;
  let page: Page;
  let problems = [];
  beforeAll(async () => {
    browser = await launchChromium();
    page = await browser.newPage({ viewport: { width: 1400, height: 700 } });
    page.on('pageerror', (error) => problems.push(error.message));
    page.on('console', (message) => problems.push(message.text()));
    page.on('request', (request) => request.isNavigationRequest() || problems.push(request.url()));
  });
  afterAll(() => browser?.close());

  async function open(path, hash = '') {
    problems = [];
    onTestFinished(() => expect(problems).toEqual([]));
    await page.goto(`${pathToFileURL(path)}${hash}`);
  }
  const listed = (replica, list, item = 'li') =>
    page.locator(`[data-replica="${replica}"] .${list} ${item}`).allTextContents();
  const current = () => page.textContent('#current');

  test.each(SCRIPTS)('%s keeps its output, and its picture has no overlapping text', async (file) => {
    const script = readFileSync(file);
    const plain = await run(script);
    expect((await draw(script, [], 'html')).out).toBe(plain);
    await open((await draw(script)).path);
    expect(await page.evaluate(() => document.querySelector('parsererror')?.textContent)).toBeUndefined();
    expect(await page.evaluate(misplacedTexts)).toEqual([]);
  });

  test('long names, wide characters and large values stay in their columns', async () => {
    const [north, south] = ['north', 'south'].map((side) => `warehouse-in-the-far-${side}`);
    const values = ['W'.repeat(500_000), '漢字'.repeat(90), '😀'.repeat(150), 'שלום '.repeat(30)];
    const puts = values.map((value, i) => `put 客户端客户端客户端 k${i} ${value}\nget 客户端客户端客户端 k${i}`);
    const joins = [`joinServer ${north}`, `joinServer ${south}`, `joinClient 客户端客户端客户端 ${north}`];
    const { path, source } = await draw([...joins, ...puts, 'stabilize'].join('\n'));
    await open(path);
    expect(await page.evaluate(misplacedTexts)).toEqual([]);
    expect(source.length).toBeLessThan(30_000);
    expect(source).toContain('>warehou…-north<');
    expect(source).toContain('>warehou…-south<');
  });

  test('each step shows the log, vector and store that the script would print there', async () => {
    const commands = example('late-write').split('\n');
    await open((await draw(commands.join('\n'), [], 'html')).path, '#L5');
    for (let line = 0; line < commands.length - 1; await page.keyboard.press('ArrowRight')) {
      line = Number(/line (\d+)/.exec(await current())[1]);
      const before = commands.slice(0, line).filter((command) => !/^(get|print)/.test(command));
      for (const replica of ['s1', 's2']) {
        const printed = await run(
          [...before, ...['Clock', 'Log', 'Store'].map((it) => `print${it} ${replica}`)].join('\n'),
        );
        const shown = await page.locator(`[data-replica="${replica}"] li`).allTextContents();
        expect([...shown, 'exit 0', ''].join('\n'), `line ${line}`).toBe(printed);
      }
    }
  });

  test('each step shows the sessions of the clients, and which writes are stable', async () => {
    const script = ['options --stability', 'joinServers a b', 'joinClient c a all', 'put c k v', 'stabilize'];
    await open((await draw(script.join('\n'), [], 'html')).path, '#L3');
    const [guarantees, ...needs] = await listed('c', 'Session');
    expect([guarantees.split(',').length, needs]).toEqual([4, []]);
    await page.keyboard.press('ArrowRight');
    expect(await listed('c', 'Session', '.new')).toEqual(['reads need a#1:1', 'writes need a#1:1']);
    expect(await listed('a', 'Log')).toEqual(['tentative 1@a#1 c:1 put k:v']);
    await page.keyboard.press('ArrowRight');
    expect(await listed('a', 'Log')).toEqual(['stable 1@a#1 c:1 put k:v']);
  });

  test('keys, buttons, clicks and the address select a step, and new entries are marked', async () => {
    await open((await draw(example('late-write'), [], 'html')).path);
    await page.keyboard.press('End');
    expect(await current()).toBe('After line 28: printClock s2');
    const { y, height } = await page.locator('#cursor').boundingBox();
    expect(y + height).toBeLessThan(700);
    expect((await page.locator('#names').boundingBox()).y).toBe(0);
    await page.keyboard.press('Home');
    await page.click('#next');
    await page.keyboard.press('j');
    await page.keyboard.press('ArrowLeft');
    expect(await current()).toBe('After line 5: joinServer s2');
    await page.locator('text.command', { hasText: 'stabilize' }).click();
    await page.reload();
    expect(await current()).toBe('After line 20: stabilize');
    expect(await listed('s1', 'Log', '.new')).toEqual(['1@s2#1 ben:1 append list:eggs,']);
  });

  test("a member shows its own copy of the group's tree, and a killed one its last state", async () => {
    await open((await draw(example('majority'), [], 'html')).path, '#L23');
    expect(await listed('garden', 'Group')).toEqual(['/table-4:ana']);
    expect(await listed('bar', 'Group')).toEqual(['/table-4:ana, with a dog']);
    await page.keyboard.press('End');
    expect(await page.textContent('[data-replica="bar"] h2')).toContain('down, last known state');
  });

  test('a long log shows its end', async () => {
    const puts = Array.from({ length: 300 }, (_, i) => `put x k${i} v`);
    const script = ['joinServer a', 'joinClient x a', ...puts].join('\n');
    await open((await draw(script, ['--picture-lines', '302'], 'html')).path);
    const log = await listed('a', 'Log');
    expect([log.length, log.at(-1)]).toEqual([50, '300@a#1 x:300 put k299:v']);
    expect(await page.textContent('[data-replica="a"]')).toContain('50 of 300 writes');
  });

  test.each(['svg', 'html'])('markup and control characters stay text in %s', async (format) => {
    const values = ['</script><b>x', '<!--<script>', ']]>&amp;"\'', '</text></svg><b>', '\u0003\uffff\u202e'];
    const puts = values.map((value, i) => `put <b>c k${i} ${JSON.stringify(value)}\nget <b>c k${i}`);
    const script = ['# </title><b>', 'joinServer <b>&', 'joinClient <b>c <b>&', ...puts].join('\n');
    await open((await draw(script, [], format)).path, '#L99');
    const shown = [...values.slice(0, -1), '\\u0003\\uffff\\u202e'].map((value, i) => `k${i}:${value}`);
    const textsOf = (selector) =>
      page.evaluate((all) => [...document.querySelectorAll(all)].map((it) => it.textContent), selector);
    expect(await textsOf('b, parsererror')).toEqual([]);
    expect(await textsOf('text.output')).toEqual(shown.map((line) => `» ${line}`));
    expect(await textsOf('.Store li')).toEqual(format === 'html' ? shown : []);
  });

  test.each(['light', 'dark'])('text has a contrast of 4.5:1 in the %s scheme', async (colorScheme) => {
    await page.emulateMedia({ colorScheme });
    await open((await draw(`${example('majority')}\nput ben k v\nincrement ben k 1\njoinServer z\nstabilize`)).path);
    const fills = (selector) =>
      page.evaluate(
        (all) => [...new Set([...document.querySelectorAll(all)].map((it) => getComputedStyle(it).fill))],
        selector,
      );
    const luminance = (colour) =>
      colour
        .match(/\d+/g)
        .reduce((sum, part, i) => sum + [0.2126, 0.7152, 0.0722][i] * ((part / 255 + 0.055) / 1.055) ** 2.4, 0.05);
    const [inks, papers] = [await fills('text:not(.reversed)'), await fills('.paper, .shade')];
    expect(inks).toHaveLength(7);
    expect(luminance(papers[0]) > 0.5).toBe(colorScheme === 'light');
    for (const [ink, paper] of inks.flatMap((each) => papers.map((other) => [luminance(each), luminance(other)]))) {
      expect(Math.max(ink / paper, paper / ink)).toBeGreaterThanOrEqual(4.5);
    }
  });
});
