import { type ClientId, type Origin, originOf, type ReplicaId } from '../../base/ids.js';
import { pickOf, type Random } from '../../base/random.js';
import type { PullBatch, PullRequest } from '../../kv/core/messages/messages.js';
import type { Write } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';

/*
 * Byzantine messages that the receiver can detect. It must reject each, and change nothing.
 *
 * Undetectable ones are omitted: a peer that invents writes, of its own or of a third replica, or that withholds writes
 * which it claims. Replicas of a cluster trust each other that far (docs/internals/testing/hostile-input.md).
 */

type Batch = PullBatch<KvOperation>;

/** Accept times that no replica reaches. */
const FAR = 5_000_000_000_000_000;

/** Returns a falsified batch; null if this falsification does not apply to the given one. */
type Falsifier = (batch: Batch, request: PullRequest) => Batch | null;

/** Byzantine replies to a pull. */
const FALSE_REPLIES: Readonly<Record<string, Falsifier>> = {
  'answers as another replica': (batch) => ({ ...batch, from: originOf('nobody' as ReplicaId, 1) }),
  'claims stamps that the requester never gave': (batch, { from, seen }) => {
    const claimed = batch.seen.clone();
    claimed.raise(from, seen.get(from) + FAR);
    return { ...batch, seen: claimed };
  },
  'sends a write that the requester never gave': (batch, { from, seen }) => {
    const forged = forgedWrite(from, seen.get(from) + FAR);
    const claimed = batch.seen.clone();
    claimed.raise(from, forged.acceptTime);
    return { ...batch, writes: [forged], store: null, seen: claimed };
  },
  'sends writes out of order': (batch) => {
    if (batch.writes.length < 2) return null;
    return { ...batch, writes: [...batch.writes].reverse() };
  },
  'sends a write twice': (batch) => {
    const [first] = batch.writes;
    return first === undefined ? null : { ...batch, writes: [first, ...batch.writes] };
  },
  'sends a write that its vector does not cover': (batch) => {
    return { ...batch, store: null, writes: [...batch.writes, forgedWrite(batch.from, FAR)] };
  },
  'sends what the requester has': (batch, request) => {
    const [origin, time] = [...request.seen.entries()].find(([, known]) => known > 0) ?? [];
    if (origin === undefined || time === undefined || !batch.seen.covers(origin, time)) return null;
    return { ...batch, resumed: false, store: null, writes: [forgedWrite(origin, time)] };
  },
  'goes on with a transfer that was not named': (batch, { resume, ahead }) => {
    // A request with `ahead` names no transfer, and means the one in progress.
    return resume === null && ahead !== true ? { ...batch, resumed: true } : null;
  },
  'says that more is left and sends nothing': (batch) => ({ ...batch, writes: [], store: null, more: true }),
  'sends a part of its base store beside writes': (batch) => {
    const page = { time: 1, vector: batch.seen, after: null, entries: [], upTo: null };
    return { ...batch, writes: [forgedWrite(batch.from, 1)], store: page, more: true };
  },
  'sends keys of its base store out of order': (batch) => {
    const { store } = batch;
    if (store === null || store.entries.length < 2) return null;
    return { ...batch, store: { ...store, entries: [...store.entries].reverse() } };
  },
};

/** Byzantine pull requests. */
const FALSE_REQUESTS: Readonly<Record<string, (request: PullRequest, to: Origin) => PullRequest>> = {
  'asks as one of another cluster': (request) => ({ ...request, terms: { ...request.terms, cluster: 'another' } }),
  'asks with another tie-break': (request) => {
    const { terms } = request;
    return { ...request, terms: { ...terms, tieBreak: terms.tieBreak === 'higher' ? 'lower' : 'higher' } };
  },
  'asks with another retry window': (request) => {
    const { terms } = request;
    return { ...request, terms: { ...terms, retryWindowMs: terms.retryWindowMs + 1 } };
  },
  'asks for somebody else': (request) => ({ ...request, to: 'nobody' as ReplicaId }),
  'asks as the one it asks': (request, to) => ({ ...request, from: to }),
  'claims stamps that the asked one never gave': (request, to) => {
    const claimed = request.seen.clone();
    claimed.raise(to, request.seen.get(to) + FAR);
    return { ...request, seen: claimed };
  },
};

export interface Falsified<T> {
  readonly what: string;
  readonly said: T;
}

/** Draws a falsification of the batch; null if it does not apply. */
export function falsifyReply(batch: Batch, request: PullRequest, random: Random): Falsified<Batch> | null {
  const [what, lie] = pickOf(Object.entries(FALSE_REPLIES), random);
  const said = lie(batch, request);
  return said === null ? null : { what, said };
}

/** Draws a falsification of a request to the replica with the origin `to`. */
export function falsifyRequest(request: PullRequest, to: Origin, random: Random): Falsified<PullRequest> {
  const [what, lie] = pickOf(Object.entries(FALSE_REQUESTS), random);
  return { what, said: lie(request, to) };
}

function forgedWrite(origin: Origin, acceptTime: number): Write<KvOperation> {
  const operation = { kind: 'put', value: new Uint8Array([0x6c, 0x69, 0x65]) } as const;
  return { origin, acceptTime, client: 'liar' as ClientId, clientTime: 1, key: 'lie', operation };
}
