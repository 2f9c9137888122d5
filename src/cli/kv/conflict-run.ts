import { describeNoEffect } from '../../../master/output/format.js';
import { lossyTextOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import { binary, type Client, type ConflictSelection, type Session, type Stamp } from '../../client/library.js';
import { readStamp } from '../../client/session/stamp.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { nameStamp, nameWrite } from '../../kv/core/model/write.js';
import { showLines } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { formatConflict, formatConflictJson, formatPastBase, formatPastWrite } from './conflict-format.js';
import { accepted, missingWritesError } from './connections.js';
import { callMs, libraryClient } from './library-client.js';

/** Yields the lines of a key's history, page by page. */
export async function* historyLines(
  request: ClientRequest,
  { key, json }: HistoryTask,
): AsyncGenerator<readonly string[], undefined> {
  await using client = await libraryClient(request);
  const session = client.session({ codec: binary, timeoutMs: callMs(request) });
  for (let after: Stamp | null = null, isFirst = true; isFirst || after !== null; isFirst = false) {
    const page = await session.history(key, after === null ? {} : { after });
    if (page.kind === 'missing') throw missingWritesError(page);
    const base = page.base === null ? [] : [formatPastBase(key, page.base, json)];
    yield [...base, ...page.writes.map((write) => formatPastWrite(key, write, json))];
    after = page.cursor;
  }
  return undefined;
}

/** Yields a line for each conflict. */
export async function* conflictLines(
  request: ClientRequest,
  { prefix, since, json, isCount }: ConflictsTask,
): AsyncGenerator<string, undefined> {
  await using client = await libraryClient(request);
  const conflicts = client.conflicts({
    prefix,
    since: readStamp(since) ?? since,
    codec: binary,
    timeoutMs: callMs(request),
  });
  if (isCount) {
    const count = await conflicts.count();
    yield json ? JSON.stringify({ count }) : String(count);
    return undefined;
  }
  for await (const conflict of conflicts) {
    yield json ? formatConflictJson(conflict, conflicts.cursor) : formatConflict(conflict);
  }
  if (json) yield JSON.stringify({ cursor: conflicts.cursor });
  return undefined;
}

/** Restores a lost write, or dismisses its conflict. */
export async function resolve(
  request: ClientRequest,
  { kind, key, stamp }: ResolveTask,
): Promise<{ readonly stamp: Stamp }> {
  await using client = await libraryClient(request);
  const session = resolvingSession(client, request);
  const write = await (kind === 'restore' ? session.restore(key, stamp) : session.dismiss(key, stamp));
  if (write.kind === 'missing') throw missingWritesError(write);
  if (write.undone !== undefined) {
    const { stamp: later, value } = write.undone;
    process.stderr.write(
      `barista: this replaces the later write ${nameStamp(later)}: ${printable(JSON.stringify(lossyTextOf(value)))}\n`,
    );
  }
  // The write is made, so a failure to learn its effect must not fail the command.
  const effect = kind === 'restore' ? await write.effect().catch(() => null) : null;
  if (effect?.kind === 'no-effect' && effect.rule === 'inapplicable')
    process.stderr.write(
      `barista: ${describeNoEffect(key, 'the restored write does not apply to the current value')}\n`,
    );
  return write;
}

function resolvingSession(client: Client, request: ClientRequest): Session<Uint8Array> {
  const retryAt = request.retryAt ?? 'any-replica';
  return client.session({ codec: binary, timeoutMs: callMs(request), onMissing: 'try-another', retryAt });
}

export async function handleHistory(request: ClientRequest, task: HistoryTask): Promise<number> {
  for await (const lines of historyLines(request, task)) await showLines(lines);
  return 0;
}

export async function handleResolve(request: ClientRequest, task: ResolveTask): Promise<number> {
  return accepted(request, await resolve(request, task));
}

export async function handleDismissAll(request: ClientRequest, { selection }: DismissAllTask): Promise<number> {
  await using client = await libraryClient(request);
  const { count, last } = await resolvingSession(client, request).dismiss(selection);
  if ('prefix' in selection) await showLines([String(count)]);
  const status = last === null ? 0 : await accepted(request, last);
  const given =
    'prefix' in selection
      ? count
      : new Set(Array.from(selection, ({ key, lost }) => nameWrite({ key, ...lost.stamp }))).size;
  if (count === given) return status;
  const message = `dismissed ${count} of ${given} conflicts: the replica does not list the others`;
  throw new BaristaError('ERR_GONE', message, { advice: 'Check the keys and write IDs with "barista conflicts".' });
}

export async function handleConflicts(request: ClientRequest, task: ConflictsTask): Promise<number> {
  for await (const line of conflictLines(request, task)) await showLines([line]);
  return 0;
}

export type HistoryTask = { readonly kind: 'history'; readonly key: string; readonly json: boolean };

export type ResolveTask = { readonly kind: 'restore' | 'dismiss'; readonly key: string; readonly stamp: AcceptStamp };

export type DismissAllTask = { readonly kind: 'dismiss-all'; readonly selection: ConflictSelection };

/** Conflicts. `since` is `start`, `now`, a stamp as text, or a cursor. */
export type ConflictsTask = {
  readonly kind: 'conflicts';
  readonly prefix: string;
  readonly since: string;
  readonly json: boolean;
  readonly isCount?: boolean;
};
