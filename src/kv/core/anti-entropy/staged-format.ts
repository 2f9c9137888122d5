import { ByteReader, ByteWriter } from '../../../base/byte-codec.js';
import type { OperationBytes } from '../../../base/state-machine.js';
import { decodeWrites, encodeWrites, NO_REFERENCE } from '../keys/write-codec.js';
import type { Conflict } from '../messages/conflict.js';
import type { PullBatch, SnapshotPage } from '../messages/messages.js';
import { listsAsVectors, type VersionVector, vectorsAsLists } from '../model/version-vector.js';
import type { Draft } from '../model/write.js';

/* The record of a staged batch (docs/internals/formats/data-directory.md). */

export interface StagedBatch<Op> {
  /** Without the report, the comparison and the announcements that were adopted when it arrived. */
  readonly batch: PullBatch<Op>;
  /** Covers the writes that its request did not ask for. */
  readonly base: VersionVector;
  /** Set in the last page of a pass. It covers the writes that all pages of that pass include. */
  readonly completes?: VersionVector | undefined;
}

/** The JSON that precedes the writes. */
interface Head<Op> extends Omit<StagedBatch<Op>, 'batch'> {
  readonly batch: Omit<PullBatch<Op>, 'writes' | 'store' | 'left' | 'report'>;
  readonly page: Omit<SnapshotPage<Op>, 'entries' | 'lost'> | null;
  /** The `keepsOwnWritesUpTo` of each write, which `encodeWrites` omits; 0 if it has none. */
  readonly kept: readonly number[];
  readonly lost?: readonly Omit<Conflict<Op>, 'operation'>[] | undefined;
}

export function encodeStaged<Op>({ batch, base, completes }: StagedBatch<Op>, codec: OperationBytes<Op>): Uint8Array {
  const { from, resumed, seen, more, standing, target, reachesTarget, edition, store } = batch;
  const { formerStamps, forks, gaps, recovered } = batch;
  const writes = store?.entries ?? batch.writes;
  const head: Head<Op> = {
    batch: {
      ...{ from, resumed, seen, more, standing, target, reachesTarget, forks, gaps, recovered },
      ...(formerStamps && { formerStamps }),
      ...(edition && { edition }),
    },
    page: store && withoutContent(store),
    base,
    completes,
    kept: writes.map(({ keepsOwnWritesUpTo = 0 }) => keepsOwnWritesUpTo),
    lost: store?.lost?.map(({ operation: _, ...conflict }) => conflict),
  };
  const writer = new ByteWriter();
  writer.text(JSON.stringify(head, vectorsAsLists));
  writer.bytes(encodeWrites(writes, codec, NO_REFERENCE));
  for (const { operation } of store?.lost ?? []) {
    writer.number(codec.kindOf(operation));
    writer.bytes(codec.bodyOf(operation));
  }
  return writer.take().slice();
}

export function decodeStaged<Op>(bytes: Uint8Array, codec: OperationBytes<Op>): StagedBatch<Op> {
  const reader = new ByteReader(bytes);
  const { batch, page, base, completes, kept, lost } = JSON.parse(reader.uncachedText(), listsAsVectors) as Head<Op>;
  const writes: Draft<Op>[] = decodeWrites(reader.view(), codec, NO_REFERENCE);
  for (const [at, write] of writes.entries()) write.keepsOwnWritesUpTo = kept[at] || undefined;
  const conflicts = lost?.map((it) => ({ ...it, operation: codec.decode(reader.number(), reader.bytes()) }));
  const store = page && { ...page, entries: writes, lost: conflicts };
  return { batch: { ...batch, writes: store ? [] : writes, store, left: null, report: null }, base, completes };
}

function withoutContent<Op>({ entries: _entries, lost: _lost, ...page }: SnapshotPage<Op>): Head<Op>['page'] {
  return page;
}
