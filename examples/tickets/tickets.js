// Tickets that are never sold twice, also while the tills are offline (docs/guide/quotas.md).
//
//   quota/EVENT/ACCOUNT  a counter of the tickets that one till may sell
//   sale/EVENT/ID        { count, account }
//   event/EVENT          the number of tickets that were issued
//   till/ID              the current account of a till
//
// Any till may raise a quota, but only its owner lowers it. So the owner's view of its quota is never too high.
import { json } from 'barista';

/** The last call at each replica. */
const turns = new WeakMap();

/** Opens the till of an embedded replica. */
export async function openTill(replica) {
  const session = replica.session();
  const tills = session.collection('till/');
  const events = session.counters('event/');
  const quotasOf = (event) => session.counters(`quota/${encodeURIComponent(event)}/`);
  const salesOf = (event) => session.collection(`sale/${encodeURIComponent(event)}/`, json());

  /**
   * Runs the calls of this replica one after the other. Two at a time could both spend the last ticket.
   *
   * The account is the replica's origin. A restored or emptied replica has a new one, and so cannot spend a quota whose
   * sales it has forgotten.
   */
  const inTurn = (call) => {
    const result = Promise.resolve(turns.get(replica)).then(() => call(replica.origin));
    turns.set(
      replica,
      result.catch(() => undefined),
    );
    return result;
  };

  /** Lowers the own quota in one batch with `part`. False if the quota is too small. */
  const spend = async (event, account, count, part) => {
    checkCount(count);
    const quotas = quotasOf(event);
    if ((await quotas.get(account)) < count) return false;
    await session.batch([quotas.part.increment(account, -count), part]);
    return true;
  };

  const id = replica.origin.slice(0, replica.origin.lastIndexOf('#'));
  if ((await tills.get(id)) !== replica.origin) await tills.put(id, replica.origin);

  return {
    /** The tickets that this till can sell now. */
    left: (event) => quotasOf(event).get(replica.origin),

    /** Creates the tickets of an event in this till's quota. Only one till may issue each event. False if it exists. */
    issue: (event, count) =>
      inTurn(async (account) => {
        checkCount(count);
        if ((await events.get(event)) > 0) return false;
        await session.batch([events.part.increment(event, count), quotasOf(event).part.increment(account, count)]);
        return true;
      }),

    /** Sells tickets. False if this till has too few. `saleId` is unique, and a repeated call with it sells nothing more. */
    sell: (event, saleId, count = 1) =>
      inTurn(async (account) => {
        const sales = salesOf(event);
        if ((await sales.get(saleId)) !== undefined) return true;
        return spend(event, account, count, sales.part.put(saleId, { count, account }));
      }),

    /** Moves tickets to another till, which need not be reachable. False if this till has too few, or does not know it. */
    give: (event, tillId, count) =>
      inTurn(async (account) => {
        const theirs = await tills.get(tillId);
        if (theirs === undefined || theirs === account) return false;
        return spend(event, account, count, quotasOf(event).part.increment(theirs, count));
      }),
  };
}

/** A negative count would lower another till's quota. */
function checkCount(count) {
  if (!Number.isSafeInteger(count) || count < 1) throw new RangeError(`${count} is not a number of tickets`);
}
