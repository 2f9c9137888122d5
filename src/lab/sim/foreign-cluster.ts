import { type Address, isSameAddress } from '../../base/address.js';
import { bytesOf } from '../../base/byte-codec.js';
import { type ClientId, incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import type { Driver } from '../../kv/driver/driver.js';
import type { DriverSettings } from '../../kv/driver/settings.js';
import { kvOperationCodec } from '../../kv/machine/kv-codec.js';
import { MemoryStorage } from '../../kv/storage/memory.js';
import { EARLIEST_MS } from './process.js';
import { startReplica } from './replica.js';
import type { ReplicaHost, ReplicaNetwork } from './replica-calls.js';
import type { SimMachine } from './sim-machine.js';

export interface ForeignParts {
  readonly network: ReplicaNetwork;
  readonly terms: ClusterTerms;
  readonly settings: DriverSettings;
  /** Distinguishes the hosts from those of other foreign clusters. */
  readonly name: string;
  /** The time at which the replicas were created. */
  readonly createdAt: number;
  /** False if they sync with whoever has the ID of a peer, as release 0.8.0 does. */
  readonly refusesUnrelated: boolean;
}

/** The run's own replicas count their incarnations. */
export function isForeign(origin: Origin): boolean {
  return incarnationOf(origin) >= EARLIEST_MS;
}

/** True if a message names a replica of a foreign cluster. */
export function namesForeign(message: string): boolean {
  return message.match(/\S+#\d+/g)?.some((origin) => isForeign(origin as Origin)) === true;
}

/**
 * Another shop that was set up from the same recipe: its cluster's name and its IDs are those of the run. One of the run's
 * machines visits it, and finds a foreign replica at each address of a peer. These take the visitor for a peer too.
 */
export class ForeignCluster {
  readonly #parts: ForeignParts;
  readonly #visitor: SimMachine;
  readonly #replicas: readonly { readonly peer: ReplicaHost; readonly host: ReplicaHost; readonly driver: Driver }[];

  constructor(visitor: SimMachine, peers: readonly ReplicaHost[], parts: ForeignParts) {
    const { network, terms, settings, createdAt } = parts;
    this.#parts = parts;
    this.#visitor = visitor;
    this.#replicas = peers.map((peer) => {
      const host = network.host(`${peer.name}~${parts.name}`);
      const origin = originOf(peer.name as ReplicaId, createdAt);
      const driver = startReplica(host, {
        origin,
        terms,
        settings,
        storage: new MemoryStorage(kvOperationCodec),
        maxDriftMs: null,
      });
      driver.unrelated.areRefused = parts.refusesUnrelated;
      return { peer, host, driver };
    });

    for (const { host, driver } of this.#replicas) {
      host.process.run(() => {
        const others = this.#replicas.filter((it) => it.host !== host).map((it) => [it.peer.name, it.host] as const);
        const write = { client: host.name as ClientId, clientTime: 1, after: 0, needs: null, key: 'foreign' };
        // The write comes first, since a replica without any is accepted as an emptied one.
        driver.write({ ...write, operation: { kind: 'put', value: bytesOf(host.name) } }, () => undefined);
        for (const [id, { address }] of [...others, [visitor.id, visitor.host] as const])
          driver.link({ peer: id as ReplicaId, address, incarnation: createdAt }, () => undefined);
      });
    }
  }

  /** The address at which the visitor arrives if it calls this one. */
  detour(address: Address): Address {
    return this.#replicas.find(({ peer }) => isSameAddress(peer.address, address))?.host.address ?? address;
  }

  /** Stops the replicas, and records a failure if either side has anything of the other. */
  end(): void {
    const { recorder } = this.#parts.network;
    for (const { host, driver } of this.#replicas) {
      const { core } = driver.feeds;
      const leaked = core
        .seen()
        .sorted()
        .find(([origin, time]) => time > 0 && !isForeign(origin));
      if (leaked !== undefined) recorder.failed(`a foreign cluster has writes of ${replicaIdOf(leaked[0])}`);
      host.end();
    }
    const known = this.#visitor.replica?.seen().sorted() ?? [];
    if (known.some(([origin]) => isForeign(origin))) recorder.failed(`${this.#visitor.id} has met a foreign cluster`);
  }
}
