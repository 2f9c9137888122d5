import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { type Done, promised } from '../../base/outcome.js';
import { binary } from '../../client/library.js';
import type { StabilizeReply, Status } from '../../kv/core/messages/admin.js';
import type { ReplicaConnection } from '../../rpc/client.js';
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

type Found = Omit<RemainsReply, 'upTo'>;

/** The steps of an erasure at one replica. Each can be repeated. */
export class ErasingReplica {
  readonly #connection: ReplicaConnection;
  readonly #request: ClientRequest;
  readonly #selection: Selection;

  constructor(connection: ReplicaConnection, address: Address, request: ClientRequest, selection: Selection) {
    this.#connection = connection;
    this.#request = { ...request, at: [address] };
    this.#selection = selection;
  }

  status(): Promise<Status> {
    return promised((done) => this.#connection.status(this.#request.timeoutMs, done));
  }

  async find({ removesContent = false } = {}): Promise<Found> {
    const { keys, prefix } = this.#selection;
    const found = { present: [] as string[], deleted: [] as string[] };
    let after: string | null = null;
    for (let at = 0; at === 0 || at < keys.length || after !== null; at += REMAINS_KEYS_MAX) {
      const request: RemainsRequest = { keys: keys.slice(at, at + REMAINS_KEYS_MAX), prefix, after, removesContent };
      const page = await promised<RemainsReply>((done) =>
        this.#connection.call('remains', request, this.#request.timeoutMs, done as Done<never>),
      );
      found.present.push(...page.present);
      found.deleted.push(...page.deleted);
      after = page.upTo;
      if (found.present.length + found.deleted.length > KEYS_MAX)
        throw new BaristaError('ERR_OPTION', `more than ${KEYS_MAX} keys match`, {
          advice: 'Erase them in parts, with longer prefixes.',
        });
    }
    return found;
  }

  /** Deletes the confirmed keys that the replica has after a pull. A second delete would restart the wait for compaction. */
  async delete(confirmed: ReadonlySet<string>): Promise<number> {
    await this.#stabilize({ compact: false });
    const keys = (await this.find()).present.filter((key) => confirmed.has(key));

    await using client = await libraryClient(this.#request);
    const values = client.session().collection('');
    for (let at = 0; at < keys.length; at += DELETES_IN_FLIGHT)
      await Promise.all(keys.slice(at, at + DELETES_IN_FLIGHT).map((key) => values.delete(key)));
    return keys.length;
  }

  /** Dismisses the conflicts of the confirmed keys, which hold the values that lost. Returns their number. */
  async dismiss(confirmed: ReadonlySet<string>): Promise<number> {
    await using client = await libraryClient(this.#request);
    const session = client.session({ codec: binary });
    const { keys, prefix: common } = this.#selection;
    const losers = [];
    for (const prefix of common === null ? keys : [common])
      for await (const { key, lost } of session.conflicts({ prefix }))
        if (confirmed.has(key)) losers.push({ key, lost: { stamp: lost.stamp } });
    return losers.length === 0 ? 0 : (await session.dismiss(losers)).count;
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

  #stabilize(
    steps: { compact: boolean; purge?: true; peers?: [] },
    budgetMs = this.#request.timeoutMs,
  ): Promise<StabilizeReply> {
    return promised((done) => this.#connection.stabilize({ peers: null, budgetMs, ...steps }, 2 * budgetMs, done));
  }
}
