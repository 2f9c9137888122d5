import { formatCount } from '../../src/base/printable.js';
import type { GroupStatus, NodeReply } from '../../src/group/host/calls.js';
import type { LogReply, Status, StoreReply } from '../../src/kv/core/messages/admin.js';
import type { Conflict, ConflictsFrom, ConflictsReply } from '../../src/kv/core/messages/conflict.js';
import type { AcceptStamp } from '../../src/kv/core/model/write.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { formatClock, formatEntry, formatLogEntry, isPrinted } from '../output/format.js';
import { CONFLICT_PAGES_MAX, ENTRIES_MAX } from './limits.js';
import type { Contents, Listing } from './recording.js';
import type { Inspect } from './tap.js';
import { clipped } from './text.js';
import { readableTime } from './times.js';

const CONFLICTS_PER_PAGE = 1_024;

/** Reads the state of one replica process. */
export class Probe {
  readonly #inspect: Inspect;
  readonly #showsStability: boolean;
  #conflictsFrom: ConflictsFrom = { kind: 'start' };

  constructor(inspect: Inspect, showsStability: boolean) {
    this.#showsStability = showsStability;
    this.#inspect = inspect;
  }

  status(): Promise<Status | null> {
    return this.#inspect<Status>('status');
  }

  groupStatus(): Promise<GroupStatus | null> {
    return this.#inspect<GroupStatus>('groupState');
  }

  /** Returns the conflicts that exist now, up to the limit. `newConflicts` then omits those beyond it too. */
  async oldConflicts(): Promise<readonly Conflict<KvOperation>[]> {
    const found = await this.newConflicts();
    this.#conflictsFrom = { kind: 'now' };
    await this.newConflicts();
    return found;
  }

  /** Returns the conflicts that the replica found since the last call. It may repeat some. */
  async newConflicts(): Promise<readonly Conflict<KvOperation>[]> {
    const found: Conflict<KvOperation>[] = [];
    for (let page = 0; page < CONFLICT_PAGES_MAX; page++) {
      const request = { prefix: '', from: this.#conflictsFrom, needs: null, conflictsMax: CONFLICTS_PER_PAGE };
      const reply = await this.#inspect<ConflictsReply<KvOperation>>('conflicts', request);
      if (reply?.kind !== 'conflicts') {
        // A replica may refuse a cursor after it has lost writes, such as by retirement.
        if (this.#conflictsFrom.kind !== 'cursor') break;
        this.#conflictsFrom = { kind: 'start' };
        continue;
      }
      found.push(...reply.conflicts);
      this.#conflictsFrom = { kind: 'cursor', cursor: reply.cursor };
      if (!reply.more) break;
    }
    return found;
  }

  /** Reads the log after the stamp, the first keys of the store, and the group's data. Null if a read fails. */
  async contents(status: Status, after: AcceptStamp | null, group: GroupStatus | null): Promise<Contents | null> {
    const [log, store, nodes] = await Promise.all([
      this.#inspect<LogReply<KvOperation>>('log', { after, writesMax: 2 * ENTRIES_MAX }),
      this.#inspect<StoreReply<Uint8Array>>('store', { after: null, entriesMax: ENTRIES_MAX }),
      group === null ? null : this.#groupData(group),
    ]);
    if (log === null || store === null) return null;
    const logged = log.entries.filter(isPrinted);
    const writes = logged.slice(-ENTRIES_MAX).map((write) => {
      const isStable = this.#showsStability ? write.acceptTime <= status.stable : null;
      return clipped(formatLogEntry({ write, isStable }, readableTime));
    });
    const entries = store.entries.filter(isPrinted).map(({ key, value }) => clipped(formatEntry(key, value)));
    const logNotes = [
      ...(after !== null || log.more || writes.length < logged.length
        ? [`${writes.length} of ${formatCount(status.writes)} writes`]
        : []),
      ...(status.base > 0 ? [`compacted up to ${readableTime(status.base)}`] : []),
    ];
    return {
      origin: status.origin,
      vector: { lines: formatClock(status.seen, readableTime), note: '' },
      log: { lines: writes, note: logNotes.join(', ') },
      store: { lines: entries, note: store.more ? `the first ${entries.length} keys` : '' },
      group: nodes,
    };
  }

  /** Reads the member's own copy of the tree, breadth first, and then of the keys. */
  async #groupData(group: GroupStatus): Promise<Listing> {
    const lines: string[] = [];
    let isPartial = false;
    for (const space of ['tree', 'keys'] as const) {
      const parents = [space === 'tree' ? '/' : ''];
      for (const path of parents) {
        const request = { space, path, at: 'here', hasValues: true, limit: ENTRIES_MAX, budgetMs: 0 };
        const reply = await this.#inspect<NodeReply>('readNode', request);
        isPartial ||= reply === null || reply.hasMore === true;
        for (const [i, name] of (reply?.children ?? []).entries()) {
          const value = reply?.nodes?.[i]?.value;
          if (value === undefined || lines.length === ENTRIES_MAX) {
            isPartial = true;
            break;
          }
          const child = space === 'keys' ? name : `${path === '/' ? '' : path}/${name}`;
          lines.push(clipped(formatEntry(child, value)));
          if (space === 'tree') parents.push(child);
        }
      }
    }
    const role = `leader: ${leaderOf(group) ?? 'none'}, applied index ${group.applied}`;
    return { lines, note: isPartial ? `${role}, ${lines.length} entries shown` : role };
  }
}

/** Returns the leader as the member knows it; null if it knows none. */
export function leaderOf({ members, leader }: GroupStatus): string | null {
  return members.find(({ number }) => number === leader)?.replica ?? null;
}
