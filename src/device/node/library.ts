/** `import { openDevice } from 'barista/device'` in Node.js. */
import { BaristaError } from '../../base/errors.js';
import type { Device, DeviceOptions } from '../api.js';
import { openOn, type Platform } from '../open.js';
import { dial } from './dial.js';
import { DirectoryStorage, directoryOf } from './directory-storage.js';

export { binary } from '../../client/session/binary-codec.js';
export * from '../exports.js';

const NODE: Platform = {
  dial,
  openStorage: async (name, user, { dataDir }) => {
    if (typeof dataDir === 'string' && dataDir !== '') return new DirectoryStorage(directoryOf(dataDir, name, user));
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
export function openDevice(options: DeviceOptions): Promise<Device> {
  return openOn(NODE, options);
}
