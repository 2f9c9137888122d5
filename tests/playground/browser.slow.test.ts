import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import axe from 'axe-core';
import { execa } from 'execa';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { fragmentOf } from '../../src/playground/page/address.js';
import { folderWith, JOINS } from '../master/testing/folder.js';
import { CLI } from '../support/barista.js';
import { hasChromium, launchChromium } from '../support/browser.js';

/** A directory for screenshots, to review the design. */
const PICTURES = process.env['CONSOLE_PICTURES'];
const barista = (...words) => execa(process.execPath, [CLI, ...words], { reject: false });

describe.skipIf(!hasChromium)('the playground', () => {
  let browser: Browser;
  let folder: string;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'barista-playground-'));
    expect((await barista('playground', '--out', join(folder, 'p.html'))).exitCode).toBe(0);
    browser = await launchChromium();
  });

  afterAll(async () => {
    await browser?.close();
    rmSync(folder, { recursive: true });
  });

  async function open(fragment = '', url = pathToFileURL(join(folder, 'p.html')).href) {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 }, offline: url.startsWith('file:') });
    page.setDefaultTimeout(120_000);
    const faults = [];
    page.on('pageerror', (error) => faults.push(error.message));
    page.on('console', (message) => message.type() === 'error' && faults.push(message.text()));
    page.on(
      'request',
      (request) => request.url().startsWith('blob:') || request.url() === url || faults.push(request.url()),
    );
    onTestFinished(async () => {
      await page.close();
      expect(faults).toEqual([]);
    });
    await page.goto(url + fragment);
    return {
      page,
      /** The text of an element, once the run has ended. */
      async read(id) {
        await page.waitForSelector('#report[data-status]:not([data-status=running])');
        return page.textContent(`#${id}`);
      },
      async write(script) {
        await page.getByRole('textbox').press('ControlOrMeta+a');
        await page.keyboard.insertText(script);
      },
    };
  }

  async function audit(page, name) {
    await page.evaluate(axe.source);
    for (const [width, colorScheme] of [
      [360, 'light'],
      [360, 'dark'],
      [1440, 'dark'],
      [1440, 'light'],
    ]) {
      await page.setViewportSize({ width, height: 900 });
      await page.emulateMedia({ colorScheme });
      if (PICTURES !== undefined)
        await page.screenshot({ path: `${PICTURES}/${name}-${width}-${colorScheme}.png`, fullPage: true });
      const { violations } = await page.evaluate(() => window.axe.run());
      expect(violations.map(({ id, nodes }) => `${width}, ${colorScheme}: ${id}: ${nodes[0].html}`)).toEqual([]);
      expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width);
    }
  }

  test('prints the same as real replicas for each lesson', async () => {
    const { page, read } = await open();
    for (const [i, name] of readdirSync('examples/bayou').entries()) {
      await page.selectOption('#lessons', { index: i + 1 });
      expect([name, await read('output')]).toEqual([name, (await barista('master', `examples/bayou/${name}`)).stdout]);
      expect(await read('summary')).toContain('passes');
    }
    await page.selectOption('#lessons', { index: 11 });
    await page.locator('.cm-line').last().click();
    expect(await read('replicas')).toMatch(/T02:00:00\.\d{3}\S*@counter#1/);
    await audit(page, 'clock');
  });

  test('runs devices, groups, restarts and simulations', async () => {
    const { page, read, write } = await open();
    for (const name of ['devices', 'group', 'restart', 'merges', 'quoting', 'retire', 'operations']) {
      await page.evaluate(
        (hash) => location.assign(hash),
        fragmentOf(readFileSync(`tests/scripts/${name}.txt`, 'utf8')),
      );
      await expect
        .poll(async () => `${await read('output')}\n`)
        .toBe(readFileSync(`tests/scripts/${name}.out`, 'utf8'));
    }
    await write(`simulate replica 1 replica 2 client c none\nat 1 put c k ${'v'.repeat(9_000)}\ncheck`);
    expect(await read('output')).toMatch(/^ok /);
  });

  test('shows the schedule that breaks a script once its guarantee is off', async () => {
    const { page, read } = await open();
    await page.selectOption('#lessons', { label: '6. Read-your-writes' });
    await page.click('#explore');
    expect(await read('summary')).toContain('passes under 200 schedules');
    await page.getByRole('checkbox', { name: 'read-your-writes' }).uncheck();
    await page.click('#explore');
    expect(await read('notes')).toBe('before line 8: sync counter terrace');
    expect(await read('current')).toBe('After line 15: get ana table-1');
    expect(await read('diagram')).toContain('added by the schedule');
    await audit(page, 'broken');
    await page.click('#replay');
    expect(await read('problems')).toContain('+ table-1:espresso');
  });

  test('follows the cursor, completes, and marks errors', async () => {
    const { page, read, write } = await open();
    await write(`${JOINS}put c k 2`);
    expect(await read('replicas .Store')).toBe('k:2');
    await page.keyboard.press('ArrowUp');
    await expect.poll(() => read('replicas .Store')).toBe('k:1');
    await write('joinServer kitchen\n');
    await page.keyboard.type('printSt');
    await page.getByRole('option', { name: /printStore/ }).click();
    await page.keyboard.type(' k');
    await page.getByRole('option', { name: 'kitchen' }).waitFor();
    expect(await read('problems')).toMatch(/^Line 2ERR_UNKNOWN_ID/);
    expect((await page.locator('.cm-lintRange-error').allTextContents()).join('')).toBe('printStore k');
    await audit(page, 'completion');
  });

  test('shares a script as text, and restores it with Back', async () => {
    const value = '</script><img src=x onerror=alert(1)> ☕ (100%)';
    const first = await open();
    await first.write(`# ${value}\n${JOINS}joinServer <i>\nput c k ${value}\nget c k\nexpect <img>`);
    await first.page.click('#share');
    await first.page.click('#share');
    const { page, read } = await open(await first.page.evaluate(() => location.hash));
    expect(await read('output')).toBe(`k:${value}`);
    expect(await page.locator('img:not(.cm-widgetBuffer), i').count()).toBe(0);
    await page.selectOption('#lessons', { index: 2 });
    expect(await read('output')).toContain('special:latte');
    await page.goBack();
    await expect.poll(() => read('output')).toBe(`k:${value}`);
    expect(await (await open(fragmentOf(JOINS).slice(0, -4))).read('summary')).toContain('damaged');
  });

  test('stops an endless script, on request and on an edit', async () => {
    const endless = 'options --anti-entropy 1ms\njoinServers a b\nsleep 2000000000';
    const { page, read, write } = await open(fragmentOf(endless));
    await page.click('#stop');
    expect(await read('summary')).toContain('Stopped.');
    await write(`${endless}\n`);
    await write(`${JOINS}get c k`);
    expect(await read('output')).toBe('k:1');
  });

  test('says what needs real processes', async () => {
    const { read, write } = await open();
    for (const script of [
      'options --world processes',
      'options --procedures p.mjs',
      'simulate replica 1 sql on\ncheck',
    ]) {
      await write(script);
      expect(await read('problems')).toMatch(/^Line \d.*needs real processes/);
    }
    await write('options --clok hybrid\noptions --clock\noptions --clock fast\noptions x');
    expect((await read('problems')).match(/Line \dERR_OPTION/g)).toHaveLength(4);
  });

  test('is served at the link that the command prints', async () => {
    const server = barista('playground');
    onTestFinished(async () => void (server.kill() && (await server)));
    const [url, port] = /http:\S+:(\d+)\//.exec(await once(server.stdout, 'data'));
    expect(await (await open('', url)).read('summary')).toContain('passes');
    expect((await barista('playground', '--port', port)).exitCode).toBe(1);
    expect((await barista('playground', '--out', folder)).exitCode).toBe(2);
  });

  test('has the viewer of barista test, whose picture opens at the failure', async () => {
    const { path, test: run } = folderWith({ 'a.txt': `${JOINS}get c k\nexpect k:2\nget c k` });
    await run('--failures', '.', 'a.txt');
    const { page } = await open('', pathToFileURL(join(path, 'a.failed.html')).href);
    expect(await page.textContent('#current')).toBe('After line 4: get c k');
  });
});
