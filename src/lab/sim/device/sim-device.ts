import { BaristaError, messageOf } from '../../../base/errors.js';
import { fail, succeed } from '../../../base/outcome.js';
import { type Random, seededRandom } from '../../../base/random.js';
import type { Channel, ChannelEvents } from '../../../device/protocol/messages.js';
import { isUnder } from '../../../device/protocol/values.js';
import type { DeviceLifeEvent } from '../../check/device/events.js';
import { SimProcess } from '../process.js';
import type { ReplicaHost, ReplicaNetwork } from '../replica-calls.js';
import { DEVICE_KEYS, type DeviceAction } from './actions.js';
import { SimAttachments } from './attachments.js';
import type { BlobData } from './blobs.js';
import type { ContentServers } from './content-servers.js';
import { type DeviceData, SimDeviceStorage } from './storage.js';
import { type Accepted, SimStream } from './stream.js';
import { SimTab, type TabParts } from './tab.js';

/** All devices have one user, so that the storage of one can be copied to another. */
const USER = 'ana';
/** The longest delay, in milliseconds, of the notice that another tab has written. */
const NOTICE_MS_MAX = 20;

/** The permissions that the tokens of a device carry, and how long each is valid; 0: for ever. */
export type Rights = Pick<Extract<DeviceAction, { kind: 'grant' }>, 'read' | 'write' | 'tokenMs'>;

export interface SimDeviceParts extends Pick<TabParts, 'names'> {
  readonly id: string;
  readonly network: ReplicaNetwork;
  readonly random: Random;
  /** The IDs of all replicas, including those that join later. */
  readonly servers: readonly string[];
  readonly stores: ContentServers;
  /** Seeds the attachments, so that they draw nothing from `random`. */
  readonly seed: number;
  /** Serves a connection, in the process of the replica. */
  accept(device: SimDevice, replica: string, channel: Channel): Accepted;
}

/** A simulated device: its tabs, their storage and their connections. It starts with one tab, which leads. */
export class SimDevice {
  readonly id: string;
  readonly storage: SimDeviceStorage;
  rights: Rights = { read: [DEVICE_KEYS], write: [DEVICE_KEYS], tokenMs: 0 };
  readonly #parts: SimDeviceParts;
  readonly #host: ReplicaHost;
  readonly #attachments: SimAttachments;
  #blobsBackup: BlobData = new Map();
  readonly #tabs = new Map<number, SimTab>();
  /** For each tab that is about to be killed, the steps that it still takes. */
  readonly #stepsLeft = new Map<SimProcess, number>();
  #streams: (readonly [SimStream, SimProcess])[] = [];
  #backup: DeviceData | null = null;
  #opened = 0;
  #isUp = true;
  #isHealed = false;
  /** The device's addresses lead to the replicas this many positions further, as behind a load balancer. */
  #shift = 0;
  /** The replica that the next connection leads to; null: whichever the shift gives. */
  #next: string | null = null;

  constructor(parts: SimDeviceParts) {
    this.#parts = parts;
    this.id = parts.id;
    this.#host = parts.network.host(parts.id);
    this.storage = new SimDeviceStorage(parts.network.scheduler, parts.random);
    this.#attachments = new SimAttachments({
      ...parts,
      device: parts.id,
      random: seededRandom(parts.seed),
      isFull: () => this.storage.isFull,
      route: (server) => (this.#isUp ? { replica: this.#replicaAt(server), rights: this.rights } : null),
    });
    this.#open(1, true);
  }

  do(action: Exclude<DeviceAction, { kind: 'directWrite' | 'deviceCopy' }>): void {
    const { recorder } = this.#parts.network;
    switch (action.kind) {
      case 'deviceWrite':
        return this.#in(action.tab, (tab) => this.#attachments.write(tab, action));
      case 'attachments':
        this.#attachments.enable(action.cacheBytes, action.quotaBytes);
        for (const number of this.#tabs.keys()) this.#in(number, (tab) => this.#attachments.open(tab));
        return;
      case 'follow':
        return this.#in(action.tab, ({ core, checked }) => core.follow('add', [action.prefix], checked));
      case 'unfollow':
        recorder.fault('unfollow');
        return this.#in(action.tab, ({ core, checked }) => core.follow('remove', [action.prefix], checked));
      case 'tab':
        return this.#actOnTab(action);
      case 'killTab': {
        const process = this.#tabs.get(action.tab)?.process;
        if (process === undefined) return;
        recorder.fault('tab-kill');
        return action.steps === 0 ? this.#kill(process) : void this.#stepsLeft.set(process, action.steps);
      }
      case 'deviceLink':
        this.#isUp = action.isUp;
        if (action.isUp) return this.#wake();
        recorder.fault('device-offline');
        return this.#breakStreams();
      case 'deviceRoam':
        recorder.fault('device-roam');
        this.#next = action.replica;
        return this.#breakStreams();
      case 'deviceDisk':
        return this.#actOnStorage(action.how);
      case 'deviceClock':
        this.#note('clock');
        this.#host.skewMs = action.skewMs;
        for (const { process } of this.#tabs.values()) process.skewMs = action.skewMs;
        return;
      case 'grant':
        recorder.fault('grant');
        this.rights = action;
        return;
    }
  }

  /** Replaces the storage by a copy of that of another device. */
  copyFrom(other: SimDevice): void {
    this.#restart(() => {
      this.storage.replace(other.storage.copy());
      this.#attachments.blobs.replace(other.#attachments.blobs.data);
    });
    this.#note('copy', other.id);
  }

  /** Ends the device's faults. It keeps its wrong clock, and its tabs. */
  heal(): void {
    [this.#isUp, this.storage.isFull, this.storage.isSlow] = [true, false, false];
    this.#isHealed = true;
    this.#attachments.isHealed = true;
    this.rights = { ...this.rights, tokenMs: 0 };
    this.#stepsLeft.clear();
    for (const { process } of this.#tabs.values()) process.resume();
    for (const [number, { core, isReady }] of this.#tabs)
      if (number > 1 && isReady) this.#in(number, () => core.lead(false));
    this.#actOnTab({ tab: 1, how: 'lead' });
    // Earlier connections may have other permissions.
    this.#breakStreams();
  }

  /** Why the device is not in sync; null if it is. */
  get unsettled(): string | null {
    const tab = this.#tabs.get(1);
    if (tab?.isReady !== true) return `${this.id} is not open`;
    const { pending, linkState } = tab.core;
    if (this.#streams.some(([stream]) => stream.isReceiving)) return `a message is on its way to ${this.id}`;
    if (pending.count === 0 && linkState.caughtUp) return this.#attachments.unsettledIn(tab);
    return `${this.id} is ${linkState.link} with ${pending.count} pending writes: ${linkState.error?.message}`;
  }

  /** Records the final view of each tab. */
  observeEnd(): void {
    const leader = this.#tabs.get(1);
    if (leader !== undefined) this.#attachments.observeEnd(leader, this.rights.read);
    for (const tab of this.#tabs.values()) {
      tab.process.run(() => tab.observe(tab.core.meta.follow.filter((it) => isUnder(this.rights.read, it))));
    }
  }

  #in(number: number, step: (tab: SimTab) => void): void {
    const tab = this.#tabs.get(number);
    if (tab?.isReady === true && !tab.process.isPaused) tab.process.run(() => step(tab));
  }

  #actOnTab({ tab: number, how }: Pick<Extract<DeviceAction, { kind: 'tab' }>, 'tab' | 'how'>): void {
    const tab = this.#tabs.get(number);
    if (tab === undefined) return void ((how === 'open' || how === 'lead') && this.#open(number, how === 'lead'));
    if (how === 'lead' || how === 'yield') this.#in(number, ({ core }) => core.lead(how === 'lead'));
    else if (how === 'thaw') tab.process.resume();
    else if (how === 'freeze') {
      this.#parts.network.recorder.fault('tab-freeze');
      tab.process.pause();
    }
  }

  #actOnStorage(how: Extract<DeviceAction, { kind: 'deviceDisk' }>['how']): void {
    const { storage } = this;
    const backup = this.#backup;
    if (how === 'restore' && backup === null) return;
    if (how === 'full' || how === 'slow') this.#parts.network.recorder.fault(`device-${how}`);
    else if (how !== 'mend') this.#note(how);
    const { blobs } = this.#attachments;
    if (how === 'power') blobs.losePower();
    else if (how === 'restore') blobs.replace(this.#blobsBackup);
    else if (how === 'backup') this.#blobsBackup = new Map(blobs.data);
    else if (how === 'erase') blobs.erase();
    if (how === 'power') this.#restart(() => storage.losePower());
    else if (how === 'restore') this.#restart(() => storage.replace(backup as DeviceData));
    else if (how === 'backup') this.#backup = storage.copy();
    else if (how === 'erase') storage.erase();
    else [storage.isFull, storage.isSlow] = [how === 'full', how === 'slow'];
  }

  #restart(meanwhile: () => void): void {
    for (const { process } of [...this.#tabs.values()]) this.#kill(process);
    meanwhile();
    this.#open(1, true);
  }

  #open(number: number, leads: boolean): void {
    const { network, random, servers, names } = this.#parts;
    const { recorder, scheduler } = network;
    const name = `${this.id}.${++this.#opened}`;
    const process: SimProcess = new SimProcess(scheduler, (step) => this.#step(name, process, step));
    process.skewMs = this.#host.skewMs;
    const refresh = (other: SimTab): void => {
      if (other !== tab) other.process.after(random.below(NOTICE_MS_MAX), () => other.core.refresh(other.checked));
    };
    const tab: SimTab = new SimTab({
      ...{ device: this.id, name, process, recorder, names, random, servers, user: USER },
      token: (done) => done(this.#isUp ? succeed(undefined) : fail(new BaristaError('ERR_CONN', 'no network'))),
      storage: this.#attachments.guard(this.storage.portOf(process), process),
      dial: (server, events) => this.#dial(server, events, process),
      onStored: () => this.#tabs.forEach(refresh),
    });
    this.#tabs.set(number, tab);
    // An application tries again if it cannot open the device.
    const load = (): void =>
      tab.core.follow('open', [], (outcome) => {
        tab.checked(outcome);
        if (!outcome.ok) return void process.after(1_000, load);
        tab.isReady = true;
        this.#attachments.open(tab);
        tab.core.lead(this.#isHealed ? number === 1 : leads);
      });
    process.run(load);
  }

  #step(name: string, process: SimProcess, step: () => void): void {
    try {
      step();
    } catch (thrown) {
      const where = thrown instanceof Error ? (thrown.stack ?? '').split('\n').slice(0, 4).join(' ') : '';
      this.#parts.network.recorder.failed(`device ${name} threw ${messageOf(thrown)} ${where}`);
    }
    const left = this.#stepsLeft.get(process);
    if (left === 1) this.#kill(process);
    else if (left !== undefined) this.#stepsLeft.set(process, left - 1);
  }

  #kill(process: SimProcess): void {
    process.kill();
    this.#stepsLeft.delete(process);
    for (const [number, tab] of this.#tabs) if (tab.process === process) this.#tabs.delete(number);
    for (const [stream, owner] of this.#streams) if (owner === process) stream.close();
    // The tab may have stored something without a notice. A tab that inherits its lock loads the storage.
    for (const other of this.#tabs.values()) other.process.after(1_000, () => other.core.refresh(other.checked));
  }

  #dial(server: string, events: ChannelEvents, process: SimProcess): Channel {
    const { network, servers, accept } = this.#parts;
    const dialled = servers.indexOf(server);
    if (this.#next !== null) this.#shift = servers.indexOf(this.#next) - dialled + servers.length;
    this.#next = null;
    const replica = this.#replicaAt(server);
    const ends = { network, from: this.#host, process, to: network.host(replica), events };
    const stream = new SimStream({ ...ends, accept: (channel) => accept(this, replica, channel) });
    this.#streams = [...this.#streams.filter(([it]) => it.isOpen), [stream, process]];
    if (!this.#isUp) stream.break();
    return stream;
  }

  #replicaAt(server: string): string {
    const { servers } = this.#parts;
    return servers[(servers.indexOf(server) + this.#shift) % servers.length] as string;
  }

  #breakStreams(): void {
    for (const [stream] of this.#streams) stream.break();
  }

  #wake(): void {
    for (const number of this.#tabs.keys()) this.#in(number, ({ core }) => core.wake());
  }

  #note(event: DeviceLifeEvent['event'], from?: string): void {
    const { recorder } = this.#parts.network;
    if (event !== 'backup') recorder.fault(`device-${event}`);
    recorder.history({ type: 'deviceLife', at: recorder.now, device: this.id, event, ...(from && { from }) });
  }
}
