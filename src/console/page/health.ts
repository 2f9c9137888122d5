import { plural } from '../../base/printable.js';
import type { ClusterView, LinkState, ReplicaView } from '../calls.js';
import type { Tone } from './controls.jsx';
import { duration } from './format.js';

/** A clock that is off by less is not reported. */
const DRIFT_MS_MIN = 1_000;

const STATES = {
  slow: ['warn', 'slow'],
  down: ['bad', 'unreachable'],
  denied: ['bad', 'access denied'],
  stopped: ['off', 'stopped'],
  connecting: ['off', 'connecting'],
} as const;

export const LINK_TONES: Readonly<Record<LinkState, Tone>> = {
  up: 'good',
  syncing: 'warn',
  throttled: 'warn',
  paused: 'warn',
  deferred: 'warn',
  failing: 'bad',
  cut: 'bad',
  unknown: 'off',
};

/** Returns the most important fact about a replica. */
export function healthOf(replica: ReplicaView): readonly [Tone, string] {
  const { state, facts, trouble } = replica;
  if (state !== 'up') return STATES[state];
  if (trouble !== null) return ['warn', trouble];
  if (facts !== null && facts.lagMs > 0) return ['warn', `${duration(facts.lagMs)} behind`];
  const drift = driftOf(replica);
  if (drift !== null) return ['warn', `clock ${drift}`];
  return facts !== null && facts.notices.length > 0 ? ['warn', 'has notices'] : ['good', 'in sync'];
}

export function driftOf({ facts }: ReplicaView): string | null {
  const ahead = facts?.clockAheadMs ?? 0;
  if (ahead === 'unset') return 'not set';
  return Math.abs(ahead) < DRIFT_MS_MIN ? null : `${duration(Math.abs(ahead))} ${ahead > 0 ? 'fast' : 'slow'}`;
}

export function rolesOf({ isLeader, isPrimary, isAwaited }: ReplicaView): readonly string[] {
  return [...(isLeader ? ['leader'] : []), ...(isPrimary ? ['primary'] : []), ...(isAwaited ? ['waited for'] : [])];
}

/** True if a replica responds, but has something to report besides lag. */
export function needsAttention(replica: ReplicaView): boolean {
  return replica.trouble !== null || driftOf(replica) !== null || (replica.facts?.notices.length ?? 0) > 0;
}

export function replicationOf({ replicas, lacking, omitted }: ClusterView): readonly [Tone, string] {
  if (!replicas.some(({ state }) => state === 'up')) return ['off', 'unknown'];
  if (lacking.length > 0) return ['warn', `${plural(lacking.length, 'replica')} may lack writes`];
  const lag = lagOf(replicas);
  if (lag > 0) return ['warn', `${duration(lag)} behind`];
  return omitted > 0 ? ['off', 'unknown'] : ['good', 'in sync'];
}

export function lagOf(replicas: readonly ReplicaView[]): number {
  return Math.max(0, ...replicas.map(({ state, facts }) => (state === 'up' ? (facts?.lagMs ?? 0) : 0)));
}
