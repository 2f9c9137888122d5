import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { chromium } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { chromiumOptions } from '../../support/browser.js';
import { PLAIN_HOST } from './site.js';

/* Each launcher returns `newPage` and `close`. For `diskHazards` it adds `kill`, and `limit`, which sets a small quota. */

/** Firefox logs a failed connection as an error of the page. */
const NETWORK_NOTICE = /^(?:Firefox can.t establish|The connection to ws|Cross-Origin Request|Content-Security-Policy)/;

export function killAll(ids) {
  for (const id of ids) {
    try {
      process.kill(id, 'SIGKILL');
    } catch {
      // It has ended with its parent.
    }
  }
}

export async function startChromium(profile) {
  const rules = `--host-resolver-rules=MAP ${PLAIN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1`;
  const context = await chromium.launchPersistentContext(profile, {
    ...chromiumOptions([rules, '--disable-gpu']),
    ignoreDefaultArgs: ['--disable-back-forward-cache'],
  });
  context.setDefaultTimeout(120_000);
  return {
    newPage: () => context.newPage(),
    close: () => context.close(),
    kill: async () => {
      const session = await context.browser().newBrowserCDPSession();
      killAll((await session.send('SystemInfo.getProcessInfo')).processInfo.map(({ id }) => id));
      await context.close().catch(() => undefined);
    },
    limit: async (origin) => {
      const session = await context.newCDPSession(context.pages()[0]);
      await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 4e6 });
    },
  };
}

export function findFirefox() {
  try {
    return execFileSync('sh', ['-c', 'command -v firefox-esr'], { encoding: 'utf8' }).trim();
  } catch {
    return undefined;
  }
}

export async function startFirefox(profile) {
  const { launch } = await import('puppeteer-core');
  // Firefox's own background requests go to this proxy, and end there.
  const sink = createServer((socket) => socket.destroy()).unref();
  await once(sink.listen(0, '127.0.0.1'), 'listening');
  const proxies = ['http', 'ssl'].flatMap((kind) => [
    [`network.proxy.${kind}`, '127.0.0.1'],
    [`network.proxy.${kind}_port`, sink.address().port],
  ]);
  const { XDG_RUNTIME_DIR: _, ...env } = process.env;
  const browser = await launch({
    browser: 'firefox',
    executablePath: findFirefox(),
    userDataDir: profile,
    env,
    timeout: 180_000,
    extraPrefsFirefox: {
      ...Object.fromEntries(proxies),
      'network.proxy.type': 1,
      'network.proxy.failover_direct': false,
      'network.proxy.allow_bypass': false,
      'network.proxy.no_proxies_on': PLAIN_HOST,
      'network.dns.localDomains': PLAIN_HOST,
      'network.dns.forceResolve': '127.0.0.1',
      'dom.security.https_first': false,
      'dom.storageManager.prompt.testing': true,
      'dom.storageManager.prompt.testing.allow': false,
      // In kB, for all origins together.
      'dom.quotaManager.temporaryStorage.fixedLimit': 40_000,
    },
  });
  browser.on('disconnected', () => sink.close());
  return {
    newPage: async () => {
      const page = await browser.newPage();
      page.setDefaultTimeout(120_000);
      return page;
    },
    close: () => browser.close(),
    kill: async () => {
      const exited = once(browser.process(), 'exit');
      killAll([-browser.process().pid]);
      await exited;
    },
    limit: async () => undefined,
  };
}

/** Waits for a condition. The limit catches only hangs. */
export function eventually(read) {
  return expect.poll(read, { timeout: 60_000, interval: 25 });
}

/** Runs one browser for the tests of a suite, with its profile on disk. */
export function useBrowser(start) {
  let profile = '';
  let browser = null;
  beforeAll(async () => {
    profile = mkdtempSync(join(tmpdir(), 'barista-browser-'));
    browser = await start(profile);
  });
  afterAll(async () => {
    await browser?.close();
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  });
  return {
    limit: (origin) => browser.limit(origin),
    killAndRestart: async () => {
      await browser.kill();
      browser = await start(profile);
    },
    /** Opens the test page, and with `options` a device in it. */
    tab: async ({ origin }, options) => {
      const [page, owner] = [await browser.newPage(), browser];
      const errors = [];
      page.on('pageerror', ({ message }) => NETWORK_NOTICE.test(message) || errors.push(message));
      const close = async () => void (owner !== browser || page.isClosed() || (await page.close()));
      onTestFinished(async () => {
        await close();
        expect(errors, 'uncaught errors in the page').toEqual([]);
      });
      const run = async (call, argument = null) => {
        const source = `(async () => JSON.stringify([await (${call})(globalThis.app, ${JSON.stringify(argument)})]))()`;
        return JSON.parse(await page.evaluate(source))[0];
      };
      const open = (given) => run((app, it) => app.open(it), given);
      await page.goto(origin);
      if (options !== undefined) await open(options);
      return {
        page,
        run,
        open,
        close,
        put: (key, value) => run((app, pair) => app.shop.put(...pair), [key, value]),
        increment: (by = 1) => run((app, it) => app.counts.increment('sold', it), by),
        values: () => run((app) => app.values()),
        state: () => run((app) => app.state()),
        /** Ends the pause between connections, as the browser does when the network returns. */
        wake: () => run(() => globalThis.dispatchEvent(new Event('online'))),
        synced: () =>
          run((app) => {
            globalThis.dispatchEvent(new Event('online'));
            return app.device.synced();
          }),
      };
    },
  };
}
