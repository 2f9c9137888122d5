import { types } from 'node:util';
import { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Merge } from '../../kv/machine/merge.js';
import { isProcedureName, type Procedures } from '../../kv/machine/procedures.js';
import { bytesBy, utf8 } from './arguments.js';
import type { ValueCodec } from './value-codec.js';

/** The most steps that one run of a procedure may spend. */
const STEPS_MAX = 1_000_000;

/** The input of a merge procedure. */
export interface Conflict<V> {
  /** The value that the write carries. */
  readonly value: V;
  /** The value that the writer expected: `undefined` for an absent key, or if it expected nothing in particular. */
  readonly expected: V | undefined;
  /** The value of the key at the write's place in the order of all writes: `undefined` if the key is absent. */
  readonly current: V | undefined;
  /**
   * The values, at the same place, of the other keys that the write reads, in the order of its `reads`: `undefined` for
   * absent ones.
   */
  readonly reads: readonly (V | undefined)[];
  /**
   * Counts steps in loops (default: 1). After a million steps the procedure ends without effect, at the same step on
   * every replica.
   */
  spend(steps?: number): void;
}

/**
 * Makes a new value for a key if a write finds something else than it expects: the merge procedure of Bayou (Terry et
 * al., SOSP 1995, section 4.3). It changes one key, and may read others.
 *
 * Every replica runs it at the write's place in the order of all writes, and again whenever an earlier write arrives.
 * So the result must depend on the conflict alone: no clock, no random numbers, no state. `barista sim --procedures`
 * tests that.
 */
export interface MergeProcedure<V = string> {
  /** 1 to 64 lower-case letters, digits and hyphens. */
  readonly name: string;
  /** A number from 1. Change it with the behaviour of the procedure, since replicas run old writes again. */
  readonly version: number;
  /** Converts the values of the store. Default: utf8. If it cannot read a value the write has no effect. */
  readonly codec?: ValueCodec<V>;
  /**
   * Returns the new value, or `undefined` to leave the key as it is. The key also stays as it is if the procedure
   * throws, if the codec refuses the value, or if the value is longer than 1 MiB.
   */
  merge(conflict: Conflict<V>): V | undefined;
  /** Values that clients write in `barista sim --procedures`. */
  readonly samples?: readonly V[];
  /** The number of other keys that the merges of `barista sim --procedures` read. Default: none. */
  readonly reads?: number;
}

/** A procedure for values of any type. */
// biome-ignore lint/suspicious/noExplicitAny: what is under V is the codec's own affair
export type AnyProcedure = MergeProcedure<any>;

/** The merge procedures that a replica knows. */
export interface ProcedureRegistry {
  /**
   * Registers a procedure. Writes and reads that waited for it continue. Throws ERR_OPTION if it is not a valid
   * procedure, or if its name and version are taken.
   */
  register<V = string>(procedure: MergeProcedure<V>): void;
  /** Lists all procedures as `name@version`, ascending, including the built-in ones. */
  names(): readonly string[];
}

/** Registers a program's procedures with the replica. */
export class ProgramProcedures implements ProcedureRegistry {
  readonly #procedures: Procedures;
  readonly #log: Log;

  constructor(procedures: Procedures, log: Log) {
    this.#procedures = procedures;
    this.#log = log;
  }

  register<V = string>(procedure: MergeProcedure<V>): void {
    const name = nameOfProcedure(procedure);
    let hasThrown = false;
    const onThrow = (thrown: unknown): void => {
      const error = placeOf(thrown);
      if (!hasThrown) this.#log.warn({ procedure: name, error }, `merge procedure ${name} threw: ${error}`);
      hasThrown = true;
    };
    if (!this.#procedures.add(name, mergeOf(procedure, onThrow))) {
      throw new BaristaError(
        'ERR_OPTION',
        `there is a merge procedure ${name} already: another one takes another version`,
      );
    }
  }

  names(): readonly string[] {
    return this.#procedures.names();
  }
}

/** Returns `name@version`. Throws ERR_OPTION if it is not a valid procedure. */
export function nameOfProcedure<V>(procedure: MergeProcedure<V>): string {
  const { name, version, merge } = procedure ?? {};
  const full = `${name}@${version}`;
  if (types.isAsyncFunction(merge)) {
    throw new BaristaError('ERR_OPTION', `merge procedure ${full} is async: it must return the value, not a promise`);
  }
  if (typeof name === 'string' && Number.isInteger(version) && isProcedureName(full) && typeof merge === 'function') {
    return full;
  }
  throw new BaristaError(
    'ERR_OPTION',
    `${full} is no merge procedure: it has a name of 1 to 64 lower-case letters, digits and hyphens, a version from 1, and a function merge`,
  );
}

/** Converts a procedure to one over bytes that never throws. `onThrow` receives the errors. */
export function mergeOf<V>(procedure: MergeProcedure<V>, onThrow: (thrown: unknown) => void): Merge {
  // With no codec, V is string: that is its default.
  const codec = procedure.codec ?? (utf8 as unknown as ValueCodec<V>);
  return ({ value, expected, current, reads = [] }) => {
    let left = STEPS_MAX;
    const spend = (steps = 1): void => {
      left -= Math.max(0, steps);
      if (left < 0) throw new RangeError(`it spent more than ${STEPS_MAX} steps`);
    };
    const decoded = (bytes: Uint8Array | undefined): V | undefined =>
      bytes === undefined ? undefined : codec.decode(bytes);
    try {
      const merged = procedure.merge({
        value: codec.decode(value),
        expected: decoded(expected),
        current: decoded(current),
        reads: reads.map(decoded),
        spend,
      });
      return merged === undefined ? undefined : bytesBy(codec, merged);
    } catch (thrown) {
      onThrow(thrown);
      return undefined;
    }
  };
}

/**
 * Says what kind of error a program threw, and where. Its message stays out of the log, since it may quote a value, as
 * that of `JSON.parse` does.
 */
function placeOf(thrown: unknown): string {
  if (!(thrown instanceof Error)) return 'something that is no error';
  const { name, stack = '' } = thrown;
  const head = `${thrown}`;
  const [, place = 'an unknown place'] = (stack.startsWith(head) && /^\s+at (.+)/.exec(stack.slice(head.length))) || [];
  return `${name} at ${place}`;
}
