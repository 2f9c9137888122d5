import { compareKeys, compareKeysDescending } from '../../../base/ids.js';
import { isRefused, type Refused, refused } from '../../../base/outcome.js';
import type { KeyRange, Omissions, ScanEntry, ScanReply, ScanRequest } from '../messages/read.js';
import type { CoreLimits } from '../model/limits.js';
import { VersionVector } from '../model/version-vector.js';
import type { KeyEntry, ReplicaStorage } from '../ports/storage.js';
import { type Absences, isAbsent, type Lookup, NEVER_WRITTEN, type OmissionList } from './absences.js';
import { DeletedRanges, RunRecorder } from './deleted-ranges.js';

/** A page that has this many bytes takes no more entries. */
const PAGE_BYTES_MAX = 1024 * 1024;

/** The maximum number of open snapshots. The least recently used one is evicted. */
const SNAPSHOTS_MAX = 64;
/** How long an unused snapshot stays open. */
const SNAPSHOT_IDLE_MS = 60_000;
/** The approximate size of the old values in all snapshots, beyond which snapshots are evicted. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;
/** The estimated overhead of a saved value, in bytes. */
const KEPT_BYTES_MIN = 128;

/** The value of a key in a snapshot, or its absence. A refusal if it cannot be computed. */
type SavedValue<Value> = Lookup<Value> | Refused;

/** A consistent view for the rest of a scan: the current state, overlaid with the old values of changed keys. */
interface Snapshot<Value> {
  readonly range: KeyRange;
  readonly reverse: boolean;
  /** The version vector when the snapshot was taken. Writes that were claimed later are hidden. */
  readonly seen: VersionVector;
  /** The accept time against which values expire. */
  readonly asOf: number;
  /** The scan has passed all keys up to this one. */
  position: string;
  readonly kept: Map<string, SavedValue<Value>>;
  bytes: number;
  usedAt: number;
}

type Cut<Value> = Pick<Extract<ScanReply<Value>, { kind: 'page' }>, 'entries' | 'upTo' | keyof Omissions>;

interface SnapshotParts<Op, Value> {
  /** The current value of the key as of `asOf`, without the writes that `seen` does not cover. */
  readonly read: (key: string, seen: VersionVector, asOf: number) => SavedValue<Value>;
  /** The current version vector. */
  readonly seen: () => VersionVector;
  readonly limits: Pick<CoreLimits, 'scanEntriesMax' | 'scanKeysMax' | 'absentKeysMax'>;
  /** Like `read`, for a caller that has the key's entry. */
  readonly readEntry: (key: string, entry: KeyEntry<Op>, seen: VersionVector, asOf: number) => SavedValue<Value>;
  readonly walk: ReplicaStorage<Op>['walk'];
  readonly absences: Absences<Op, Value>;
  /** Returns a unique id for a new snapshot. */
  readonly name: (now: number) => number;
}

/**
 * Serves key ranges in pages. Each page is consistent, and with `hold` so is the whole scan. Snapshots are
 * copy-on-write: before a key changes, each scan that has not reached it saves its value.
 */
export class Snapshots<Op, Value> {
  readonly #parts: SnapshotParts<Op, Value>;
  /** By id, least recently used first. */
  readonly #open = new Map<number, Snapshot<Value>>();
  readonly #deleted: DeletedRanges;
  #bytes = 0;

  constructor(parts: SnapshotParts<Op, Value>) {
    this.#parts = parts;
    this.#deleted = new DeletedRanges({
      deletionOf: (key, asOf) => parts.absences.deletionOf(key, parts.read(key, parts.seen(), asOf)),
      isCurrent: (basis) => parts.absences.isHeld(basis),
    });
  }

  /** Called before the value of `key` changes. */
  changing(key: string): void {
    this.#deleted.changing(key);
    if (this.#open.size === 0) return;
    for (const snapshot of this.#open.values()) {
      if (snapshot.kept.has(key) || !isAhead(snapshot, snapshot.position, key)) continue;
      const now = this.#parts.read(key, snapshot.seen, snapshot.asOf);
      snapshot.kept.set(key, now);
      const bytes = bytesOf(key, now);
      snapshot.bytes += bytes;
      this.#bytes += bytes;
    }
    while (this.#bytes > KEPT_BYTES_MAX) this.#evictOldest();
  }

  /** Returns the next page, as of `reading` or its snapshot. ERR_SNAPSHOT if that snapshot is no longer open. */
  scan(asked: ScanRequest, reading: number, now: number): ScanReply<Value> | Refused {
    // The permissions cover only the range, so a page must not begin before it.
    const request = beginsEarly(asked) ? { ...asked, after: null } : asked;
    for (const [number, { usedAt }] of this.#open) if (now - usedAt > SNAPSHOT_IDLE_MS) this.#close(number);
    const { snapshot: number, hold } = request;
    const held = number === null ? null : this.#find(number, request);
    if (held === undefined) return refused('ERR_SNAPSHOT', 'the snapshot of this scan has been released');
    const asOf = held?.asOf ?? reading;
    const page = this.#cut(request, { seen: this.#parts.seen(), asOf, kept: new Map(), ...held });
    if (isRefused(page)) return page;
    if (!hold || page.upTo === null) {
      if (number !== null) this.#close(number);
      return { kind: 'page', ...page, snapshot: null };
    }
    if (held !== null) held.usedAt = now;
    return { kind: 'page', ...page, snapshot: number ?? this.#hold(request, page.upTo, asOf, now) };
  }

  #hold({ range, reverse }: ScanRequest, position: string, asOf: number, now: number): number {
    if (this.#open.size >= SNAPSHOTS_MAX) this.#evictOldest();
    const number = this.#parts.name(now);
    const seen = this.#parts.seen().clone();
    this.#open.set(number, { range, reverse, seen, asOf, position, kept: new Map(), bytes: 0, usedAt: now });
    return number;
  }

  /** Returns the snapshot, and frees its values for earlier pages. Undefined if it is closed, or of another scan. */
  #find(number: number, { range, reverse, after }: ScanRequest): Snapshot<Value> | undefined {
    const snapshot = this.#open.get(number);
    if (snapshot === undefined || after === null) return undefined;
    const isSame =
      snapshot.reverse === reverse && snapshot.range.from === range.from && snapshot.range.before === range.before;
    const isPassed = after !== snapshot.position && !isAhead(snapshot, snapshot.position, after);
    if (!isSame || isPassed) return undefined;
    this.#open.delete(number);
    this.#open.set(number, snapshot);
    snapshot.position = after;
    for (const [key, kept] of snapshot.kept) {
      if (isAhead(snapshot, after, key)) continue;
      snapshot.kept.delete(key);
      const bytes = bytesOf(key, kept);
      snapshot.bytes -= bytes;
      this.#bytes -= bytes;
    }
    return snapshot;
  }

  #cut(
    request: ScanRequest,
    { seen, asOf, kept }: Pick<Snapshot<Value>, 'seen' | 'asOf' | 'kept'>,
  ): Cut<Value> | Refused {
    const { range, reverse, after } = request;
    const { absences, limits } = this.#parts;
    const compare = reverse ? compareKeysDescending : compareKeys;
    const omitted = absences.list();
    const page = new Page<Value>(Math.min(request.entriesMax, limits.scanEntriesMax), limits.scanKeysMax, omitted);
    const savedKeys = [...kept.keys()].filter((key) => isAhead(request, after, key)).sort(compare);
    let at = 0;
    /** Adds the saved keys before `key`; all of them if that is null. */
    const addSaved = (key: string | null): boolean => {
      for (
        let was = savedKeys[at];
        was !== undefined && (key === null || compare(was, key) < 0);
        was = savedKeys[++at]
      ) {
        if (!page.hasRoom() || !page.take(was, kept.get(was) ?? NEVER_WRITTEN)) return false;
      }
      return true;
    };
    // The walk begins after the first key of the range, so that key is looked up.
    if (!reverse && after === null && range.from !== null && isAhead(request, null, range.from)) {
      if (!page.take(range.from, this.#parts.read(range.from, seen, asOf))) return page.cut;
    }
    const end = reverse ? range.from : range.before;
    const isPast = (key: string): boolean =>
      end !== null && (reverse ? compareKeys(key, end) < 0 : compareKeys(key, end) >= 0);
    const start = after ?? (reverse ? range.before : range.from);
    // The deleted ranges describe the current state, not that of an earlier snapshot.
    if (request.snapshot === null) this.#deleted.scanning(asOf);
    const runs = request.snapshot === null ? new RunRecorder(this.#deleted, start, limits.absentKeysMax) : null;
    const visit = (key: string, entry?: KeyEntry<Op>): boolean => {
      if (isPast(key) || !addSaved(key) || !page.hasRoom()) return false;
      if (savedKeys[at] === key) {
        at += 1;
        return page.take(key, kept.get(key) ?? NEVER_WRITTEN);
      }
      const found = entry ? this.#parts.readEntry(key, entry, seen, asOf) : this.#parts.read(key, seen, asOf);
      runs?.passed(key, absences.deletionOf(key, found, entry));
      return page.take(key, found);
    };
    if (runs === null) this.#parts.walk(start, reverse, visit);
    else this.#walkSkipping(start, reverse, visit, runs, omitted);
    addSaved(null);
    const { cut } = page;
    if (isRefused(cut)) return cut;
    const reaches = (key: string): boolean => !isPast(key) && (cut.upTo === null || compare(key, cut.upTo) <= 0);
    const named = runs?.hasSkipped === true ? 0 : limits.absentKeysMax;
    const beyond = absences.addCompacted(omitted, { after: start, reverse, reaches }, named);
    // A queue whose deletes are all compacted begins with too many tombstones to name.
    const first = runs?.hasSkipped === false ? (runs.first ?? end) : null;
    if (start !== null && first !== null && beyond !== null && compare(beyond, first) < 0 && cut.upTo !== start)
      this.#deleted.add(start, first, new VersionVector());
    return { ...cut, ...omitted.omissions };
  }

  /** Visits the keys beyond `start`, except those in deleted ranges. The key that ends a range comes without its entry. */
  #walkSkipping(
    start: string | null,
    reverse: boolean,
    visit: (key: string, entry?: KeyEntry<Op>) => boolean,
    runs: RunRecorder,
    omitted: OmissionList,
  ): void {
    let after = start;
    do {
      const from = after;
      const skip = from === null ? null : this.#deleted.skip(from, reverse);
      after = null;
      if (skip === null) {
        this.#parts.walk(from, reverse, (key, entry) => {
          if (!visit(key, entry)) return false;
          if (this.#deleted.maySkip(key, reverse)) after = key;
          return after === null;
        });
      } else {
        omitted.addUnnamed(skip.basis);
        runs.skipped(skip);
        if (visit(skip.to)) after = skip.to;
      }
    } while (after !== null);
    runs.end();
  }

  #evictOldest(): void {
    const [oldest] = this.#open.keys();
    if (oldest !== undefined) this.#close(oldest);
  }

  #close(number: number): void {
    this.#bytes -= this.#open.get(number)?.bytes ?? 0;
    this.#open.delete(number);
  }
}

/** A page that is being filled. */
class Page<Value> {
  readonly #entriesMax: number;
  readonly #keysMax: number;
  readonly #entries: ScanEntry<Value>[] = [];
  readonly #omitted: OmissionList;
  #bytes = 0;
  #examined = 0;
  #last: string | null = null;
  #refused: Refused | null = null;
  #isCut = false;

  constructor(entriesMax: number, keysMax: number, omitted: OmissionList) {
    this.#omitted = omitted;
    this.#entriesMax = entriesMax;
    this.#keysMax = keysMax;
  }

  /** True if the page can take another key. Called only if there is one. */
  hasRoom(): boolean {
    this.#isCut ||=
      this.#entries.length >= this.#entriesMax || this.#examined >= this.#keysMax || this.#bytes >= PAGE_BYTES_MAX;
    return !this.#isCut;
  }

  /** Adds the next key. False if its value cannot be computed, which ends the page before it. */
  take(key: string, found: SavedValue<Value>): boolean {
    if (isRefused(found)) {
      if (this.#examined === 0) this.#refused = found;
      this.#isCut = true;
      return false;
    }
    this.#examined += 1;
    this.#last = key;
    if (isAbsent(found)) {
      this.#omitted.add(key, found.absence);
      return true;
    }
    const { value, stamp, date, expires, basis } = found;
    this.#entries.push((date ?? expires ?? basis) === undefined ? { key, value, stamp } : { key, ...found });
    this.#bytes += bytesOf(key, found);
    return true;
  }

  get cut(): Cut<Value> | Refused {
    return this.#refused ?? { entries: this.#entries, upTo: this.#isCut ? this.#last : null };
  }
}

/** True if the scan, which has passed the keys up to `position`, has yet to reach `key`. */
function isAhead(
  { range, reverse }: Pick<ScanRequest, 'range' | 'reverse'>,
  position: string | null,
  key: string,
): boolean {
  if (range.from !== null && compareKeys(key, range.from) < 0) return false;
  if (range.before !== null && compareKeys(key, range.before) >= 0) return false;
  return position === null || (reverse ? compareKeysDescending : compareKeys)(key, position) > 0;
}

function bytesOf<Value>(key: string, kept: SavedValue<Value>): number {
  const value = isRefused(kept) || isAbsent(kept) ? null : kept.value;
  return KEPT_BYTES_MIN + 2 * key.length + (ArrayBuffer.isView(value) ? value.byteLength : 0);
}

/** True if `after` precedes the whole range, in the order of the scan. */
function beginsEarly({ range: { from, before }, reverse, after }: ScanRequest): boolean {
  if (after === null) return false;
  return reverse ? before !== null && compareKeys(after, before) >= 0 : from !== null && compareKeys(after, from) < 0;
}
