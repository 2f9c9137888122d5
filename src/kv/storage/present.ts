import type { BytesPart } from '../../base/byte-codec.js';
import { compareKeys, compareKeysDescending } from '../../base/ids.js';
import { isEmpty } from '../core/keys/key-history.js';
import type { VersionVector } from '../core/model/version-vector.js';
import { type KeyEntry, LASTING, type Visit } from '../core/ports/storage.js';
import type { Layer } from './layer.js';
import type { RecordFormat } from './record-format.js';
import type { Table } from './table.js';

/** The layers from top to bottom; null for a layer that does not exist. */
type Layers<Op> = readonly (Layer<Op> | null)[];

/** The keys after `after` that have data in the layers or in the table below them. */
export function* presentKeys<Op>(table: Table, all: Layers<Op>, after?: string): Generator<string> {
  const layers = all.filter((layer) => layer !== null);
  for (const key of mergeByRank(
    [...layers, table].map((source) => source.keys(after)),
    compareKeys,
  )) {
    const entry = layers.find(({ entries }) => entries.has(key))?.entries.get(key);
    if (entry === undefined || typeof entry === 'number' || !isEmpty(entry)) yield key;
  }
}

interface Walk<Op> {
  readonly after: string | null;
  readonly reverse: boolean;
  readonly visit: Visit<Op>;
  readonly skimmed: VersionVector | undefined;
}

/** Implements a storage's `walk`: scans the table once, merging in the changes of the layers. */
export function walkPresent<Op>(
  table: Table,
  all: Layers<Op>,
  format: RecordFormat<Op>,
  decodeStored: (key: string, stored: BytesPart) => KeyEntry<Op>,
  { after, reverse, visit, skimmed }: Walk<Op>,
): void {
  const decode = (key: string, stored: BytesPart): KeyEntry<Op> =>
    skimmed !== undefined && format.isLasting(stored, skimmed) ? LASTING : decodeStored(key, stored);
  const layers = all.filter((layer) => layer !== null && layer.entries.size > 0) as readonly Layer<Op>[];
  if (layers.length === 0) return table.walk(after, reverse, (key, found) => visit(key, decode(key, found)));
  const compare = reverse ? compareKeysDescending : compareKeys;
  const sequences = layers.map((layer) => layer.keysBeyond(after, reverse));
  const changed = sequences.length === 1 ? (sequences[0] as Iterator<string>) : mergeByRank(sequences, compare);
  let next = changed.next();
  let isOver = false;
  /** Visits the keys of the layers up to `upTo`. False if no more keys are wanted. */
  const give = (upTo: string | null): boolean => {
    while (!isOver && next.done !== true && (upTo === null || compare(next.value, upTo) <= 0)) {
      const key = next.value;
      const entry = entryIn(layers, format, key, skimmed);
      next = changed.next();
      isOver = entry !== undefined && (entry === LASTING || !isEmpty(entry)) && !visit(key, entry);
    }
    return !isOver;
  };
  table.walk(after, reverse, (key, found) => {
    const followsChanges = next.done !== true && compare(next.value, key) <= 0;
    // The entry is decoded first, because it is valid only until the next read.
    const entry = followsChanges && layers.some(({ entries }) => entries.has(key)) ? null : decode(key, found);
    isOver = (followsChanges && !give(key)) || (entry !== null && !visit(key, entry));
    return !isOver;
  });
  give(null);
}

function entryIn<Op>(
  layers: readonly Layer<Op>[],
  format: RecordFormat<Op>,
  key: string,
  skimmed: VersionVector | undefined,
): KeyEntry<Op> | undefined {
  for (const layer of layers) {
    const entry = layer.entries.get(key);
    if (entry === undefined) continue;
    if (typeof entry !== 'number') return entry;
    const encoded = layer.encodedEntry(entry);
    return skimmed !== undefined && format.isLasting(encoded, skimmed) ? LASTING : format.decodeEntry(key, encoded);
  }
  return undefined;
}

/**
 * Merges ascending sequences into one. If several sequences have an item of the same rank, only that of the first
 * sequence is returned.
 */
export function* mergeByRank<T>(
  sequences: readonly Iterator<T>[],
  compare: (a: T, b: T) => number,
): Generator<T, undefined> {
  const heads = sequences.map((sequence) => sequence.next());
  for (;;) {
    let least = -1;
    for (const [i, head] of heads.entries()) {
      if (head.done === true) continue;
      const best = heads[least];
      if (best === undefined || best.done === true || compare(head.value, best.value) < 0) least = i;
    }
    const winner = heads[least];
    if (winner === undefined || winner.done === true) return undefined;
    for (const [i, head] of heads.entries()) {
      if (i === least || head.done === true || compare(head.value, winner.value) !== 0) continue;
      heads[i] = (sequences[i] as Iterator<T>).next();
    }
    yield winner.value;
    heads[least] = (sequences[least] as Iterator<T>).next();
  }
}
