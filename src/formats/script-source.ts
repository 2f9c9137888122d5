import type { BaristaError } from '../base/errors.js';

/** A line of a script, numbered from 1; `refused` if its bytes are not text. */
export type ScriptLine =
  | { readonly kind: 'text'; readonly number: number; readonly text: string }
  | { readonly kind: 'refused'; readonly number: number; readonly error: BaristaError };

/**
 * A script as it arrives. `take` never waits, so that the runner can flush all results before it waits in `more`: the
 * script's producer may be waiting for them.
 */
export interface ScriptSource {
  /** Returns the next line if it has arrived, else null. */
  take(): ScriptLine | null;
  /** Waits for more lines. Resolves with false when the script has ended. */
  more(): Promise<boolean>;
}
