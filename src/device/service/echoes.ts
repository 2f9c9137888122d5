import type { Data, Push } from '../protocol/messages.js';
import { lengthOf, toData } from '../protocol/values.js';

/** The total length of the values that a connection remembers. Further ones are sent back whole. */
const LENGTH_MAX = 2 * 1024 * 1024;

/** The values that a device has put since its last state. That state names their writes instead of repeating them. */
export class Echoes {
  length = 0;
  readonly #puts = new Map<string, { readonly number: number; readonly value: Data }>();

  add({ writes }: Push): void {
    for (const { number, parts } of writes) {
      for (const [key, operation] of parts) {
        this.#delete(key);
        const isPut = operation.kind === 'put' || operation.kind === 'putIfAbsent';
        if (!isPut || this.length >= LENGTH_MAX) continue;
        this.#puts.set(key, { number, value: operation.value });
        this.length += key.length + lengthOf(operation.value);
      }
    }
  }

  /** The number of the write that has put exactly this value; undefined if there is none. */
  numberOf(key: string, value: Uint8Array): number | undefined {
    const put = this.#puts.get(key);
    if (put === undefined) return undefined;
    const data = toData(value);
    const isSame =
      typeof data === 'string' ? data === put.value : typeof put.value !== 'string' && data[0] === put.value[0];
    return isSame ? put.number : undefined;
  }

  #delete(key: string): void {
    const put = this.#puts.get(key);
    if (put !== undefined) this.length -= key.length + lengthOf(put.value);
    this.#puts.delete(key);
  }

  /** Forgets the writes that a state includes. The device may drop them from its outbox. */
  settle(mark: number): void {
    for (const [key, { number }] of this.#puts) if (number <= mark) this.#delete(key);
  }
}
