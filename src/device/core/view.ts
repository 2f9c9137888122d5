import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import type { Sighting } from '../../base/read-times.js';
import type { Reading } from '../../base/state-machine.js';
import { fittedPatch } from '../../kv/machine/json-forms.js';
import { KvFolding } from '../../kv/machine/kv-folding.js';
import type { KvOperation } from '../../kv/machine/kv-operation.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import type { Entry } from '../protocol/messages.js';
import { fromData, fromWire, isUnder } from '../protocol/values.js';
import { isLoaded } from './meta.js';
import type { Pages, Range } from './pages.js';
import type { WirePatch } from './patch-context.js';
import { countUpTo, isDeciding, type PendingPart, type Preview } from './pending-keys.js';
import type { Store } from './store.js';

/** A merge is previewed only if the keys that it reads lead through at most this many other pending merges. */
const READS_DEPTH_MAX = 2;

/** A key as the device shows it. */
export interface Shown extends Sighting {
  readonly value: Uint8Array;
  /** True if a write on the key is pending. */
  readonly isPending: boolean;
  /** When the value expires, by the servers' time of day; null if it never does. */
  readonly expiresAt: number | null;
}

/** One server state with the pending writes replayed on it. Its methods run within `Store.read`. */
export class View {
  readonly #store: Store;
  readonly #procedures: Procedures;
  #written: ReadonlySet<string> | null = null;
  /** The servers' time of day. */
  readonly now: number;
  readonly #offset: number;

  constructor(store: Store, procedures: Procedures, now: number, offset: number) {
    this.#store = store;
    this.#procedures = procedures;
    this.now = now + offset;
    this.#offset = offset;
  }

  get pages(): Pages {
    return this.#store.pages;
  }

  /** The keys whose values may differ from those in the pages. */
  unpagedKeys(): string[] {
    return [...this.pages.overlay.keys(), ...this.#store.outbox.pendingOn.keys()];
  }

  /** True if the device has all keys with this prefix. */
  isLoaded(prefix: string): boolean {
    return isLoaded(this.#store.meta, prefix);
  }

  /**
   * Omits absent keys. Unless `isPartial`, it throws ERR_NOT_LOADED for a key that is not loaded, and that no pending put
   * or delete decides.
   */
  getMany(keys: readonly string[], isPartial = false): Shown[] {
    const { pages } = this;
    if (!isPartial) for (const key of keys) if (!this.#knows(key)) this.#checkLoaded(key);
    pages.need(keys);
    return keys.flatMap((key) => this.#show(key, pages.get(key)) ?? []);
  }

  /** The value of a key without the pending writes from the number `before` on; undefined if it is absent or unknown. */
  valueBefore(key: string, before: number): Uint8Array | undefined {
    const entry = this.pages.get(key);
    return entry !== undefined || this.#knows(key) ? this.#show(key, entry, before)?.value : undefined;
  }

  /** The keys of a range within `prefix`. Unless `isPartial`, it throws ERR_NOT_LOADED. A count replaces `decode`. */
  scan(
    prefix: string,
    range: Range,
    reverse = false,
    limit = Number.POSITIVE_INFINITY,
    isPartial = false,
    decode = fromData,
  ): Shown[] {
    const { pages, outbox } = this.#store;
    if (!isPartial) this.#checkLoaded(prefix);
    for (let count = Math.max(limit, 1); ; count *= 4) {
      const { entries, covered } = pages.range(range, reverse ? -count : count);
      const shown: Shown[] = [];
      for (const [key, entry] of rowsOf(entries, outbox.pendingOn.keysIn(covered, reverse), reverse)) {
        if (shown.length >= limit) return shown;
        const found = this.#show(key, entry, Number.POSITIVE_INFINITY, 0, decode);
        if (found !== undefined) shown.push(found);
      }
      if (shown.length >= limit || (covered.from === range.from && covered.before === range.before)) return shown;
    }
  }

  #knows(key: string): boolean {
    const { outbox } = this.#store;
    if (this.isLoaded(key) || outbox.pendingOn.get(key)?.some(isDeciding) === true) return true;
    // A write under a prefix that is still downloading stays readable when it is accepted.
    if (this.pages.get(key) === undefined) return false;
    this.#written ??= new Set(outbox.after(0).flatMap(({ parts }) => parts.map(([written]) => written)));
    return this.#written.has(key);
  }

  #checkLoaded(key: string): void {
    if (this.isLoaded(key)) return;
    const { follow, denied } = this.#store.meta;
    const name = JSON.stringify(key.slice(0, 64));
    if (!isUnder(follow, key)) {
      const advice = 'Add a prefix of it to the option follow, or call device.follow().';
      throw new BaristaError('ERR_NOT_LOADED', `the device does not follow ${name}`, { advice });
    }
    if (follow.every((prefix) => !key.startsWith(prefix) || denied.includes(prefix))) {
      throw new BaristaError('ERR_DENIED', `the user may not read ${name}`, {
        advice: 'Follow a prefix that the token allows.',
      });
    }
    throw new BaristaError('ERR_NOT_LOADED', `the device has not downloaded ${name} yet`, {
      reason: 'downloading',
      advice: 'Connect to a server once. `device.status.error` says why that has failed.',
    });
  }

  /** Applies the pending operations with numbers below `before`. */
  #show(
    key: string,
    entry: Entry | undefined,
    before = Number.POSITIVE_INFINITY,
    depth = 0,
    decode = fromData,
  ): Shown | undefined {
    const isAlive = (expiresAt: number | null): boolean => expiresAt === null || expiresAt > this.now;
    const { pendingOn } = this.#store.outbox;
    const writes = pendingOn.writesOn(key);
    if (writes === undefined) {
      const expiresAt = entry?.[3] ?? null;
      if (entry === undefined || !isAlive(expiresAt)) return undefined;
      return { key, value: decode(entry[1]), isPending: false, expiresAt, changedAt: entry[2] };
    }
    const { parts } = writes;
    const end = countUpTo(parts, before - 1);
    // A merge that reads this key needs an earlier value, or one that leaves out deeper reads.
    const isKept = depth === 0 || (end === parts.length && !pendingOn.isReading(key));
    const slot = (writes.previews[0]?.count ?? 0) <= end ? 0 : 1;
    const kept = isKept ? this.#continued(writes.previews[slot], entry) : null;
    const preview = kept !== null && kept.count <= end ? kept : this.#begun(parts, end, entry);
    if (isKept) writes.previews[slot] = preview;
    for (; preview.count < end; preview.count++) this.#apply(preview, parts[preview.count] as PendingPart, depth);
    const value = isAlive(preview.folding.expires) ? preview.folding.value()?.slice() : undefined;
    const changedAt = entry === undefined || writes.isReplaced ? writes.settlement : entry[2];
    return value && { key, value, isPending: true, expiresAt: preview.folding.expires, changedAt };
  }

  /** A preview that omits the operations before the last put or delete. */
  #begun(parts: readonly PendingPart[], end: number, base: Entry | undefined): Preview {
    let count = Math.max(end - 1, 0);
    while (count > 0 && !isDeciding(parts[count] as PendingPart)) count--;
    const folding = new KvFolding(base && fromData(base[1]), base?.[3] ?? null, this.#procedures);
    return { base, folding, count, settled: [], expiresAt: Number.POSITIVE_INFINITY };
  }

  /** The kept preview, if the key's entry has changed only by the operations that it has applied. */
  #continued(preview: Preview | null, entry: Entry | undefined): Preview | null {
    if (preview === null || preview.expiresAt <= this.now) return null;
    if (preview.base === entry && preview.settled.length === 0) return preview;
    // A state has settled some of the applied operations. If they alone explain its entry, no other client has changed the
    // key, and the preview still holds. Otherwise each state would replay the key's whole backlog.
    const expected = this.#begun([], 0, preview.base);
    for (const part of preview.settled) this.#apply(expected, part, 0);
    const { folding } = expected;
    if (folding.expires !== (entry?.[3] ?? null) || !sameBytes(folding.value(), entry && fromData(entry[1])))
      return null;
    return { ...preview, base: entry, settled: [] };
  }

  /** A merge is left out if the device lacks its procedure, or a key that it reads. */
  #apply(preview: Preview, { number, at, operation: wire }: PendingPart, depth: number): void {
    const operation: KvOperation = fromWire(wire);
    const made = at + this.#offset;
    if ('ttlMs' in operation)
      return void preview.folding.apply({ ...operation, expires: made + (operation.ttlMs ?? 0) }, made);
    if (operation.kind !== 'merge') return void preview.folding.apply(operation, made);
    const { procedure, reads = [] } = operation;
    if (this.#procedures.find(procedure) === undefined) return;
    if (reads.some((key) => depth >= READS_DEPTH_MAX || !this.isLoaded(key))) return;
    const readings = reads.map((key): Reading<Uint8Array> => {
      const shown = this.#show(key, this.#store.pages.get(key), number, depth + 1);
      preview.expiresAt = Math.min(preview.expiresAt, shown?.expiresAt ?? Number.POSITIVE_INFINITY);
      return { value: shown?.value, lacks: null };
    });
    const { form } = wire as WirePatch;
    const value = form ? fittedPatch(operation.value, form, preview.folding.value()) : operation.value;
    preview.folding.apply({ ...operation, value, exact: true }, made, readings);
  }
}

/** Merges ascending entries with the pending keys, which come in the order of the result. */
function* rowsOf(
  entries: readonly Entry[],
  pending: Iterator<string, undefined>,
  reverse: boolean,
): Generator<readonly [key: string, entry: Entry | undefined]> {
  const direction = reverse ? -1 : 1;
  let key = pending.next().value;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[reverse ? entries.length - 1 - i : i] as Entry;
    for (; key !== undefined && compareKeys(key, entry[0]) * direction <= 0; key = pending.next().value) {
      if (key !== entry[0]) yield [key, undefined];
    }
    yield [entry[0], entry];
  }
  for (; key !== undefined; key = pending.next().value) yield [key, undefined];
}
