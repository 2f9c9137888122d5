import type { Address } from '../../../base/address.js';
import { type Log, SILENT_LOG } from '../../../base/log.js';
import { succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import type { GroupLimits } from '../../../group/host/limits.js';
import type { GroupDatabases, GroupDisk } from '../../../group/host/ports.js';
import { ServedGroup } from '../../../group/host/served-group.js';
import type { OrderName } from '../../../group/raft/election-policy.js';
import type { ReplicaHost } from '../replica-calls.js';

export interface SimGroupSpec {
  readonly name: string;
  /** As in `ServedGroupParts`. */
  readonly disk: GroupDisk | null;
  readonly random: Random;
  readonly linkedAt?: (replica: string) => Address | null;
  readonly needsLinks?: boolean;
  readonly order?: OrderName;
  readonly limits?: GroupLimits;
  readonly log?: Log;
  readonly databases?: GroupDatabases | undefined;
}

/**
 * Runs a real group member in a host's process, on virtual time. Call `open` before the host serves it. The member
 * stops with the process.
 */
export function serveGroup(host: ReplicaHost, spec: SimGroupSpec): ServedGroup {
  const { process } = host;
  return new ServedGroup({
    linkedAt: () => null,
    needsLinks: false,
    log: SILENT_LOG,
    ...spec,
    reach: (_replica, address) => host.connect(address),
    locate: spec.needsLinks === true ? undefined : (_peer, done) => done(succeed(host.address)),
    clock: { now: () => process.steadyMs },
    timers: process,
  });
}
