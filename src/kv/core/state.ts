import type { Integration } from './anti-entropy/integration.js';
import type { CoreParts } from './parts.js';
import type { ReplicaState } from './ports.js';

/** The metadata of a replica, as it is stored beside the writes. */
export function stateOf<Op, Value>(parts: CoreParts<Op, Value>, integration: Integration<Op, Value>): ReplicaState {
  const { log, members, transfers, delivery, retention, corrections, gaps, clock, day, drift, skips } = parts;
  const { pages, awaited, snapshot, staging, store } = integration;
  const { tombstones, expiries, records, forgotten } = log.archive;
  const { latest } = transfers;
  return {
    baseTime: log.baseTime,
    baseVector: log.baseVector.clone(),
    replaced: log.replaced.clone(),
    retired: members.retired,
    clock: members.attested,
    delivered: delivery.upTo,
    current: members.current,
    resume: latest && { received: latest.received, target: latest.target },
    store,
    compaction: {
      retention: retention.state,
      tombstones,
      expiries,
      records,
      trailBytes: log.trails.bytes,
      forgotten: forgotten.clone(),
      pages,
      awaited,
      snapshot,
      staged: staging.snapshots,
      gaps: gaps.all,
      corrections: corrections.all,
      lineage: log.lineage.state,
      wall: { skip: skips.last },
      clocks: { ...day.state, accept: clock.state, spentUpTo: drift.spentUpTo, undated: members.undatedOrigins },
      isMixed: members.isMixed,
      judged: log.conflicts.judged,
    },
  };
}
