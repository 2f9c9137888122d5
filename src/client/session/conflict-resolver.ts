import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { restorerOf } from '../../base/restorer.js';
import type { Conflict } from '../../kv/core/messages/conflict.js';
import type { Gap } from '../../kv/core/messages/gap.js';
import type { HistoryReply } from '../../kv/core/messages/history.js';
import type { ReadReply } from '../../kv/core/messages/messages.js';
import type { MissingReply } from '../../kv/core/messages/missing.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { hasSameStamp, nameStamp } from '../../kv/core/model/write.js';
import type { Session as Needs } from '../../kv/core/sessions/session.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { isPatch } from '../../kv/machine/kv-conflicts.js';
import { accumulates, onlyLost } from '../../kv/machine/kv-restoring.js';
import { recordNamed, trackGet } from './bookkeeping.js';
import { checkOptions } from './call-options.js';
import type { AcceptedWrite, CallOptions, ConflictSelection, Dismissed, LoserName, Stamp, Write } from './calls.js';
import { Deadline } from './deadline.js';
import { checkText } from './key-checks.js';
import { CONFLICTS_PAGE } from './limits.js';
import { withValidator } from './operations.js';
import { CALL_OPTIONS } from './option-names.js';
import { served } from './session-collection.js';
import { type AskConflicts, pagesOf } from './session-conflicts.js';
import { checkedLosers, checkedPrefix, dismissAll, dismissalOf, listedOf } from './session-dismissals.js';
import { dismissing, restoring, withoutRecord } from './session-history.js';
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
    const inFull = (loser: LoserName): LoserName => ({ ...loser, key: hidden + loser.key });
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

    const whole = (call === 'restore' ? restoring : dismissing)(reply, key, only);
    const fate = (reply.writes[0] ?? reply.base)?.fate;
    // The session must know the winner, so that the new write is ordered after it, wherever it is accepted.
    const known = fate !== undefined && 'by' in fate && fate.by !== null ? [only, fate.by.stamp] : [only];
    recordNamed(this.#needs, key, known, reply.gaps);
    const left = (): CallOptions => {
      deadline.check(call);
      return { ...options, timeoutMs: deadline.leftMs };
    };
    const isReplacing = call === 'restore' && (kvMachine.isBlind(whole) || isPatch(whole));
    const narrowed = isReplacing ? await this.#narrowed(key, only, whole, left) : { operation: whole };
    if ('missing' in narrowed) return { ...refusedFor(missingOf(narrowed)), key };
    const { operation, undone } = narrowed;
    const limits = left();
    const identity = call === 'restore' && accumulates(operation) ? restorerOf(nameStamp(only)) : undefined;
    const write = await this.#writer
      .write(key, withValidator(this.#codec, operation), limits, identity)
      .catch((thrown) => {
        if (identity === undefined || toBaristaError(thrown).code !== 'ERR_CLIENT_TIME') throw thrown;
        throw new BaristaError('ERR_OPTION', `another user has just restored ${nameStamp(only)}`);
      });
    if (write.kind === 'missing') return write;
    if (identity === undefined) return undone === undefined ? write : { undone, ...write };

    // The dismissal keeps anyone from restoring the write again after the restore is compacted. If it fails, an error would
    // only invite that. A restore that does not apply is a conflict in its place.
    await this.#writer.write(key, dismissing(reply, key, only), limits).catch(() => null);
    return write;
  }

  /** Reduces a put or patch to the fields that its conflict lists. Any other write replaces the current value. Throws for a patch whose record is gone. */
  async #narrowed(
    key: string,
    lost: Stamp,
    whole: KvOperation,
    limits: () => CallOptions,
  ): Promise<Narrowed | MissingReply> {
    const conflict = await this.#conflictOf(key, lost, limits);
    if (conflict === undefined && !isPatch(whole)) return { operation: whole };
    const { request, record } = trackGet(this.#needs, key);
    const current = await this.#requests.serve<ReadReply<Uint8Array>>('restore', limits(), (connection, ms, done) =>
      connection.read(request, ms, done),
    );
    if (current.kind === 'missing') return current;
    record(current);
    if (current.kind === 'absent' && isPatch(whole)) throw withoutRecord(key, lost);
    if (current.kind === 'absent' || conflict === undefined) return { operation: whole };

    const { fields, winner } = conflict;
    const operation = onlyLost(whole, fields, current.value);
    if (operation !== null) return { operation };
    const isLater = winner !== null && current.stamp.acceptTime > winner.stamp.acceptTime;
    const isSame = whole.kind === 'put' && sameBytes(whole.value, current.value);
    return { operation: whole, ...(isLater && !isSame && { undone: { stamp: current.stamp, value: current.value } }) };
  }

  async #conflictOf(key: string, lost: Stamp, limits: () => CallOptions): Promise<Conflict<KvOperation> | undefined> {
    for await (const { conflicts } of pagesOf(conflictPages(this.#requests, key, limits()), { kind: 'start' })) {
      const found = conflicts.find((it) => it.key === key && hasSameStamp(it.lost.stamp, lost));
      if (found !== undefined) return found;
    }
    return undefined;
  }
}

interface Narrowed extends Pick<AcceptedWrite, 'undone'> {
  readonly operation: KvOperation;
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
