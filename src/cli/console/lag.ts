import type { Origin } from '../../base/ids.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';

/** The maximum number of marks per origin. Beyond it, every second one of the older half is dropped. */
const MARKS_MAX = 256;

/** From `knownAt` on, some replica was known to have an origin's writes up to `time`. They existed at `since`. */
interface Sighting {
  readonly time: number;
  readonly knownAt: number;
  readonly since: number;
}

/**
 * Measures for how long a replica has been missing writes. The difference of two version vectors would not do: after an
 * idle hour, a write that is in flight for a millisecond would look like an hour of lag.
 */
export class LagMeter {
  readonly #marks = new Map<Origin, Sighting[]>();

  /** Records a vector that arrived at `now`. `wallOf` converts an accept time, and returns null if it cannot. */
  record(seen: VersionVector, now: number, wallOf: (time: number) => number | null): void {
    for (const [origin, time] of seen.entries()) {
      const marks = this.#marks.get(origin) ?? [];
      if (time <= (marks.at(-1)?.time ?? 0)) continue;
      // Only its stamp tells the age of a write from before the first poll. One that is ahead understates it.
      marks.push({ time, knownAt: now, since: marks.length === 0 ? Math.min(now, wallOf(time) ?? now) : now });
      const isKept = (_: Sighting, at: number): boolean => at % 2 === 0 || at > MARKS_MAX / 2;
      this.#marks.set(origin, marks.length > MARKS_MAX ? marks.filter(isKept) : marks);
    }
  }

  /** Forgets the writes that no replica has any longer, as after a restore. `held` joins the vectors of all replicas. */
  keepWithin(held: VersionVector): void {
    for (const [origin, marks] of this.#marks) {
      if (held.covers(origin, marks.at(-1)?.time ?? 0)) continue;
      this.#marks.set(
        origin,
        marks.filter(({ time }) => held.covers(origin, time)),
      );
    }
  }

  /** Returns a lower bound of the lag of a replica that was asked at `askedAt`, and reported `seen`. */
  lagMs(seen: VersionVector, askedAt: number): number {
    let lag = 0;
    for (const [origin, marks] of this.#marks) {
      const held = seen.get(origin);
      if (held >= (marks.at(-1)?.time ?? 0)) continue;
      const missing = marks.find(({ time }) => time > held);
      // A write that became known after the request may be newer than the reply.
      if (missing !== undefined && missing.knownAt < askedAt) lag = Math.max(lag, askedAt - missing.since);
    }
    return lag;
  }
}
