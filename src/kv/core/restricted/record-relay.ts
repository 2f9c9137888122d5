import { isSameReplica, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import type { WriteLog } from '../log/write-log.js';
import type { PullRequest, WriteRequest } from '../messages/messages.js';
import { listOf } from '../model/sequences.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { RestrictedPeers } from './restricted-peers.js';
import { isRestrictedRequest, type Trust } from './trust.js';

/*
 * A record that the CA has signed proves itself, but its stamp does not: a restricted replica's peers take only its own
 * writes. So it writes the record again. The key names the value, so any number of such writes give the same result.
 */

/** The most records on its two sides that a batch carries. */
const RESTRICTIONS_MAX = 32;

/** The most records that one step writes. Its writes cause another pull, which is the next step. */
const STEP_RECORDS_MAX = 64;

/** The records that peers do not take from this replica under their present stamps. */
interface Foreign {
  /** The list of all records from which these were found. */
  readonly all: readonly string[];
  readonly keys: readonly string[];
  /** Covers one write of each. */
  readonly vector: VersionVector;
}

interface RecordRelayParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly restricted: RestrictedPeers<Op>;
  readonly trust: Trust<Op> | null;
}

/** Passes signed records through a restricted replica. */
export class RecordRelay<Op, Value> {
  readonly #parts: RecordRelayParts<Op, Value>;
  /** The last vector of each neighbour that does not fully trust this replica. */
  readonly #neighbours = new Map<ReplicaId, VersionVector>();
  #foreign: Foreign | null = null;

  constructor(parts: RecordRelayParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Records a request. It shows whether the requester trusts this replica, which its own records decide. */
  asked(request: PullRequest): void {
    if (isRestrictedRequest(request)) this.#neighbours.set(replicaIdOf(request.from), request.seen);
    else this.#neighbours.delete(replicaIdOf(request.from));
  }

  /** Records the vector of a batch. */
  heard(peer: ReplicaId, seen: VersionVector): void {
    if (this.#neighbours.has(peer)) this.#neighbours.set(peer, seen);
  }

  /** The writes that this replica must accept, so that its neighbours receive every record that it has. */
  get due(): readonly WriteRequest<Op>[] {
    if (this.#neighbours.size === 0) return [];
    const served = [...this.#neighbours].filter(
      ([peer]) => this.#parts.restricted.restrictionsOf(peer)?.isRevoked !== true,
    );
    return this.lackedBy(served.map(([, seen]) => seen)).slice(0, STEP_RECORDS_MAX);
  }

  /** The writes that repeat the records which the holders of these vectors lack, and do not take from this replica. */
  lackedBy(vectors: readonly VersionVector[]): readonly WriteRequest<Op>[] {
    const { trust, log } = this.#parts;
    if (trust?.records === undefined || trust.own() === null) return [];
    const { keys, vector } = this.#findForeign(trust.records.all());
    // A disk that went back covers the stamps of the records that it has lost.
    const lacking = vectors.map((seen) => log.timelines.rebased(seen)).filter((seen) => !seen.dominates(vector));
    if (lacking.length === 0) return [];
    return keys.flatMap((key) => {
      const writes = this.#writesOn(key);
      return lacking.every((seen) => writes.some((write) => seen.includes(write))) ? [] : [repetitionOf(writes)];
    });
  }

  /** The records by which a requester that still trusts this replica decides whether it may, and that it may lack. */
  restrictionsFor(request: PullRequest): readonly Write<Op>[] {
    const { trust, self } = this.#parts;
    const { from, seen } = request;
    if (!trust?.own() || isRestrictedRequest(request)) return [];
    return [self, from]
      .flatMap((origin) => trust.records?.on(replicaIdOf(origin)).slice(-RESTRICTIONS_MAX / 2) ?? [])
      .map((key) => this.#writesOn(key))
      .flatMap((writes) => (writes.some((write) => seen.includes(write)) ? [] : writes.slice(-1)));
  }

  /** The writes that store those of a peer's records which are signed, and new here. */
  newOf(records: readonly Write<Op>[]): readonly WriteRequest<Op>[] {
    const isSigned = ({ key, operation }: Write<Op>): boolean =>
      this.#parts.trust?.records?.isSigned(key, operation) === true;
    return records
      .slice(0, RESTRICTIONS_MAX)
      .filter((write) => this.#writesOn(write.key).length === 0 && isSigned(write))
      .map((write) => repetitionOf([write]));
  }

  #findForeign(all: readonly string[]): Foreign {
    if (this.#foreign?.all === all) return this.#foreign;
    const { self } = this.#parts;
    const vector = new VersionVector();
    const keys = all.filter((key) => {
      const writes = this.#writesOn(key);
      const [first] = writes;
      if (first === undefined || writes.some(({ origin }) => isSameReplica(origin, self))) return false;
      vector.raise(first.origin, first.acceptTime);
      return true;
    });
    this.#foreign = { all, keys, vector };
    return this.#foreign;
  }

  /** The writes of a record that still have its value, oldest first. */
  #writesOn(key: string): readonly Write<Op>[] {
    const { storage } = this.#parts.log;
    return [...listOf(storage.base(key)), ...storage.history(key)].filter(({ valueDropped }) => valueDropped !== true);
  }
}

/** Writes a record again as the next operation of its client, which is never a conflict. */
function repetitionOf<Op>(writes: readonly Write<Op>[]): WriteRequest<Op> {
  const { client, key, operation } = writes.at(-1) as Write<Op>;
  const clientTime = Math.max(...writes.map((write) => write.clientTime)) + 1;
  return { client, clientTime, key, operation, after: 0, needs: null };
}
