import { pickOf, type Random } from '../../../base/random.js';
import type { GroupAction } from '../actions.js';
import type { PlannedAction } from '../plan.js';

export interface GroupWorkloadParts {
  readonly random: Random;
  /** The replicas that are there from the beginning. */
  readonly founders: readonly string[];
  readonly ids: readonly string[];
  readonly clients: readonly string[];
  readonly durationMs: number;
  /** Milliseconds that a client waits between two operations, on average. */
  readonly thinkMs: number;
  /** True if the run has membership changes and leadership transfers. */
  readonly isRestless: boolean;
}

const HOUR_MS = 3_600_000;
const CHANGES_PER_HOUR = 12;
const TREE = ['/a', '/b', '/a/x', '/a/y', '/b/x', '/q', '/q'];
const SESSION_MS = [5_000, 20_000, 60_000];

/** Draws the clients' requests to a group, and its membership changes. */
export function drawGroupWorkload(parts: GroupWorkloadParts): readonly PlannedAction[] {
  const actions: PlannedAction[] = [...drawMembers(parts)];
  const { random, clients, durationMs, thinkMs } = parts;
  const readShare = pickOf([20, 50, 80], random);
  for (const client of clients) {
    if (random.below(4) === 0)
      actions.push({ at: 0, action: { kind: 'watchTree', client, path: pickOf(['/', '/a'], random) } });
    let count = 0;
    for (let at = 1 + random.below(2 * thinkMs); at < durationMs; at += 1 + random.below(2 * thinkMs)) {
      count += 1;
      const action =
        random.below(100) < readShare ? drawRead(client, random) : drawChange(client, `${client}:${count}`, random);
      actions.push({ at, action });
    }
  }
  return actions;
}

function drawRead(client: string, random: Random): GroupAction {
  const mode = random.below(4) === 0 ? 'here' : 'current';
  const dice = random.below(10);
  if (dice < 6) return { kind: 'agreedGet', client, key: `k${random.below(4)}`, mode };
  if (dice < 7) return { kind: 'agreedKeys', client, key: 'k', mode };
  return { kind: 'treeList', client, path: pickOf(['/', ...TREE], random), mode };
}

function drawChange(client: string, value: string, random: Random): GroupAction {
  const key = `k${random.below(4)}`;
  const path = pickOf(TREE, random);
  const version = random.below(3) === 0 ? random.below(6) : null;
  const dice = random.below(40);
  if (dice < 16) return { kind: 'agreedPut', client, key, version, value };
  if (dice < 18) return { kind: 'agreedDelete', client, key };
  if (dice < 21) return { kind: 'agreedBatch', client, keys: ['k0', 'k2'], value };
  if (dice < 24) return { kind: 'treeSet', client, path, version, value };
  if (dice < 28) return { kind: 'treeRemove', client, path };
  if (dice < 30) return { kind: 'openSession', client, timeoutMs: pickOf(SESSION_MS, random) };
  if (dice < 31) return { kind: 'endSession', client };
  if (dice < 34) return { kind: 'treeCreate', client, path: '/lock', how: 'ephemeral', value };
  const how = pickOf(['lasting', 'lasting', 'numbered', 'ephemeral-numbered'] as const, random);
  return { kind: 'treeCreate', client, path: how === 'lasting' ? path : '/q/n', how, value };
}

/** Draws the initial members, and the operator's changes. At least two voters remain. */
function* drawMembers({ random, founders, ids, durationMs, isRestless }: GroupWorkloadParts): Iterable<PlannedAction> {
  const size = pickOf([3, 3, founders.length], random);
  const members = new Map<string, 'voter' | 'witness'>();
  for (const replica of founders.slice(0, size)) members.set(replica, 'voter');
  const [witness] = members.keys();
  if (members.size === 3 && witness !== undefined && random.below(4) === 0) members.set(witness, 'witness');
  for (const [replica, part] of members) yield { at: 0, action: { kind: 'member', replica, part } };
  if (!isRestless) return;
  const times = Array.from({ length: Math.ceil((CHANGES_PER_HOUR * durationMs) / HOUR_MS) }, () =>
    random.below(durationMs),
  );
  for (const at of times.sort((a, b) => a - b)) {
    const replica = pickOf(ids, random);
    if (random.below(2) === 0) {
      yield { at, action: { kind: 'lead', replica } };
      continue;
    }
    const part = members.has(replica) ? 'none' : random.below(5) === 0 ? 'witness' : 'voter';
    const voters = [...members].filter(([other, each]) => other !== replica && each === 'voter').length;
    if (part === 'none' && (voters < 2 || members.size <= 3)) continue;
    if (part === 'none') members.delete(replica);
    else members.set(replica, part);
    yield { at, action: { kind: 'member', replica, part } };
  }
}
