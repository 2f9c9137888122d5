import { type Device, json, openDevice } from '../src/device/node/library.js';
import { openReplica } from '../src/server/library.js';
import { freshPath } from './scratch.js';

/* The cost of a device's operations as its backlog grows. Each result is in microseconds of CPU time per operation. */

const SLOW = { timeoutMs: 600_000 };
const COUNT = 100;

/** The CPU time omits the wait for the disk, which would hide any growth. */
async function timed(operation: (i: number) => Promise<unknown>, count = COUNT): Promise<number> {
  for (let i = 0; i < count; i++) await operation(i);
  const begun = process.cpuUsage();
  for (let i = count; i < 2 * count; i++) await operation(i);
  const { user, system } = process.cpuUsage(begun);
  return (user + system) / count;
}

async function each(count: number, operation: (i: number) => Promise<unknown>): Promise<number> {
  const begun = process.cpuUsage();
  await Promise.all(Array.from({ length: count }, (_, i) => operation(i)));
  const { user, system } = process.cpuUsage(begun);
  return (user + system) / count;
}

/** Runs `work` on a paused device that has synced. The server refuses all writes under `refused/`. */
async function withDevice<T>(work: (device: Device) => Promise<T>): Promise<T> {
  const authorize = (): { user: string; read: string[]; write: string[] } => ({
    user: 'ana',
    read: [''],
    write: ['own/'],
  });
  await using server = await openReplica({ id: 'a', web: { listen: 0, authorize } });
  const options = { name: 'pad', user: 'ana', token: 'any', dataDir: freshPath('device'), follow: ['own/'] };
  const device = await openDevice({ ...options, servers: [server.web as string] });
  try {
    await device.synced();
    device.pause();
    return await work(device);
  } finally {
    await device.close();
  }
}

export function besidePendingWrites(pending: number): Promise<Readonly<Record<'import' | 'put' | 'scan', number>>> {
  return withDevice(async (device) => {
    const rows = device.collection('own/row/');
    return {
      import: await each(pending, (i) => rows.put(`${i}`, 'x'.repeat(500))),
      put: await timed((i) => rows.put(`more${i}`, 'x')),
      scan: await timed((i) => rows.scan({ from: `${i}`, limit: 20 }).toArray(), 10 * COUNT),
    };
  });
}

export function besidePendingPatches(pending: number): Promise<number> {
  return withDevice(async (device) => {
    const forms = device.collection('own/form/', json<Record<string, string>>());
    const change = (i: number): Promise<unknown> => forms.merge('1', { [`field${i % 50}`]: `answer ${i}` });
    await forms.put('1', {});
    await each(pending, change);
    return timed((i) => change(i).then(() => forms.get('1')));
  });
}

export function besideProblems(problems: number): Promise<Readonly<Record<'put' | 'dismiss', number>>> {
  return withDevice(async (device) => {
    await each(problems, (i) => device.collection('refused/').put(`${i}`, 'x'.repeat(100)));
    const rows = device.collection('own/row/');
    device.resume();
    await device.synced(SLOW);
    const listed = device.problems;
    const dismiss = await timed(async (i) => listed[i]?.dismiss());
    // A device with 10,000 problems rejects new writes.
    await device.dismiss(device.problems.slice(9_000));
    return { dismiss, put: await timed(async (i) => (await rows.put(`${i}`, 'x')).accepted()) };
  });
}
