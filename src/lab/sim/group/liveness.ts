import { lossyTextOf } from '../../../base/byte-codec.js';
import type { Node } from '../../../group/machine/nodes.js';
import type { SimMachine } from '../sim-machine.js';
import type { World } from '../world.js';

/** The milliseconds within which a group must have served all clients after the faults have ended. */
const SETTLED_MS_MAX = 600_000;
const POLL_MS = 1_000;

/** Runs until the group has served all clients, has the intended members, and all of those have the same state. */
export function settleGroup({ group, clients, machines, scheduler, recorder }: World): void {
  // A plan that was shrunk may have no group.
  if (group === null || !group.isWanted) return;
  const until = scheduler.now + SETTLED_MS_MAX;
  const unsettled = (): string | null => {
    const { state } = group;
    if (state === null) return 'the group has no leader';
    if (!group.isDone) return 'the group has other members than it should';
    for (const [id, client] of clients)
      if (client.group?.isIdle !== true) return `the group never answered client ${id}`;
    const members = state.status.members.map(({ replica }) => machines.get(replica) as SimMachine);
    const behind = members.find(({ groupStatus }) => groupStatus?.applied !== state.status.applied);
    return behind === undefined ? null : `member ${behind.id} of the group stays behind`;
  };
  let wrong = unsettled();
  while (wrong !== null && scheduler.now < until) {
    scheduler.runUntil(scheduler.now + POLL_MS, 3_000_000);
    wrong = unsettled();
  }
  if (wrong !== null) return recorder.failed(wrong);
  const members = group.state?.status.members ?? [];
  const [first, ...others] = members
    .filter(({ part }) => part === 'voter')
    .map(({ replica }) => machines.get(replica) as SimMachine);
  for (const other of others) {
    const difference = differenceOf(first as SimMachine, other);
    if (difference !== null) recorder.failed(`members of the group differ: ${difference}`);
  }
}

/** Describes a node that differs between two members; null if there is none. */
function differenceOf(a: SimMachine, b: SimMachine): string | null {
  const [ours, theirs] = [contentOf(a), contentOf(b)];
  const path = [...ours.keys(), ...theirs.keys()].find((each) => ours.get(each) !== theirs.get(each));
  return path === undefined ? null : `${path} is ${ours.get(path)} at ${a.id}, and ${theirs.get(path)} at ${b.id}`;
}

function textOf({ value, version, created, changed, session, numbered }: Node): string {
  return JSON.stringify({ value: lossyTextOf(value), version, created, changed, session, numbered });
}

/** All nodes that a member holds, as text. */
function contentOf({ group }: SimMachine): ReadonlyMap<string, string> {
  const entries = (['tree', 'keys'] as const).flatMap((space) => group?.host?.nodes(space).entries() ?? []);
  return new Map(entries.map(([path, node]) => [path, textOf(node)]));
}
