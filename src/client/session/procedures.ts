import { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Merge } from '../../kv/machine/merge.js';
import { isProcedureName, type Procedures } from '../../kv/machine/procedures.js';
import { encodeToBytes, utf8 } from './codecs.js';
import { classOf } from './kind-name.js';
import type { ValueCodec } from './value-codec.js';

/** The maximum number of steps that one run of a procedure may spend. */
const STEPS_MAX = 1_000_000;

/** The input of a merge procedure. */
export interface Conflict<V> {
  /** The value that the write carries. */
  readonly value: V;
  /** The value that the writer expected; `undefined` if it expected an absent key, or had no expectation. */
  readonly expected: V | undefined;
  /** The key's value at the write's position in the global write order; `undefined` if the key is absent. */
  readonly current: V | undefined;
  /** The values of the write's `reads` keys at the same position, in the same order; `undefined` for absent keys. */
  readonly reads: readonly (V | undefined)[];
  /**
   * Call this in loops to count steps (default: 1). After a million steps the procedure is aborted without effect, at
   * the same step on every replica.
   */
  spend(steps?: number): void;
}

/**
 * Computes a key's new value when a write finds a value other than the expected one. This is Bayou's merge procedure
 * (Terry et al., SOSP 1995, section 4.3). It changes one key, and may read others.
 *
 * Every replica runs it at the write's position in the global write order, and again whenever an earlier write arrives.
 * It must therefore be deterministic: no clock, no random numbers, no state. `barista sim --procedures` tests this.
 */
export interface MergeProcedure<V = string> {
  /** 1 to 64 lower-case letters, digits and hyphens. */
  readonly name: string;
  /** A positive integer. Increase it whenever the behaviour changes, because replicas re-execute old writes. */
  readonly version: number;
  /** Converts values to and from bytes. If it cannot read a value, the write has no effect. Default: utf8. */
  readonly codec?: ValueCodec<V>;
  /**
   * Returns the new value, or `undefined` to leave the key unchanged. The key is also unchanged if the procedure
   * throws, if the codec rejects the value, or if the value is longer than 1 MiB.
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
   * Registers a procedure. Writes and reads that were waiting for it resume. Throws ERR_OPTION if it is invalid, or if
   * its name and version are already registered.
   */
  register<V = string>(procedure: MergeProcedure<V>): void;
  /** Lists all procedures as `name@version`, sorted, including the built-in ones. */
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
      const error = describeThrown(thrown);
      if (!hasThrown) this.#log.warn({ procedure: name, error }, `merge procedure ${name} threw: ${error}`);
      hasThrown = true;
    };
    if (!this.#procedures.add(name, mergeOf(procedure, onThrow))) {
      throw new BaristaError('ERR_OPTION', `merge procedure ${name} is already registered: use a new version number`);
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
  if (classOf(merge).startsWith('Async')) {
    throw new BaristaError('ERR_OPTION', `merge procedure ${full} is async: it must return the value, not a promise`);
  }
  if (typeof name === 'string' && Number.isInteger(version) && isProcedureName(full) && typeof merge === 'function') {
    return full;
  }
  throw new BaristaError(
    'ERR_OPTION',
    `${full} is not a valid merge procedure: it needs a name of 1 to 64 lower-case letters, digits and hyphens, a version of at least 1, and a merge function`,
  );
}

/** Wraps a procedure as a function over bytes that never throws. `onThrow` receives the errors. */
export function mergeOf<V>(procedure: MergeProcedure<V>, onThrow: (thrown: unknown) => void): Merge {
  // Without a codec, V defaults to string.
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
      return merged === undefined ? undefined : encodeToBytes(codec, merged);
    } catch (thrown) {
      onThrow(thrown);
      return undefined;
    }
  };
}

/**
 * Describes the type and source location of a thrown error. Its message is kept out of the log because it may quote a
 * value, as those of `JSON.parse` do.
 */
function describeThrown(thrown: unknown): string {
  if (!(thrown instanceof Error)) return 'a value that is not an Error';
  const { name, stack = '' } = thrown;
  const head = `${thrown}`;
  const [, location = 'an unknown location'] =
    (stack.startsWith(head) && /^\s+at (.+)/.exec(stack.slice(head.length))) || [];
  return `${name} at ${location}`;
}
