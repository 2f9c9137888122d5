import { REVISION_KEYS } from '../../base/history-keys.js';
import { startOf } from '../../kv/core/keys/key-history.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import { EXPIRED_KEPT_MS } from '../limits.js';
import type { HubView } from './hub-view.js';
import type { LocalStore } from './local-store.js';
import type { State } from './state-codec.js';

/**
 * True if an expired value must stay, because the hub may lack it. Its stamp says nothing about its age. `view` is null
 * until the hub has answered.
 */
export function keepsExpired(base: State, store: LocalStore, view: HubView | null): boolean {
  if (base.key.startsWith(REVISION_KEYS)) return false;
  const { core } = store;
  const { claimed } = core.reader;
  const expiresAt = core.exchange.utcOf(startOf(base, core.rules).expires ?? 0);
  if (expiresAt === null || expiresAt <= claimed.droppable(store.now()) - EXPIRED_KEPT_MS) return false;
  const seen = view?.seen;
  // A write that is not claimed has come from the hub.
  return seen === undefined || stampsOf(base).some((stamp) => claimed.seen.includes(stamp) && !seen.includes(stamp));
}
