import { incarnationOf, type Origin, originOf } from '../../base/ids.js';
import { type Log, SILENT_LOG } from '../../base/log.js';
import { succeed, unwrap } from '../../base/outcome.js';
import { withAnswers } from '../../kv/core/messages/calls.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import type { CoreLimits } from '../../kv/core/model/limits.js';
import type { FlushedStorage } from '../../kv/core/ports/storage.js';
import { Replica } from '../../kv/core/replica/replica.js';
import type { DiskChecks } from '../../kv/driver/disk-room.js';
import { Driver } from '../../kv/driver/driver.js';
import type { DriverSettings } from '../../kv/driver/settings.js';
import { type KvOperation, kvMachineWith } from '../../kv/machine/kv.js';
import { Procedures } from '../../kv/machine/procedures.js';
import { type SimGroupSpec, serveGroup } from './group/serve-group.js';
import type { ReplicaHost } from './replica-calls.js';

export interface SimReplicaSpec {
  readonly origin: Origin;
  readonly terms: ClusterTerms;
  readonly settings: DriverSettings;
  /** The storage, empty or of an earlier run. */
  readonly storage: FlushedStorage<KvOperation>;
  readonly maxDriftMs: number | null | undefined;
  /** As in `ReplicaConfig`. */
  readonly limits?: Partial<CoreLimits>;
  /** The merge procedures that the replica knows; absent: the built-in ones. */
  readonly procedures?: Procedures;
  /** Called with the new origin when the replica takes another incarnation. */
  readonly onReincarnate?: (origin: Origin) => void;
  /** Absent: the disk passes every test. */
  readonly testWrite?: DiskChecks['testWrite'];
  /** Receives log messages; absent: they are dropped. */
  readonly log?: Log;
  /** The replica's group; absent: none. */
  readonly group?: SimGroupSpec;
}

/** Starts a replica on a host: the real driver and core, on virtual time. It stops with the host's process. */
export function startReplica(host: ReplicaHost, spec: SimReplicaSpec): Driver {
  const process = host.start();
  const { terms, settings, storage, maxDriftMs, limits = {}, procedures = new Procedures() } = spec;
  const machine = kvMachineWith(procedures);
  let { origin } = spec;
  const life = process.steadyMs;
  const driver = new Driver({
    openReplica: (peers) => new Replica({ origin, terms, machine, storage, maxDriftMs, life, peers, limits }),
    storage,
    dialer: { dial: (_peer, address) => host.connect(address) },
    clock: process,
    timers: process,
    log: spec.log ?? SILENT_LOG,
    settings,
    testWrite: spec.testWrite,
    onShutdown: () => host.end(),
    reincarnate: (done, latest, id) => {
      origin = originOf(id, Math.max(latest, incarnationOf(origin)) + 1);
      spec.onReincarnate?.(origin);
      done(succeed(undefined));
    },
  });
  if (spec.group === undefined) {
    host.serve(driver);
    return driver;
  }
  const group = serveGroup(host, spec.group);
  group.open(unwrap);
  host.serve({ ...withAnswers<KvOperation, Uint8Array>(driver, {}), group });
  return driver;
}
