import type { ReplicaId } from '../../base/ids.js';
import type { KvOperation } from '../machine/kv.js';
import type { DriverContext } from './context.js';
import type { CurrentCore } from './current-core.js';
import type { Link } from './link/link.js';
import type { FlushGate, Outage } from './loop/flush-gate.js';
import type { MemoryReplicas } from './memory-replicas.js';
import type { UnrelatedPeers } from './unrelated-peers.js';

/** What a part of the driver needs to step the core, persist the step, and reach the neighbours. */
export interface StepContext extends DriverContext {
  readonly current: CurrentCore;
  readonly outage: Outage;
  readonly gate: FlushGate;
  readonly memory: MemoryReplicas;
  readonly unrelated: UnrelatedPeers;
  readonly links: ReadonlyMap<ReplicaId, Link<KvOperation>>;
}
