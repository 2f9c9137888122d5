import type { VersionVector } from '../model/version-vector.js';

/** ERR_DEP: the part of a session's needs that the replica does not meet. */
export interface MissingReply {
  readonly kind: 'missing';
  readonly missing: VersionVector;
  /** True if waiting is useless, because no member has or will get some of these writes. */
  readonly lost?: true;
}
