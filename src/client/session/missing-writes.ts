import { BaristaError } from '../../base/errors.js';

const LOST_ADVICE =
  'Waiting does not help, unless that replica returns with its data. Continue with the current data in a new session, ' +
  'without the token, and repeat the writes that are still needed.';

/** Makes ERR_DEP. If the replica reported the writes as `lost`, the error says so, and `advice` does not apply. */
export function missingWrites(message: string, { lost }: { readonly lost?: true }, advice?: string): BaristaError {
  if (lost !== true) return new BaristaError('ERR_DEP', message, advice === undefined ? {} : { advice });
  const why = 'no member has them, and the replica that accepted them was retired, replaced or reverted';
  return new BaristaError('ERR_DEP', `${message}; the writes are lost: ${why}`, {
    advice: LOST_ADVICE,
    reason: 'writes-lost',
  });
}
