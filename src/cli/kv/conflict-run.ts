import { describeNoEffect } from '../../../master/output/format.js';
import { lossyTextOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import { binary, type Client, type ConflictSelection, type Session, type Stamp } from '../../client/library.js';
import { readStamp } from '../../client/session/stamp.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { nameStamp, nameWrite } from '../../kv/core/model/write.js';
import { showLines } from '../standard-streams.js';
import type { ClientRequest, JsonFlags } from './client-request.js';
import { formatConflict, formatConflictJson, formatPastBase, formatPastWrite } from './conflict-format.js';
import { accepted, missingWritesError } from './connections.js';
import { callMs, libraryClient } from './library-client.js';

/** Prints a key's history, page by page. */
export async function handleHistory(request: ClientRequest, key: string, { json = false }: JsonFlags): Promise<number> {
  await using client = await libraryClient(request);
  const session = client.session({ codec: binary, timeoutMs: callMs(request) });
  for (let after: Stamp | null = null, isFirst = true; isFirst || after !== null; isFirst = false) {
    const page = await session.history(key, after === null ? {} : { after });
    if (page.kind === 'missing') throw missingWritesError(page);
    const base = page.base === null ? [] : [formatPastBase(key, page.base, json)];
    await showLines([...base, ...page.writes.map((write) => formatPastWrite(key, write, json))]);
    after = page.cursor;
  }
  return 0;
}

interface ConflictsFlags extends JsonFlags {
  /** `start`, `now`, a write ID, or a cursor. */
  readonly since: string;
  readonly count?: true;
}

export async function handleConflicts(
  request: ClientRequest,
  prefix: string,
  { since, json, count: isCount }: ConflictsFlags,
): Promise<number> {
  await using client = await libraryClient(request);
  const conflicts = client.conflicts({
    prefix,
    since: readStamp(since) ?? since,
    codec: binary,
    timeoutMs: callMs(request),
  });
  if (isCount) {
    const count = await conflicts.count();
    await showLines([json ? JSON.stringify({ count }) : String(count)]);
    return 0;
  }
  for await (const conflict of conflicts) {
    await showLines([json ? formatConflictJson(conflict, conflicts.cursor) : formatConflict(conflict)]);
  }
  if (json) await showLines([JSON.stringify({ cursor: conflicts.cursor })]);
  return 0;
}

/** Restores a lost write, or dismisses its conflict. */
async function resolve(
  request: ClientRequest,
  kind: 'restore' | 'dismiss',
  key: string,
  stamp: AcceptStamp,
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

export async function handleRestore(request: ClientRequest, key: string, stamp: AcceptStamp): Promise<number> {
  return accepted(request, await resolve(request, 'restore', key, stamp));
}

export async function handleDismiss(
  request: ClientRequest,
  key: string | undefined,
  stamp: AcceptStamp | undefined,
  more: readonly string[],
  { prefix }: { readonly prefix?: string },
): Promise<number> {
  if (prefix === undefined && key !== undefined && stamp !== undefined && more.length === 0)
    return accepted(request, await resolve(request, 'dismiss', key, stamp));

  const selection = selectionOf(key, stamp, more, prefix);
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

/** The conflicts that the arguments of `dismiss` select. Throws ERR_OPTION if they are incomplete. */
function selectionOf(
  key: string | undefined,
  first: AcceptStamp | undefined,
  more: readonly string[],
  prefix: string | undefined,
): ConflictSelection {
  const advice = 'Usage: barista dismiss KEY TIME@ID#INCARNATION, or: barista dismiss --prefix PREFIX';
  const wrong = (message: string): BaristaError => new BaristaError('ERR_OPTION', message, { advice });
  if (prefix !== undefined && key !== undefined) throw wrong('dismiss takes keys or --prefix, but not both');
  if (prefix !== undefined) return { prefix };
  if (key === undefined || first === undefined || more.length % 2 > 0)
    throw wrong('dismiss requires a KEY and a TIME@ID#INCARNATION for each conflict');
  const conflicts = [{ key, lost: { stamp: first } }];
  for (let at = 0; at < more.length; at += 2) {
    const stamp = readStamp(more[at + 1] ?? '');
    if (stamp === null) throw wrong(`${JSON.stringify(more[at + 1])} is not a write ID`);
    conflicts.push({ key: more[at] ?? '', lost: { stamp } });
  }
  return conflicts;
}
