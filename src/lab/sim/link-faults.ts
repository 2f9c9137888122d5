import type { ReplicaNetwork } from './replica-calls.js';
import type { Pace } from './wire.js';

/** Cuts, heals and slows the links of a network, and records each change in the history. */
export class LinkFaults {
  readonly #network: ReplicaNetwork;
  /** The links that were ever cut or slowed, by the numbers of their hosts. */
  readonly #touched = new Map<string, readonly [from: string, to: string]>();

  constructor(network: ReplicaNetwork) {
    this.#network = network;
  }

  cut(from: string, to: string): void {
    this.#change(from, to, () => this.#network.cut(this.#network.host(from), this.#network.host(to)));
  }

  heal(from: string, to: string): void {
    this.#change(from, to, () => {
      this.#wire(from, to).isCut = false;
    });
  }

  /** Null lifts the limit. */
  slow(from: string, to: string, pace: Pace | null): void {
    this.#change(from, to, () => {
      this.#wire(from, to).pace = pace;
    });
  }

  /** As `Network.calm`. */
  calm(): void {
    const records = Array.from(this.#touched.values(), ([from, to]) => this.#watch(from, to));
    this.#network.calm();
    for (const record of records) record();
  }

  #change(from: string, to: string, change: () => void): void {
    const record = this.#watch(from, to);
    this.#touched.set(`${this.#network.host(from).number} ${this.#network.host(to).number}`, [from, to]);
    change();
    record();
  }

  /** Returns a function that records how the link has changed since this call. */
  #watch(from: string, to: string): () => void {
    const { recorder } = this.#network;
    const wire = this.#wire(from, to);
    const before = { isCut: wire.isCut, pace: wire.pace };
    return () => {
      const { isCut, pace } = wire;
      const head = { type: 'fault', at: recorder.now, from, to } as const;
      if (isCut !== before.isCut) recorder.history({ ...head, event: isCut ? 'cut' : 'heal' });
      if (pace?.bytesPerSecond === before.pace?.bytesPerSecond && pace?.delayMs === before.pace?.delayMs) return;
      if (pace === null) recorder.history({ ...head, event: 'fast' });
      else recorder.history({ ...head, event: 'slow', bytesPerSecond: pace.bytesPerSecond, delayMs: pace.delayMs });
    };
  }

  #wire(from: string, to: string): ReturnType<ReplicaNetwork['wire']> {
    return this.#network.wire(this.#network.host(from), this.#network.host(to));
  }
}
