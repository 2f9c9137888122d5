import type { Origin } from '../../../base/ids.js';
import type { VersionVector } from '../model/version-vector.js';

/** The claims to the writes of `origin` in `(after, upTo]` may lack some, which writes in `awaited` replaced. */
export interface Gap {
  readonly origin: Origin;
  readonly after: number;
  readonly upTo: number;
  readonly awaited: VersionVector;
}
