import type { LogReply, LogRequest, StoreReply, StoreRequest } from '../src/kv/core/messages/admin.js';
import type { AcceptStamp, Write } from '../src/kv/core/write.js';
import type { KvOperation } from '../src/kv/machine/kv.js';

const PAGE_ITEMS_MAX = 10_000;

type Entries = StoreReply<Uint8Array>['entries'];

/**
 * Yields a replica's store in pages, sorted by key. Each page is requested only after the previous one was consumed.
 */
export async function* storePages(
  ask: (request: StoreRequest) => Promise<StoreReply<Uint8Array>>,
): AsyncGenerator<Entries> {
  for (let after: string | null = null, more = true; more; ) {
    const page: StoreReply<Uint8Array> = await ask({ after, entriesMax: PAGE_ITEMS_MAX });
    yield page.entries;
    more = page.more;
    after = page.entries.at(-1)?.key ?? after;
  }
}

/** Yields the write log of a replica in the same way, in total order. */
export async function* logPages(
  ask: (request: LogRequest) => Promise<LogReply<KvOperation>>,
): AsyncGenerator<readonly Write<KvOperation>[]> {
  for (let after: AcceptStamp | null = null, more = true; more; ) {
    const page: LogReply<KvOperation> = await ask({ after, writesMax: PAGE_ITEMS_MAX });
    yield page.entries;
    more = page.more;
    after = page.entries.at(-1) ?? after;
  }
}
