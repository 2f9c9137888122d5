import type * as Driver from 'mongodb';

/** The reasons for which the server has refused writes, by the key of a row or the name of an archived value. */
export type Refused = ReadonlyMap<string, string>;

/** The server has refused these rows, and aborted the transaction. */
export class RowsRefused extends Error {
  readonly reasons: Refused;

  constructor(reasons: Refused) {
    super([...reasons.values()][0]);
    this.reasons = reasons;
  }
}

/** Returns RowsRefused if a bulk write has failed for its documents, which have these names. Otherwise returns `thrown`. */
export function asRefusal(driver: typeof Driver, thrown: unknown, names: readonly string[]): unknown {
  // A validator or unique index of head office refuses a row without an error label. A write conflict has a label,
  // and is no fault of the row: set aside, a valid row would wait for `barista hub retry`.
  const isRefusal = thrown instanceof driver.MongoBulkWriteError && thrown.errorLabels.length === 0;
  const errors = isRefusal ? [thrown.writeErrors].flat() : [];
  if (errors.length === 0) return thrown;
  return new RowsRefused(
    new Map(errors.map(({ index, errmsg = '' }) => [names[index] as string, errmsg.slice(0, 500)])),
  );
}
