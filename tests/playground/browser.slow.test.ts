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

  async function open(fragment = '', url = pathToFileURL(join(folder, 'p.html')).href, shared = null) {
    const context =
      shared ??
      (await browser.newContext({ viewport: { width: 1440, height: 790 }, offline: url.startsWith('file:') }));
    const page = await context.newPage();
    page.setDefaultTimeout(120_000);
    const faults = [];
    page.on('pageerror', (error) => faults.push(error.message));
    page.on('console', (message) => message.type() === 'error' && faults.push(message.text()));
    page.on(
      'request',
      (request) => request.url().startsWith('blob:') || request.url() === url || faults.push(request.url()),
    );
    onTestFinished(async () => {
      await (shared === null ? context : page).close();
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
      await page.setViewportSize({ width, height: 790 });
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
    await page.setViewportSize({ width: 1440, height: 860 });
    expect(await read('lesson')).toMatch(/6\. Read-your-writes.*Try:/s);
    await page.click('#explore');
    expect(await read('summary')).toContain('passes under 200 schedules');
    await page.getByRole('checkbox', { name: 'read-your-writes' }).uncheck();
    expect(await read('added')).toBe('before line 8: sync counter terrace');
    expect(await read('current')).toBe('After line 15: get ana table-1');
    expect(await read('diagram')).toContain('added by the schedule');
    expect(await read('problems')).toContain('ana does not read its own write of line 8');
    if (PICTURES !== undefined) await page.screenshot({ path: `${PICTURES}/playground.png` });
    await audit(page, 'broken');
    await page.click('#replay');
    await expect.poll(() => read('summary')).toBe('The run has an anomaly that read-your-writes would have prevented.');
    expect(await page.getAttribute('#report', 'data-status')).toBe('anomaly');
    expect(await read('problems')).toMatch(/does not read its own write.*\+ table-1:espresso/s);
  });

  test("starts an empty script, and shows every replica's state at every line, at 1280 by 800", async () => {
    const { page, read, write } = await open();
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.click('#new');
    await expect.poll(() => read('summary')).toContain('nothing to judge');
    expect([await page.getByRole('textbox').textContent(), await page.isVisible('#lesson')]).toEqual(['', false]);

    await write('joinServers a b c\njoinClient x a\nput x k 1\nstabilize\npartition a | b c\nput x k 2\nheal');
    await expect.poll(() => read('current')).toContain('heal');
    const shown = () =>
      [...document.querySelectorAll('#replicas section')].slice(0, 3).map((card) => {
        const { left, bottom } = card.getBoundingClientRect();
        // biome-ignore lint/performance/useDomNodeTextContent: hidden entries must not count.
        return card.contains(document.elementFromPoint(left + 20, bottom - 3)) && card.innerText.replace(/\s+/g, ' ');
      });
    const card = (value) => expect.stringMatching(`Vector .*a#1:${value}.*Log .*put k:${value} Store k:${value}$`);
    for (const first of [2, 2, 1, 1]) {
      expect(await page.evaluate(shown)).toEqual([card(first), card(1), card(1)]);
      if (PICTURES !== undefined) await page.screenshot({ path: `${PICTURES}/own-script.png` });
      await page.click('#previous');
    }
  });

  test.each([
    ['jionServer a', 'The Commands button lists the commands'],
    ['joinServers a b c\npartition a,b | c', 'Separate IDs with spaces, as in a b'],
    [`${JOINS}breakConnection c s\nget c k`, 'The client has no link to a replica'],
  ])("explains %j in its own terms, without a lesson's text", async (script, advice) => {
    const { page, read, write } = await open();
    await write(script);
    await expect.poll(() => read('problems')).toContain(advice);
    expect(await page.isVisible('#lesson')).toBe(false);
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
    await page.getByRole('option', { name: 'kitchen', exact: true }).waitFor();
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

  test('has every change of every lesson in view, and every replica in reach on a phone', async () => {
    const { page, read } = await open('#lesson=1');
    const areChangesInView = () => {
      const seen = [];
      for (const next = document.getElementById('next'); next.ariaDisabled !== 'true';) {
        next.click();
        for (const item of document.querySelectorAll('#replicas .new')) {
          const { left, top, bottom } = item.getBoundingClientRect();
          seen.push([top + 2, bottom - 2].every((y) => item.contains(document.elementFromPoint(left + 4, y))));
        }
      }
      return [...new Set(seen)];
    };
    for (let lesson = 1; lesson <= 13; lesson++) {
      if (lesson > 1) await page.click('#next-lesson');
      expect(await read('lesson-title')).toMatch(`${lesson}. `);
      expect(await read('lesson')).not.toMatch(/[`*|]|\]\(|^- /m);
      expect(await page.evaluate(areChangesInView), `lesson ${lesson}`).toEqual([true]);
    }

    const puts = [...'abcdefgh'].map((key) => `put c ${key} 1\nstabilize\n`).join('');
    const wide = await open(fragmentOf(`joinServers s1..s6\njoinClient c s6\n${puts}`));
    await wide.read('summary');
    expect(await wide.page.evaluate(areChangesInView)).toEqual([true]);
    await audit(wide.page, 'folded');
    await wide.page.click('#unfold');
    await wide.page.click('#previous');
    expect(await wide.page.locator('#replicas li:not(:visible)').count()).toBe(0);

    await wide.page.setViewportSize({ width: 360, height: 640 });
    await wide.page.click('#previous');
    for (let i = 1; i <= 6; i++) {
      await wide.page.locator('#names').getByText(`s${i}`, { exact: true }).click();
      await wide.page.click(`[data-replica=s${i}]`);
    }
    await wide.page.click('#fit');
    expect(await wide.page.locator('#diagram').evaluate((it) => it.scrollWidth)).toBe(360);
  });

  test('plays a run, explains commands, and downloads the script and its picture', async () => {
    const { page, read } = await open(fragmentOf(JOINS));
    await read('summary');
    await page.click('#play');
    await page.getByText('After line 3').waitFor();
    expect([await read('play'), await read('usage')]).toEqual(['Play', expect.stringMatching(/^put CLIENT KEY/)]);

    const saved = async (id) => {
      const [download] = await Promise.all([page.waitForEvent('download'), page.click(id)]);
      return readFileSync(await download.path(), 'utf8');
    };
    expect(await saved('#download-script')).toBe(JOINS);
    expect(await saved('#download-picture')).toMatch(/^<\?xml.*put c k 1/s);
    await page.click('#help');
    expect(await read('commands')).toContain('sync FROM TO');
    await audit(page, 'commands');
  });

  test('keeps the drafts of closed tabs, each under one address', async () => {
    const first = await open();
    const tab = (fragment) => open(fragment, undefined, first.page.context());
    const addresses = [];
    await first.read('summary');
    first.page.on('framenavigated', (frame) => addresses.push(frame.url()));
    await first.write(`${JOINS}put c k `);
    await first.page.keyboard.type('typed\nget c k ', { delay: 50 });
    expect(addresses).toHaveLength(1);
    await first.page.close();

    const [second, third] = [await tab(''), await tab('')];
    expect(await second.read('output')).toBe('k:typed');
    await second.write('# second');
    await third.page.locator('option', { hasText: 'second' }).waitFor({ state: 'attached' });
    await third.write('# third');
    const linked = await tab(fragmentOf(`${JOINS}get c k`));
    expect(await linked.read('output')).toBe('k:1');
    await linked.write('# linked');
    expect(await linked.read('lessons optgroup')).toMatch(/linked.*third.*second/);

    linked.page.once('dialog', (dialog) => dialog.accept());
    await linked.page.click('#discard');
    expect(await linked.read('lessons optgroup')).toMatch(/^Draft: third.*second/);
    expect(await (await open(new URL(addresses[0]).hash)).read('summary')).toContain('Copy link');
  });

  test('says when its storage is full, and Back still restores the script', async () => {
    const { page, read, write } = await open();
    await page.evaluate(() => {
      for (let size = 2 ** 23; size >= 1; size /= 2) {
        try {
          localStorage.setItem(`${size}`, 'x'.repeat(size));
        } catch {
          // A smaller item may still fit.
        }
      }
    });
    await write(`${JOINS}get c k`);
    expect(await read('shared')).toContain('Not saved');
    await page.click('#next-lesson');
    await page.goBack();
    await expect.poll(() => read('output')).toBe('k:1');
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

    const second = barista('playground');
    onTestFinished(async () => void (second.kill() && (await second)));
    expect(String(await once(second.stdout, 'data'))).not.toContain(url);
    second.kill();
    expect((await second).stderr).toContain('7095 is in use');
    // Another program on this machine may have the default port.
    server.kill();
    expect(port === '7095').toBe((await server).stderr === '');
  });

  test('has the viewer of barista test, whose picture opens at the failure', async () => {
    const { path, test: run } = folderWith({ 'a.txt': `${JOINS}get c k\nexpect k:2\nget c k` });
    await run('--failures', '.', 'a.txt');
    const { page } = await open('', pathToFileURL(join(path, 'a.failed.html')).href);
    expect(await page.textContent('#current')).toBe('After line 4: get c k');
  });
});
