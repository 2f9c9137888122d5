/** Elects the tab that syncs, by a Web Lock. The lock only saves work: several leaders are safe. */
export class Election {
  isLeader = false;
  readonly #name: string;
  readonly #locks: LockManager | undefined;
  readonly #changed: () => void;
  /** Withdraws the request, or releases the lock. */
  #request: AbortController | null = null;

  /** Without `locks`, every tab leads. */
  constructor(name: string, locks: LockManager | undefined, changed: () => void) {
    this.#name = name;
    this.#locks = locks;
    this.#changed = changed;
  }

  /** Waits for the lock, or takes it from its holder. */
  join(steal = false): void {
    if (this.#locks === undefined) return this.#lead(true);
    this.leave();
    const request = new AbortController();
    const { signal } = request;
    this.#request = request;
    const hold = (): Promise<unknown> | undefined => {
      if (signal.aborted) return undefined;
      const released = new Promise((resolve) => signal.addEventListener('abort', resolve));
      this.#lead(true);
      return released;
    };
    this.#locks.request(this.#name, steal ? { steal } : { signal }, hold).catch((error: Error) => {
      if (signal.aborted) return;
      // Either another tab has stolen the lock, or the browser denies locks to this page.
      if (error.name === 'AbortError') this.join();
      else this.#lead(true);
    });
  }

  leave(): void {
    this.#request?.abort();
    this.#lead(false);
  }

  #lead(isLeader: boolean): void {
    if (isLeader === this.isLeader) return;
    this.isLeader = isLeader;
    this.#changed();
  }
}
