import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { compareIds } from '../../base/ids.js';
import { quoted } from '../../base/printable.js';
import { millisecondsOf } from '../../client/session/stamp.js';
import type { ClusterView } from '../../console/calls.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';
import { clusterView, fleetView, liveLinks } from './cluster-view.js';
import { LagMeter } from './lag.js';
import { Probe, type Reading } from './probe.js';
import type { Sandbox } from './sandbox.js';

/** The maximum number of replicas that the console follows. */
const REPLICAS_MAX = 256;
/** The minimum milliseconds between two polls of a replica, however many pages are open. */
const POLL_MS_MIN = 500;
/** The milliseconds that a view waits for its polls. Later replies appear in the next view. */
const WAIT_MS = 250;

export interface WatchOptions {
  readonly at: readonly Address[];
  readonly timeoutMs: number;
  readonly tlsAt: (address: Address) => ClientTlsOptions | null;
  readonly sandbox: Sandbox | null;
}

/** Follows the given replicas, and those that their links and groups name. It polls only while a page asks. */
export class ClusterWatch {
  readonly #options: WatchOptions;
  readonly #given: readonly Probe[];
  /** By ID. */
  readonly #found = new Map<string, Probe>();
  readonly #lag = new LagMeter();
  #cluster: string | null = null;
  #omitted = 0;
  /** Polls that began before this time do not reflect the last change. */
  #expiredAt = 0;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#given = options.at.map((address) => this.#probe(address, null));
  }

  /** Resolves when one of the given replicas has responded. Rejects if none does. */
  async open(): Promise<void> {
    if (this.#given.length === 0) return;
    const reach = (probe: Probe): Promise<void> =>
      this.#poll(probe).then(() => (probe.error === null ? undefined : Promise.reject(probe.error)));
    await Promise.any(this.#given.map(reach)).catch(({ errors }: AggregateError) => Promise.reject(errors.at(-1)));
  }

  close(): void {
    for (const probe of this.#all) probe.close();
  }

  /** Makes the next view poll again. */
  expire(): void {
    this.#expiredAt = Date.now();
  }

  /** One probe for each replica, in the order of the IDs. */
  get probes(): readonly Probe[] {
    const byId = new Map<string, Probe>();
    const found = new Set([...this.#found.values()].map(({ address }) => formatAddress(address)));
    for (const probe of this.#all) {
      // A link may know the ID of a given replica that has never responded.
      if (probe.expected === null && probe.reading === null && found.has(probe.id)) continue;
      if (byId.get(probe.id)?.error !== null) byId.set(probe.id, probe);
    }
    return [...byId.values()].sort((a, b) => compareIds(a.id, b.id));
  }

  /** Returns the probe of a replica. Throws at once if the replica is known to be down. */
  at(id: string): Probe {
    const probe = this.probes.find((one) => one.id === id);
    if (probe === undefined) throw new BaristaError('ERR_OPTION', `the console knows no replica ${quoted(id)}`);
    if (probe.error !== null) throw probe.error;
    if (probe.reading === null) throw new BaristaError('ERR_CONN', `replica ${id} has not responded yet`);
    return probe;
  }

  async view(): Promise<Omit<ClusterView, 'hasHub'>> {
    this.#discover();
    const dueAt = Math.max(Date.now() - POLL_MS_MIN, this.#expiredAt);
    const due = this.#all.filter(({ askedAt }) => askedAt <= dueAt || askedAt > Date.now());
    await Promise.race([Promise.all(due.map((probe) => this.#poll(probe))), sleep(WAIT_MS)]);
    const { probes } = this;
    const held = new VersionVector();
    for (const { reading } of probes) if (reading !== null) held.merge(reading.status.seen);
    this.#lag.keepWithin(held);
    return {
      name: this.#cluster,
      omitted: this.#omitted,
      fleet: fleetView(this.#given),
      ...(await clusterView(probes, this.#lag, this.#options.sandbox)),
    };
  }

  get #all(): readonly Probe[] {
    return [...this.#given, ...this.#found.values()];
  }

  #probe(address: Address, id: string | null): Probe {
    return new Probe(address, id, this.#options.tlsAt(address), this.#options.timeoutMs);
  }

  #poll(probe: Probe): Promise<void> {
    return probe.poll(this.#cluster, ({ status: { terms, seen }, answeredAt }: Reading) => {
      this.#cluster ??= terms.cluster;
      this.#lag.record(seen, answeredAt, (time) => (terms.clock === 'hybrid' ? millisecondsOf(time) : null));
    });
  }

  /** Follows newly named replicas, and forgets those that are down and no longer named. */
  #discover(): void {
    const named = this.#named();
    for (const probe of this.#given) if (probe.reading !== null && probe.error === null) named.delete(probe.id);
    const isAnyUp = this.#all.some(({ state }) => state === 'up');
    for (const [id, probe] of this.#found) {
      if (named.has(id) || probe.error === null || !isAnyUp) continue;
      probe.close();
      this.#found.delete(id);
    }
    this.#omitted = 0;
    for (const [id, addresses] of named) {
      const old = this.#found.get(id) ?? this.#given.find((probe) => probe.id === id);
      if (old === undefined && this.#given.length + this.#found.size >= REPLICAS_MAX) this.#omitted += 1;
      else if (old?.error !== null) this.#tryNext(id, addresses, old);
    }
  }

  /** Peers may know a replica under different addresses. Tries them in turn while it is down. */
  #tryNext(id: string, addresses: ReadonlyMap<string, Address>, old: Probe | undefined): void {
    const all = [...addresses.keys()];
    const tried = old === undefined ? -1 : all.indexOf(formatAddress(old.address));
    const address = addresses.get(all[(tried + 1) % all.length] ?? '');
    if (address === undefined || (tried === 0 && all.length === 1) || old?.isPolling === true) return;
    const probe = this.#probe(address, id);
    if (old !== undefined) [probe.reading, probe.error] = [old.reading, old.error];
    this.#found.get(id)?.close();
    this.#found.set(id, probe);
  }

  /** The addresses that the responding replicas have for each peer. */
  #named(): Map<string, Map<string, Address>> {
    const named = new Map<string, Map<string, Address>>();
    const add = (id: string, address: Address): void =>
      void named.set(id, (named.get(id) ?? new Map()).set(formatAddress(address), address));
    for (const { reading, error } of this.#all) {
      if (reading === null || error !== null) continue;
      for (const { peer, address } of liveLinks(reading.status)) add(peer, address);
      for (const { replica, address } of reading.group?.members ?? []) add(replica, address);
    }
    return named;
  }
}
