import { fileURLToPath } from 'node:url';
import { createContext, runInContext } from 'node:vm';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import * as inNode from '../../../src/device/node/library.js';
import { openReplica } from '../../../src/server/library.js';
import { memoryStorage } from '../memory-storage.js';

/** Catches unintended growth. `npm run bench -- devices` compares the size with PouchDB's. */
const GZIPPED_BYTES_MAX = 73_000;

async function bundled(contents, options = {}) {
  const stdin = { contents, resolveDir: fileURLToPath(new URL('../../..', import.meta.url)) };
  const { outputFiles } = await build({ stdin, bundle: true, minify: true, format: 'esm', write: false, ...options });
  return outputFiles[0].text;
}

/** Loads the module with only the globals that docs/internals/porting.md lists, and without newer methods. */
async function onBarePlatform() {
  const { WebSocket } = await import('ws');
  const timers = { setTimeout, clearTimeout, queueMicrotask };
  const crypto = { getRandomValues: (array) => globalThis.crypto.getRandomValues(array) };
  const web = { TextEncoder, TextDecoder, URL, AbortController, WebSocket, fetch, atob, btoa, console, crypto };
  const context = createContext({ ...timers, ...web });
  const newer = `
    for (const name of ['isWellFormed', 'toWellFormed']) delete String.prototype[name];
    for (const name of ['toSorted', 'toReversed', 'toSpliced', 'with']) delete Array.prototype[name];
    delete Object.groupBy; delete Map.groupBy; delete Promise.withResolvers; delete Array.fromAsync;`;
  const code = await bundled("export * from 'barista/device'", { format: 'iife', globalName: 'barista' });
  return runInContext(`${newer}${code}; barista`, context);
}

test('an application with openDevice and json stays small', async () => {
  const code = await bundled("export { openDevice, json } from 'barista/device'");
  expect(code).toContain('indexedDB');
  expect(gzipSync(code, { level: 9 }).length).toBeLessThan(GZIPPED_BYTES_MAX);
});

/** Each optional export, with a string that only its code has. */
const OPTIONAL = {
  withAttachments: 'cacheBytes',
  checkDeviceStorage: 'a new storage is empty',
  json: 'JSON cannot represent',
};

test.each(Object.entries(OPTIONAL))('%s is bundled only if the application imports it', async (name, text) => {
  const others = ['openDevice', ...Object.keys(OPTIONAL).filter((other) => other !== name)];
  expect((await bundled(`export { ${name} } from 'barista/device'`)).includes(text)).toBe(true);
  expect((await bundled(`export { ${others} } from 'barista/device'`)).includes(text)).toBe(false);
});

test('the module has the exports that its types declare, and nothing that Safari 15.4 lacks', async () => {
  expect(Object.keys(await onBarePlatform()).sort()).toEqual(Object.keys(inNode).sort());
  const code = await bundled("export * from 'barista/device'");
  const newer =
    /\(\?<[=!]|\.(?:toSorted|toReversed|toSpliced|withResolvers|groupBy|fromAsync|randomUUID)\b|AbortSignal\./;
  expect(code.match(newer)?.[0]).toBeUndefined();
});

test('without IndexedDB, pages and locks, a device syncs on the storage that it is given', async () => {
  const { openDevice, json } = await onBarePlatform();
  const replica = await openReplica({ id: 'a', web: 0 });
  onTestFinished(() => replica.close());
  const options = { name: 'pad', servers: [replica.web], follow: ['order/'] };
  await expect(openDevice(options)).rejects.toMatchObject({
    code: 'ERR_OPTION',
    message: expect.stringContaining('option storage'),
  });
  const device = await openDevice({ ...options, storage: memoryStorage() });
  onTestFinished(() => device.close());
  const orders = device.collection('order/', json());
  await (await orders.put('1', 'thé')).accepted();
  expect((await replica.session().get('order/1')).value).toBe('"thé"');
  await expect(device.collection('').put('a', '\ud800')).rejects.toMatchObject({ code: 'ERR_INVALID_VALUE' });
});
