/** `import { openDevice } from 'barista/device'` in Node.js. */
import { BaristaError, messageOf } from '../../base/errors.js';
import { HttpProxy } from '../../net/proxy.js';
import type { Device, DeviceOptions } from '../api.js';
import { openOn, type Platform } from '../open.js';
import { dialThrough, fetchThrough } from './dial.js';
import { watchedFetch } from './watched-fetch.js';

export { binary } from '../../client/session/binary-codec.js';
export * from '../exports.js';

const NODE: Omit<Platform, 'dial'> = {
  openStorage: async (name, user, { dataDir }) => {
    if (typeof dataDir === 'string' && dataDir !== '') {
      // A framework also evaluates a page's imports on its server, which need not load SQLite.
      const { DirectoryStorage, directoryOf } = await import('./directory-storage.js').catch((cause: unknown) => {
        const advice = 'If you bundle the program, mark barista as external.';
        throw new BaristaError('ERR_STORAGE', `cannot load the storage for dataDir: ${messageOf(cause)}`, {
          cause,
          advice,
        });
      });
      return new DirectoryStorage(directoryOf(dataDir, name, user));
    }
    throw new BaristaError(
      'ERR_OPTION',
      'in Node.js, openDevice needs the option dataDir: the directory of the outbox',
    );
  },
  start: ({ core }) => core.lead(true),
};

/**
 * Opens a device. It needs no network, and syncs in the background until it is closed. Rejects with ERR_OPTION for an
 * invalid option, ERR_STORAGE or ERR_CORRUPT, and in Node.js with ERR_LOCKED if the device is open already.
 */
export async function openDevice(options: DeviceOptions): Promise<Device> {
  // A JavaScript program can pass anything, which `openOn` reports.
  const proxy = HttpProxy.of((options as DeviceOptions | null)?.proxy);
  return openOn({ ...NODE, dial: dialThrough(proxy), fetch: watchedFetch(fetchThrough(proxy), proxy) }, options);
}
