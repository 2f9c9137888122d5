import { deviceOfClient, isDeviceClient } from '../../../base/device-id.js';
import type { ClientId, Origin } from '../../../base/ids.js';
import type { AcceptStamp, Write } from '../model/write.js';
import { madeOf } from './overruling.js';

/** The memory of an empty instance, and of each origin, device and writer in it, in bytes. */
const EMPTY_BYTES = 768;
const ENTRY_BYTES = 320;

type OperationId = Pick<Write<unknown>, 'client' | 'clientTime'>;

/** The highest of some times, also without those of any one author. */
class Highest {
  all = 0;
  #author = '';
  #ofOthers = 0;

  add(author: string, time: number): void {
    if (time > this.all) {
      this.#ofOthers = this.without(author);
      this.#author = author;
      this.all = time;
    } else if (author !== this.#author) this.#ofOthers = Math.max(this.#ofOthers, time);
  }

  without(author: string): number {
    return author === this.#author ? this.#ofOthers : this.all;
  }
}

interface DeviceWrites {
  readonly accepted: Highest;
  /** For each writer, the range of its client times, and its last accept time. */
  readonly writers: Map<ClientId, { lowest: number; highest: number; last: number }>;
}

/**
 * When the authors of a long history wrote last. A device's write is compared with the writes of others, and would
 * otherwise scan its own backlog to find them. Removed writes still count, so each answer is an upper bound, or 0 if
 * there is no such write.
 */
export class Authors {
  bytes = EMPTY_BYTES;
  readonly #byClient = new Highest();
  readonly #byDevice = new Highest();
  readonly #made = new Highest();
  readonly #origins = new Map<Origin, Highest>();
  readonly #devices = new Map<string, DeviceWrites>();

  add(write: Write<unknown>): void {
    const { origin, acceptTime, client, clientTime } = write;
    const device = deviceOfClient(client);
    this.#byClient.add(client, acceptTime);
    this.#byDevice.add(device, acceptTime);
    this.#made.add(client, madeOf(write));
    this.#entryOf(this.#origins, origin, () => new Highest()).add(client, acceptTime);
    if (!isDeviceClient(client)) return;

    const own = this.#entryOf(this.#devices, device, () => ({ accepted: new Highest(), writers: new Map() }));
    own.accepted.add(client, acceptTime);
    const writer = this.#entryOf(own.writers, client, () => ({ lowest: clientTime, highest: 0, last: 0 }));
    writer.lowest = Math.min(writer.lowest, clientTime);
    writer.highest = Math.max(writer.highest, clientTime);
    writer.last = Math.max(writer.last, acceptTime);
  }

  /** The last accept time of the other clients. */
  lastOfOthers(client: ClientId): number {
    return this.#byClient.without(client);
  }

  /** The same for each origin at which they have written. */
  stampsOfOthers(client: ClientId): readonly AcceptStamp[] {
    const stamps = Array.from(this.#origins, ([origin, times]) => ({ origin, acceptTime: times.without(client) }));
    return stamps.filter(({ acceptTime }) => acceptTime > 0);
  }

  /** The last time at which another client made a write. */
  lastMadeByOthers(client: ClientId): number {
    return this.#made.without(client);
  }

  /** The last accept time of a device. `device` is a result of `deviceOfClient`. */
  lastOfDevice(device: string): number {
    return this.#devices.get(device)?.accepted.all ?? 0;
  }

  /** The last accept time of the other writers of this client's device. */
  lastOfOtherWriters(client: ClientId): number {
    return this.#devices.get(deviceOfClient(client))?.accepted.without(client) ?? 0;
  }

  /** Like `lastOfOthers`, without the device's earlier writers. `isEarlier` holds for one range of each writer's times. */
  lastOfStrangers(client: ClientId, isEarlier: (write: OperationId) => boolean): number {
    const device = deviceOfClient(client);
    let time = this.#byDevice.without(device);
    for (const [writer, { lowest, highest, last }] of this.#devices.get(device)?.writers ?? []) {
      if (writer === client || last <= time) continue;
      // A copy of the device has writers of its own, and may have continued one of the original's.
      if (![lowest, highest].every((clientTime) => isEarlier({ client: writer, clientTime }))) time = last;
    }
    return time;
  }

  #entryOf<Name, Entry>(entries: Map<Name, Entry>, name: Name, create: () => NoInfer<Entry>): Entry {
    const known = entries.get(name);
    if (known !== undefined) return known;
    const entry = create();
    entries.set(name, entry);
    this.bytes += ENTRY_BYTES;
    return entry;
  }
}
