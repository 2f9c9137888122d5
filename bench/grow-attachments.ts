import { DirectoryStorage } from '../src/device/node/directory-storage.js';
import { openDevice, withAttachments } from '../src/device/node/library.js';
import { openReplica } from '../src/server/library.js';
import { freshPath } from './scratch.js';

/* The cost of a device's attachments as its queue of uploads grows. Each result is in microseconds per operation. */

const TIMED = 200;
const LANES = 100;
const SLOW = { timeoutMs: 600_000 };

async function timed(operation: (i: number) => Promise<unknown>): Promise<number> {
  const begun = performance.now();
  for (let i = 0; i < TIMED; i++) await operation(i);
  return (1_000 * (performance.now() - begun)) / TIMED;
}

export async function besideUploads(uploads: number): Promise<Readonly<Record<'put' | 'read' | 'upload', number>>> {
  const server = await openReplica({ id: 'a', web: 0 });
  const storage = new DirectoryStorage(freshPath('device'));
  const { put: putBlob } = storage.blobs;
  // Flushes would hide the cost that is measured, and make filling the queue take a quarter of an hour.
  storage.blobs.put = (name, bytes) => putBlob(name, bytes, false);
  const options = { name: 'bench', storage, follow: ['photo/'], attachments: withAttachments() };
  const device = await openDevice({ ...options, servers: [server.web as string] });
  try {
    await device.synced();
    device.pause();
    const photos = device.attachments('photo/');
    const put = (key: string): Promise<unknown> => photos.put(key, new TextEncoder().encode(key.padEnd(1_000)));
    for (let i = 0; i < uploads; i += LANES) {
      await Promise.all(Array.from({ length: LANES }, (_, j) => put(`queued-${i + j}`)));
    }
    const costs = {
      put: await timed((i) => put(`timed-${i}`)),
      read: await timed(async (i) => (await photos.get(`queued-${i}`))?.bytes()),
    };
    device.resume();
    // The references are sent first, and at another cost.
    await device.synced(SLOW);
    const [begun, before] = [performance.now(), device.status.uploads];
    await new Promise((resolve) =>
      device.subscribe(() => device.status.uploads <= Math.max(before - TIMED, 0) && resolve(null)),
    );
    return { ...costs, upload: (1_000 * (performance.now() - begun)) / (before - device.status.uploads) };
  } finally {
    await device.close();
    await server.close();
  }
}
