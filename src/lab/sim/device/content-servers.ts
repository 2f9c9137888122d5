import { BaristaError } from '../../../base/errors.js';
import { fail, type Outcome, succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import type { Held } from '../../../device/attachments/core/records.js';
import type { Receipt } from '../../../device/attachments/core/uploader.js';
import { isUnder } from '../../../device/protocol/values.js';
import { conflictsAt } from '../machine-state.js';
import type { ReplicaNetwork } from '../replica-calls.js';
import type { SimMachine } from '../sim-machine.js';
import { nameIn } from './tab.js';

/** The longest time until a peer has fetched content. */
const REPLICATION_MS_MAX = 20_000;

/** One piece of an upload; without bytes, the question how much the server has. */
export interface Piece {
  readonly held: Held;
  readonly offset: number;
  readonly bytes: number | null;
  readonly rights: { readonly read: readonly string[]; readonly write: readonly string[] };
}

/** What one incarnation has received of each content, by key and hash. */
interface Store {
  readonly origin: string;
  readonly received: Map<string, number>;
  readonly complete: Map<string, Held>;
}

/** A model of the replicas' content stores. A replica that takes a new incarnation loses all its content. */
export class ContentServers {
  readonly #network: ReplicaNetwork;
  readonly #machines: ReadonlyMap<string, SimMachine>;
  readonly #random: Random;
  readonly #stores = new Map<string, Store>();

  constructor(network: ReplicaNetwork, machines: ReadonlyMap<string, SimMachine>, random: Random) {
    [this.#network, this.#machines, this.#random] = [network, machines, random];
  }

  /** Answers as the web port does. */
  serve(id: string, { held, offset, bytes, rights }: Piece): Outcome<Receipt> {
    const machine = this.#machines.get(id);
    if (machine?.replica == null) return fail(new BaristaError('ERR_CONN', `${id} is down`));
    const { key, hash, size } = held;
    const [store, name] = [this.#storeOf(machine), `${key} ${hash}`];
    const holder = `${store.origin}.${machine.runs}`;
    if (!isUnder(bytes === null ? [...rights.read, ...rights.write] : rights.write, key)) {
      return succeed({ kind: 'denied', holder, message: `the user may not write ${key}` });
    }
    if (!refers(machine, held)) return succeed({ kind: 'unreferenced', holder });
    let received = store.complete.has(name) ? size : (store.received.get(name) ?? 0);
    if (offset === received && received < size) {
      received += bytes ?? 0;
      store.received.set(name, received);
      if (received >= size) this.#complete(machine, held);
    }
    const peers = [...this.#machines.values()].filter((other) => other !== machine);
    const isAtPeer = bytes === null && peers.some((peer) => this.#storeOf(peer).complete.has(name));
    const isReplicated = received >= size && (peers.length === 0 || isAtPeer);
    return succeed({ kind: 'received', holder, bytes: received, isReplicated });
  }

  /** True if some replica has all of the content. */
  has({ key, hash }: Held): boolean {
    const holds = ({ id, origin }: SimMachine): boolean => {
      const store = this.#stores.get(id);
      return store?.origin === origin && store.complete.has(`${key} ${hash}`);
    };
    return [...this.#machines.values()].some(holds);
  }

  observeEnd(): void {
    for (const machine of this.#machines.values()) {
      if (machine.isRunning)
        for (const held of this.#storeOf(machine).complete.values()) this.#note(machine, 'kept', held);
    }
  }

  #complete(machine: SimMachine, held: Held): void {
    const name = `${held.key} ${held.hash}`;
    const store = this.#storeOf(machine);
    store.complete.set(name, held);
    this.#note(machine, 'received', held);
    for (const peer of this.#machines.values()) {
      this.#network.scheduler.after(this.#random.below(REPLICATION_MS_MAX), () => {
        if (peer.isRunning && this.#storeOf(machine) === store) this.#storeOf(peer).complete.set(name, held);
      });
    }
  }

  #storeOf({ id, origin }: SimMachine): Store {
    const known = this.#stores.get(id);
    const store = known?.origin === origin ? known : { origin, received: new Map(), complete: new Map() };
    this.#stores.set(id, store);
    return store;
  }

  #note({ id }: SimMachine, state: 'received' | 'kept', { key, hash }: Held): void {
    const { recorder } = this.#network;
    recorder.history({ type: 'deviceContent', at: recorder.now, by: id, state, key, write: hash });
  }
}

/** True if the key's value or a listed conflict is the put of this write. */
function refers(machine: SimMachine, { key, hash }: Held): boolean {
  const reply = machine.replica?.read({ key, needs: null }, machine.wallMs);
  if (reply?.kind === 'found' && nameIn(reply.value) === hash) return true;
  return conflictsAt(machine, key).some(
    (conflict) =>
      conflict.key === key && conflict.operation.kind === 'put' && nameIn(conflict.operation.value) === hash,
  );
}
