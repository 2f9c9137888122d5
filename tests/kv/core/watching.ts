import type { Change, WatchCursor, WatchFrom, WatchReply } from '../../../src/kv/core/messages/watch.js';
import type { KvReplica } from './replicas.js';

type Told = Extract<WatchReply<Uint8Array>, { kind: 'changes' }>;

export function ask(replica: KvReplica, from: WatchFrom, prefix = '', changesMax = 100): Told {
  const request = { prefix, from, needs: null, changesMax, budgetMs: 0, name: null };
  const reply = replica.reader.watch(request, 0);
  if (reply.kind !== 'changes') throw new Error(reply.kind === 'refused' ? reply.code : 'ERR_DEP');
  return reply;
}

export const now = (replica: KvReplica): WatchCursor => ask(replica, { kind: 'now' }).cursor;
export const on = (cursor: WatchCursor): WatchFrom => ({ kind: 'cursor', cursor });

/** `key=value`, or `key` if it is absent, followed by a losing write in brackets. `~` marks a reordered change. */
export function nameOf({ key, value, stands, reordered, lost }: Change<Uint8Array>): string {
  const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
  const now = value === null ? key : `${key}=${text(value)}`;
  return `${reordered ? '~' : ''}${now}${stands ? '' : `(${lost === null ? '' : text(lost)})`}`;
}

/** All remaining changes, a few at a time. */
export function drain(replica: KvReplica, from: WatchCursor, prefix = ''): { told: string[]; cursor: WatchCursor } {
  const told: string[] = [];
  for (let cursor = from; ;) {
    const reply = ask(replica, on(cursor), prefix, 2);
    told.push(...reply.changes.map(nameOf));
    cursor = reply.cursor;
    if (reply.changes.length === 0 && !reply.more) return { told, cursor };
  }
}

export const code = (call: () => unknown): string => {
  try {
    call();
  } catch (thrown) {
    return (thrown as Error).message;
  }
  return 'nothing';
};
