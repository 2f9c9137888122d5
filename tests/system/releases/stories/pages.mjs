import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { launchChromium } from '../../../support/browser.js';

/* Devices in Chromium. A fixture has the records of their IndexedDB as JSON, because a profile needs its own browser version. */

/** Runs in a page. Without `saved`, it returns the content of the page's only database. Otherwise it creates that database. */
async function copyDatabase(saved) {
  const resultOf = (request) =>
    new Promise((resolve, reject) => {
      request.onsuccess = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
  const encode = (_, value) => {
    if (value instanceof Blob || value instanceof ArrayBuffer) throw new Error(`a record has a ${value}`);
    return value instanceof Uint8Array ? { base64: value.toBase64() } : value;
  };
  const decode = (_, value) => (value?.base64 === undefined ? value : Uint8Array.fromBase64(value.base64));

  if (saved !== undefined) {
    const { name, version, stores } = JSON.parse(saved, decode);
    const request = indexedDB.open(name, version);
    request.onupgradeneeded = () => {
      for (const { name, autoIncrement, keys, values } of stores) {
        const store = request.result.createObjectStore(name, { autoIncrement });
        for (const [i, key] of keys.entries()) store.put(values[i], key);
      }
    };
    return (await resultOf(request)).close();
  }

  const [{ name, version }] = await indexedDB.databases();
  const database = await resultOf(indexedDB.open(name));
  const stores = await Array.fromAsync(database.objectStoreNames, async (name) => {
    const store = database.transaction(name).objectStore(name);
    const [keys, values] = await Promise.all([store.getAllKeys(), store.getAll()].map(resultOf));
    return { name, autoIncrement: store.autoIncrement, keys, values };
  });
  return JSON.stringify({ name, version, stores }, encode);
}

/** A page with the shop's `barista/device`. devices.mjs describes what it returns. */
export async function inChromium(shop) {
  const script = readFileSync(shop.fileOf('./device', 'default'));
  const site = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/device.js' ? 'text/javascript' : 'text/html');
    response.end(url === '/device.js' ? script : '');
  });
  shop.defer(() => site.close().closeAllConnections());
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const page = await shop.closing(await launchChromium()).newPage();
  await page.goto(`http://127.0.0.1:${site.address().port}`);
  await page.evaluate(`{ const { now } = Date; Date.now = () => now() + ${shop.offsetMs}; }`);

  const file = shop.path('indexeddb.json');
  return {
    open: async (options) => {
      await page.evaluate(`import('/device.js').then(async (library) => {
        const options = { ...${JSON.stringify(options)}, attachments: library.withAttachments() };
        Object.assign(globalThis, { library, device: await library.openDevice(options) });
      })`);
      return (step, argument) => page.evaluate(`(${step})(device, ${JSON.stringify(argument)}, library)`);
    },
    save: async () => writeFileSync(file, await page.evaluate(`(${copyDatabase})()`)),
    load: () => page.evaluate(`(${copyDatabase})(${JSON.stringify(readFileSync(file, 'utf8'))})`),
  };
}
