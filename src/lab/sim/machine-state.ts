import { assert, type Refused } from '../../base/outcome.js';
import type { Conflict, ConflictsFrom, ConflictsReply } from '../../kv/core/messages/conflict.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { StateEvent } from '../check/history.js';
import { loggedOf, shownOf, stampOf, vectorOf } from './observe.js';
import type { SimMachine } from './sim-machine.js';
import { isDeviceKey } from './witness.js';

/**
 * Returns everything that the machine's replica shows. Null if the replica does not run, if it shows compacted writes
 * that it does not claim yet, or if a crash could undo some of its state.
 */
export function stateOf(machine: SimMachine, at: number, final: boolean, hasDevices: boolean): StateEvent | null {
  const { replica, wallMs } = machine;
  if (replica === null || replica.status.isBehind || replica.status.isJoining || !machine.isSettled) return null;
  // The checks of devices judge their keys.
  const isShown = ({ key }: { readonly key: string }): boolean => !hasDevices || !isDeviceKey(key);
  const seen = replica.seen();
  // The store is compared with the log, and hides the writes of unfinished transfers. At the end there must be none.
  const log = [...replica.log(null)].filter((write) => final || seen.includes(write));
  let showsUnclaimed = false;
  const store = [...replica.reader.entries(null, wallMs)].filter(isShown).map(({ key, value }) => {
    const reply = replica.read({ key, needs: null }, wallMs);
    assert(reply.kind === 'found', 'a listed key can be read');
    showsUnclaimed ||= !seen.includes(reply.stamp) || (reply.basis != null && !seen.dominates(reply.basis));
    const entry = [key, shownOf(value), stampOf(reply.stamp)] as const;
    return reply.expires === undefined ? entry : ([...entry, reply.expires] as const);
  });
  const listsAll = final && machine.keepsConflicts;
  // A replica may have given up on the source of a snapshot, and keep its pages unclaimed.
  if (showsUnclaimed && !final) return null;
  return {
    type: 'state',
    at,
    replica: machine.id,
    incarnation: machine.incarnation,
    seen: vectorOf(seen),
    received: replica.status.received.map(vectorOf),
    base: replica.status.base,
    stable: replica.status.stable,
    log: log.filter(isShown).map((write) => loggedOf(write, replica.terms.clock)),
    store,
    asOf: machine.readingFor(0),
    ...(listsAll ? { conflicts: [...new Set(conflictsAt(machine, '').map(({ key }) => key))] } : {}),
    final,
  };
}

/** Returns the conflicts that the machine's replica lists under a prefix. */
export function conflictsAt({ replica }: SimMachine, prefix: string): readonly Conflict<KvOperation>[] {
  const conflicts: Conflict<KvOperation>[] = [];
  for (let from: ConflictsFrom = { kind: 'start' }; ;) {
    const reply: ConflictsReply<KvOperation> | Refused | undefined = replica?.reader.conflicts({
      prefix,
      from,
      needs: null,
      conflictsMax: 100,
    });
    if (reply?.kind !== 'conflicts') return conflicts;
    conflicts.push(...reply.conflicts);
    if (!reply.more) return conflicts;
    from = { kind: 'cursor', cursor: reply.cursor };
  }
}
