// Tickets that are never sold twice, also while the tills are offline (docs/guide/quotas.md).
//
//   quota/EVENT/ACCOUNT  a counter of the tickets that one till may sell
//   sale/EVENT/ID        { count, account }
//   event/EVENT          the number of tickets that were issued
//   wish/EVENT/ACCOUNT   the number of tickets that a till asks for
//   issuer               written before an issue; once it is stable, every till has been heard
//
// Any till may raise a quota, but only its owner lowers it. So the owner's view of its quota is never too high.
import { BaristaError, json } from 'barista';

const WISH_MS = 3_600_000;

/** The last call at each replica. */
const turns = new WeakMap();

/** Opens the till of an embedded replica. */
export function openTill(replica) {
  const session = replica.session();
  const events = session.counters('event/');
  const quotasOf = (event) => session.counters(`quota/${encodeURIComponent(event)}/`);
  const wishesOf = (event) => session.counters(`wish/${encodeURIComponent(event)}/`);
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

  /** Lowers the own quota in one batch with `parts`. False if the quota is too small. */
  const spend = async (event, account, count, ...parts) => {
    checkCount(count);
    const quotas = quotasOf(event);
    if ((await quotas.get(account)) < count) return false;
    await session.batch([quotas.part.increment(account, -count), ...parts]);
    return true;
  };

  return {
    /** The tickets that this till can sell now. */
    left: (event) => quotasOf(event).get(replica.origin),

    /**
     * Creates the tickets of an event in this till's quota. False if the event exists. Only one till may issue each event.
     * It waits until it has heard from all tills that it knows, in case it has issued the event before it lost its disk.
     * While one is away, it rejects with ERR_TIMEOUT and issues nothing.
     */
    issue: async (event, count, options) => {
      checkCount(count);
      const marker = await session.put('issuer', replica.origin);
      await marker.stable(options).catch((cause) => {
        // The advice of this error is about the marker, which has been written.
        const advice = 'Call issue again when all tills are reachable or retired.';
        throw new BaristaError(cause.code, `no ticket was issued: ${cause.message}`, { cause, advice });
      });
      return inTurn(async (account) => {
        if ((await events.get(event)) > 0) return false;
        await session.batch([events.part.increment(event, count), quotasOf(event).part.increment(account, count)]);
        return true;
      });
    },

    /** Sells tickets. False if this till has too few. `saleId` is unique, and a repeated call with it sells nothing more. */
    sell: (event, saleId, count = 1) =>
      inTurn(async (account) => {
        const sales = salesOf(event);
        const earlier = await sales.get(saleId);
        if (earlier === undefined) return spend(event, account, count, sales.part.put(saleId, { count, account }));
        if (earlier.account !== account || earlier.count !== count) throw new Error(`${saleId} is another sale`);
        return true;
      }),

    /** Asks the other tills for tickets. The wish names the current account, and expires in case the till is lost. */
    ask: async (event, count) => {
      checkCount(count);
      await wishesOf(event).put(replica.origin, count, { ttlMs: WISH_MS });
    },

    /** Grants the wishes that have arrived, as far as this till has more than `keep`. Returns the number of tickets given. */
    share: (event, keep = 0) =>
      inTurn(async (account) => {
        const [quotas, wishes] = [quotasOf(event), wishesOf(event)];
        let given = 0;
        for (const { key: theirs, value: wish } of await arrived(wishes)) {
          const count = Math.min(wish, (await quotas.get(account)) - keep);
          if (theirs === account || count < 1) continue;
          const gift = [quotas.part.increment(theirs, count), wishes.part.delete(theirs)];
          if (await spend(event, account, count, ...gift)) given += count;
        }
        return given;
      }),
  };
}

/** A till that is receiving a snapshot cannot scan. It grants the wishes with its next call. */
async function arrived(wishes) {
  try {
    return await wishes.scan().toArray();
  } catch (error) {
    if (error.code === 'ERR_BEHIND') return [];
    throw error;
  }
}

/** A negative count would lower another till's quota. */
function checkCount(count) {
  if (!Number.isSafeInteger(count) || count < 1) throw new RangeError(`${count} is not a number of tickets`);
}
