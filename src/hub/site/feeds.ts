import { randomUUID } from 'node:crypto';
import { bytesOf, lossyTextOf, utf8Length } from '../../base/byte-codec.js';
import { checkKey, checkValue } from '../../base/checks.js';
import type { ClientId } from '../../base/ids.js';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../../base/limits.js';
import { promised } from '../../base/outcome.js';
import { HUB_KEYS, isReservedKey } from '../../base/reserved-keys.js';
import type { Answering } from '../../kv/core/calls.js';
import type { BatchPart, ReadReply, WriteReply } from '../../kv/core/messages/messages.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { FeedEntry } from '../engine.js';
import { malformed } from '../protocol.js';

type Part = BatchPart<KvOperation>;
type Service = Answering<KvOperation, Uint8Array, 'read' | 'write'>;

/** The room in a batch, beside a marker and the framing of its parts. */
const ENTRIES_BYTES_MAX = BATCH_BYTES_MAX - 8 * 1024;

/** Reads and writes a replica's keys as one client, including the hub's reserved keys. */
export class LocalStore {
  readonly #service: Service;
  readonly #client = `hub-${randomUUID()}` as ClientId;
  #clientTime = 0;

  constructor(service: Service) {
    this.#service = service;
  }

  async text(key: string): Promise<string | null> {
    const reply = await promised<ReadReply<Uint8Array>>((done) => this.#service.read({ key, needs: null }, done));
    return reply.kind === 'found' ? lossyTextOf(reply.value) : null;
  }

  /** The replica accepts the write before this returns. Writes of one tick become durable together. */
  write(parts: readonly Part[]): Promise<WriteReply> {
    const request = { client: this.#client, clientTime: ++this.#clientTime, after: 0, needs: null };
    const [only] = parts;
    return promised((done) =>
      this.#service.write(only && parts.length === 1 ? { ...request, ...only } : { ...request, parts }, done),
    );
  }
}

const markerOf = (feed: string): string => `${HUB_KEYS}feed/${feed}`;

/** The number of the last entry of a feed that the site has applied. It replicates with the entries. */
export async function appliedOf(store: LocalStore, feed: string): Promise<number> {
  return Number((await store.text(markerOf(feed))) ?? 0);
}

/**
 * Applies the entries that follow `after`, in batches that each advance the feed's marker.
 *
 * Two replicas may apply the same entries, one of them late, so that old values overwrite newer ones. The marker is
 * therefore a merge that expects its predecessor, and otherwise takes the lower number. A late batch thus rewinds the
 * marker, and the newer entries are applied again.
 */
export async function applyEntries(
  store: LocalStore,
  feed: string,
  after: number,
  entries: readonly FeedEntry[],
): Promise<void> {
  const wrong = entries.find(
    ({ key, value }) => checkKey(key) !== null || isReservedKey(key) || (value !== null && checkValue(value) !== null),
  );
  if (wrong !== undefined) throw malformed(`entry ${wrong.seq} of the feed ${feed} has an invalid key or value`);
  const writes: Promise<unknown>[] = [];
  let applied = after;
  for (const batch of batchesOf(entries)) {
    const last = batch.at(-1) as FeedEntry;
    const expects = applied === 0 ? 'absent' : bytesOf(`${applied}`);
    const marker: Part = {
      key: markerOf(feed),
      operation: { kind: 'merge', procedure: 'lowest@1', value: bytesOf(`${last.seq}`), expects },
    };
    // The copy keeps the log from retaining the whole message.
    const parts = batch.map(
      ({ key, value }): Part => ({
        key,
        operation: value === null ? { kind: 'delete' } : { kind: 'put', value: new Uint8Array(value) },
      }),
    );
    // A value that fills a batch leaves no room for the marker, which then follows in the same flush.
    const submissions = sizeOf(last) > ENTRIES_BYTES_MAX ? [parts, [marker]] : [[...parts, marker]];
    for (const submission of submissions) writes.push(store.write(submission));
    await Promise.all(writes.splice(0));
    applied = last.seq;
  }
}

function* batchesOf(entries: readonly FeedEntry[]): Generator<readonly FeedEntry[]> {
  let batch: FeedEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (batch.length === BATCH_PARTS_MAX - 1 || (batch.length > 0 && bytes + sizeOf(entry) > ENTRIES_BYTES_MAX)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(entry);
    bytes += sizeOf(entry);
  }
  if (batch.length > 0) yield batch;
}

function sizeOf({ key, value }: FeedEntry): number {
  return utf8Length(key) + (value?.length ?? 0);
}
