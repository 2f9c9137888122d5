import { printable } from '../../base/printable.js';
import type { SectionChunk } from '../../kv/core/messages/bundle.js';
import type { BlockPosition } from './format.js';

/** The maximum number of sections in a backup. */
const SECTIONS_MAX = 10_000;

/** A section of a backup. Its chunks are consecutive parts of the bundle. */
export interface Section {
  readonly name: string;
  readonly length: number;
  readonly first: BlockPosition;
}

/** Collects the sections of a bundle during validation. */
export class SectionIndex {
  readonly #complete = new Map<string, Section>();
  #open: (Section & { readonly received: number }) | null = null;

  get complete(): ReadonlyMap<string, Section> {
    return this.#complete;
  }

  get isEmpty(): boolean {
    return this.#complete.size === 0 && this.#open === null;
  }

  /** Describes the incomplete section; null if there is none. */
  get unfinished(): string | null {
    return this.#open === null ? null : `section ${printable(this.#open.name)} is incomplete`;
  }

  /** Adds the chunk at `position`. Returns why it is invalid there, or null. */
  add({ name, length, offset, bytes }: SectionChunk, position: BlockPosition): string | null {
    if (this.#open !== null && this.#open.name !== name) return this.unfinished;
    if (this.#complete.has(name)) return `section ${printable(name)} occurs twice`;
    if (this.#complete.size === SECTIONS_MAX) return `it has more than ${SECTIONS_MAX} sections`;
    const open = offset === 0 ? { name, length, first: position, received: 0 } : this.#open;
    const received = offset + bytes.length;
    // A streamed section has length 0 until its last chunk, which may be empty.
    const isLast = received === length;
    const isValid =
      open?.length === 0
        ? isLast || (length === 0 && received > offset)
        : open?.length === length && received <= length && received > offset;
    if (open?.received !== offset || !isValid) {
      return `a chunk of section ${printable(name)} does not continue the previous one`;
    }
    this.#open = isLast ? null : { ...open, received };
    if (isLast) this.#complete.set(name, { name, length, first: open.first });
    return null;
  }
}
