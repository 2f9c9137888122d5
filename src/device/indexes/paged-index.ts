import { sameBytes } from '../../base/byte-codec.js';
import { type BaristaError, toBaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { keyOf, type Runs } from '../../client/query/order.js';
import type { Extent, State, Stored } from '../../client/query/source.js';
import { type Ordering, Table } from '../../client/query/table.js';
import type { DeviceCore } from '../core/device-core.js';
import { isIn, type PageName, positionOf } from '../core/pages.js';
import type { View } from '../core/view.js';
import type { Entry } from '../protocol/messages.js';
import { fromData } from '../protocol/values.js';
import { type Manifest, manifestOf, type Segment, type SegmentFiles } from './segment-files.js';

/** The most pages that one step of a build reads, so that other work continues. */
const STEP_PAGES = 16;
/** The most rows of one result that are compared with their stored listings. */
const CHECKED_ROWS_MAX = 64;

export interface DeviceState extends State {
  readonly view: View;
}

/** The segments of one list of pages. */
interface Base {
  readonly names: readonly PageName[];
  /** The listings of each page, without those of the keys that the table holds or that have expired. */
  readonly runs: (readonly string[])[];
  /** The keys that are removed from the runs. */
  readonly removed: Set<string>;
  /** The next to expire is last. */
  readonly expiring: (readonly [key: string, at: number])[];
  /** The entries that were read for the runs. */
  readonly read: WeakSet<Stored>;
}

/**
 * An index of a device. It has a segment for each page, without values. The table that it extends holds only the keys
 * whose values differ from the pages: those of the overlay and of pending writes.
 */
export class PagedIndex extends Table {
  readonly #core: DeviceCore;
  readonly #files: SegmentFiles;
  readonly #wake: () => void;
  /** By page; null until the stored ones are loaded. */
  #segments: Map<string, Segment> | null = null;
  /** True if segments are from the storage. The function may have changed since in a way that its text does not show. */
  #isInherited = false;
  /** True if segments were built before the device held the whole prefix, and were therefore not stored. */
  #isUnsaved = false;
  #isBuilding = false;
  /** It may be of earlier pages while the new segments are built, as long as every changed key is known. */
  #base: Base | null = null;
  /** The keys that have changed, and are still in the runs. */
  #stale: string[] = [];

  constructor(extent: Extent, ordering: Ordering, core: DeviceCore, files: SegmentFiles, wake: () => void) {
    super(extent, ordering);
    this.#core = core;
    this.#files = files;
    this.#wake = wake;
  }

  override get isLoading(): boolean {
    return this.error === null && (this.#base === null || super.isLoading);
  }

  override get hasStep(): boolean {
    return false;
  }

  override get runs(): Runs {
    return [...(this.#base?.runs.filter((run) => run.length > 0) ?? []), ...super.runs];
  }

  override get expiresAt(): number {
    return Math.min(super.expiresAt, this.#base?.expiring.at(-1)?.[1] ?? Number.POSITIVE_INFINITY);
  }

  override changed(keys: Iterable<string> | null): void {
    if (keys === null) return this.reload();
    if (this.#base === null) return;
    const own = [...keys].filter((key) => isIn(this.extent, key));
    for (const key of own) this.#stale.push(key);
    super.changed(own);
  }

  override reload(): void {
    super.reload();
    this.#base = null;
  }

  override clear(error: BaristaError | null, ordering = this.ordering): void {
    // A second declaration may have the same text, and other variables.
    if (ordering !== this.ordering && this.#segments !== null) this.#discard();
    super.clear(error, ordering);
    this.#base = null;
  }

  override read(state: State): () => void {
    if (this.error !== null) return () => undefined;
    const { view, now } = state as DeviceState;
    const { names } = view.pages;
    const manifest = this.#isUnsaved && view.isLoaded(this.extent.prefix) && this.#manifest;
    if (manifest) {
      this.#isUnsaved = false;
      void this.#files.save(manifest, [...(this.#segments?.values() ?? [])]);
    }
    if (this.#base?.names !== names && !this.#isBuilding) {
      if (this.#pagesOf(names).some((page) => !this.#segments?.has(page))) void this.#build();
      else this.#rebase(view, this.#segments ?? new Map());
    }
    const base = this.#base;
    if (base === null) return () => undefined;
    const apply = super.read({ ...state, scan: () => [] });
    return () => {
      apply();
      while ((base.expiring.at(-1)?.[1] ?? now + 1) <= now) this.#stale.push(base.expiring.pop()?.[0] as string);
      const positions = new Set<number>();
      for (const key of this.#stale.splice(0))
        if (base.removed.size < base.removed.add(key).size) positions.add(positionOf(base.names, key));
      for (const at of positions) {
        const run = base.runs[at];
        if (run !== undefined) base.runs[at] = run.filter((it) => !base.removed.has(this.extent.prefix + keyOf(it)));
      }
      if (positions.size > 0) this.version += 1;
    };
  }

  override entries(listings: readonly string[], state: State, earlier: readonly Stored[]): Stored[] {
    const { read } = this.#base as Base;
    const before = new Map(earlier.map((stored) => [stored.key, stored]));
    const keys = listings.map((listing) => this.extent.prefix + keyOf(listing));
    const unread = keys.filter((key) => this.item(key) === undefined && !read.has(before.get(key) as Stored));
    const found = new Map(state.getMany(unread).map((stored) => [stored.key, stored]));
    let checks = this.#isInherited ? CHECKED_ROWS_MAX : 0;
    let isOutdated = this.#isInherited && found.size < unread.length;
    const entries = keys.flatMap((key, i) => {
      const old = before.get(key);
      const fresh = found.get(key);
      const stored = this.item(key) ?? fresh ?? old;
      if (stored === undefined) return [];
      if (fresh !== undefined && checks-- > 0)
        isOutdated ||= !this.#listingsOf(key, fresh.value)?.includes(listings[i] as string);
      const isSame = old !== undefined && old.value !== stored.value && sameBytes(old.value, stored.value);
      const entry = isSame ? { ...stored, value: old.value } : stored;
      if (fresh !== undefined) read.add(entry);
      return entry;
    });
    if (isOutdated) {
      this.#discard();
      this.clear(null);
      queueMicrotask(this.#wake);
    }
    return entries;
  }

  get #manifest(): Manifest | undefined {
    const { stored } = this.ordering;
    return stored && manifestOf(this.extent.prefix, ...stored);
  }

  #pagesOf(names: readonly PageName[]): string[] {
    const { from, before } = this.extent;
    const end = before === null ? names.length : positionOf(names, before) + 1;
    return names.slice(Math.max(positionOf(names, from), 0), end).map(([, page]) => page);
  }

  /** Switches to the current pages, and has the table read all keys that differ from them. */
  #rebase(view: View, segments: Map<string, Segment>): void {
    const { names } = view.pages;
    const pages = new Set(this.#pagesOf(names));
    for (const page of segments.keys()) if (!pages.has(page)) segments.delete(page);
    const all = [...segments.values()];
    super.reload();
    this.#base = {
      names,
      runs: names.map(([, page]) => segments.get(page)?.[1] ?? []),
      removed: new Set(),
      expiring: all.flatMap((segment) => segment[3]).sort((a, b) => b[1] - a[1]),
      read: new WeakSet(),
    };
    this.#stale = [];
    this.changed([...view.unpagedKeys(), ...all.flatMap((segment) => segment[2])]);
    this.version += 1;
  }

  /** Loads the stored segments, and builds and stores those that are missing. */
  async #build(): Promise<void> {
    const { ordering } = this;
    const manifest = this.#manifest;
    this.#isBuilding = true;
    try {
      if (this.#segments === null) await this.#inherit(manifest);
      for (let segments = this.#segments; segments !== null && ordering === this.ordering; segments = this.#segments) {
        const known = segments;
        const built = await this.#segmentsOf((pages) => pages.filter((page) => !known.has(page)).slice(0, STEP_PAGES));
        if (built.length === 0 || known !== this.#segments) break;
        for (const segment of built) known.set(segment[0], segment);
        if (manifest !== undefined && !(await this.#files.save(manifest, built))) this.#isUnsaved = true;
      }
    } catch (thrown) {
      this.clear(toBaristaError(thrown));
    }
    this.#isBuilding = false;
    this.#wake();
  }

  /** Takes the stored segments if the function still yields the first and the last of them, and a random one. */
  async #inherit(manifest: Manifest | undefined): Promise<void> {
    const { ordering } = this;
    const random = Math.random();
    const stored = new Map((manifest && (await this.#files.load(manifest)))?.map((segment) => [segment[0], segment]));
    const samples = await this.#segmentsOf((pages) => {
      const held = pages.filter((page) => stored.has(page));
      return held.filter((_, i) => i === 0 || i === held.length - 1 || i === Math.floor(random * held.length));
    });
    if (ordering !== this.ordering) return;
    this.#segments = stored;
    this.#isInherited = stored.size > 0;
    if (samples.some((it) => JSON.stringify(it) !== JSON.stringify(stored.get(it[0])))) this.#discard();
  }

  #discard(): void {
    const manifest = this.#manifest;
    this.#segments = new Map();
    this.#isInherited = false;
    this.#isUnsaved = false;
    if (manifest !== undefined) this.#files.erase(manifest[0]);
  }

  #segmentsOf(choose: (pages: readonly string[]) => readonly string[]): Promise<Segment[]> {
    const read = ({ pages }: View): Segment[] => {
      const chosen = choose(this.#pagesOf(pages.names));
      return pages.entriesOf(chosen).map((entries, i) => this.#segmentOf(chosen[i] as string, entries));
    };
    return promised((done) => this.#core.read(read, done));
  }

  #segmentOf(page: string, entries: readonly Entry[]): Segment {
    const listings: string[] = [];
    const invalid: string[] = [];
    const expiring: [string, number][] = [];
    for (const [key, data, , expiresAt] of entries) {
      if (!isIn(this.extent, key)) continue;
      const own = this.#listingsOf(key, fromData(data));
      if (own === null) invalid.push(key);
      for (const listing of own ?? []) listings.push(listing);
      if (expiresAt !== undefined) expiring.push([key, expiresAt]);
    }
    return [page, listings.sort(), invalid, expiring];
  }

  /** Null for an invalid entry. The table reports its error. */
  #listingsOf(key: string, value: Uint8Array): readonly string[] | null {
    try {
      return this.ordering.list(key, value);
    } catch {
      return null;
    }
  }
}
