import { Flow, type FlowOptions, type Piece } from '../../../src/base/flow/flow.js';

export const HEAD_BYTES = 150;

/** A link with one queue of unlimited depth. Each property is a function of the time, in milliseconds. */
export interface Model {
  readonly bytesPerMs: (now: number) => number;
  readonly roundTripMs: (now: number) => number;
  /** The real size of a piece that was requested with this size. */
  readonly sizeOf?: (bytes: number) => number;
  /** The peer answers only at multiples of this time. */
  readonly stallMs?: number;
}

export interface Transfer {
  /** The bytes of each flow that have arrived in the interval, per millisecond. */
  rates(from: number, to: number): readonly number[];
  /** The median time for which another program's packet waits in the queue. */
  delayMs(from: number, to: number): number;
  /** The flows at the end, with nothing in flight. */
  readonly flows: readonly Flow[];
  readonly largest: number;
  readonly mostInFlight: number;
}

/** Runs endless transfers that begin at the times `starts`. */
export function transfer(
  model: Model,
  options: FlowOptions,
  untilMs: number,
  starts: readonly number[] = [0],
): Transfer {
  const flows = starts.map((wakeAt) => ({ flow: new Flow(options), wakeAt }));
  const flight: { readonly of: number; readonly piece: Piece; readonly bytes: number; readonly at: number }[] = [];
  const arrived: typeof flight = [];
  const queued: { readonly at: number; readonly freeAt: number }[] = [];
  let [now, freeAt, largest, mostInFlight] = [0, 0, 0, 0];
  while (now < untilMs) {
    for (const [of, one] of flows.entries()) {
      while (now >= (starts[of] as number)) {
        one.wakeAt = now + one.flow.waitMs(now);
        if (one.wakeAt > now) break;
        const piece = one.flow.sent(now);
        const bytes = model.sizeOf?.(piece.bytes) ?? piece.bytes;
        const servedAt = model.stallMs === undefined || now < 1 ? now : Math.ceil(now / model.stallMs) * model.stallMs;
        freeAt = Math.max(freeAt, servedAt) + (bytes + HEAD_BYTES) / model.bytesPerMs(now);
        queued.push({ at: now, freeAt });
        flight.push({ of, piece, bytes, at: Math.max(freeAt + model.roundTripMs(now), flight.at(-1)?.at ?? 0) });
        largest = Math.max(largest, piece.bytes);
        mostInFlight = Math.max(mostInFlight, flight.length);
      }
    }
    now = Math.min(flight[0]?.at ?? untilMs, ...flows.map(({ wakeAt }) => wakeAt));
    const next = flight[0]?.at === now ? flight.shift() : undefined;
    if (next === undefined) continue;
    flows[next.of]?.flow.arrived(next.piece, now, true, next.bytes);
    arrived.push(next);
  }
  const rates = (from: number, to: number): readonly number[] =>
    starts.map((_, i) => {
      const own = arrived.filter(({ of, at }) => of === i && at > from && at <= to);
      return own.reduce((sum, { bytes }) => sum + bytes, 0) / (to - from);
    });
  const delayMs = (from: number, to: number): number => {
    const times = Array.from({ length: 201 }, (_, i) => from + ((to - from) * i) / 201);
    const waits = times.map((time) => Math.max((queued.findLast(({ at }) => at <= time)?.freeAt ?? 0) - time, 0));
    return waits.sort((a, b) => a - b)[100] as number;
  };
  for (const { of, piece } of flight) flows[of]?.flow.dropped(piece);
  return { flows: flows.map(({ flow }) => flow), rates, delayMs, largest, mostInFlight };
}
