import { MARK_KEYS } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import { type Log, SILENT_LOG } from '../../../base/log.js';
import { succeed } from '../../../base/outcome.js';
import { seededRandom } from '../../../base/random.js';
import type { Channel, ServerMessage } from '../../../device/protocol/messages.js';
import { fromWire } from '../../../device/protocol/values.js';
import { parseMessage } from '../../../device/service/parse.js';
import type { Grant } from '../../../device/service/ports.js';
import { DeviceService } from '../../../device/service/service.js';
import type { Write } from '../../../kv/core/model/write.js';
import type { Driver } from '../../../kv/driver/driver.js';
import type { KvOperation } from '../../../kv/machine/kv.js';
import { conflictsAt } from '../machine-state.js';
import { shownOf } from '../observe.js';
import type { Plan } from '../plan.js';
import { replicasOf } from '../plan-names.js';
import type { ReplicaNetwork } from '../replica-calls.js';
import type { SimMachine } from '../sim-machine.js';
import { DEVICE_KEYS, type DeviceAction } from './actions.js';
import { ContentServers } from './content-servers.js';
import { SimDevice } from './sim-device.js';
import type { Accepted } from './stream.js';
import { nameIn } from './tab.js';
import { operationsOf, recordedPart } from './writes.js';

/** Derives the seeds of the devices from that of the plan. */
const DEVICES = 0xde71ce;
const CONTENT = 0xc0de;
/** Replicas drop old conflicts, so their lists are judged only while no clock was wrong by this much. */
const CONFLICTS_KEPT_MS = 86_400_000;

/** The devices of a simulated world, and the replicas' side of their connections. */
export class Fleet {
  readonly devices = new Map<string, SimDevice>();
  readonly #plan: Plan;
  readonly #network: ReplicaNetwork;
  readonly #machines: ReadonlyMap<string, SimMachine>;
  readonly #services = new WeakMap<Driver, DeviceService>();
  readonly #stores: ContentServers;
  readonly #names = new Map<number | string, string>();
  /** The names of the writes of ordinary clients, in the order of their client times. */
  readonly #direct: string[] = [];
  /** For each of these clients, the accept time of its last write. Its next must follow that, also on a new disk. */
  readonly #lastAccepted = new Map<ClientId, number>();

  constructor(plan: Plan, network: ReplicaNetwork, machines: ReadonlyMap<string, SimMachine>) {
    this.#plan = plan;
    this.#network = network;
    this.#machines = machines;
    const seeds = seededRandom(plan.seed ^ DEVICES);
    this.#stores = new ContentServers(network, machines, seededRandom(plan.seed ^ CONTENT));
    const shared = {
      network,
      stores: this.#stores,
      servers: replicasOf(plan),
      names: this.#names,
      accept: this.#accept.bind(this),
    };
    for (const id of plan.devices ?? []) {
      const seed = seeds.below(2 ** 32);
      this.devices.set(id, new SimDevice({ id, random: seededRandom(seed), seed: seed ^ CONTENT, ...shared }));
    }
  }

  /** Why a device is not in sync; null if all are. */
  get unsettled(): string | null {
    return [...this.devices.values()].find(({ unsettled }) => unsettled !== null)?.unsettled ?? null;
  }

  do(action: DeviceAction): void {
    if (action.kind === 'directWrite') return this.#writeDirectly(action);
    const device = this.devices.get(action.device);
    if (action.kind !== 'deviceCopy') return device?.do(action);
    const original = this.devices.get(action.from);
    if (original !== undefined && original !== device) device?.copyFrom(original);
  }

  /** The name of the write that a replica has accepted as this batch; undefined if it has no part on a device's key. */
  nameOf(batch: readonly Write<KvOperation>[]): string | undefined {
    const part = batch.find(({ key }) => key.startsWith(DEVICE_KEYS));
    const mark = batch.find(({ key }) => key.startsWith(MARK_KEYS))?.operation;
    if (part === undefined || mark?.kind !== 'put') return part && this.#direct[part.clientTime - 1];
    const [, tag] = JSON.parse(shownOf(mark.value)) as [number, number];
    return this.#names.get(tag);
  }

  /** Records the final state of the devices, and of their keys at the replicas. */
  observeEnd(): void {
    const { recorder, scheduler } = this.#network;
    const { clock, limits, actions } = this.#plan;
    const errorMs = Math.max(
      0,
      ...actions.map(({ action }) => (action.kind === 'clock' ? Math.abs(action.skewMs) : 0)),
    );
    for (const machine of this.#machines.values()) {
      const { id: replica, wallMs } = machine;
      const all = [...(machine.replica?.reader.entries(null, wallMs) ?? [])];
      const entries = all
        .filter(({ key }) => key.startsWith(DEVICE_KEYS))
        .map((it) => [it.key, nameIn(it.value)] as const);
      const conflicts = limits === 'small' || errorMs > CONFLICTS_KEPT_MS ? null : losersAt(machine);
      const clockErrorMs = clock === 'logical' ? null : errorMs;
      recorder.history({ type: 'deviceStore', at: scheduler.now, replica, entries, conflicts, clockErrorMs });
    }
    this.#stores.observeEnd();
    for (const device of this.devices.values()) device.observeEnd();
    // A tab may have to load pages first.
    scheduler.runUntil(scheduler.now + 1_000);
  }

  /** Writes as an ordinary client beside the replica would. */
  #writeDirectly(action: Extract<DeviceAction, { kind: 'directWrite' }>): void {
    const { recorder } = this.#network;
    const { name: write, replica: by } = action;
    const operations = operationsOf(action);
    const parts = operations.map(([key, operation]) => ({ key, operation: fromWire(operation) }));
    this.#machines.get(by)?.ask((driver) => {
      const client = `at-${by}` as ClientId;
      const after = this.#lastAccepted.get(client) ?? 0;
      const head = { client, clientTime: this.#direct.push(write), after, needs: null };
      recorder.history({ type: 'deviceWrite', at: recorder.now, write, by, parts: operations.map(recordedPart) });
      driver.write(parts.length === 1 && parts[0] ? { ...head, ...parts[0] } : { ...head, parts }, (outcome) => {
        const isAccepted = outcome.ok && outcome.value.kind === 'accepted';
        recorder.operations[isAccepted ? 'accepted' : 'unknown'] += 1;
        if (!isAccepted) return;
        this.#lastAccepted.set(client, outcome.value.stamp.acceptTime);
        recorder.history({ type: 'deviceResult', at: recorder.now, write, outcome: 'resolved' });
      });
    });
  }

  /** Serves a connection, and records its writes and keys with the permissions that it has then. */
  #accept(device: SimDevice, replica: string, channel: Channel): Accepted {
    const { recorder } = this.#network;
    const machine = this.#machines.get(replica) as SimMachine;
    const { process } = machine.host;
    const { read, write, tokenMs } = device.rights;
    const expiresAt = tokenMs === 0 ? null : process.now() + tokenMs;
    const record = (prefixes: readonly string[], what: { keys: string[] } | { writes: string[] }): void => {
      const allowed = expiresAt !== null && process.now() >= expiresAt ? [] : prefixes;
      recorder.history({ type: 'deviceMessage', at: recorder.now, device: device.id, replica, allowed, ...what });
    };
    const send = (text: string): void => {
      const message = JSON.parse(text) as ServerMessage;
      if (message.type === 'state') record(read, { keys: message.changes.map(([key]) => key) });
      channel.send(text);
    };
    const authorize = (user: string): Grant => ({ user, read, write, expiresAt });
    const connection = this.#serviceOf(machine).connect({ ...channel, send }, (user, _, done) =>
      done(succeed(authorize(user))),
    );
    return {
      close: () => connection.close(),
      receive: (text) => {
        const message = parseMessage(text);
        if (message.type === 'push')
          record(write, { writes: message.writes.map(({ tag }) => this.#names.get(tag) ?? '') });
        connection.receive(text);
      },
    };
  }

  #serviceOf(machine: SimMachine): DeviceService {
    const { process } = machine.host;
    const host = machine.driver as Driver;
    const log: Log = { ...SILENT_LOG, warn: (_, message) => this.#network.recorder.failed(`${machine.id} ${message}`) };
    const service =
      this.#services.get(host) ?? new DeviceService({ isOneCluster: true, host, clock: process, timers: process, log });
    this.#services.set(host, service);
    return service;
  }
}

/** The losing puts and patches on the keys of devices that a replica lists. */
function losersAt(machine: SimMachine): readonly (readonly [string, string])[] {
  return conflictsAt(machine, DEVICE_KEYS).flatMap(({ key, operation }) =>
    operation.kind === 'put' || operation.kind === 'merge' ? [[key, nameIn(operation.value)] as const] : [],
  );
}
