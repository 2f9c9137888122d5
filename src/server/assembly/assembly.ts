import type { RunningBaristaSql } from '../../gateways/barista-sql/start.js';
import type { ServedGroup } from '../../group/host/served-group.js';
import type { RunningPostgres } from '../../group/postgres/postgres.js';
import type { DropRelay } from '../../hub/site/drop-relay.js';
import type { Uplink } from '../../hub/site/uplink.js';
import type { LinkKeeper } from '../../kv/driver/link-keeper.js';
import type { CallListener } from '../../net/call-listener.js';
import type { TrafficMeter } from '../../net/traffic-meter.js';
import type { Listener } from '../../rpc/server.js';
import type { Discovery } from '../discovery/discovery.js';
import type { Environment } from '../environment.js';
import type { Fleet } from '../fleet/fleet.js';
import type { FileGroupDisk } from '../group-disk.js';
import type { InspectionResponder } from '../inspection/responder.js';
import type { DiskWatch } from '../metrics/disk-watch.js';
import type { Web } from '../web/web.js';
import type { ReplicaOptions } from './options.js';

/** The optional parts of a replica. Each is absent until it is open, so an earlier part looks it up at each use. */
export interface Opened {
  group?: ServedGroup;
  groupDisk?: FileGroupDisk;
  disk?: DiskWatch;
  responder?: InspectionResponder;
  listener?: Listener;
  metadr?: CallListener;
  postgres?: RunningPostgres;
  resqlite?: CallListener;
  baristaSql?: RunningBaristaSql;
  keeper?: LinkKeeper;
  discovery?: Discovery;
  web?: Web;
  uplink?: Uplink;
  drops?: DropRelay;
  hubCertificatesEnd?: () => number;
  hubMeter?: TrafficMeter;
  fleet?: Fleet;
}

type Release = (done: () => void) => void;

/**
 * The open parts of one replica. It closes them in two rounds, each in the reverse order of opening. First every part
 * that can stop immediately does, so that no new work begins. Then the others are released one after another.
 */
export class Assembly {
  readonly options: ReplicaOptions;
  readonly environment: Environment;
  readonly opened: Opened = {};
  readonly #stopping: { close(): void }[] = [];
  readonly #releases: Release[] = [];
  /** The callers of `close` that wait for its end; null before the first. */
  #waiting: (() => void)[] | null = null;

  constructor(options: ReplicaOptions, environment: Environment) {
    this.options = options;
    this.environment = environment;
  }

  get isClosed(): boolean {
    return this.#waiting !== null;
  }

  /** Adds a part that stops immediately. */
  add<Part extends { close(): void }>(part: Part): Part {
    this.#stopping.push(part);
    return part;
  }

  /** Adds a part that takes time to close. */
  addRelease(release: Release): void {
    this.#releases.push(release);
  }

  close(done: () => void): void {
    this.#waiting ??= [];
    const waiting = this.#waiting;
    if (waiting.push(done) > 1) return;
    for (const part of this.#stopping.splice(0).reverse()) part.close();
    const releaseNext = (): void => {
      const release = this.#releases.pop();
      if (release !== undefined) release(releaseNext);
      else for (const caller of waiting.splice(0)) caller();
    };
    releaseNext();
  }
}
