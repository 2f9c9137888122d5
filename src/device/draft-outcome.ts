import type { BaristaError } from '../base/errors.js';
import type { Cancel } from '../base/time.js';
import { PATCH_EXISTING } from '../kv/machine/kv-conflicts.js';
import type { DeviceCore } from './core/device-core.js';
import { isRefused } from './core/meta.js';
import type { StoredProblem } from './core/problem-list.js';
import { fromWireError } from './protocol/values.js';

/** Tells a text field whether a server has refused its last keystroke. Unlike `accepted`, it has no time limit. */
export class DraftOutcome {
  readonly #core: DeviceCore;
  readonly #store: string;
  /** The number of the draft, and that of the pending write which creates its record. */
  readonly #numbers: readonly number[];
  #refusal: BaristaError | null = null;

  constructor(core: DeviceCore, key: string, number: number) {
    const [, operation, saw] = core.outbox.find(number)?.parts[0] ?? [];
    const needsRecord = saw === 0 && operation?.kind === 'merge' && operation.procedure === PATCH_EXISTING;
    this.#core = core;
    this.#store = core.meta.store;
    this.#numbers = [number, (needsRecord && core.pendingOn(key)?.[0]?.number) || number];
  }

  /** Why the draft, or the record that it edits, was refused; null if neither was. */
  get refusal(): BaristaError | null {
    const { meta } = this.#core;
    if (
      this.#refusal === null &&
      meta.store === this.#store &&
      this.#numbers.some((it) => isRefused(meta.refusals, it))
    )
      this.#refusal = fromWireError(this.#problem() ?? { code: 'ERR_DENIED', message: 'the server refused the write' });
    return this.#refusal;
  }

  /** False once the problem of the refusal is retried, dismissed or replaced. */
  get isListed(): boolean {
    return this.#problem() !== undefined;
  }

  /** Calls `listener` whenever either may have changed. */
  subscribe(listener: () => void): Cancel {
    return this.#core.subscribeToCommits(listener);
  }

  #problem(): StoredProblem | undefined {
    return this.#numbers.flatMap((it) => this.#core.problems.of(it) ?? [])[0];
  }
}
