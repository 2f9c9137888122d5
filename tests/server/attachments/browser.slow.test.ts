import { once } from 'node:events';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { hasChromium, launchChromium } from '../../support/browser.js';
import { at, expectBytes, MIB, noise, photos, replica, sharedLink, until, webOf } from './support.js';

/** It resolves to loopback, but unlike localhost is no secure context, so a page has no WebCrypto. */
const PLAIN_HOST = 'pad.test';

async function bundled(contents) {
  const stdin = { contents, resolveDir: fileURLToPath(new URL('.', import.meta.url)) };
  return (await build({ stdin, bundle: true, minify: true, format: 'esm', write: false })).outputFiles[0].text;
}

test('an application without attachments does not bundle their code', async () => {
  expect(await bundled("export { openDevice } from 'barista/device'")).not.toContain('upload-offset');
  expect(await bundled("export { withAttachments } from 'barista/device'")).toContain('upload-offset');
});

test.skipIf(!hasChromium)('in Chromium, a second tab puts offline, and a page on plain HTTP reads', async () => {
  const a = await replica('a');
  const web = await webOf(a, { origins: ['*'] });
  const link = await sharedLink(() => web);
  const script = await bundled(`
    import { openDevice, withAttachments } from 'barista/device';
    const options = { name: 'pad', user: 'ana', token: 'ana', follow: ['photo/'], attachments: withAttachments() };
    globalThis.device = await openDevice({ ...options, servers: ['http://${at(link)}'] });
    globalThis.photos = device.attachments('photo/');`);
  const site = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/page.js' ? 'text/javascript' : 'text/html');
    response.end(url === '/page.js' ? script : '<input type="file"><script type="module" src="/page.js"></script>');
  });
  await once(site.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void site.close().closeAllConnections());
  const browser = await launchChromium([
    `--host-resolver-rules=MAP ${PLAIN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
  ]);
  onTestFinished(() => browser.close());
  const context = await browser.newContext();
  context.setDefaultTimeout(120_000);
  const open = async (host) => {
    const page = await context.newPage();
    await page.goto(`http://${host}:${site.address().port}/`);
    await page.waitForFunction('globalThis.photos');
    return page;
  };

  link.isDown = true;
  const [leader, second] = [await open('127.0.0.1'), await open('127.0.0.1')];
  const bytes = noise(2 * MIB + 7);
  await second.setInputFiles('input', { name: 'cake.jpg', mimeType: 'image/jpeg', buffer: bytes });
  await second.evaluate("photos.put('1', document.querySelector('input').files[0]).then(() => null)");
  await second.close();
  await leader.waitForFunction('device.status.uploads === 1');
  link.isDown = false;
  await leader.waitForFunction('device.status.uploads === 0');
  const stored = await photos(a).get('1');
  expect(stored.type).toBe('image/jpeg');
  expectBytes(await stored.bytes(), bytes);

  const plain = await open(PLAIN_HOST);
  await until(() => plain.evaluate("photos.get('1').then(Boolean, () => false)"));
  const read = `photos.get('1').then((it) => it.blob()).then(async (blob) =>
    [isSecureContext, blob.type, blob.size, ...new Uint8Array(await blob.slice(-3).arrayBuffer())])`;
  const expected = [false, 'image/jpeg', bytes.length, ...bytes.subarray(-3)];
  expect(await plain.evaluate(read)).toEqual(expected);
  link.isDown = true;
  link.cut();
  await plain.reload();
  await plain.waitForFunction('globalThis.photos');
  expect(await plain.evaluate(read)).toEqual(expected);
});
