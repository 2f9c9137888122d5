import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import type { Reading } from '../../base/state-machine.js';
import { KvFolding } from '../../kv/machine/kv-folding.js';
import type { KvOperation } from '../../kv/machine/kv-operation.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import type { Entry } from '../protocol/messages.js';
import { fromData, fromWire, isUnder } from '../protocol/values.js';
import type { PendingPart } from './outbox.js';
import { isIn, type Pages, type Range } from './pages.js';
import type { Store } from './store.js';

/** A merge is previewed only if the keys that it reads lead through at most this many other pending merges. */
const READS_DEPTH_MAX = 2;

/** A key as the device shows it. */
export interface Shown {
  readonly key: string;
  readonly value: Uint8Array;
  /** True if a write on the key is pending. */
  readonly isPending: boolean;
  /** When the value expires, by the server's clock; null if it never does. */
  readonly expiresAt: number | null;
}

/** One server state with the pending writes replayed on it. Its methods run within `Store.read`. */
export class View {
  readonly #store: Store;
  readonly #procedures: Procedures;
  /** The server's clock. */
  readonly now: number;

  constructor(store: Store, procedures: Procedures, now: number, offset: number) {
    this.#store = store;
    this.#procedures = procedures;
    this.now = now + offset;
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
    const { loaded, follow } = this.#store.meta;
    return isUnder(loaded, prefix) && isUnder(follow, prefix);
  }

  /** Omits absent keys. Throws ERR_NOT_LOADED for a key that is not loaded, unless a pending put or delete decides it. */
  getMany(keys: readonly string[], isPartial = false): Shown[] {
    const { pages, outbox } = this.#store;
    for (const key of isPartial ? [] : keys) {
      const isDecided = outbox.pendingOn
        .get(key)
        ?.some(({ operation: { kind } }) => kind === 'put' || kind === 'delete');
      if (isDecided !== true) this.#checkLoaded(key);
    }
    pages.need(keys);
    return keys.flatMap((key) => this.#show(key, pages.get(key)) ?? []);
  }

  /** The keys of a range within `prefix`. Throws ERR_NOT_LOADED. */
  scan(prefix: string, range: Range, reverse = false, limit = Number.POSITIVE_INFINITY, isPartial = false): Shown[] {
    const { pages, outbox } = this.#store;
    if (!isPartial) this.#checkLoaded(prefix);
    for (let count = Math.max(limit, 1); ; count *= 4) {
      const { entries, covered } = pages.range(range, reverse ? -count : count);
      const added = [...outbox.pendingOn.keys()].filter((key) => isIn(covered, key) && pages.get(key) === undefined);
      const rows: (readonly [string, Entry | undefined])[] = entries.map((entry) => [entry[0], entry]);
      for (const key of added) rows.push([key, undefined]);
      if (added.length > 0) rows.sort((a, b) => compareKeys(a[0], b[0]));
      const shown: Shown[] = [];
      for (const [key, entry] of reverse ? rows.reverse() : rows) {
        if (shown.length >= limit) return shown;
        const found = this.#show(key, entry);
        if (found !== undefined) shown.push(found);
      }
      if (shown.length >= limit || (covered.from === range.from && covered.before === range.before)) return shown;
    }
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

  /** Replays the pending operations with numbers below `before`. */
  #show(key: string, stored: Entry | undefined, before = Number.POSITIVE_INFINITY, depth = 0): Shown | undefined {
    const entry = stored !== undefined && (stored[3] ?? Number.POSITIVE_INFINITY) > this.now ? stored : undefined;
    const pending = this.#store.outbox.pendingOn.get(key);
    let value = entry && fromData(entry[1]);
    let expires = entry?.[3] ?? null;
    if (pending !== undefined) {
      const folding = new KvFolding(value, expires, this.#procedures);
      for (const part of pending) if (part.number < before) this.#preview(folding, part, depth);
      [value, expires] = [folding.value(), folding.expires];
    }
    return value && { key, value, isPending: pending !== undefined, expiresAt: expires };
  }

  /** A merge is left out if the device lacks its procedure, or a key that it reads. */
  #preview(folding: KvFolding, { number, operation: wire }: PendingPart, depth: number): void {
    const operation: KvOperation = fromWire(wire);
    if (operation.kind !== 'merge') return void folding.apply(operation, this.now);
    const { procedure, reads = [] } = operation;
    if (this.#procedures.find(procedure) === undefined) return;
    if (reads.some((key) => depth >= READS_DEPTH_MAX || !this.isLoaded(key))) return;
    const readings = reads.map((key): Reading<Uint8Array> => {
      return { value: this.#show(key, this.#store.pages.get(key), number, depth + 1)?.value, lacks: null };
    });
    folding.apply({ ...operation, exact: true }, this.now, readings);
  }
}
