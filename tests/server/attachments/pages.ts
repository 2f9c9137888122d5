import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { onTestFinished } from 'vitest';
import { startChromium } from '../../device/browser/browsers.js';

/** Starts Chromium and a site, whose page has the exports of `barista/device` as the global `barista`. */
export async function startPages() {
  const contents = "import * as barista from 'barista/device'; globalThis.barista = barista;";
  const stdin = { contents, resolveDir: fileURLToPath(new URL('.', import.meta.url)) };
  const script = (await build({ stdin, bundle: true, format: 'esm', write: false })).outputFiles[0].text;
  const site = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/page.js' ? 'text/javascript' : 'text/html');
    response.end(url === '/page.js' ? script : '<script type="module" src="/page.js"></script>');
  });
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const profile = mkdtempSync(join(tmpdir(), 'barista-browser-'));
  const browser = await startChromium(profile);
  onTestFinished(async () => {
    await browser.close();
    site.close().closeAllConnections();
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  });
  const origin = `http://127.0.0.1:${site.address().port}`;
  return {
    origin,
    /** Sets a quota of 4 MB. */
    limit: () => browser.limit(origin),
    /** Opens a page, with a device as the global `device`, and with `hasContent` its attachments as `photos`. */
    open: async (options, { hasContent = true } = {}) => {
      const page = await browser.newPage();
      await page.goto(origin);
      const start = async ([given, withContent]) => {
        const { barista } = globalThis;
        const more = withContent ? { attachments: barista.withAttachments() } : {};
        globalThis.device = await barista.openDevice({
          name: 'pad',
          user: 'ana',
          follow: ['photo/'],
          ...given,
          ...more,
        });
        if (withContent) globalThis.photos = globalThis.device.attachments('photo/');
      };
      await page.evaluate(start, [options, hasContent]);
      return page;
    },
  };
}
