// Bookings with a final decision, after Bayou's primary commit (docs/guide/final-decisions.md).
//
//   request/ID  { seats, guest }              tentative; any replica or device writes it
//   booking/ID  { seats, guest, isAccepted }  the decision; only the primary writes it
//   seat/SEAT   the ID of the accepted booking; only the primary writes it
//   primary     the origin of the replica that decides
//   candidate   written before a takeover; once it is stable, every member has been heard
//
// `store` is a session or a device. A page imports the codecs from 'barista/device' instead.
import { binary, json } from 'barista';

/** A decision is one batch, which has at most 128 keys. */
const SEATS_MAX = 100;
const RETRY_MS = 1_000;

/** Asks for seats, all or none, also while offline. `id` must be unique. Requests that wait together are decided in its order. */
export function request(store, id, booking) {
  return store.collection('request/', json()).put(id, booking);
}

/** Returns `accepted` or `refused`, which are final, or `tentative`; undefined if the booking is not known here. */
export async function stateOf(store, id) {
  // The decision deletes the request. So this order of the reads cannot miss both.
  const asked = await store.collection('request/', binary).get(id);
  const decision = await store.collection('booking/', json()).get(id);
  if (decision !== undefined) return decision.isAccepted ? 'accepted' : 'refused';
  return asked === undefined ? undefined : 'tentative';
}

/**
 * Makes an embedded replica the first primary of a new cluster. Call it once, and never at each start: a replica that has
 * lost its disk looks like a new cluster.
 */
export async function foundPrimary(replica) {
  const keys = replica.session().collection('');
  if ((await keys.get('primary')) !== undefined) throw new Error('the cluster has a primary; use takeOver');
  await keys.put('primary', replica.origin);
}

/**
 * Makes an embedded replica the primary in place of one that has stopped for good. While any member is away, it rejects
 * with ERR_TIMEOUT and changes nothing, because that member may have decisions that this replica lacks.
 */
export async function takeOver(replica, options) {
  const keys = replica.session().collection('');
  const primary = await keys.get('primary');
  if (primary === undefined) throw new Error('the replica has not synced with the cluster, so it knows no member');
  if (primary === replica.origin) return;
  await (await keys.put('candidate', replica.origin)).stable(options);
  await keys.put('primary', replica.origin);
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
    session.collection('request/', binary).live({}, decideSoon, { onError: failed }),
    session.collection('').live('primary', decideSoon, { onError: failed }),
    () => clearTimeout(retry),
  ];
  return () => {
    for (const stop of stops) stop();
  };
}

async function decideAll(replica, session) {
  const requests = session.collection('request/', binary);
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
function bookingOf(bytes) {
  try {
    const { seats, guest } = json().decode(bytes);
    const areValid =
      seats.length <= SEATS_MAX && seats.every((seat) => typeof seat === 'string' && /^[\w-]{1,32}$/.test(seat));
    return areValid && typeof guest === 'string' && guest.length <= 200 ? { seats: [...new Set(seats)], guest } : null;
  } catch {
    return null;
  }
}
