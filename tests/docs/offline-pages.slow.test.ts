import { readFileSync } from 'node:fs';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { eventually, httpServer, webReplica } from '../server/web/site.js';
import { hasChromium, launchChromium } from '../support/browser.js';

test.skipIf(!hasChromium)(
  'the page of the guide reloads offline, and then syncs under its path',
  async () => {
    const [[, app], [, worker]] = readFileSync('docs/guide/offline-pages.md', 'utf8').matchAll(/```js\n(.*?)```/gs);
    const stdin = { contents: `${app}globalThis.device = device;`, resolveDir: process.cwd() };
    const { outputFiles } = await build({ stdin, bundle: true, format: 'esm', write: false });
    const files = {
      '/': '<script type="module" src="/app.js"></script>',
      '/app.js': outputFiles[0].text,
      '/service-worker.js': worker,
    };
    const server = await httpServer(({ url }, response) =>
      response
        .writeHead(200, { 'content-type': url === '/' ? 'text/html' : 'text/javascript', 'cache-control': 'no-store' })
        .end(files[url]),
    );
    const sockets = [];
    let isOnline = true;
    server.on('connection', (socket) => (isOnline ? sockets.push(socket) : socket.destroy()));
    const replica = await webReplica(null);
    await replica.serveDevices(server, { path: '/sync' });
    await replica.session().put('note/1', 'synced');

    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(server.url);
    await page.waitForFunction('globalThis.device?.status.caughtUp');
    await eventually(async () =>
      expect(await page.evaluate('navigator.serviceWorker.ready.then((it) => it.active.state)')).toBe('activated'),
    );

    isOnline = false;
    for (const socket of sockets) socket.destroy();
    await page.evaluate("device.collection('note/').put('2', 'offline').then(() => {})");
    await page.reload();
    await page.waitForFunction("globalThis.device?.status.link === 'offline'");
    expect(await page.evaluate("device.collection('note/').scan().toArray()")).toMatchObject([
      { value: 'synced' },
      { value: 'offline', pending: true },
    ]);

    isOnline = true;
    await eventually(async () => expect(await replica.stored('note/2')).toBe('offline'));
  },
  120_000,
);
