import { beginsObject, bytesOf, textOf } from './byte-codec.js';

/*
 * `save` gets only the value that a form has opened with, and a value does not name its record. So each object that a read
 * returns remembers when it was last changed. A record that was created after that time is another one
 * (kv/core/keys/record-life.ts). A copy or proxy remembers nothing, so it is looked up by its content among the last reads.
 * A form that leaves the process carries the time itself, as its version.
 */

/** An accept time; 0 if it is unknown. A value that a device's pending write has created gets its time later. */
export type ChangeTime = number | { readonly time: number };

/** A value as a read has found it. */
export interface Sighting {
  readonly key: string;
  readonly changedAt: ChangeTime;
}

/** Lets a subclass add its private fields to any object. */
class Adopting {
  constructor(value: object) {
    // biome-ignore lint/correctness/noConstructorReturn: That is its purpose.
    return value;
  }
}

/** Programs cannot see a private field. Unlike a WeakMap, it stays fast with millions of objects. */
class Sighted extends Adopting {
  #sighting: Sighting | undefined;

  static get(value: object): Sighting | undefined {
    return #sighting in value ? value.#sighting : undefined;
  }

  static set(value: object, sighting: Sighting): void {
    (#sighting in value ? value : new Sighted(value)).#sighting = sighting;
  }
}

/** For the objects that take no further field, such as those that a schema has frozen. */
const FROZEN = new WeakMap<object, Sighting>();

/** Undefined unless a read of this key has returned the very object. */
function sightingOf(value: object, key: string): Sighting | undefined {
  const sighting = FROZEN.get(value) ?? Sighted.get(value);
  return sighting?.key === key ? sighting : undefined;
}

function timeOf({ changedAt }: Sighting): number {
  return typeof changedAt === 'number' ? changedAt : changedAt.time;
}

/** A store remembers at least this many characters of the records that it has last read, and at most twice as many. */
const REMEMBERED_MAX = 2 ** 21;
/** What a record counts beside its key and text. */
const OVERHEAD = 100;

interface Version extends Sighting {
  readonly json: string;
  readonly earlier: Version | undefined;
}

/** The reads of a store: a client, device or embedded replica. */
export class ReadTimes {
  static readonly #byStore = new WeakMap<object, ReadTimes>();
  /** By key, in two generations. The older one is dropped when the newer one is full. */
  #newer = new Map<string, Version>();
  #older = new Map<string, Version>();
  #size = 0;

  static of(store: object): ReadTimes {
    if (!ReadTimes.#byStore.has(store)) ReadTimes.#byStore.set(store, new ReadTimes());
    return ReadTimes.#byStore.get(store) as ReadTimes;
  }

  /** Notes the value that a read has decoded from these bytes, and returns it. */
  note<V>(value: V, bytes: Uint8Array, sighting: Sighting): V {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
    if (Object.isExtensible(value)) Sighted.set(value, sighting);
    else FROZEN.set(value, sighting);
    const json = beginsObject(bytes) ? textOf(bytes) : null;
    if (json === null) return value;

    const { key, changedAt } = sighting;
    const earlier = this.#newer.get(key);
    if (earlier?.changedAt === changedAt && earlier.json === json) return value;
    this.#newer.set(key, { key, changedAt, json, earlier });
    this.#size += key.length + json.length + OVERHEAD;
    if (this.#size > REMEMBERED_MAX) [this.#older, this.#newer, this.#size] = [this.#newer, new Map(), 0];
    return value;
  }

  /** The accept time of the last change that a value shows; undefined if no remembered read has returned it or its content. */
  versionOf(key: string, value: unknown, hasContent: (record: Uint8Array) => boolean): number | undefined {
    const sighting = sightingOf(Object(value), key) ?? this.#find(key, hasContent);
    return sighting && timeOf(sighting);
  }

  /**
   * Finds the read on which a form has opened. `isOpened` tells whether a record has the content of `opened`. The result gives
   * the accept time of the last change that the form shows, from the record that its writer has now.
   */
  changeTimeOf(
    key: string,
    { opened, edited, version }: { readonly opened: unknown; readonly edited: unknown; readonly version: number },
    editedJson: string,
    isOpened: (record: Uint8Array) => boolean,
  ): ((record: Uint8Array | undefined) => number) | undefined {
    const own = version > 0 ? { key, changedAt: version } : sightingOf(Object(opened), key);
    const sighting = own ?? this.#find(key, isOpened);
    if (sighting === undefined) return undefined;

    // An application may pass `edited` as `opened` in its next save, so `edited` inherits the time of the read.
    const later = sightingOf(Object(edited), key);
    this.note(edited, bytesOf(editedJson), later && timeOf(later) > timeOf(sighting) ? later : sighting);
    // A copy that equals the present record may come from another program's read of that.
    return (record) => (own === undefined && record !== undefined && isOpened(record) ? 0 : timeOf(sighting));
  }

  #find(key: string, matches: (record: Uint8Array) => boolean): Sighting | undefined {
    for (const generation of [this.#newer, this.#older]) {
      for (let it = generation.get(key); it !== undefined; it = it.earlier) if (matches(bytesOf(it.json))) return it;
    }
    return undefined;
  }
}
