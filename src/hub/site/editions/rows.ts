import { lossyTextOf } from '../../../base/byte-codec.js';
import type { ClientId, Origin } from '../../../base/ids.js';
import { rewriteBase } from '../../../kv/core/forks/rewrite.js';
import { startOf } from '../../../kv/core/keys/key-history.js';
import { anchored, summaryOf, totalOf } from '../../../kv/core/keys/summary.js';
import { type Write, withOperation } from '../../../kv/core/model/write.js';
import { HYBRID_TICKS_PER_MS } from '../../../kv/core/time/clock.js';
import type { Core } from '../../../kv/driver/watch-handler.js';
import type { KvOperation } from '../../../kv/machine/kv.js';
import type { Row } from '../../engine.js';
import type { SiteHistory } from '../history.js';

/* The states of rows that earlier releases have sent. */

type State = Write<KvOperation>;

/** The values that increments and set additions produce. */
const LOOKS_COMPUTED = /^(?:-?\d+$|\[")/;

/** Release 0.3.0 made no shorter skip. */
const SKIP_MS_MIN = 15 * 60_000;

/**
 * A skip of release 0.3.0 has postponed the expiries in the states, but not those of the rows. A site that was restored
 * from its hub knows of no skip, so its values would live longer by as much.
 */
export function withoutSkip(state: State, row: Row, { exchange, rules }: Core): State {
  const { expires } = startOf(state, rules);
  if (row.expires === null || expires === null) return state;
  const by = expires - exchange.dateAt(row.expires);
  if (by < SKIP_MS_MIN * HYBRID_TICKS_PER_MS || exchange.hasSkipped) return state;
  return rewriteBase(state, (write) => withOperation(write, rules.machine.postponed(write.operation, by, -by)), rules);
}

/** A row from release 0.2.0 is taken for a put, or for a total of the kind that its replicas compacted. */
export function guessed(
  row: Row,
  { exchange, rules }: Core,
  { stateless }: SiteHistory,
  isComputed: boolean,
): State | undefined {
  const [, time, origin] = /^([1-9]\d{0,15})@(.+#[1-9]\d{0,15})$/s.exec(row.stamp) ?? [];
  if (row.value === null || time === undefined) return undefined;
  const expires = row.expires === null ? null : exchange.dateAt(row.expires);
  const operation = rules.machine.total(new Uint8Array(row.value), expires);
  const name = { client: 'restored' as ClientId, clientTime: Number(time) };
  const total = { origin: origin as Origin, acceptTime: Number(time), ...name, key: row.key, operation };
  if (!isComputed && !LOOKS_COMPUTED.test(lossyTextOf(row.value.subarray(0, 32)))) return anchored(total, rules);
  return totalOf(total, operation, summaryOf(total, rules, stateless), undefined);
}
