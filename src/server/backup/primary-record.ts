import { encodeCommand } from '../../group/machine/group-codec.js';
import type { GroupState } from '../../group/machine/group-state.js';
import { RECORD_KEY } from '../../group/postgres/failover/record.js';

export function hasPrimaryRecord(state: GroupState): boolean {
  return state.nodes('keys').get(RECORD_KEY) !== null;
}

/** Removes the record of the PostgreSQL primary. It names members of the old group, and holds their secret. */
export function removePrimaryRecord(state: GroupState, index: number): void {
  if (!hasPrimaryRecord(state)) return;
  const changes = [{ kind: 'remove', path: RECORD_KEY, version: null }] as const;
  const action = { kind: 'change', space: 'keys', changes } as const;
  state.apply(index, encodeCommand({ client: `restore-${index}`, clientTime: 1, answered: 0, action }));
}
