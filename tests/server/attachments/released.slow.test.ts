import { expect, onTestFinished, test } from 'vitest';
import * as current from '../../../src/device/node/library.js';
import { hasChromium } from '../../support/browser.js';
import { releasedDeviceLibrary } from '../../system/releases/released.js';
import { startPages } from './pages.js';
import { at, expectBytes, folder, MIB, noise, photos, replica, sharedLink, until, webOf } from './support.js';

/* Each step is a function of a device, so that it also runs in a page. */

async function whileOnline(device) {
  const all = device.attachments('photo/');
  await (await all.get('fetched')).bytes();
  await (await all.put('sent', new Blob(['sent']))).uploaded();
  await device.attachments('secret/').put('refused', new Blob(['refused']));
  await device.synced();
}

async function whileOffline(device) {
  const all = device.attachments('photo/');
  await all.put('pending', new Uint8Array(1024 * 1024 + 5).fill(7), { type: 'image/png' });
  const draft = await all.upload('draft', new Blob(['draft']));
  await device.close();
  return draft;
}

async function inventory(device) {
  const sizeOf = async (key) => (await (await device.attachments('photo/').get(key)).bytes()).length;
  const { uploads, pending } = device.status;
  const sizes = await Promise.all(['fetched', 'sent', 'pending'].map(sizeOf));
  return { uploads, pending, problems: device.problems.length, sizes };
}

async function finish(device, draft) {
  await device.attachments('photo/').references.put('draft', draft);
  await device.problems[0].retry();
  await device.synced();
}

/** `open` opens the device of a release, and returns a function that runs a step on it. */
async function upgrade(open) {
  const a = await replica('a');
  let write = ['photo/'];
  const web = await webOf(a, { authorize: () => ({ user: 'ana', write }) });
  const link = await sharedLink(() => web);
  const options = { name: 'pad', user: 'ana', follow: ['photo/'], servers: [`http://${at(link)}`] };
  await photos(a).put('fetched', noise(MIB + 1));
  const old = await open('old', options);
  await old(whileOnline);
  link.isDown = true;
  link.cut();
  const draft = await old(whileOffline);

  const now = await open('now', options);
  expect(await now(inventory)).toEqual({ uploads: 3, pending: 1, problems: 1, sizes: [MIB + 1, 4, MIB + 5] });
  [write, link.isDown] = [[''], false];
  await now(finish, draft);
  await until(() => now((device) => device.status.uploads === 0));
  const bytesOf = async (key) => (await a.session().attachments('').get(key)).bytes();
  expectBytes(await bytesOf('photo/pending'), Buffer.alloc(MIB + 5, 7));
  for (const key of ['photo/sent', 'photo/draft', 'secret/refused']) {
    expectBytes(await bytesOf(key), Buffer.from(key.split('/')[1]));
  }
  await now((device) => device.logout());
}

test('the uploads and the cache that 63b92299 left in a directory open whole', async () => {
  const libraries = { old: await import(releasedDeviceLibrary('node')), now: current };
  const dataDir = folder();
  await upgrade(async (release, options) => {
    const { openDevice, withAttachments } = libraries[release];
    const device = await openDevice({ ...options, dataDir, attachments: withAttachments() });
    onTestFinished(() => device.close());
    return async (step, argument) => step(device, argument);
  });
});

test.skipIf(!hasChromium)('the uploads and the cache that 63b92299 left in IndexedDB open whole', async () => {
  const pages = await startPages({ old: releasedDeviceLibrary('browser') });
  await upgrade(async (library, options) => {
    const page = await pages.open(options, { library });
    return (step, argument = null) => page.evaluate(`(${step})(device, ${JSON.stringify(argument)})`);
  });
});

test.skipIf(!hasChromium)(
  'a tab of 63b92299 that leads blocks neither the writes nor the uploads of a new one',
  async () => {
    const a = await replica('a', { web: 0 });
    const pages = await startPages({ old: releasedDeviceLibrary('browser') });
    await (await pages.open({ servers: [a.web] }, { library: 'old', hasContent: false })).evaluate('device.synced()');
    const page = await pages.open({ servers: [a.web] });
    await page.evaluate("photos.put('roof', new Blob(['a roof'])).then((write) => write.uploaded())");
    expect(await (await fetch(`${a.web}/attachments/photo/roof`)).text()).toBe('a roof');
  },
);
