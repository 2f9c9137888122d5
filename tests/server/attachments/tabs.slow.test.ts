import { describe, expect, test } from 'vitest';
import { hasChromium } from '../../support/browser.js';
import { startPages } from './pages.js';
import { at, noise, photos, replica, sharedLink, until, webOf } from './support.js';

const PUT = "photos.put('roof', new Blob(['a roof'])).then((write) => write.uploaded())";
const textAt = async (a) => (await (await photos(a).get('roof')).blob()).text();

describe.skipIf(!hasChromium)('in Chromium', () => {
  test.each([
    ['a WebSocket', false],
    ['polling', true],
  ])('a cookie authenticates content and keys from another origin, over %s', async (_, polls) => {
    const [pages, a] = [await startPages(), await replica('a')];
    const authorize = ({ headers }) => headers.cookie === 'session=ana' && { user: 'ana', write: ['photo/'] };
    const web = await webOf(a, { authorize, origins: [pages.origin] });
    const page = await pages.open({ servers: [] });
    await page.evaluate(
      `document.cookie = 'session=ana'; ${polls ? 'delete globalThis.WebSocket;' : ''} device.close()`,
    );
    const options = JSON.stringify({ name: 'pad', user: 'ana', servers: [`http://${at(web)}`] });
    await page.evaluate(`barista.openDevice({ ...${options}, attachments: barista.withAttachments() })
      .then((opened) => void (globalThis.photos = opened.attachments('photo/')))`);
    await page.evaluate(PUT);
    expect(await textAt(a)).toBe('a roof');
  });

  test('a leader without the code for attachments does not block uploads', async () => {
    const [pages, a] = [await startPages(), await replica('a')];
    const options = { servers: [`http://${at(await webOf(a))}`], token: 'ana' };
    await (await pages.open(options, { hasContent: false })).evaluate('device.synced()');
    await (await pages.open(options)).evaluate(PUT);
    expect(await textAt(a)).toBe('a roof');
  });

  test('a tab sees the progress of the upload that another tab sends', async () => {
    const [pages, a] = [await startPages(), await replica('a')];
    const options = { servers: [`http://${at(await webOf(a))}`], token: 'ana' };
    await (await pages.open(options)).evaluate('device.synced()');
    const sent = await (await pages.open(options)).evaluate(`(async (sent) => {
      await (await photos.put('1', new Uint8Array(1e6))).uploaded({ onProgress: (bytes) => sent.push(bytes) });
      return sent;
    })([])`);
    expect([sent.length > 1, sent.at(-1)]).toEqual([true, 1e6]);
  });

  test('the cache yields to writes, and uploads that fill the quota are sent', async () => {
    const [pages, a] = [await startPages(), await replica('a')];
    const web = await webOf(a);
    const link = await sharedLink(() => web);
    for (let i = 0; i < 12; i++) await photos(a).put(`seen${i}`, noise(500_000, i));
    await pages.limit();
    const page = await pages.open({ servers: [`http://${at(link)}`], token: 'ana' });
    const saved = await page.evaluate(`(async () => {
      const noise = (length) => Array.from({ length }, () => crypto.getRandomValues(new Uint8Array(50_000)));
      for (let i = 0; i < 12; i++) await (await photos.get('seen' + i)).bytes();
      for (const [i, bytes] of noise(10).entries()) await device.collection('order/').put('' + i, bytes.slice(0, 15_000).join());
      await device.synced();
      device.pause();
      for (let i = 0; i < 20; i++) if (!(await photos.put('own' + i, new Blob(noise(6))).catch(() => null))) return i;
    })()`);
    expect(saved).toBeGreaterThan(3);
    for (let i = 0; i < 20; i++) await a.session().put(`photo/news${i}`, noise(25_000, i).toString('hex'));
    await page.evaluate('device.resume()');
    await until(() => page.evaluate('device.status.uploads === 0 && device.status.caughtUp'));
    for (let i = 0; i < saved; i++) expect(await (await photos(a).get(`own${i}`)).bytes()).toHaveLength(300_000);
  });
});
