import { readFileSync } from 'node:fs';
import axe from 'axe-core';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { launchChromium } from '../../support/browser.js';

/** A directory for screenshots of each checked state, to review the design. */
const PICTURES = process.env['CONSOLE_PICTURES'];
const DESKTOP = { width: 1180, height: 800 };

export const MARKUP = '<img/src=x/onerror=alert(1)>';

/** Launches one browser for a suite. Returns a function that opens a console's link in a new profile. */
export function browserForAll() {
  const launched = {};
  beforeAll(async () => {
    launched.browser = await launchChromium();
  });
  afterAll(() => launched.browser?.close());
  return (url) => openTab(launched.browser, url);
}

async function openTab(browser, url) {
  const context = await browser.newContext({ viewport: DESKTOP, locale: 'en-GB' });
  onTestFinished(() => context.close());
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  const faults = [];
  page.on('pageerror', (error) => faults.push(error.message));
  page.on('console', (message) => /Content Security|Trusted/.test(message.text()) && faults.push(message.text()));
  page.on('request', (sent) => new URL(sent.url()).origin === new URL(url).origin || faults.push(sent.url()));
  await page.goto(url);
  const named = (role, name, within = page) => within.getByRole(role, { name, exact: true });
  const audit = async (name, look, options) => {
    const { violations } = await page.evaluate((options) => window.axe.run(options), options);
    expect(violations.map(({ id, nodes }) => `${name}, ${look}: ${id}: ${nodes[0].html}`)).toEqual([]);
    await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth - innerWidth)).toBe(0);
    if (PICTURES !== undefined) await page.screenshot({ path: `${PICTURES}/${name}-${look}.png`, fullPage: true });
  };
  return {
    page,
    button: (name) => named('button', name),
    click: (name) => named('button', name).click(),
    follow: (name) => named('link', name).click(),
    select: (id) => page.getByRole('button', { name: `Replica ${id},` }).click(),
    goTo: (route) => page.goto(new URL(`#/${route}`, url).href),
    /** Clicks a button, and returns the content of the file that it saves. */
    async download(name) {
      const [saved] = await Promise.all([page.waitForEvent('download'), named('button', name).click()]);
      return readFileSync(await saved.path());
    },
    async confirm(verb) {
      await named('button', verb, page.getByRole('dialog')).click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
    },
    /** Waits until the elements have these texts. A pattern or a matcher may stand for a text. */
    shows: (selector, texts) =>
      expect
        .poll(async () =>
          (await page.locator(selector).allInnerTexts()).map((text) => text.replace(/\s+/g, ' ').trim()),
        )
        .toEqual(texts.map((text) => (text instanceof RegExp ? expect.stringMatching(text) : text))),
    /** Checks the accessibility of what is shown, also in the dark on a phone, and that no text has become markup. */
    async check(name) {
      await page.evaluate(axe.source);
      await audit(name, 'light', {});
      await page.emulateMedia({ colorScheme: 'dark' });
      await audit(name, 'dark', { runOnly: ['color-contrast'] });
      await page.setViewportSize({ width: 360, height: 720 });
      await audit(name, 'phone', { runOnly: ['color-contrast', 'scrollable-region-focusable'] });
      await page.emulateMedia({ colorScheme: 'light' });
      await page.setViewportSize(DESKTOP);
      expect([faults, await page.locator('img:not(.cm-widgetBuffer)').count()]).toEqual([[], 1]);
    },
  };
}
