import { BaristaError } from '../../base/errors.js';
import { joinBases, settledBase } from '../../kv/core/bases/bases.js';
import { exactReplay } from '../../kv/core/bases/exact-replay.js';
import { missingProcedureMessage } from '../../kv/core/keys/key-history.js';
import { trailBytesOf } from '../../kv/core/keys/trail.js';
import { CORE_LIMITS } from '../../kv/core/model/limits.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import { COUNTER_TRAIL_BYTES_MAX, TRAIL_BYTES_MAX } from '../limits.js';
import type { State } from './state-codec.js';

/** The trail of a local state. It is longer than a row's, so that a merge can place more of the row's operations. */
const LOCAL_TRAIL_BYTES_MAX = 4 * TRAIL_BYTES_MAX;
/** The states of histories with this many writes are remembered, for this many keys. */
const LONG_WRITES_MIN = 256;
const LONG_KEYS_MAX = 256;

interface Remembered {
  readonly state: State | null;
  readonly count: number;
  readonly checksum: number;
}

/** Computes the states of a replica's keys. A busy counter costs only its new increments. */
export class KeyStates {
  readonly #core: Core;
  readonly #long = new Map<string, Remembered>();

  constructor(core: Core) {
    this.#core = core;
  }

  /** The state that the claimed writes produce; null if they leave no trace. An error if a procedure is missing. */
  of(key: string): State | BaristaError | null {
    const { exchange, rules } = this.#core;
    const { isBlind, lacks, reads } = rules.machine;
    const claimed = exchange.claimedOn(key);
    const open = claimed.slice(claimed.findLastIndex((it) => isBlind(it.operation) && it.valueDropped !== true) + 1);
    for (const { operation } of open) {
      const name = lacks(operation);
      if (name !== null)
        return new BaristaError('ERR_PROCEDURE', missingProcedureMessage(key, { kind: 'unknown', lacks: name }));
    }
    if (claimed.length < LONG_WRITES_MIN || open.some(({ operation }) => reads(operation).length > 0))
      return exchange.fold(key, claimed, LOCAL_TRAIL_BYTES_MAX);
    const start = (exchange.baseOf(key)?.acceptTime ?? 0) % 2 ** 31;
    const checksumOf = (count: number): number =>
      claimed.slice(0, count).reduce((sum, { acceptTime }) => (sum + (acceptTime % 2 ** 31)) % 2 ** 31, start);
    const known = this.#long.get(key);
    const isValid = known !== undefined && known.count <= claimed.length && known.checksum === checksumOf(known.count);
    const state = exchange.fold(key, claimed, LOCAL_TRAIL_BYTES_MAX, isValid ? known : undefined);
    this.#long.delete(key);
    this.#long.set(key, { state, count: claimed.length, checksum: checksumOf(claimed.length) });
    if (this.#long.size > LONG_KEYS_MAX) this.#long.delete(this.#long.keys().next().value as string);
    return state;
  }

  /** Merges two states of a key, as a snapshot transfer does. */
  join(own: State, other: State): State {
    const { rules } = this.#core;
    const { base } = joinBases(own, other, rules);
    return exactReplay({ own, logged: [], other }, base, rules) ?? base;
  }

  /** Shortens the trail of a state to the size that a row keeps. */
  shortened(state: State): State {
    const trailBytesMax = state.summary?.kind === 'sum' ? COUNTER_TRAIL_BYTES_MAX : TRAIL_BYTES_MAX;
    if (trailBytesOf(state) <= trailBytesMax || state.valueDropped === true) return state;
    return settledBase(state, 0, { ...this.#core.rules, limits: { ...CORE_LIMITS, trailBytesMax } }) ?? state;
  }
}
