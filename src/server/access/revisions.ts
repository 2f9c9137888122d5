import { revisionNameOf } from '../../base/history-keys.js';
import type { Origin } from '../../base/ids.js';
import { HISTORY_KEYS } from '../../base/reserved-keys.js';
import { HYBRID_TICKS_PER_MS } from '../../kv/core/time/clock.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { covers } from './prefixes.js';

/* A restricted replica records the revisions of its own writes. It may not change a setting, or any other revision. */

/** A revision is stamped in the step that stamps its write. This is far longer than any step. */
const STEP_TICKS = 60_000 * HYBRID_TICKS_PER_MS;

/** True if a replica that is restricted to these prefixes may write the key. A revision counts as its subject. */
export function mayWrite(key: string, prefixes: readonly string[], isTrustedFor: (origin: Origin) => boolean): boolean {
  if (!key.startsWith(HISTORY_KEYS)) return covers(prefixes, key);
  const name = revisionNameOf(key);
  return name !== null && covers(prefixes, name.subject) && isTrustedFor(name.origin);
}

/** True for a write on a revision other than the expiring put that creates it. */
export function isForgedRevision(key: string, operation: KvOperation, acceptTime: number): boolean {
  const name = revisionNameOf(key);
  if (name === null) return false;
  const isInStep = acceptTime > name.acceptTime && acceptTime <= name.acceptTime + STEP_TICKS;
  return !isInStep || operation.kind !== 'put' || operation.expires === undefined;
}
