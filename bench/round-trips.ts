import type { Socket } from 'node:net';
import { type Round, roundOf } from './cpu.js';
import { IS_QUICK } from './quick.js';

/** Makes one round trip. */
export type Call = (done: () => void) => void;

/** Passes on each complete frame of `pending` followed by `chunk`, and returns the remainder. */
export function eachFrame(pending: Buffer, chunk: Buffer, use: (frame: Buffer) => void): Buffer {
  let rest = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
  while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE(0)) {
    const end = 4 + rest.readInt32BE(0);
    use(rest.subarray(0, end));
    rest = rest.subarray(end);
  }
  return rest;
}

/** Makes round trips for some time, with `inFlight` calls in flight, and returns their number. */
function roundTripsFor(call: Call, inFlight: number, durationMs: number): Promise<number> {
  return new Promise((resolve) => {
    const startedAt = performance.now();
    let answered = 0;
    let open = inFlight;
    let over = false;
    const next = (): void => {
      answered++;
      // Read the clock only occasionally, so that it does not affect the result.
      if ((answered & 63) === 0 && performance.now() - startedAt >= durationMs) over = true;
      if (!over) call(next);
      else if (--open === 0) resolve(answered);
    };
    for (let i = 0; i < inFlight; i++) call(next);
  });
}

/** Round trips per second with `inFlight` calls in flight. */
export async function roundTripRate(call: Call, inFlight: number, durationMs: number): Promise<number> {
  const startedAt = performance.now();
  const count = await roundTripsFor(call, inFlight, durationMs);
  return (count / (performance.now() - startedAt)) * 1000;
}

const ROUNDS = 5;
const ROUND_MS = IS_QUICK ? 400 : 1_000;

/** Measures the rate of each side in several rounds, once all are warm. */
export async function roundTripRates(
  sides: ReadonlyMap<string, Call>,
  inFlight: number,
  warmUpMs: number,
): Promise<ReadonlyMap<string, readonly Round[]>> {
  const measured = new Map<string, Round[]>([...sides.keys()].map((name) => [name, []]));
  for (const call of sides.values()) await roundTripRate(call, inFlight, warmUpMs);
  // Sides alternate in rounds, so that background load affects all equally.
  for (let round = 0; round < ROUNDS; round++) {
    for (const [name, call] of sides)
      measured.get(name)?.push(await roundOf(() => roundTripsFor(call, inFlight, ROUND_MS)));
  }
  return measured;
}

/** How long one round trip takes, in seconds. */
export async function roundTripSeconds(call: Call): Promise<number> {
  const startedAt = performance.now();
  await new Promise<void>((resolve) => call(resolve));
  return (performance.now() - startedAt) / 1000;
}

/** Writes to `socket`, coalescing the writes of one event loop turn as Barista's client does. */
export function gatheredWriter(socket: Socket): (bytes: Buffer) => void {
  let unsent: Buffer[] = [];
  return (bytes) => {
    if (unsent.length === 0) {
      process.nextTick(() => {
        const sent = unsent;
        unsent = [];
        socket.write(sent.length === 1 ? (sent[0] as Buffer) : Buffer.concat(sent));
      });
    }
    unsent.push(bytes);
  };
}

/** Makes `count` round trips, at most `inFlight` at a time. */
export async function roundTrips(count: number, inFlight: number, call: Call): Promise<void> {
  let left = count;
  const worker = async (): Promise<void> => {
    while (left-- > 0) await new Promise<void>((resolve) => call(resolve));
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
}
