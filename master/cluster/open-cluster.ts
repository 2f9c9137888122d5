import { COMPACT_PERIOD_MS } from '../../src/base/limits.js';
import { PROTOCOL_VERSION } from '../../src/kv/core/messages/messages.js';
import { DEFAULT_SETTINGS } from '../../src/kv/driver/settings.js';
import { checkedProcedures } from '../worlds/checked-procedures.js';
import type { World } from '../worlds/world.js';
import type { Cluster, ClusterOptions, ErrorSink } from './cluster.js';
import { LinkedCluster } from './linked-cluster.js';

export type WorldName = 'processes' | 'simulated';

/** Opens an empty cluster. The caller must close it. `tap` may wrap its world, to observe it. */
export async function openCluster(
  world: WorldName,
  options: ClusterOptions,
  errors: ErrorSink,
  tap = (plain: World): World => plain,
): Promise<Cluster> {
  if (world === 'processes') {
    const { ProcessWorld } = await import('../worlds/process-world.js');
    return new LinkedCluster(tap(new ProcessWorld(options, errors)), options);
  }
  const { tieBreak, clock, retryWindowMs, history, maxDriftMs, antiEntropyMs, updateNotices = true } = options;
  const kept = history === 'whole' ? { history } : {};
  const terms = { protocol: PROTOCOL_VERSION, cluster: 'simulated', tieBreak, clock, retryWindowMs, ...kept };
  const settings = {
    ...DEFAULT_SETTINGS,
    // As in the processes that a master starts.
    leavesCopies: false,
    antiEntropyMs,
    updateNotices,
    compactMs: antiEntropyMs === null ? null : COMPACT_PERIOD_MS,
  };
  const { SimulatedWorld } = await import('../worlds/simulated-world.js');
  const { procedures } = await checkedProcedures(options.procedureFiles ?? [], (message) => errors.warn(message));
  return new LinkedCluster(tap(new SimulatedWorld({ terms, maxDriftMs, settings, procedures }, options)), options);
}
