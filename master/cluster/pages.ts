import { assert } from '../../src/base/outcome.js';
import type { LogReply, LogRequest, StoreReply, StoreRequest } from '../../src/kv/core/messages/admin.js';
import type { Conflict, ConflictsFrom, ConflictsReply, ConflictsRequest } from '../../src/kv/core/messages/conflict.js';
import type { AcceptStamp, Write } from '../../src/kv/core/model/write.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';

const PAGE_ITEMS_MAX = 10_000;
const PAGE_CONFLICTS_MAX = 1_024;

type Entries = StoreReply<Uint8Array>['entries'];

/**
 * Yields a replica's store in pages, sorted by key. Each page is requested only after the previous one was consumed.
 */
export async function* storePages(
  ask: (request: StoreRequest) => Promise<StoreReply<Uint8Array>>,
): AsyncGenerator<Entries> {
  for (let after: string | null = null, more = true; more;) {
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
  for (let after: AcceptStamp | null = null, more = true; more;) {
    const page: LogReply<KvOperation> = await ask({ after, writesMax: PAGE_ITEMS_MAX });
    yield page.entries;
    more = page.more;
    after = page.entries.at(-1) ?? after;
  }
}

/** Yields the conflicts of a replica in the same way, ordered by the losing write. */
export async function* conflictPages(
  ask: (request: ConflictsRequest) => Promise<ConflictsReply<KvOperation>>,
): AsyncGenerator<readonly Conflict<KvOperation>[]> {
  for (let from: ConflictsFrom = { kind: 'start' }, more = true; more;) {
    const page: ConflictsReply<KvOperation> = await ask({
      prefix: '',
      from,
      needs: null,
      conflictsMax: PAGE_CONFLICTS_MAX,
    });
    assert(page.kind === 'conflicts', 'a replica resumes from its own cursor');
    yield page.conflicts;
    more = page.more;
    from = { kind: 'cursor', cursor: page.cursor };
  }
}
