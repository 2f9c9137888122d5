import { randomBytes } from 'node:crypto';
import type { Address } from '../../base/address.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { ClientId } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { askSupportedFleet } from '../../client/ask-fleet.js';
import type { Connected } from '../../client/connect-all.js';
import { CONFLICTS_PAGE } from '../../client/session/limits.js';
import { type AskConflicts, pagesOf } from '../../client/session/session-conflicts.js';
import { batchesOf, dismissalOf } from '../../client/session/session-dismissals.js';
import type { StabilizeReply, Status } from '../../kv/core/messages/admin.js';
import { Session } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { REMAINS_KEYS_MAX, type RemainsReply, type RemainsRequest } from '../../rpc/remains.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';

/** A replica keeps at least this many tombstones, by which it finds the attachments of a prefix. */
const KEYS_MAX = 50_000;
const DELETES_IN_FLIGHT = 64;
/** The least time that a replica gets to rewrite its files. */
const PURGE_MS = 600_000;

/** Some keys, or a prefix. */
export type Selection = Pick<RemainsRequest, 'keys' | 'prefix'>;

export type Found = Pick<RemainsReply, 'present' | 'deleted' | 'tombstones'>;

/** The numbers of marks that hold the reason of a refusal, and of those that were just written again without it. */
export interface Reasons {
  readonly held: number;
  readonly removed: number;
}

/**
 * The steps of an erasure at one replica. Each can be repeated. If the replica is reached over a link, the writes are made
 * at the other end, which checks the user's permissions.
 */
export class ErasingReplica {
  readonly #connection: Connected['connection'];
  readonly #carrier: Connected['carrier'];
  readonly #direct: Connected['direct'];
  readonly #request: ClientRequest;
  readonly #selection: Selection;

  /** `address` is that of the carrier. */
  constructor(
    { connection, carrier, direct }: Connected,
    address: Address,
    request: ClientRequest,
    selection: Selection,
  ) {
    this.#connection = connection;
    this.#carrier = carrier;
    this.#direct = direct;
    this.#request = { ...request, at: [address] };
    this.#selection = selection;
  }

  status(): Promise<Status> {
    return promised((done) => this.#connection.status(this.#request.timeoutMs, done));
  }

  /** Refuses an earlier release. A restricted replica, or one behind a link, shows its age only in the reply to `find`. */
  async checkRelease(id: string): Promise<void> {
    if (this.#direct === null) return;
    await askSupportedFleet(this.#direct, id, this.#request.timeoutMs).catch((thrown) => {
      if (toBaristaError(thrown).code === 'ERR_VERSION_MISMATCH') throw thrown;
    });
  }

  async find({ removesContent = false } = {}): Promise<Found> {
    const { keys, prefix } = this.#selection;
    const [present, deleted] = [[] as string[], [] as string[]];
    let tombstones: string[] | undefined;
    let after: string | null = null;
    for (let at = 0; at === 0 || at < keys.length || after !== null; at += REMAINS_KEYS_MAX) {
      const page = await this.#remains({ keys: keys.slice(at, at + REMAINS_KEYS_MAX), prefix, after, removesContent });
      present.push(...page.present);
      deleted.push(...page.deleted);
      if (page.tombstones !== undefined) {
        tombstones ??= [];
        tombstones.push(...page.tombstones);
      }
      after = page.upTo;
      if (present.length + deleted.length > KEYS_MAX)
        throw new BaristaError('ERR_OPTION', `more than ${KEYS_MAX} keys match`, {
          advice: 'Erase them in parts, with longer prefixes.',
        });
    }
    return { present, deleted, tombstones };
  }

  /** One of the first keys with this prefix that have a value. */
  async keyUnder(prefix: string): Promise<string | undefined> {
    return (await this.#remains({ keys: [], prefix, after: null, removesContent: false })).present[0];
  }

  /** Deletes the confirmed keys that the replica has after a pull. A second delete would restart the wait for compaction. */
  async delete(confirmed: ReadonlySet<string>): Promise<number> {
    await this.#stabilize({ compact: false });
    const keys = (await this.find()).present.filter((key) => confirmed.has(key));

    // A delete at the carrier must follow the values that only this replica has so far.
    const { timeoutMs } = this.#request;
    if (keys.length > 0 && this.#connection !== this.#carrier) {
      const request = { needs: (await this.status()).seen, budgetMs: timeoutMs };
      await promised((done) => this.#carrier.holds(request, 2 * timeoutMs, done));
    }

    await using client = await libraryClient(this.#request);
    const values = client.session().collection('');
    for (let at = 0; at < keys.length; at += DELETES_IN_FLIGHT)
      await Promise.all(keys.slice(at, at + DELETES_IN_FLIGHT).map((key) => values.delete(key)));
    return keys.length;
  }

  /** Dismisses the conflicts of the confirmed keys, which hold the values that lost. Returns their number. */
  async dismiss(confirmed: ReadonlySet<string>): Promise<number> {
    const { timeoutMs } = this.#request;
    const { prefix: common } = this.#selection;
    const losers = [];
    for (const prefix of common === null || confirmed.size === 0 ? confirmed : [common]) {
      const ask: AskConflicts = (from) =>
        promised((done) =>
          this.#connection.conflicts({ prefix, from, needs: null, conflictsMax: CONFLICTS_PAGE }, timeoutMs, done),
        );
      for await (const { conflicts } of pagesOf(ask, { kind: 'start' }))
        for (const { key, lost } of conflicts)
          if (common === null ? key === prefix : confirmed.has(key)) losers.push({ key, lost: { stamp: lost.stamp } });
    }

    // The library would skip a conflict that the carrier does not list, and wait for a write that it never gets.
    const session = new Session<KvOperation>(randomBytes(12).toString('base64url') as ClientId, []);
    for (const batch of batchesOf(losers)) {
      // A dismissal must be ordered after the loser, or it would be compacted first.
      const after = Math.max(...batch.map(({ lost }) => lost.stamp.acceptTime));
      const request = { ...session.batch(batch.map(dismissalOf)), after };
      await promised((done) => this.#carrier.write(request, timeoutMs, done));
    }
    return losers.length;
  }

  /** Removes the revisions of these deleted keys, including those of the deletes. Returns their number. */
  async removeRevisions(deleted: ReadonlySet<string>): Promise<number> {
    const all = [...deleted];
    const request = { prefix: null, after: null, removesContent: false, removesRevisions: true };
    let count = 0;
    for (let at = 0; at < all.length;) {
      const { revisionsRemoved = 0 } = await this.#remains({ keys: all.slice(at, at + REMAINS_KEYS_MAX), ...request });
      count += revisionsRemoved;
      if (revisionsRemoved === 0) at += REMAINS_KEYS_MAX;
    }
    return count;
  }

  /** Removes the reasons of the refusals up to an accept time. */
  async removeReasons(reasonsUpTo: number): Promise<Reasons> {
    const request = { keys: [], prefix: null, removesContent: false, reasonsUpTo, removesReasons: true };
    const counts = { held: 0, removed: 0 };
    let after: string | null = null;
    do {
      const { reasons = 0, reasonsRemoved = 0, upTo }: RemainsReply = await this.#remains({ after, ...request });
      counts.held += reasons;
      counts.removed += reasonsRemoved;
      after = upTo;
    } while (after !== null);
    return counts;
  }

  async compact(): Promise<void> {
    await this.#stabilize({ compact: true });
  }

  /** Removes the content of the attachments, and rewrites the files. */
  async purge(): Promise<void> {
    await this.find({ removesContent: true });
    const { purged } = await this.#stabilize(
      { compact: true, purge: true, peers: [] },
      Math.max(PURGE_MS, this.#request.timeoutMs),
    );
    if (purged !== true)
      throw new BaristaError('ERR_TIMEOUT', 'it has not finished rewriting its files', {
        advice: 'Use a --timeout above 10m.',
      });
  }

  /** Refuses a replica that would keep some traces. The first call of an erasure changes nothing. */
  async #remains(request: RemainsRequest): Promise<RemainsReply> {
    const reply = await promised<RemainsReply>((done) =>
      this.#connection.call('remains', request, this.#request.timeoutMs, done),
    ).catch((thrown) => (toBaristaError(thrown).code === 'ERR_UNKNOWN_METHOD' ? null : Promise.reject(thrown)));
    if (reply !== null && (reply.tombstones ?? reply.reasons) !== undefined) return reply;
    const advice = 'Nothing was changed there. Upgrade it.';
    throw new BaristaError('ERR_VERSION_MISMATCH', 'its release is too old to erase every trace of a key', { advice });
  }

  #stabilize(
    steps: { compact: boolean; purge?: true; peers?: [] },
    budgetMs = this.#request.timeoutMs,
  ): Promise<StabilizeReply> {
    return promised((done) => this.#connection.stabilize({ peers: null, budgetMs, ...steps }, 2 * budgetMs, done));
  }
}
