import { Flow } from '../base/flow/flow.js';
import { BLOCK_BYTES } from './hashing.js';

/** A browser opens six connections to one server. A piece occupies a link for about a quarter of a second. */
const FLOW = { piecesMax: 6, pieceBytesMin: 128, pieceBytesMax: BLOCK_BYTES, targetMs: 125 };
/** After a pause this long the link may be another one, so its speed is measured again. */
const STALE_MS = 10_000;

type Move<T> = (bytesMax: number) => Promise<readonly [result: T, bytes: number]>;

interface Waiting {
  readonly wanted: number | undefined;
  start(bytesMax: number): void;
}

/** Queues the pieces of all transfers over one link, so that they share the window of one flow control. */
export class Pace {
  readonly #now: () => number;
  readonly #flow = new Flow(FLOW);
  readonly #waiting = new Set<Waiting>();
  #inFlight = 0;
  #isExclusive = false;
  #endedAt = Number.NEGATIVE_INFINITY;

  constructor(now = (): number => performance.now()) {
    this.#now = now;
  }

  /**
   * Runs `move` in its turn. It transfers at most `bytesMax` bytes, and returns a result and their number. A piece that
   * says how many bytes it `wanted` shares the window with others. Any other has the link to itself.
   */
  run<T>(move: Move<T>, wanted?: number): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.add({ wanted, start: (bytesMax) => void this.#move(move, bytesMax).then(resolve, reject) });
      this.#admit();
    });
  }

  #admit(): void {
    const flow = this.#flow;
    for (const next of this.#waiting) {
      const now = this.#now();
      const isExclusive = next.wanted === undefined;
      // Each piece has a connection of its own, so they need not be spread out.
      if (this.#inFlight > 0 && (isExclusive || this.#isExclusive || flow.waitMs(now) === Infinity)) return;
      if (this.#inFlight === 0 && now - this.#endedAt > STALE_MS) flow.broke();
      const sharing = isExclusive ? 1 : this.#inFlight + this.#waiting.size;
      const share = Math.max(Math.floor(flow.windowBytes / sharing), flow.pieceBytes);
      this.#waiting.delete(next);
      this.#isExclusive = isExclusive;
      next.start(Math.min(share, BLOCK_BYTES, next.wanted ?? share));
    }
  }

  async #move<T>(move: Move<T>, bytesMax: number): Promise<T> {
    const piece = this.#flow.sent(this.#now(), bytesMax);
    this.#inFlight += 1;
    try {
      const [value, bytes] = await move(bytesMax);
      this.#endedAt = this.#now();
      this.#flow.arrived(piece, this.#endedAt, bytes === bytesMax, bytes);
      return value;
    } catch (thrown) {
      this.#flow.dropped(piece);
      // A failure leaves the measurements stale.
      this.#endedAt = Number.NEGATIVE_INFINITY;
      throw thrown;
    } finally {
      this.#inFlight -= 1;
      this.#admit();
    }
  }
}
