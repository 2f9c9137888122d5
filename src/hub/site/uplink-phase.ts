import type { HubView } from './hub-view.js';
import type { Recovery } from './recovery.js';
import type { Sender } from './sender.js';

/**
 * The states of an uplink. `view` is what the hub had at its last answer.
 *
 *     connecting ──1──▶ standing-by ──2──▶ sending
 *                         │     ▲  ◀──3──     │
 *                         4     5             4
 *                         ▼     │             │
 *                        recovering ◀─────────┘          any state ──6──▶ closed
 *
 * 1. The hub answers for the first time.
 * 2. No other replica sent the last page, or the local replica's writes have not reached the hub in time.
 * 3. Another replica has taken over, or the sender cannot continue from the hub's position.
 * 4. The replica lacks writes of the hub, and no peer will deliver them in time.
 * 5. The replica has these writes, or a page of the recovery was not taken.
 * 6. The replica stops.
 *
 * A failed call changes no state: a sender and a recovery outlive connections. Feeds are applied while standing by or
 * sending, and `FeedFollower` has their states.
 */
export type UplinkPhase =
  | { readonly kind: 'connecting'; readonly view: null }
  | { readonly kind: 'standing-by'; readonly view: HubView }
  | { readonly kind: 'sending'; readonly view: HubView; readonly sender: Sender }
  | { readonly kind: 'recovering'; readonly view: HubView; readonly recovery: Recovery }
  | { readonly kind: 'closed'; readonly view: HubView | null };
