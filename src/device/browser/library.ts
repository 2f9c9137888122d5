/** `import { openDevice } from 'barista/device'` everywhere but in Node.js. It has the types of ../node/library.ts. */
import { BaristaError } from '../../base/errors.js';
import { binaryCodec } from '../../client/session/codecs.js';
import type { ValueCodec } from '../../client/session/value-codec.js';
import type { Device, DeviceOptions } from '../api.js';
import { fetchWithCookies } from '../credentials.js';
import type { OpenDevice } from '../device.js';
import { openOn } from '../open.js';
import { PORTABLE_DEFLATE } from '../portable-deflate.js';
import { dialWith } from '../transport.js';
import { databaseOf, IndexedDbStorage } from './indexeddb-storage.js';
import { Tab } from './tab.js';

export * from '../exports.js';

export const binary: ValueCodec<Uint8Array> = /* @__PURE__ */ binaryCodec((bytes) => new Uint8Array(bytes));

export function openDevice(options: DeviceOptions): Promise<Device> {
  let opened: { readonly device: OpenDevice; readonly tab: Tab } | null = null;
  const openStorage = async (name: string, user: string): Promise<IndexedDbStorage> => {
    if (!('indexedDB' in globalThis)) {
      const advice = 'In React Native, pass sqliteStorage(database) of barista/react-native.';
      throw new BaristaError('ERR_OPTION', 'this platform has no IndexedDB, so openDevice needs the option storage', {
        advice,
      });
    }
    return new IndexedDbStorage(databaseOf(name, user), {
      lost: () => opened?.tab.reload(),
      ended: (error) => void opened?.device.end(error),
    });
  };
  const start = (device: OpenDevice, name: string): void => {
    // Other tabs may not share the application's own storage, so each of them syncs.
    const isShared = options.storage === undefined;
    const locks = isShared ? globalThis.navigator?.locks : undefined;
    opened = { device, tab: new Tab(device, databaseOf(name, device.user), locks, options.servers.length > 0) };
    if (isShared) keepStorage(device);
  };
  const dial = dialWith(globalThis.WebSocket, fetchWithCookies, PORTABLE_DEFLATE);
  return openOn({ dial, openStorage, start }, options);
}

/** Asks the browser not to evict the storage. Firefox asks the user in turn, so this waits for a pending write. */
function keepStorage(device: OpenDevice): void {
  const { core } = device;
  const manager: Partial<StorageManager> | undefined = globalThis.navigator?.storage;
  const record = (answer: Promise<boolean> | undefined): void =>
    void answer?.then(
      (isPersistent) => isPersistent && device.setPersistent(true),
      () => undefined,
    );
  device.setPersistent(false);
  record(manager?.persisted?.());
  const stop = core.subscribe(() => {
    if (core.pending.count === 0) return;
    stop();
    record(manager?.persist?.());
  });
}
