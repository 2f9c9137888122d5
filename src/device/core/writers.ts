import { countBefore } from '../../base/maps.js';
import type { Writer } from '../protocol/messages.js';
import type { Store } from './store.js';

/*
 * A storage can be copied or restored, and cannot tell. So the first write of each opened device begins a new writer,
 * which has its own client ID and mark. Copies then share a writer only for the writes that they have in common. All
 * tabs of a storage use its latest writer, so the writers divide the outbox into consecutive parts.
 */

/** The most writers that a device remembers after their writes have left the outbox. */
export const REMEMBERED_MAX = 1_024;
/** A hello names at least this many writers, so that a server knows which recent writes are the device's own. */
const NAMED_MIN = 16;

type Parts = Pick<Store, 'meta' | 'outbox'>;

/** All known writers, in order. Of two with the same first number, only the one that a record names has writes. */
export function writersOf({ meta, outbox }: Parts): readonly Writer[] {
  const byFirst = new Map([...meta.writers, ...outbox.writers].map((writer) => [writer[1], writer]));
  return [...byFirst.values()].sort((a, b) => a[1] - b[1]);
}

/** The writer of the next write. */
export function lastWriterOf({ meta, outbox }: Parts): Writer {
  const remembered = meta.writers.at(-1) as Writer;
  const recorded = outbox.writers.at(-1);
  return recorded !== undefined && recorded[1] >= remembered[1] ? recorded : remembered;
}

/** The position of the writer of a write; -1 if it is older than all of them. */
function writerAt(writers: readonly Writer[], number: number): number {
  return countBefore(writers.length, (at) => (writers[at] as Writer)[1] <= number) - 1;
}

/** The writers whose marks may tell which writes of the outbox a server has. */
export function namedWriters(parts: Parts): readonly Writer[] {
  const { first, trimmed } = parts.meta;
  const trusted = writersOf(parts).filter(([, from]) => from >= first);
  return trusted.slice(Math.max(Math.min(writerAt(trusted, trimmed), trusted.length - NAMED_MIN), 0));
}

/** The change that remembers the writers of the records up to `trimmed`, before those are deleted. */
export function remembered({ meta, outbox }: Parts, trimmed: number): { writers?: readonly Writer[] } {
  if ((outbox.writers[0]?.[1] ?? Number.POSITIVE_INFINITY) > trimmed) return {};
  const isUnnamed = (writer: Writer): boolean => writer[1] <= trimmed || meta.writers.includes(writer);
  return { writers: writersOf({ meta, outbox }).filter(isUnnamed).slice(-REMEMBERED_MAX) };
}
