import { BaristaError } from '../../../src/base/errors.js';

/** The size of the range. From 6262 it is 6262 to 6280, which cleanup-ports.sh searches. */
const PORTS_MAX = 19;

/** Allocates ports for a run with a base port: the lowest one that no replica of the run is using. */
export class BasePorts {
  readonly #base: number;
  readonly #taken = new Set<number>();

  constructor(base: number) {
    this.#base = base;
  }

  /** Returns the next port, even if another program uses it: the replica reports that when it starts. */
  take(): number {
    const last = Math.min(this.#base + PORTS_MAX - 1, 65_535);
    for (let port = this.#base; port <= last; port++) {
      if (this.#taken.has(port)) continue;
      this.#taken.add(port);
      return port;
    }
    throw new BaristaError(
      'ERR_PORT_IN_USE',
      `ports ${this.#base} to ${last} are all used by replicas of this run; omit --base-port to start more replicas`,
    );
  }

  release(port: number): void {
    this.#taken.delete(port);
  }
}
