import { formatProblem } from '../output/format.js';
import { type Command, define, type Parameter, SERVER } from './command.js';

const NEW_DEVICE: Parameter = { name: 'DEVICE', ids: 'none' };
const DEVICE: Parameter = { name: 'DEVICE', ids: 'devices' };
const PREFIX: Parameter = { name: 'PREFIX', ids: 'none' };

/** The script commands that only devices have. A device also reads, writes and is linked as a client is. */
export const DEVICE_COMMANDS: readonly Command[] = [
  define({
    name: 'joinDevice',
    parameters: [NEW_DEVICE, SERVER, PREFIX],
    repeats: true,
    help:
      'starts a device that is linked to one replica, and keeps the keys with these prefixes ("" for all); it takes ' +
      'the commands of a client, and also reads and writes without a link',
    async run(cluster, [device, server, ...prefixes]) {
      return { remarks: await cluster.joinDevice(device, server, prefixes) };
    },
  }),
  define({
    name: 'follow',
    parameters: [DEVICE, PREFIX],
    help: 'makes a device keep the keys with one more prefix',
    async run({ devices }, [device, prefix]) {
      await devices.get(device).follow([prefix]);
      return { remarks: await devices.sync(device) };
    },
  }),
  define({
    name: 'unfollow',
    parameters: [DEVICE, PREFIX],
    help: 'makes a device drop the keys with one of its prefixes',
    async run({ devices }, [device, prefix]) {
      await devices.get(device).unfollow(prefix);
      return 'ran';
    },
  }),
  define({
    name: 'delayDevice',
    parameters: [DEVICE],
    help: 'keeps a device from syncing, as a slow link does, until syncDevice, stabilize or compact',
    async run({ devices }, [device]) {
      devices.delay(device);
      return 'ran';
    },
  }),
  define({
    name: 'syncDevice',
    parameters: [DEVICE],
    help: 'waits until a device is in sync with a linked replica, and ends its delay',
    async run({ devices }, [device]) {
      return { remarks: await devices.catchUp(device) };
    },
  }),
  define({
    name: 'printProblems',
    parameters: [DEVICE],
    help: "prints a device's writes that were refused, that lost a conflict, or whose outcome is unknown",
    prints: 'one line per write: refused, lost or unsure, the error code, then put KEY:VALUE, ...',
    async run({ devices }, [id], output) {
      const device = devices.get(id);
      const remarks = await devices.sync(id);
      for (const problem of device.reportProblems()) output.print(formatProblem(problem));
      return { remarks };
    },
  }),
];
