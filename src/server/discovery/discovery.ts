import { type NetworkInterfaceInfoIPv4, networkInterfaces } from 'node:os';
import type { Address } from '../../base/address.js';
import { replicaIdOf } from '../../base/ids.js';
import type { Cancel } from '../../base/time.js';
import type { Announcement } from './announcements.js';
import { Beacon } from './beacon.js';
import { Candidates, type CandidatesParts } from './candidates.js';

/** How often the interfaces are listed. DHCP may assign or change an address at any time. */
const CHECK_MS = 2_000;
/** A socket that has failed is replaced at every fifth check. */
const RETRY_CHECKS = 5;
const INTERFACES_MAX = 16;

/** Finds the replicas of the cluster on the local networks on which this replica listens, and links them. */
export class Discovery {
  readonly #listening: Address;
  readonly #parts: CandidatesParts;
  readonly #candidates: Candidates;
  readonly #beacons = new Map<string, Beacon>();
  #cancel: Cancel | null = null;

  constructor(listening: Address, parts: CandidatesParts) {
    this.#listening = listening;
    this.#parts = parts;
    this.#candidates = new Candidates(parts);
    this.#check(0);
  }

  /** The notices for the status. One interface that works is enough, since tunnels often refuse multicast. */
  get notices(): readonly string[] {
    const failures = Array.from(this.#beacons.values(), ({ failure }) => failure);
    if (failures.includes(null)) return this.#candidates.notices;
    const why = failures[0] ?? `no interface with an IPv4 network matches the address ${this.#listening.host}`;
    return [`discovery does not work, and is retried: ${why}. It needs IPv4 multicast on UDP port 5353`];
  }

  /** Stops immediately, and resolves when the goodbyes have been sent. */
  async close(): Promise<void> {
    this.#cancel?.();
    this.#candidates.close();
    await Promise.all(Array.from(this.#beacons.values(), (beacon) => beacon.leave()));
  }

  #check(count: number): void {
    const { cluster, origin, timers } = this.#parts;
    const { host, port } = this.#listening;
    const wanted = interfacesFor(host);
    for (const [key, beacon] of this.#beacons) {
      if (wanted.has(key) && (beacon.failure === null || count % RETRY_CHECKS !== 0)) continue;
      beacon.close();
      this.#beacons.delete(key);
    }
    const own = (): Announcement => ({ cluster, id: replicaIdOf(origin()), port });
    for (const [key, info] of wanted) {
      if (this.#beacons.has(key)) continue;
      this.#beacons.set(key, new Beacon(info, { own, onHeard: (id, at) => this.#candidates.heard(id, at), timers }));
    }
    this.#cancel = timers.after(CHECK_MS, () => this.#check(count + 1));
  }
}

/** The addresses at which a replica that listens on `host` can be reached from a network. Loopback is the last resort. */
function interfacesFor(host: string): ReadonlyMap<string, NetworkInterfaceInfoIPv4> {
  const usable = listInterfaces().filter(
    ({ address, netmask }) => ['0.0.0.0', '::', address].includes(host) && netmask !== '255.255.255.255',
  );
  const external = usable.filter(({ internal }) => !internal);
  const chosen = (external.length > 0 ? external : usable).slice(0, INTERFACES_MAX);
  return new Map(chosen.map((info) => [`${info.mac} ${info.cidr}`, info]));
}

function listInterfaces(): readonly NetworkInterfaceInfoIPv4[] {
  try {
    return Object.values(networkInterfaces()).flatMap((infos = []) => infos.filter((info) => info.family === 'IPv4'));
  } catch {
    // A sandbox may forbid the call. The status then says that there is no interface.
    return [];
  }
}
