import { ARCHIVE_KEYS } from '../../base/limits.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { TOMBSTONES } from '../../kv/core/bases/archive.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import { unfold } from '../../kv/core/keys/trail.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Write } from '../../kv/core/model/write.js';
import type { Replica } from '../../kv/core/replica/replica.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { DurableStorage } from '../../kv/storage/durable.js';
import { stampOf, vectorOf } from './observe.js';
import type { Recorder } from './recorder.js';

type Core = Replica<KvOperation, Uint8Array>;
type Base = Write<KvOperation>;

/** Records which operations leave the trails of a replica, and which tombstones it drops, by observing its storage. */
export class BaseWitness {
  readonly #recorder: Recorder;
  readonly #replica: Core;
  readonly #storage: DurableStorage<KvOperation>;
  /** The keys whose base was replaced since the last record. */
  readonly #changed = new Set<string>();
  /** The tombstones that were removed since then. */
  readonly #removed = new Map<string, Base>();

  constructor(recorder: Recorder, replica: Core, storage: DurableStorage<KvOperation>) {
    this.#recorder = recorder;
    this.#replica = replica;
    this.#storage = storage;
    const { setBase } = storage;
    storage.setBase = (name, base) => {
      this.#replacing(name, base);
      setBase.call(storage, name, base);
    };
  }

  /** Call it after each step that may change bases. */
  record(): void {
    for (const key of this.#changed) this.#recordFold(key);
    for (const [key, tombstone] of this.#removed) if (this.#baseOf(key) === null) this.#recordDrop(key, tombstone);
    this.#changed.clear();
    this.#removed.clear();
  }

  #replacing(name: string, base: Base | null): void {
    const isTombstone = name.startsWith(TOMBSTONES);
    const key = isTombstone ? name.slice(TOMBSTONES.length) : name;
    if (isReservedKey(key) || key.startsWith(ARCHIVE_KEYS)) return;
    const removed = isTombstone && base === null ? this.#storage.base(name) : null;
    if (removed !== null) this.#removed.set(key, removed);
    // A base without a summary is a single put or delete.
    if (base === null || base.summary !== undefined) this.#changed.add(key);
  }

  #recordFold(key: string): void {
    const base = this.#baseOf(key);
    const [first] = unfold(base && { ...base, key }, this.#replica.rules).writes;
    const compacted = vectorOf(this.#compactedOn(key, base));
    const trail = first === undefined ? {} : { trail: stampOf(first) };
    this.#recorder.history({ type: 'fold', ...this.#head(key), compacted, ...trail });
  }

  #recordDrop(key: string, tombstone: Base): void {
    const upTo = Math.max(...stampsOf(tombstone).map(({ acceptTime }) => acceptTime));
    this.#recorder.history({ type: 'drop', ...this.#head(key), upTo, seen: vectorOf(this.#replica.seen()) });
  }

  /** Covers the writes on the key that the replica has, and that are no longer in its log. */
  #compactedOn(key: string, base: Base | null): VersionVector {
    const logged = this.#storage.history(key);
    const compacted = new VersionVector();
    for (const [origin, claimed] of this.#replica.seen().entries()) {
      const first = logged.find((write) => write.origin === origin);
      compacted.raise(origin, first === undefined ? claimed : Math.min(claimed, first.acceptTime - 1));
    }
    // A base from a snapshot is stored before the replica claims its writes.
    for (const { origin, acceptTime } of base === null ? [] : stampsOf(base)) compacted.raise(origin, acceptTime);
    return compacted;
  }

  #baseOf(key: string): Base | null {
    return this.#storage.base(key) ?? this.#storage.base(TOMBSTONES + key);
  }

  #head(key: string): { readonly at: number; readonly replica: string; readonly key: string } {
    return { at: this.#recorder.now, replica: this.#replica.id, key };
  }
}
