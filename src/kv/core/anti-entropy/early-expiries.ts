import { CLOCK_ERROR_MS } from '../../../base/limits.js';
import { positionOf } from '../keys/key-history.js';
import { nameOf } from '../keys/outcomes.js';
import type { WriteLog } from '../log/write-log.js';
import { dateOf, type Write, withOperation } from '../model/write.js';
import { HYBRID_TICKS_PER_MS } from '../time/clock.js';

/**
 * Lists what a fast clock has ended. An isolated replica cannot tell a wrong date from a long shutdown. It finds a value
 * expired, and starts it again, or drops a device's operation on it. Its peer knows that the value has not expired `today`.
 */
export function listEarlyExpiries<Op, Value>(
  log: WriteLog<Op, Value>,
  received: readonly Write<Op>[],
  today: number,
): void {
  const { machine, order } = log.rules;
  for (const write of received) {
    const { key, operation } = write;
    if (dateOf(write) <= today + CLOCK_ERROR_MS * HYBRID_TICKS_PER_MS) continue;
    if (machine.isBlind(operation) || log.get(write) === undefined) continue;

    const position = positionOf(log.storage.view(key), write, order);
    const before = log.histories.readBefore(key, position);
    if (before?.kind !== 'value' || before.expires === null) continue;
    if (before.expires <= today || before.expires > dateOf(write)) continue;

    const after = log.histories.readBefore(key, position + 1);
    if (after?.kind === 'value' && after.expires !== before.expires)
      log.ledger.lost(withOperation(before.last, machine.total(before.value, before.expires)), write, 'overwritten');
    else if (machine.outdatedOf(operation)?.isVoid === true)
      log.ledger.add({
        key,
        lost: nameOf(write),
        operation,
        rule: 'inapplicable',
        winner: null,
        concurrent: 'unknown',
      });
  }
}
