import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { expect, onTestFinished } from 'vitest';

export function temporaryFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-order-pad-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Runs the example's one command until the test ends, and returns its port. */
export async function startPad(args, cwd = '.') {
  // Vitest sets NODE_ENV, which would select React's development build.
  const server = execa('node', [...args, '--port', '0', '--host', '127.0.0.1'], {
    cwd,
    env: { NODE_ENV: undefined },
    reject: false,
  });
  onTestFinished(async () => {
    server.kill();
    await server;
  });
  for await (const line of createInterface({ input: server.stdout })) {
    const port = /is at http:\/\/127\.0\.0\.1:(\d+)/.exec(line)?.[1];
    if (port !== undefined) return Number(port);
  }
  throw new Error(`the order pad did not start: ${(await server).stderr}`);
}

/** A link to the server that can be cut. Chromium's offline mode alone leaves WebSockets and service workers connected. */
async function linkTo(port) {
  const link = { isUp: true, sockets: new Set(), port: 0 };
  const proxy = createServer((near) => {
    if (!link.isUp) return near.destroy();
    const far = connect(port, '127.0.0.1');
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      link.sockets.add(from);
      from
        .on('error', () => undefined)
        .on('close', () => to.destroy())
        .pipe(to);
    }
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  link.port = proxy.address().port;
  return link;
}

/** Signs a waiter in by keyboard, on a phone of their own. */
export async function signIn(browser, port, name, colorScheme = 'light') {
  const link = await linkTo(port);
  const viewport = { width: 375, height: 700 };
  const context = await browser.newContext({ viewport, deviceScaleFactor: 2, hasTouch: true, colorScheme });
  context.setDefaultTimeout(90_000);
  const errors = [];
  onTestFinished(async () => {
    await context.close();
    expect(errors).toEqual([]);
  });
  const page = await context.newPage();
  page.on('pageerror', (error) => errors.push(error.message));
  const origin = `http://127.0.0.1:${link.port}`;
  context.on('request', (request) => request.url().startsWith(origin) || errors.push(request.url()));
  const button = (name) => page.getByRole('button', { name, exact: true });
  const shows = (selector, expected) =>
    expect
      .poll(async () => (await page.locator(selector).allInnerTexts()).map((text) => text.replace(/\s+/g, ' ')), {
        timeout: 90_000,
      })
      .toEqual(expected);
  await page.goto(origin);
  await page.getByLabel('Your name').fill(name);
  await page.keyboard.press('Enter');
  await shows('.sync', ['Synced']);
  return {
    page,
    button,
    shows,
    tap: async (...names) => {
      for (const name of names) await button(name).tap();
    },
    /** Presses Tab until the control has the focus, and then Enter. */
    press: async (name) => {
      const control = await button(name).elementHandle();
      for (let tabs = 0; !(await control.evaluate((it) => it === document.activeElement)); tabs++) {
        expect(tabs, `tabs to reach ${name}`).toBeLessThan(30);
        await page.keyboard.press('Tab');
      }
      await page.keyboard.press('Enter');
    },
    setOnline: async (isUp) => {
      link.isUp = isUp;
      if (!isUp) for (const socket of link.sockets) socket.destroy();
      await context.setOffline(!isUp);
      await shows('.sync', [expect.stringMatching(isUp ? /^Synced$/ : /^Offline/)]);
    },
  };
}

/** Puts screenshots of phones side by side, each with its caption. */
export async function pictureOf(browser, screens) {
  const page = await browser.newPage({ viewport: { width: 1080, height: 668 }, deviceScaleFactor: 1.5 });
  const figures = screens.map(
    ([caption, png]) => `<figure><img src="data:image/png;base64,${png.toString('base64')}">${caption}</figure>`,
  );
  await page.setContent(`<style>
    body { display: flex; justify-content: space-evenly; margin: 28px 0 0; background: #1f5c49 }
    figure { margin: 0; font: 16px Arial, sans-serif; text-align: center; color: #f6f1e9 }
    img { display: block; width: 300px; margin-bottom: 14px; border: 7px solid #0d0a08; border-radius: 30px }
  </style>${figures.join('')}`);
  const picture = await page.screenshot();
  await page.close();
  return picture;
}
