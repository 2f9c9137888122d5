/*
 * `save` gets only the value that a form has opened with, and a value does not name its record. So each object that a read
 * returns remembers when it was last changed. A record that was created after that time is another one
 * (kv/core/keys/record-life.ts).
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

/** Notes where a value comes from, and returns it. */
export function sighted<V>(value: V, sighting: Sighting): V {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if (Object.isExtensible(value)) Sighted.set(value, sighting);
  else FROZEN.set(value, sighting);
  return value;
}

/** Undefined unless a read of this key has returned the very object. */
export function sightingOf(value: object, key: string): Sighting | undefined {
  const sighting = FROZEN.get(value) ?? Sighted.get(value);
  return sighting?.key === key ? sighting : undefined;
}

export function timeOf({ changedAt }: Sighting): number {
  return typeof changedAt === 'number' ? changedAt : changedAt.time;
}
