// Bookings with a final decision, after Bayou's primary commit (docs/guide/final-decisions.md).
//
//   request/ID  { seats, guest }              tentative; any replica or device writes it
//   booking/ID  { seats, guest, isAccepted }  the decision; only the primary writes it
//   seat/SEAT   the ID of the accepted booking; only the primary writes it
//   primary     the origin of the replica that decides
//
// `store` is a session or a device. A page imports `json` from 'barista/device' instead.
import { json } from 'barista';

/** A decision is one batch, which has at most 128 keys. */
const SEATS_MAX = 100;
const RETRY_MS = 1_000;

/** Asks for seats, all or none, also while offline. `id` must be unique, such as a UUID. */
export function request(store, id, booking) {
  return store.collection('request/', json()).put(id, booking);
}

/** Returns `accepted` or `refused`, which are final, or `tentative`; undefined if the booking is not known here. */
export async function stateOf(store, id) {
  // The decision deletes the request. So this order of the reads cannot miss both.
  const asked = await store.collection('request/', json()).get(id);
  const decision = await store.collection('booking/', json()).get(id);
  if (decision !== undefined) return decision.isAccepted ? 'accepted' : 'refused';
  return asked === undefined ? undefined : 'tentative';
}

/**
 * Makes an embedded replica the primary. The previous one must have stopped for good. It rejects with ERR_TIMEOUT while
 * any member is away, because that member may have decisions that this replica lacks.
 */
export async function becomePrimary(replica, options) {
  const session = replica.session();
  await (await session.put('primary', 'none')).stable(options);
  await session.put('primary', replica.origin);
}

/** The last round of decisions at each replica. */
const rounds = new WeakMap();

/** Decides requests as they arrive, while the replica is the primary. Returns a function that stops it. */
export function decideRequests(replica, onError = console.error) {
  const session = replica.session();
  let retry;
  // Rounds run one after the other. Two at a time could both find a seat free.
  const decideSoon = () => {
    const round = Promise.resolve(rounds.get(replica)).then(() => decideAll(replica, session));
    rounds.set(replica, round.catch(failed));
  };
  const failed = (error) => {
    clearTimeout(retry);
    if (error.code === 'ERR_CLOSED') return;
    retry = setTimeout(decideSoon, RETRY_MS);
    onError(error);
  };
  const stops = [
    session.collection('request/').live({}, decideSoon, { onError: failed }),
    session.collection('').live('primary', decideSoon, { onError: failed }),
    () => clearTimeout(retry),
  ];
  return () => {
    for (const stop of stops) stop();
  };
}

async function decideAll(replica, session) {
  const requests = session.collection('request/');
  const decisions = session.collection('booking/', json());
  const owners = session.collection('seat/');
  for (const { key: id, value } of await requests.query()) {
    // A restored or emptied replica has another origin. It may lack decisions, and must not continue.
    if ((await session.collection('').get('primary')) !== replica.origin) return;
    const parts = [requests.part.delete(id)];
    // A request can arrive again after its decision.
    if ((await decisions.get(id)) === undefined) {
      const booking = bookingOf(value);
      const isAccepted = booking !== null && (await owners.getMany(booking.seats)).size === 0;
      parts.push(decisions.part.put(id, { ...booking, isAccepted }));
      if (isAccepted) parts.push(...booking.seats.map((seat) => owners.part.put(seat, id)));
    }
    await session.batch(parts);
  }
}

/** Returns null for a malformed request. It is refused, so that it cannot block the others. */
function bookingOf(text) {
  try {
    const { seats, guest } = JSON.parse(text);
    const areValid =
      seats.length <= SEATS_MAX && seats.every((seat) => typeof seat === 'string' && /^[\w-]{1,32}$/.test(seat));
    return areValid && typeof guest === 'string' && guest.length <= 200 ? { seats: [...new Set(seats)], guest } : null;
  } catch {
    return null;
  }
}
