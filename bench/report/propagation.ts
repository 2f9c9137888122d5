import type { ClientId } from '../../src/base/ids.js';
import type { AcceptStamp } from '../../src/kv/core/model/write.js';
import { Session } from '../../src/kv/core/sessions/session.js';
import type { Driver } from '../../src/kv/driver/driver.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { Fleet, type FleetSpec, Spread } from './fleet.js';

/** The propagation of writes in an idle cluster. Each write is made once the previous one has reached every replica. */
export interface Propagation {
  /** Milliseconds until every replica held a write, and until half of them did: the median over the writes. */
  readonly allMs: number;
  readonly halfMs: number;
  /**
   * The messages and bytes for a write until it was everywhere, and for the time of a few messages after that: the
   * median over the writes.
   */
  readonly messages: number;
  readonly bytes: number;
  /** The number of writes that timed out. The other figures exclude them. */
  readonly late: number;
}

const VALUE_BYTES = 100;
/** Milliseconds between checks whether a write is everywhere. */
const STEP_MS = 10;
/**
 * The time, as a number of messages, for the traffic after a write is everywhere: redundant notices and empty pulls.
 */
const AFTERMATH_MESSAGES = 6;

/** Measures the propagation of writes. `timeoutMs` is the timeout for each. */
export function propagation(spec: FleetSpec, writes: number, timeoutMs: number): Propagation {
  const fleet = new Fleet(spec);
  const session = new Session<KvOperation>('writer' as ClientId);
  const all: number[] = [];
  const half: number[] = [];
  const messages: number[] = [];
  const bytes: number[] = [];
  for (let i = 0; i < writes; i++) {
    // The distance that a write must travel depends on where it begins. So the writes begin evenly spread, which leaves
    // little to chance.
    const at = Math.floor(((i + 0.5) * spec.replicas) / writes);
    const { messages: messagesBefore, bytes: bytesBefore } = fleet.traffic;
    const beganAt = fleet.now;
    const stamp = put(fleet.drivers[at] as Driver, session, `key-${i}`);
    const spread = new Spread(spec.replicas, stamp);
    spread.claimed(at, stamp.origin, stamp.acceptTime, beganAt);
    fleet.onClaim = (replica, origin, upTo) => spread.claimed(replica, origin, upTo, fleet.now);
    const deadline = beganAt + timeoutMs;
    while (!spread.isDone && fleet.now < deadline) fleet.runUntil(Math.min(deadline, fleet.now + STEP_MS));
    if (!spread.isDone) continue;
    fleet.runUntil(fleet.now + AFTERMATH_MESSAGES * spec.quality.maxMs);
    messages.push(fleet.traffic.messages - messagesBefore);
    bytes.push(fleet.traffic.bytes - bytesBefore);
    all.push((spread.times.at(-1) as number) - beganAt);
    half.push((spread.times[spread.times.length >> 1] as number) - beganAt);
  }
  return {
    allMs: median(all),
    halfMs: median(half),
    messages: median(messages),
    bytes: median(bytes),
    late: writes - all.length,
  };
}

function put(driver: Driver, session: Session<KvOperation>, key: string): AcceptStamp {
  const stamps: AcceptStamp[] = [];
  driver.write(session.write(key, { kind: 'put', value: new Uint8Array(VALUE_BYTES) }), (outcome) => {
    if (outcome.ok && outcome.value.kind === 'accepted') stamps.push(outcome.value.stamp);
  });
  const [stamp] = stamps;
  // With storage in memory a write is acknowledged synchronously.
  if (stamp === undefined) throw new Error('a write was refused');
  session.recordWrite(key, stamp, true);
  return stamp;
}

/** Returns the median; NaN if there are no values. */
export function median(values: readonly number[]): number {
  return quantile(values, 0.5);
}

/** Returns the value below which this part of the values lies; NaN if there are none. */
export function quantile(values: readonly number[], part: number): number {
  if (values.length === 0) return Number.NaN;
  return [...values].sort((a, b) => a - b)[Math.min(values.length - 1, Math.floor(part * values.length))] as number;
}
