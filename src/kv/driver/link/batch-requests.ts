import type { Flow, Piece } from '../../../base/flow/flow.js';
import type { ReplicaId } from '../../../base/ids.js';
import type { Outcome } from '../../../base/outcome.js';
import type { Cancel } from '../../../base/time.js';
import type { PullBatch, PullRequest } from '../../core/messages/messages.js';
import type { PeerConnection } from '../../core/ports/connections.js';
import type { DriverContext } from '../context.js';
import type { BatchFlow } from './batch-flow.js';
import type { Contact } from './contact.js';
import type { LinkSteps } from './ports.js';

/** The round trips by which the timeout of a request grows within a long pull. */
const TIMEOUT_ROUND_TRIPS = 3;
/**
 * The most by which it grows, in milliseconds. A connection tolerates a multiple of the timeout in silence, and the round
 * trip of a large write is mostly its transmission. Until a request times out, the hidden writes of its pull have no notice.
 */
const TIMEOUT_GROWTH_MS_MAX = 6_000;
/** On a limited link, a batch has at most the bytes of this time, in milliseconds. */
const LIMITED_MS = 250;

export interface Answer<Op> {
  readonly outcome: Outcome<PullBatch<Op>>;
  readonly askedAt: number;
}

interface BatchRequestsParts<Op> {
  readonly peer: ReplicaId;
  readonly steps: Pick<LinkSteps<Op>, 'bytesOf'>;
  readonly context: DriverContext;
  readonly contact: Pick<Contact, 'limit'>;
  readonly flow: BatchFlow;
}

/** Sends the requests of one pull, as the flow control and the operator's limit allow. Neither applies to a bundle. */
export class BatchRequests<Op> {
  readonly #parts: BatchRequestsParts<Op>;
  readonly #source: PeerConnection<Op>;
  readonly #isBundle: boolean;
  /** The requests in flight, each with the flow control that counts it. */
  readonly #inFlight = new Map<Piece, Flow>();
  /** Cancels the request that waits for the limit; null if none does. */
  #cancelHeld: Cancel | null = null;
  #isFirst = true;
  /** The bytes that had come from the peer at the last full batch; absent before the first, and without sockets. */
  #wireBytes: number | undefined;

  constructor(parts: BatchRequestsParts<Op>, source: PeerConnection<Op>, isBundle: boolean) {
    this.#parts = parts;
    this.#source = source;
    this.#isBundle = isBundle;
  }

  get inFlight(): number {
    return this.#inFlight.size;
  }

  /** The size of the next batch. */
  get bytesMax(): number {
    const { context, contact, flow } = this.#parts;
    if (this.#isBundle) return context.settings.batchBytesMax;
    const limited = contact.limit?.bytesIn(LIMITED_MS) ?? Number.POSITIVE_INFINITY;
    return Math.max(Math.min(this.#isFirst ? flow.firstBytes : flow.current.pieceBytes, limited), flow.leastBytes);
  }

  /** How long a further request must wait for the limit, and for the flow control. Infinite: until a batch has arrived. */
  get waits(): { readonly limitMs: number; readonly flowMs: number } {
    const { context, contact, flow } = this.#parts;
    const limitMs = this.#cancelHeld === null ? (contact.limit?.receiving.waitMs ?? 0) : Number.POSITIVE_INFINITY;
    return { limitMs, flowMs: flow.current.waitMs(context.clock.now()) };
  }

  /** Sends a request as soon as the limit allows. It replaces one that still waits, whose `done` is never called. */
  send(request: PullRequest, done: (answer: Answer<Op>) => void): void {
    const { context, contact } = this.#parts;
    this.#cancelHeld?.();
    const waitMs = this.#isBundle ? 0 : (contact.limit?.receiving.waitMs ?? 0);
    this.#cancelHeld = waitMs === 0 ? null : context.timers.after(waitMs, () => this.send(request, done));
    if (waitMs === 0) this.#call(request, done);
  }

  /** Gives up on the requests in flight. */
  close(): void {
    this.#cancelHeld?.();
    for (const [piece, flow] of this.#inFlight) flow.dropped(piece);
    this.#inFlight.clear();
  }

  #call(request: PullRequest, done: (answer: Answer<Op>) => void): void {
    const { steps, context, contact } = this.#parts;
    const askedAt = context.clock.now();
    const flow = this.#parts.flow.current;
    // An enlarged first batch would be taken for the link's shortest round trip.
    const isMeasured = !this.#isBundle && (!this.#isFirst || request.bytesMax <= flow.pieceBytes);
    const piece = isMeasured ? flow.sent(askedAt, request.bytesMax) : null;
    if (piece !== null) this.#inFlight.set(piece, flow);
    // The reply queues behind the batches before it, and behind the traffic of other programs.
    const growthMs = this.#isFirst ? 0 : Math.min(TIMEOUT_ROUND_TRIPS * flow.roundTripMs, TIMEOUT_GROWTH_MS_MAX);
    const timeoutMs = context.settings.pullTimeoutMs + growthMs;
    this.#isFirst = false;
    const limit = this.#isBundle || contact.limit?.throttle.bytesPerSecond === null ? undefined : contact.limit;
    limit?.receiving.take(request.bytesMax);

    this.#source.pull(request, timeoutMs, (outcome) => {
      const isCounted = outcome.ok && !this.#isBundle && (outcome.value.more || piece !== null || limit !== undefined);
      const bytes = isCounted ? steps.bytesOf(outcome.value) : 0;
      limit?.receiving.take((limit.isMetered ? 0 : bytes) - request.bytesMax);
      if (piece !== null && this.#inFlight.delete(piece)) {
        if (outcome.ok) flow.arrived(piece, context.clock.now(), outcome.value.more && request.bytesMax > 1, bytes);
        else flow.dropped(piece);
      }
      if (outcome.ok && outcome.value.more && !this.#isBundle) this.#noteCost(bytes);
      done({ outcome, askedAt });
    });
  }

  #noteCost(bytes: number): void {
    const { peer, context, flow } = this.#parts;
    const before = this.#wireBytes;
    this.#wireBytes = context.receivedBytesOf?.(peer);
    if (before !== undefined && this.#wireBytes !== undefined) flow.cost(bytes, this.#wireBytes - before);
  }
}
