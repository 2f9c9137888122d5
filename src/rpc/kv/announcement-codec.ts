import type { Gap } from '../../kv/core/messages/gap.js';
import type {
  ClockSkip,
  Correction,
  Fork,
  Horizon,
  OriginStarts,
  RangeShift,
  RecoveredRuns,
  RestampedRun,
  Restamping,
} from '../../kv/core/messages/messages.js';
import { decodeStarts, encodeStarts, type Start } from '../../kv/core/model/starts.js';
import type { WallReport } from '../../kv/core/time/time-of-day.js';
import { malformed } from '../../net/field-error.js';
import { bool, type Codec, list, nullable, optional, recordOf, required } from '../codec.js';
import { bytes, origin, time, versionVector } from '../schema.js';

/* What a batch, or the end of a bundle, says besides its writes. */

export const horizon: Codec<Horizon> = recordOf<Horizon>('Horizon', {
  ms: nullable(1, time),
  setAt: required(2, time),
});

const restampedRun = recordOf<RestampedRun>('RestampedRun', {
  id: required(1, time),
  first: required(2, time),
  last: required(3, time),
  upTo: required(4, time),
});

const rangeShift = recordOf<RangeShift>('RangeShift', {
  first: required(1, time),
  last: required(2, time),
  by: required(3, time),
});

const restamping = recordOf<Restamping>('Restamping', {
  origin: required(1, origin),
  at: required(2, time),
  runs: required(3, list(restampedRun)),
  shifts: optional(4, list(rangeShift)),
});

export const corrections: Codec<readonly Correction[]> = list(
  recordOf<Correction>('Correction', {
    origin: required(1, origin),
    after: required(2, time),
    upTo: required(3, time),
    least: optional(4, time),
    by: optional(5, time),
    moved: optional(6, restamping),
  }),
);

const packedStarts: Codec<readonly Start[]> = {
  shape: bytes.shape,
  wireType: bytes.wireType,
  read: (reader) => {
    try {
      return decodeStarts(bytes.read(reader));
    } catch (thrown) {
      throw thrown instanceof RangeError ? malformed(`invalid starts: ${thrown.message}`) : thrown;
    }
  },
  write: (writer, starts) => writer.bytes(encodeStarts(starts), Number.POSITIVE_INFINITY),
};

const originStarts = recordOf<OriginStarts>('OriginStarts', {
  origin: required(1, origin),
  starts: required(2, packedStarts),
  isWhole: required(3, bool),
});

export const recoveredRuns = recordOf<RecoveredRuns>('RecoveredRuns', {
  origin: required(1, origin),
  starts: required(2, packedStarts),
  reach: required(3, time),
});

const fork = recordOf<Fork>('Fork', {
  origin: required(1, origin),
  after: required(2, time),
  first: required(3, time),
  id: required(4, time),
});

export const gap: Codec<Gap> = recordOf<Gap>('Gap', {
  origin: required(1, origin),
  after: required(2, time),
  upTo: required(3, time),
  awaited: required(4, versionVector),
});

const wallReport = recordOf<WallReport>('WallReport', {
  now: required(1, time, 'nowMs'),
  since: required(2, time, 'sinceMs'),
  median: optional(4, time, 'medianMs'),
});

const clockSkip = recordOf<ClockSkip>('ClockSkip', {
  offsetMs: required(1, time),
  from: required(2, time, 'madeAt'),
  until: required(3, time, 'wrongFrom'),
});

/** The five fields that edition 4 adds to both structs, from the field id `first` on. */
export function announcementsFrom(first: number) {
  return {
    starts: optional(first, list(originStarts)),
    forks: optional(first + 1, list(fork)),
    gaps: optional(first + 2, list(gap)),
    wall: optional(first + 3, wallReport),
    skip: optional(first + 4, clockSkip),
  };
}
