import { BaristaError } from '../../src/base/errors.js';
import { compareIds } from '../../src/base/ids.js';
import { PATIENCE_MS } from '../worlds/patience.js';
import type { ReplicaHandle, World } from '../worlds/world.js';
import type { Remarks } from './results.js';
import type { ScriptedDevice } from './scripted-device.js';

/** The running replicas that are linked with a device, in the order of their IDs. */
type Reachable = (device: string) => readonly { readonly id: string; readonly handle: ReplicaHandle }[];

/**
 * The devices of a script. A linked device syncs before and after whatever could show the difference, so it behaves as
 * if it were always connected, unless the script delays it.
 */
export class ScriptedDevices {
  readonly #world: World;
  readonly #reachable: Reachable;
  readonly #devices = new Map<string, ScriptedDevice>();
  readonly #delayed = new Set<string>();

  constructor(world: World, reachable: Reachable) {
    this.#world = world;
    this.#reachable = reachable;
  }

  get ids(): readonly string[] {
    return [...this.#devices.keys()].sort(compareIds);
  }

  has(id: string): boolean {
    return this.#devices.has(id);
  }

  /** Adds a device. Its code is loaded here, since most scripts have none. */
  async add(id: string, prefixes: readonly string[]): Promise<void> {
    const platform = await this.#world.devicePlatform();
    const { ScriptedDevice } = await import('./scripted-device.js');
    const device = new ScriptedDevice(id, this.#world, platform);
    await device.follow(prefixes);
    this.#devices.set(id, device);
  }

  get(id: string): ScriptedDevice {
    const device = this.#devices.get(id);
    if (device !== undefined) return device;
    const advice = `Name a device, or join it first: joinDevice ${id} SERVER PREFIX`;
    throw new BaristaError('ERR_UNKNOWN_ID', `there is no device ${id}`, { advice });
  }

  /** Keeps a device from syncing, until `catchUp` or `endDelays`. */
  delay(id: string): void {
    this.get(id);
    this.#delayed.add(id);
  }

  endDelays(): void {
    this.#delayed.clear();
  }

  /** Ends the delay of a device, and syncs it. Rejects if it reaches no replica. */
  async catchUp(id: string): Promise<Remarks> {
    this.get(id);
    if (this.#reachable(id).length === 0) {
      const advice = `Link it with one: createConnection ${id} SERVER`;
      throw new BaristaError('ERR_NOT_LINKED', `device ${id} is not linked with a running server`, { advice });
    }
    this.#delayed.delete(id);
    return this.sync(id);
  }

  /** Syncs a device with the first linked replica that serves it. Resolves with remarks if it has some, and none does. */
  async sync(id: string): Promise<Remarks> {
    if (this.#delayed.has(id)) return undefined;
    const remarks: string[] = [];
    for (const server of this.#reachable(id)) {
      // A device gives up on a silent replica sooner than the master does, so the master waits for it first.
      if (this.#world.isPatient === true) {
        await this.#world.answer((done) => server.handle.admin.status(PATIENCE_MS, done)).catch(() => undefined);
      }
      const error = await this.get(id).sync(server.handle);
      if (error === null) return undefined;
      remarks.push(`device ${id} cannot sync with server ${server.id}: ${error.code}`);
    }
    return remarks;
  }

  /** Syncs all devices, or those that are linked with one replica, in the order of their IDs. */
  async syncAll(server?: string): Promise<Remarks> {
    const due = this.ids.filter((id) => server === undefined || this.#reachable(id).some((it) => it.id === server));
    const isSending = due.some((id) => this.get(id).pendingCount > 0);
    const remarks = new Map<string, Remarks>();
    // A device must also receive what a later one sends.
    for (const id of isSending ? [...due, ...due.slice(0, -1)] : due) remarks.set(id, await this.sync(id));
    return [...remarks.values()].flatMap((it) => it ?? []);
  }

  close(): void {
    for (const device of this.#devices.values()) device.close();
  }
}
