import type { Gap } from '../../kv/core/messages/gap.js';
import type { HistoryReply } from '../../kv/core/messages/history.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Session as Needs } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { accumulates } from '../../kv/machine/kv-restoring.js';
import { checkOptions, checkText, Deadline, withValidator } from './arguments.js';
import { recordNamed } from './bookkeeping.js';
import type { CallOptions, ConflictSelection, Dismissed, LoserName, Stamp, Write } from './calls.js';
import { CONFLICTS_PAGE } from './limits.js';
import { CALL_OPTIONS } from './option-names.js';
import { served } from './session-collection.js';
import { type AskConflicts, pagesOf } from './session-conflicts.js';
import { checkedLosers, checkedPrefix, dismissAll, dismissalOf, listedOf } from './session-dismissals.js';
import { dismissing, restoring } from './session-history.js';
import { missingOf, type SessionRequests } from './session-requests.js';
import type { SessionWriter } from './session-writer.js';
import { checkedStamp } from './stamp.js';
import type { ValueCodec } from './value-codec.js';
import { refusedFor } from './write-progress.js';

const NOTHING = new VersionVector();

/** Restores and dismisses the writes that lost a conflict. */
export class ConflictResolver<V> {
  readonly #requests: SessionRequests;
  readonly #needs: Needs<KvOperation>;
  readonly #writer: SessionWriter;
  readonly #codec: ValueCodec<V>;

  constructor(requests: SessionRequests, writer: SessionWriter, codec: ValueCodec<V>) {
    this.#requests = requests;
    this.#needs = requests.needs;
    this.#writer = writer;
    this.#codec = codec;
  }

  /** The keys and the prefix of a selection lack `hidden`, the prefix of their collection. */
  async dismissAll(hidden: string, selection: ConflictSelection, options: CallOptions): Promise<Dismissed> {
    checkOptions(options, CALL_OPTIONS, 'dismiss');
    let gaps: readonly Gap[] | undefined;
    const pagesUnder = (prefix: string) => {
      const ask = conflictPages(this.#requests, prefix, options);
      const askForGapsToo: AskConflicts = async (from) => {
        const reply = await ask(from);
        if (reply.kind === 'conflicts') gaps = reply.gaps;
        return reply;
      };
      return pagesOf(askForGapsToo, { kind: 'start' });
    };
    const inFull = ({ key, lost }: LoserName): LoserName => ({ key: hidden + key, lost });
    const pages =
      Symbol.iterator in selection
        ? listedOf(checkedLosers(selection).map(inFull), pagesUnder)
        : pagesUnder(hidden + checkedPrefix(selection));
    return dismissAll(pages, async (losers) => {
      // A dismissal must be ordered after the loser, or it would be compacted first.
      for (const { key, lost } of losers) recordNamed(this.#needs, key, [lost.stamp], gaps);
      this.#needs.recordTime(this.#requests.route.heard);
      return served(await this.#writer.submit('dismiss', this.#needs.batch(losers.map(dismissalOf)), options));
    });
  }

  /** Looks up a losing write, and restores or dismisses it with a write that is ordered after it and its winner. */
  async resolve(call: 'restore' | 'dismiss', key: string, stamp: Stamp, options: CallOptions): Promise<Write> {
    checkOptions(options, CALL_OPTIONS, call);
    checkText(key);
    const only = checkedStamp(stamp, `${call} takes the stamp of a write`);
    const { signal, timeoutMs = this.#requests.defaults.timeoutMs } = options;
    const deadline = new Deadline(timeoutMs, signal);

    // Otherwise a replica that has not received the write yet would report it as gone.
    const needs = new VersionVector([[only.origin, only.acceptTime]]);
    needs.merge(this.#needs.read(key).needs ?? NOTHING);
    const request = { key, after: null, only, writesMax: 1, needs };
    const reply = await this.#requests.serve<HistoryReply<KvOperation>>(call, options, (connection, ms, done) =>
      connection.history(request, ms, done),
    );
    if (reply.kind === 'missing') return { ...refusedFor(missingOf(reply)), key };

    const operation = (call === 'restore' ? restoring : dismissing)(reply, key, only);
    const fate = (reply.writes[0] ?? reply.base)?.fate;
    // The session must know the winner, so that the new write is ordered after it, wherever it is accepted.
    const known = fate !== undefined && 'by' in fate && fate.by !== null ? [only, fate.by.stamp] : [only];
    recordNamed(this.#needs, key, known, reply.gaps);
    deadline.check(call);
    const limits = { ...options, timeoutMs: deadline.leftMs };
    const write = await this.#writer.write(key, withValidator(this.#codec, operation), limits);
    if (write.kind === 'missing' || !accumulates(operation)) return write;

    // The dismissal keeps anyone from restoring the write again. If it fails, an error would only invite that.
    const effect = await write.effect(limits).catch(() => null);
    if (effect?.kind !== 'no-effect')
      await this.#writer.write(key, dismissing(reply, key, only), limits).catch(() => null);
    return write;
  }
}

/** Returns the function that requests each page of the conflicts under `prefix`. */
export function conflictPages(requests: SessionRequests, prefix: string, options: CallOptions): AskConflicts {
  return (from, conflictsMax = CONFLICTS_PAGE) => {
    const needs = requests.needs.readRange((key) => key.startsWith(prefix));
    const request = { prefix, from, needs, conflictsMax };
    return requests.serve('conflicts', options, (connection, timeoutMs, done) =>
      connection.conflicts(request, timeoutMs, done),
    );
  };
}
