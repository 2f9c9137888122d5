/** A new primary skips this many transaction IDs beyond its own next one, and beyond the one in the record. */
export const SKIPPED_XIDS = 20_000;
/** The record is updated when it is this many IDs behind. The rest of `SKIPPED_XIDS` covers a sudden burst. */
const LAG_XIDS_MAX = 2_000;
/** The record stays ahead by the IDs that the current load uses in this many milliseconds, up to the maximum. */
const AHEAD_MS = 500;
const AHEAD_XIDS_MAX = 500_000;
/** The shortest interval over which the load is measured, in milliseconds. */
const MEASURE_MS = 100;

/**
 * Keeps the transaction ID in the record close to the primary's next one. The WAL cannot stand in for it: a client
 * learns its ID before any standby does.
 */
export class XidReservation {
  #last: { readonly xid: number; readonly at: number } | null = null;
  #ahead = 0;

  /** Call it after a skip, which is not load. */
  reset(): void {
    [this.#last, this.#ahead] = [null, 0];
  }

  /** Takes the next ID of the primary. Returns the ID to store in the record; null if `recorded` is high enough. */
  next(xid: number, recorded: number, now: number): number | null {
    this.#last ??= { xid, at: now };
    const ms = now - this.#last.at;
    if (ms >= MEASURE_MS) {
      this.#ahead = Math.min(Math.round(((xid - this.#last.xid) * AHEAD_MS) / ms), AHEAD_XIDS_MAX);
      this.#last = { xid, at: now };
    }
    return xid + this.#ahead > recorded + LAG_XIDS_MAX ? xid + 2 * this.#ahead : null;
  }
}
