import type { Done } from '../../base/outcome.js';

/**
 * A large held transfer is applied in several steps, between which the replica shows writes that it does not claim yet. That
 * does not depend on the link and ends within seconds, so a call that is refused meanwhile runs again afterwards.
 */
export class PostponedCalls {
  readonly #callsMax: number;
  readonly #calls: (() => void)[] = [];
  /** The number of transfers that are being applied. */
  #transfers = 0;

  constructor(callsMax: number) {
    this.#callsMax = callsMax;
  }

  begin(): void {
    this.#transfers += 1;
  }

  end(): void {
    this.#transfers -= 1;
    if (this.#transfers === 0) for (const call of this.#calls.splice(0)) call();
  }

  run<Request, Reply extends { readonly kind: string }>(
    call: (request: Request, done: Done<Reply>) => void,
    request: Request,
    done: Done<Reply>,
  ): void {
    if (this.#transfers === 0) return call(request, done);
    call(request, (outcome) => {
      const isRefused = outcome.ok ? outcome.value.kind === 'missing' : outcome.error.code === 'ERR_BEHIND';
      if (!isRefused || this.#calls.length >= this.#callsMax) done(outcome);
      // The refusal has waited for a flush, and the transfer has ended meanwhile.
      else if (this.#transfers === 0) call(request, done);
      else this.#calls.push(() => call(request, done));
    });
  }
}
