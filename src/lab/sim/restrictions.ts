import { type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { ReplicaRestrictions, Trust } from '../../kv/core/restricted/trust.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Plan } from './plan.js';

/** The replicas that a plan restricts. They are restricted for the whole run, and every replica knows that from its start. */
export function restrictedIn({ actions }: Plan): ReadonlySet<string> {
  return new Set(actions.flatMap(({ action }) => (action.kind === 'restrict' ? action.replica : [])));
}

/** The trust policy of one replica. A restricted replica may write every key, and pass on only its own writes. */
export function trustOf(self: string, restricted: ReadonlySet<string>): Trust<KvOperation> | undefined {
  if (restricted.size === 0) return undefined;
  const restrictionsOf = (id: string): ReplicaRestrictions | null =>
    restricted.has(id)
      ? { isRevoked: false, mayWrite: () => true, isTrustedFor: (origin) => replicaIdOf(origin) === id }
      : null;
  return {
    restrictionsOf,
    isRestricted: (id: ReplicaId) => restricted.has(id),
    own: () => restrictionsOf(self),
    refusalOf: () => null,
    isValid: () => true,
    changing: () => undefined,
  };
}
