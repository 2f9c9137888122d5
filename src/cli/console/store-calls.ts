import { checkKey } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { quoted } from '../../base/printable.js';
import { binary, type History, type Session, type Stamp, type Write } from '../../client/library.js';
import { historyOf } from '../../client/session/session-history.js';
import { millisecondsOf, readStamp } from '../../client/session/stamp.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { HistoryReply, HistoryRequest } from '../../kv/core/messages/history.js';
import type { ReadReply } from '../../kv/core/messages/messages.js';
import type { FoundValue } from '../../kv/core/messages/read.js';
import { nameStamp } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { needsOf } from '../../server/access/needs.js';
import type { Probe } from './probe.js';

/* The reads and writes of one key at one replica, which the Keys and Conflicts pages share. */

/** Returns a reply to a request without dependencies, which is never `missing`. */
export function served<Reply extends { readonly kind: string }>(reply: Reply): Exclude<Reply, { kind: 'missing' }> {
  if (reply.kind !== 'missing') return reply as Exclude<Reply, { kind: 'missing' }>;
  throw new BaristaError('ERR_DEP', 'the replica is missing writes that this request depends on');
}

export function checkedKey(key: string): string {
  const wrong = checkKey(key);
  if (wrong !== null) throw wrong;
  return key;
}

export function stampIn(text: string): Stamp {
  const stamp = readStamp(text);
  if (stamp === null) throw new BaristaError('ERR_OPTION', `${quoted(text)} is not a write ID`);
  return stamp;
}

export async function readKey({ connection, timeoutMs }: Probe, key: string): Promise<FoundValue<Uint8Array> | null> {
  const request = { key: checkedKey(key), needs: null };
  const reply = served(await promised<ReadReply<Uint8Array>>((done) => connection.read(request, timeoutMs, done)));
  return reply.kind === 'found' ? reply : null;
}

export async function readAsOf(
  { connection, timeoutMs }: Probe,
  key: string,
  asOfMs: number,
): Promise<Uint8Array | null> {
  const request = { key: checkedKey(key), asOfMs, needs: null };
  const reply = served(await promised<ReadReply<Uint8Array>>((done) => connection.readAsOf(request, timeoutMs, done)));
  return reply.kind === 'found' ? reply.value : null;
}

export async function readHistory(
  { connection, timeoutMs }: Probe,
  request: Omit<HistoryRequest, 'needs'>,
): Promise<History<Uint8Array>> {
  const key = checkedKey(request.key);
  const reply = await promised<HistoryReply<KvOperation>>((done) =>
    connection.history({ needs: null, ...request }, timeoutMs, done),
  );
  return historyOf(binary, key, served(reply), (_key, _stamp, decode) => decode());
}

export function refusalToWrite(probe: Probe, key: string): string | null {
  return probe.refusalOf(needsOf('write', { key, operation: { kind: 'delete' } }));
}

/**
 * Rejects unless the key still has the value that the user has seen, and returns that. A write can still arrive after
 * this check.
 */
export async function checkUnchanged(probe: Probe, key: string, over: string): Promise<FoundValue<Uint8Array> | null> {
  // A user who may only write has seen nothing.
  if (probe.refusalOf(needsOf('read', { key })) !== null) return null;
  const found = await readKey(probe, key);
  if ((found === null ? '' : nameStamp(found.stamp)) === over) return found;
  throw changed(`${quoted(key)} has changed since the page showed it`);
}

export function changed(message: string): BaristaError {
  return new BaristaError('ERR_CONFLICT', message, {
    advice: 'Nothing was written. Check the new value, and try again.',
  });
}

/** Returns the time to live that a value has left, by the replica's clock, since the console's may be wrong. */
export async function ttlLeftMs(probe: Probe, { expires, endsAt }: FoundValue<Uint8Array>): Promise<number | null> {
  if (expires === undefined) return null;
  const { clocks } = await promised<Status>((done) => probe.connection.status(probe.timeoutMs, done));
  const timeOfDay = clocks?.agreed ?? clocks?.own ?? null;
  if (timeOfDay !== null) return Math.max(1, Math.round(millisecondsOf(endsAt ?? expires) - timeOfDay));
  const now = await probe.acceptTime();
  if (probe.clock === 'logical') return Math.max(1, expires - (now ?? 0));
  return Math.max(1, millisecondsOf(expires) - (now === undefined ? Date.now() : millisecondsOf(now)));
}

export async function newSession(probe: Probe): Promise<Session<Uint8Array>> {
  return (await probe.client()).session({ codec: binary, timeoutMs: probe.callMs });
}

/** Writes in a new session, as a command does. One client's writes at two replicas would never conflict. */
export async function write(
  probe: Probe,
  call: (session: Session<Uint8Array>) => Promise<Write>,
): Promise<Extract<Write, { kind: 'accepted' }>> {
  return served(await call(await newSession(probe)));
}
