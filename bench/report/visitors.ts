import type { ClientId } from '../../src/base/ids.js';
import type { Random } from '../../src/base/random.js';
import type { AcceptStamp } from '../../src/kv/core/model/write.js';
import { Session } from '../../src/kv/core/sessions/session.js';
import type { Driver } from '../../src/kv/driver/driver.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { Fleet, type FleetSpec, order } from './fleet.js';
import { quantile } from './propagation.js';

export interface VisitorsSpec {
  readonly clients: number;
  /** Milliseconds that a client waits between two operations, on average. */
  readonly thinkMs: number;
  readonly keys: number;
  /** The share of operations that write. */
  readonly writes: number;
  /** The chance that a client switches to another replica before an operation. */
  readonly roams: number;
}

/** The observations of clients. */
export interface Observations {
  reads: number;
  writes: number;
  /** Reads that did not show the newest write that any replica had accepted. */
  stale: number;
  /** Operations that a replica could not serve, since it lacked writes that their session needs (ERR_DEP). */
  missing: number;
  /** For each read, the milliseconds for which its value had not been the newest; 0 if it was. */
  readonly stalenessMs: number[];
}

export function noObservations(): Observations {
  return { reads: 0, writes: 0, stale: 0, missing: 0, stalenessMs: [] };
}

const VALUE_BYTES = 100;

interface Accepted {
  readonly stamp: AcceptStamp;
  readonly at: number;
}

/** Clients with the default session guarantees. They read and write a few shared keys, and switch replicas. */
export class Visitors {
  /** Collects the observations of the clients. */
  observations = noObservations();
  readonly #fleet: Fleet;
  readonly #spec: VisitorsSpec;
  readonly #random: Random;
  /** The accepted writes on each key, in the order of their stamps. */
  readonly #accepted = new Map<string, Accepted[]>();
  /** The replicas whose clients are observed; null: all. */
  readonly #watched: ReadonlySet<number> | null;

  constructor(fleet: Fleet, spec: VisitorsSpec, watched: ReadonlySet<number> | null = null) {
    this.#fleet = fleet;
    this.#spec = spec;
    this.#random = fleet.random;
    this.#watched = watched;
    for (let i = 0; i < spec.clients; i++) {
      const session = new Session<KvOperation>(`client-${i}` as ClientId);
      this.#wait(session, i % fleet.drivers.length);
    }
  }

  #wait(session: Session<KvOperation>, at: number): void {
    this.#fleet.scheduler.after(this.#random.below(2 * this.#spec.thinkMs + 1), () => this.#act(session, at));
  }

  #act(session: Session<KvOperation>, before: number): void {
    const { roams, keys, writes } = this.#spec;
    const at = this.#happens(roams) ? this.#random.below(this.#fleet.drivers.length) : before;
    const key = `key-${this.#random.below(keys)}`;
    const driver = this.#fleet.drivers[at] as Driver;
    const isWatched = this.#watched?.has(at) ?? true;
    const observations = isWatched ? this.observations : noObservations();
    if (this.#happens(writes)) this.#write(driver, session, key, observations);
    else this.#read(driver, session, key, observations);
    this.#wait(session, at);
  }

  #write(driver: Driver, session: Session<KvOperation>, key: string, observations: Observations): void {
    observations.writes += 1;
    driver.write(session.write(key, { kind: 'put', value: new Uint8Array(VALUE_BYTES) }), (outcome) => {
      if (!outcome.ok) throw outcome.error;
      if (outcome.value.kind === 'missing') {
        observations.missing += 1;
        return;
      }
      const { stamp } = outcome.value;
      session.recordWrite(key, stamp, true);
      const accepted = this.#accepted.get(key) ?? [];
      this.#accepted.set(key, accepted);
      let position = accepted.length;
      while (position > 0 && order((accepted[position - 1] as Accepted).stamp, stamp) > 0) position -= 1;
      accepted.splice(position, 0, { stamp, at: this.#fleet.now });
    });
  }

  #read(driver: Driver, session: Session<KvOperation>, key: string, observations: Observations): void {
    observations.reads += 1;
    driver.read(session.read(key), (outcome) => {
      if (!outcome.ok) throw outcome.error;
      const reply = outcome.value;
      if (reply.kind === 'missing') {
        observations.missing += 1;
        return;
      }
      if (reply.kind === 'found') session.recordRead(key, reply.stamp, undefined, reply.basis);
      const staleness = this.#stalenessOf(key, reply.kind === 'found' ? reply.stamp : null);
      if (staleness > 0) observations.stale += 1;
      observations.stalenessMs.push(staleness);
    });
  }

  #stalenessOf(key: string, shown: AcceptStamp | null): number {
    const accepted = this.#accepted.get(key) ?? [];
    let newer = accepted.length;
    while (newer > 0 && (shown === null || order((accepted[newer - 1] as Accepted).stamp, shown) > 0)) newer -= 1;
    // Stamps follow the wall clock, so the first that is newer was also accepted first.
    const first = accepted[newer];
    return first === undefined ? 0 : this.#fleet.now - first.at;
  }

  #happens(chance: number): boolean {
    return this.#random.below(1_000_000) < chance * 1_000_000;
  }
}

export interface Visited {
  /** The share of stale reads, and the share of operations that a replica could not serve. */
  readonly stale: number;
  readonly missing: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly bytesPerWrite: number;
}

/** Measures what clients observe for `durationMs` while the links stay as they are. */
export function visit(spec: FleetSpec, visitors: VisitorsSpec, durationMs: number): Visited {
  const fleet = new Fleet(spec);
  const clients = new Visitors(fleet, visitors);
  // The first part of the run only gives every key a value.
  fleet.runUntil(fleet.now + durationMs / 4);
  clients.observations = noObservations();
  const { bytes } = fleet.traffic;
  fleet.runUntil(fleet.now + durationMs);
  const { reads, writes, stale, missing, stalenessMs } = clients.observations;
  return {
    stale: stale / Math.max(1, reads),
    missing: missing / Math.max(1, reads + writes),
    medianMs: quantile(stalenessMs, 0.5),
    p99Ms: quantile(stalenessMs, 0.99),
    bytesPerWrite: (fleet.traffic.bytes - bytes) / Math.max(1, writes),
  };
}
