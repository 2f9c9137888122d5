import { Gaps } from '../../kv/core/log/gaps.js';
import { partsOf, type Submission } from '../../kv/core/messages/calls.js';
import type { Gap } from '../../kv/core/messages/gap.js';
import type { ReadReply, ReadRequest, WriteReply } from '../../kv/core/messages/messages.js';
import type { ReadManyReply, ReadManyRequest } from '../../kv/core/messages/read.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { Session } from '../../kv/core/sessions/session.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';

/* Records replies in a session. The library, the master and the simulator all keep their guarantees through this file. */

type Needs = Session<KvOperation>;

/**
 * A request, and the function that records its reply. Other calls of the session may end meanwhile, so that function
 * remembers the needs from before the request: a reply may replace only those.
 */
export interface Tracked<Request, Reply> {
  readonly request: Request;
  readonly record: (reply: Reply) => void;
}

/** Passed as a key's previous needs, so that the write that was read is added to its needs instead of replacing them. */
export const ADD_TO_NEEDS = new VersionVector();

export function trackGet(session: Needs, key: string): Tracked<ReadRequest, ReadReply<Uint8Array>> {
  const before = session.needsOf(key);
  const record = (reply: ReadReply<Uint8Array>): void => {
    if (reply.kind === 'absent') session.recordAbsence(key, reply);
    else if (reply.kind === 'found') session.recordRead(key, reply.stamp, before, reply.basis);
  };
  return { request: session.read(key), record };
}

export function trackGetMany(
  session: Needs,
  keys: readonly string[],
): Tracked<ReadManyRequest, ReadManyReply<Uint8Array>> {
  const before = keys.map((key) => session.needsOf(key));
  const record = (reply: ReadManyReply<Uint8Array>): void => {
    if (reply.kind === 'missing') return;
    for (const [i, key] of keys.entries()) {
      const found = reply.values[i] ?? null;
      if (found !== null) session.recordRead(key, found.stamp, before[i] ?? null, found.basis);
    }
    session.recordOmissions(reply, (key) => keys.includes(key));
  };
  return { request: { keys, needs: session.readMany(keys), ...session.reading }, record };
}

/** Returns the function that records the reply to a write or a batch. Call it before the request is sent. */
export function trackWrite(session: Needs, request: Submission<KvOperation>): (reply: WriteReply) => void {
  const parts = partsOf(request).map((part) => ({ before: session.needsOf(part.key), ...part }));
  return (reply) => {
    if (reply.kind === 'missing') return;
    session.recordStamp(request, reply.stamp);
    for (const { key, operation, before } of parts) {
      session.recordWrite(key, reply.stamp, kvMachine.isBlind(operation), before);
      session.recordInputs(key, kvMachine.reads(operation));
    }
  };
}

/**
 * Records the writes that a history or a conflict names. Under its own stamp, a write in one of the replica's `gaps` would
 * also stand for those that may be missing there, and the replica would refuse the session's next scan.
 */
export function recordNamed(session: Needs, key: string, stamps: readonly AcceptStamp[], gaps?: readonly Gap[]): void {
  const salvaged = gaps && new Gaps(gaps);
  for (const stamp of stamps) session.recordRead(key, stamp, ADD_TO_NEEDS, salvaged?.basisOf(stamp, null) ?? undefined);
}
