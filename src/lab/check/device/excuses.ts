import type { LifeEvent } from '../history.js';
import { isKept, type Loss } from '../incidents.js';
import { covers, type Position } from '../operation.js';
import type { Recording } from '../recording.js';
import type { Excuse } from '../report.js';
import type { DeviceRecord, RecordedWrite } from './record.js';

/** The size that an append has in a trail, at most. */
const TRAIL_ENTRY_BYTES = 160;

/** Like `Excuses`, for the writes on the keys of devices. */
export interface DeviceExcuses {
  /** For a write that a device has shown, and no longer shows at the time `at`. */
  ofVanished(write: RecordedWrite, at: number): Excuse | null;
  /** For a put that a device has shown, and that then gives way to a put which it had replaced. */
  ofReordered(write: RecordedWrite, at: number): Excuse | null;
  /** For an accepted write that the replicas lack in the end. */
  ofLost(write: RecordedWrite): Excuse | null;
  /** For an append that is missing from the list under `key` at the time `at`. */
  ofAppend(write: RecordedWrite, key: string, at: number): Excuse | null;
  /** For a write that counts `count` times under `key`. */
  ofRepeat(write: RecordedWrite, key: string, count: number): Excuse | null;
  /** For a put whose key is absent, although it was made after all these deletes. */
  ofForgotten(write: RecordedWrite, key: string, deletes: readonly RecordedWrite[]): Excuse | null;
  /** True if an `older` edit may take effect after a `newer` one, because a replica accepted it that may have lacked that. */
  mayOvertake(older: RecordedWrite, newer: RecordedWrite): boolean;
}

/** The excuses of a complete history. Each rests on a recorded event that touched a stamp of the write. */
export class RecordedDeviceExcuses implements DeviceExcuses {
  readonly #recording: Recording;
  readonly #record: DeviceRecord;

  constructor(recording: Recording, record: DeviceRecord) {
    this.#recording = recording;
    this.#record = record;
  }

  ofVanished(write: RecordedWrite, at: number): Excuse | null {
    const { incidents } = this.#recording;
    const stamps = this.#stampsOf(write).filter((it) => it.at <= at);
    // A replica that its peers have given up may go on accepting writes.
    const isTouched = (loss: Loss): boolean =>
      stamps.some((it) => (it.at <= loss.at || (loss.cause !== 'lost' && isOf(it, loss))) && !isKept(loss, it));
    const loss = incidents.losses.find((it) => it.at <= at && isTouched(it));
    if (loss !== undefined) return loss.cause === 'lost' ? 'lost-disk' : 'given-up';
    return stamps.some((it) => incidents.isMoved(it)) ? 'copied-replica' : null;
  }

  /** A write takes effect at its lowest stamp, which may arrive last. */
  ofReordered(write: RecordedWrite, at: number): Excuse | null {
    return this.#stampsOf(write).filter((it) => it.at <= at).length > 1 ? 'late-retry' : null;
  }

  ofLost(write: RecordedWrite): Excuse | null {
    const { incidents } = this.#recording;
    const stamps = this.#stampsOf(write);
    return stamps.some(({ at }) => incidents.wasOnlyOnLostDisk(stamps, at)) ? 'lost-disk' : null;
  }

  ofAppend(write: RecordedWrite, key: string, at: number): Excuse | null {
    const others = (this.#record.keys.get(key) ?? []).flatMap(([it]) => (it === write ? [] : this.#stampsOf(it)));
    const isApart = (a: Position, b: Position): boolean => this.#wasFoldedWithout(key, a, b, at);
    const isLate = this.#stampsOf(write).some((own) => others.some((it) => isApart(own, it) && isApart(it, own)));
    return isLate ? 'late-write' : null;
  }

  ofRepeat(write: RecordedWrite, key: string, count: number): Excuse | null {
    const stamps = this.#stampsOf(write);
    const isFolded = (own: Position): boolean =>
      stamps.some((it) => it !== own && this.#wasFoldedWithout(key, own, it, Number.POSITIVE_INFINITY));
    return stamps.filter(isFolded).length >= count ? 'late-retry' : null;
  }

  ofForgotten(write: RecordedWrite, key: string, deletes: readonly RecordedWrite[]): Excuse | null {
    const { header, incidents, bases } = this.#recording;
    if (header.tombstonesMax === undefined) return null;
    const removals = deletes.flatMap((it) => this.#stampsOf(it));
    const isCompacted = (removal: Position, by: number): boolean =>
      incidents.compactions.some(({ at, base, seen }) => at <= by && removal.time <= base && covers(seen, removal));
    const isDropped = this.#stampsOf(write).some((own) =>
      removals.some((it) => isCompacted(it, own.at) && bases.wasDropped(key, it, own, own.at)),
    );
    return isDropped ? 'dropped-tombstone' : null;
  }

  mayOvertake(older: RecordedWrite, newer: RecordedWrite): boolean {
    const isApart = ({ origin: a }: Position, { origin: b }: Position): boolean =>
      a.replica !== b.replica || a.incarnation !== b.incarnation;
    return this.#stampsOf(older).some((own) =>
      this.#stampsOf(newer).some((it) => own.time >= it.time && isApart(own, it)),
    );
  }

  /** True if a replica compacted `folded` for good while it lacked `late`. */
  #wasFoldedWithout(key: string, folded: Position, late: Position, at: number): boolean {
    const { header, incidents, bases } = this.#recording;
    const copies = (this.#record.keys.get(key) ?? []).reduce((sum, [it]) => sum + this.#stampsOf(it).length, 0);
    const mayExceed = (copies + 1) * TRAIL_ENTRY_BYTES > (header.trailBytesMax ?? Number.POSITIVE_INFINITY);
    const wasCut = mayExceed && bases.wasFolded(key, folded, late, at);
    return incidents.compactions.some(
      (it) =>
        it.at <= at &&
        folded.time <= (wasCut ? it.base : Math.min(it.base, it.stable)) &&
        covers(it.seen, folded) &&
        !covers(it.seen, late),
    );
  }

  #stampsOf({ write }: RecordedWrite): readonly (Position & { readonly at: number })[] {
    return this.#recording.acceptances.get(write) ?? [];
  }
}

function isOf({ origin }: Position, { replica, incarnation }: Loss): boolean {
  return origin.replica === replica && origin.incarnation === incarnation;
}

/** The excuses of an incomplete history, which has no stamps of these writes. Only the kinds of event are known. */
export class PresumedDeviceExcuses implements DeviceExcuses {
  readonly #lifecycle: readonly LifeEvent[];
  readonly #hasSmallLimits: boolean;

  constructor({ lifecycle, header }: Recording) {
    this.#lifecycle = lifecycle;
    this.#hasSmallLimits = header.tombstonesMax !== undefined;
  }

  ofVanished(write: RecordedWrite, at: number): Excuse | null {
    return this.#after(['lost'], write.at, at) ?? this.#after(['retired', 'absent'], 0, at);
  }

  ofReordered(): null {
    return null;
  }

  ofLost(write: RecordedWrite): Excuse | null {
    return this.#after(['lost'], write.at);
  }

  ofAppend(): Excuse | null {
    return this.#after(['retired', 'absent', 'lost']);
  }

  ofRepeat({ sends }: RecordedWrite): Excuse | null {
    const retired = new Set(this.#lifecycle.filter(({ event }) => event === 'retired').map(({ replica }) => replica));
    const isApart = retired.size > 1 || (this.#hasSmallLimits && this.#after(['absent']) !== null);
    return isApart && new Set(sends.map(({ replica }) => replica)).size > 1 ? 'presumed' : null;
  }

  ofForgotten(): Excuse | null {
    return this.#hasSmallLimits ? 'presumed' : null;
  }

  mayOvertake(): boolean {
    return true;
  }

  #after(kinds: readonly LifeEvent['event'][], from = 0, to = Number.POSITIVE_INFINITY): Excuse | null {
    return this.#lifecycle.some(({ event, at }) => kinds.includes(event) && at >= from && at <= to) ? 'presumed' : null;
  }
}
