import { type Done, succeed } from '../../base/outcome.js';
import type { Answers } from './answers.js';
import type { EagerSync } from './eager-sync.js';
import type { StepContext } from './step-context.js';

interface InstallerParts extends StepContext {
  readonly answers: Pick<Answers, 'changed' | 'unflushed'>;
  readonly eager: Pick<EagerSync, 'notify'>;
  /** See `FlushedStorage.throttle`. */
  readonly throttle: (next: () => void) => void;
}

/**
 * Runs the steps that install a staged snapshot. In between, the replica shows writes that it does not claim yet. That does not
 * depend on any link, so a call that is refused meanwhile runs again afterwards.
 */
export class Installer {
  readonly #parts: InstallerParts;
  /** The calls and batches that wait for the last step; null unless steps are running. */
  #waiting: (() => void)[] | null = null;
  #isClosed = false;

  constructor(parts: InstallerParts) {
    this.#parts = parts;
  }

  /** Starts or continues the installation, if there is one. Calls `next` when it has ended, or the disk has failed. */
  resume(next: () => void = () => undefined): void {
    if (this.#waiting !== null) return void this.#waiting.push(next);
    if (!this.#mayStep) return next();
    this.#waiting = [next];
    this.#parts.timers.soon(() => this.#step());
  }

  /** Runs a client's call, and repeats it after the installation if that is why it was refused. */
  run<Request, Reply extends { readonly kind: string }>(
    call: (request: Request, done: Done<Reply>) => void,
    request: Request,
    done: Done<Reply>,
  ): void {
    if (this.#waiting === null) return call(request, done);
    call(request, (outcome) => {
      const isRefused = outcome.ok ? outcome.value.kind === 'missing' : outcome.error.code === 'ERR_BEHIND';
      if (!isRefused || (this.#waiting?.length ?? 0) >= this.#parts.settings.heldAnswersMax) done(outcome);
      else this.resume(() => call(request, done));
    });
  }

  close(): void {
    this.#isClosed = true;
  }

  get #mayStep(): boolean {
    const { current, outage } = this.#parts;
    return !this.#isClosed && outage.ofWrites === null && current.replica.status.isInstalling;
  }

  #step(): void {
    const { current, gate, answers, eager, clock, timers, throttle } = this.#parts;
    if (!this.#mayStep) {
      const waiting = this.#waiting ?? [];
      this.#waiting = null;
      for (const next of waiting) next();
      return;
    }

    const claimed = current.replica.seen();
    current.replica.install(clock.now());
    gate.changed('claims');
    if (!claimed.dominates(current.replica.seen())) {
      answers.unflushed.claimed(claimed);
      eager.notify();
    }
    answers.changed();
    gate.answer(() => throttle(() => timers.soon(() => this.#step())), succeed(undefined));
  }
}
