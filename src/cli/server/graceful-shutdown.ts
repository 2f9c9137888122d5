import { constants } from 'node:os';

/** Closes all resources before the process exits. */
type Close = () => Promise<void>;

// The timeout for a graceful shutdown, in milliseconds. Replicas also exit by themselves when the master does.
const CLOSE_MS_MAX = 5000;

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Shuts the process down gracefully: whatever the cause, all resources are closed first, exactly once. */
export class GracefulShutdown {
  readonly #close: Close;
  #begun = false;

  constructor(close: Close) {
    this.#close = close;
  }

  /** True once the shutdown has begun. Later failures are consequences of it, and are not reported. */
  get begun(): boolean {
    return this.#begun;
  }

  async exit(status: number): Promise<void> {
    if (this.#begun) return;
    this.#begun = true;
    setTimeout(() => process.exit(status), CLOSE_MS_MAX);
    try {
      await this.#close();
    } finally {
      process.exit(status);
    }
  }

  /** Shuts down on a signal, with the exit status that a shell expects. A second signal exits immediately. */
  onSignals(signals: readonly (typeof SIGNALS)[number][] = SIGNALS): void {
    for (const signal of signals) {
      const status = 128 + constants.signals[signal];
      process.on(signal, () => {
        if (this.#begun) process.exit(status);
        void this.exit(status);
      });
    }
  }

  /** Shuts down on an uncaught exception. */
  onUncaught(report: (thrown: unknown) => void): void {
    process.on('uncaughtException', (thrown) => {
      if (this.#begun) process.exit(1);
      report(thrown);
      void this.exit(1);
    });
  }
}
