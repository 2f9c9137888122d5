import { bytesOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import { revisionsOf, SETTING_KEYS, SUBJECT_LENGTH_MAX, UNDO_CLIENTS } from '../../base/history-keys.js';
import type { ClientId } from '../../base/ids.js';
import { CLOCK_ERROR_MS } from '../../base/limits.js';
import { type Done, fail, isRefused, type Outcome, type Refused, succeed } from '../../base/outcome.js';
import type { Principal } from '../../base/principal.js';
import { quoted } from '../../base/printable.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import type { Clock, Timers } from '../../base/time.js';
import type { Answering, Submission } from '../core/messages/calls.js';
import type { HistoryReply, HistoryRequest } from '../core/messages/history.js';
import type { KeepHistoryReply, KeepHistoryRequest, KeptHistory } from '../core/messages/kept-history.js';
import type { BatchPart, WriteReply } from '../core/messages/messages.js';
import type { AcceptStamp } from '../core/model/write.js';
import type { Heard } from '../core/reads/reader.js';
import { KEEP_MS_MAX, KEEP_MS_MIN, SETTINGS_MAX, STEP_REVISIONS } from '../history/limits.js';
import { historyPage, readAsOf } from '../history/past.js';
import { acceptRecorded } from '../history/recording.js';
import { checkCovered, coveredFrom, Settings } from '../history/settings.js';
import { type Core, StoredHistory, valuesIn } from '../history/stored.js';
import { planUndo } from '../history/undo.js';
import type { KvOperation } from '../machine/kv.js';

type Calls = Answering<KvOperation, Uint8Array>;
type Page = Extract<HistoryReply<KvOperation>, { kind: 'history' }>;

/** A write that the handler makes, with the IDs of the operations that it undoes. */
export interface OwnWrite {
  readonly request: Submission<KvOperation>;
  readonly undoes?: readonly number[];
}

interface HistoryParts {
  readonly core: () => Core;
  readonly clock: Clock;
  readonly timers: Timers;
  /** The reason to refuse a read now; null if there is none. */
  readonly refusal: () => BaristaError | null;
  /** Accepts the writes in one step, joined to each other. Throws the first refusal. */
  readonly acceptAll: (writes: readonly OwnWrite[]) => void;
  /** Replies once all changes so far are durable. */
  readonly answer: <T>(done: Done<T>, outcome: Outcome<T>, bytes: number) => void;
}

/** A setting waits for the members' reports for about a second, which is less than the timeout of a command. */
const GATE_ATTEMPTS = 10;
const GATE_PAUSE_MS = 100;

const NOTHING: readonly never[] = [];

/** Records the revisions of kept prefixes, and serves the calls about them. */
export class HistoryHandler {
  readonly #parts: HistoryParts;
  readonly #settings = new Settings();

  constructor(parts: HistoryParts) {
    this.#parts = parts;
  }

  /** Like `Replica.accept`. Every write of the replica passes through here. */
  accept(
    request: Submission<KvOperation>,
    isJoined: boolean,
    undoes: readonly number[] = NOTHING,
  ): WriteReply | Refused {
    const core = this.#parts.core();
    const now = this.#parts.clock.now();
    if (this.#settings.all(core, now).length === 0) return core.accept(request, now, isJoined);
    return acceptRecorded(new StoredHistory(core, now), this.#settings, request, isJoined, undoes);
  }

  /** Replaces the writes in a page of the log by the key's revisions, if it has any. */
  withRevisions(request: HistoryRequest, page: Page, heard: Heard, now: number): Page {
    const core = this.#parts.core();
    const kept = this.#settings.of(request.key, core, now);
    if (kept === undefined) return page;
    const stored = this.#stored();
    const stageOf = (stamp: AcceptStamp) => (core.reader.stateOf(stamp, heard).stable ? 'stable' : 'accepted');
    return { ...page, ...historyPage(stored, request, coveredFrom(kept, stored.utcMs), stageOf) };
  }

  readonly readAsOf: Calls['readAsOf'] = ({ key, asOfMs, needs }, done) => {
    const read = () => {
      const unmet = this.#parts.core().reader.unmet(needs, key);
      if (unmet !== null) return unmet;
      const stored = this.#stored();
      checkCovered(key, this.#settings.of(key, stored.core, stored.now), asOfMs, stored.utcMs);
      return readAsOf(stored, key, asOfMs);
    };
    this.#serve(done, read, (reply) => (reply.kind === 'found' ? reply.value.length : 0));
  };

  readonly keepHistory: Calls['keepHistory'] = (request, done) => this.#keepSoon(request, done, GATE_ATTEMPTS);

  /** The members of a cluster that has just started have yet to report their releases, so a closed gate is tried again. */
  #keepSoon(request: KeepHistoryRequest, done: Done<KeepHistoryReply>, attempts: number): void {
    const answered: typeof done = (outcome) => {
      if (outcome.ok || outcome.error.code !== 'ERR_VERSION_MISMATCH' || attempts <= 1) return done(outcome);
      this.#parts.timers.after(GATE_PAUSE_MS, () => this.#keepSoon(request, done, attempts - 1));
    };
    this.#serve(answered, () => {
      const stored = this.#stored();
      if (request.keepMs !== null) this.#keep(stored, request, request.keepMs);
      return { kept: this.#settings.under(request.prefix, stored.core, stored.now) };
    });
  }

  #keep(stored: StoredHistory, { prefix }: KeepHistoryRequest, keepMs: number): void {
    const { core, now, utcMs } = stored;
    const all = this.#settings.all(core, now);
    const wrong = wrongSetting(core, all, prefix, keepMs);
    if (wrong !== null) throw new BaristaError('ERR_OPTION', wrong);
    if (keepMs === (all.find((it) => it.prefix === prefix)?.keepMs ?? 0)) return;

    // A longer period does not bring back the revisions that have expired.
    const former = this.#settings.of(prefix, core, now);
    const value = bytesOf(`${keepMs} ${former === undefined ? utcMs : coveredFrom(former, utcMs)}`);
    const operation: KvOperation = keepMs > 0 ? { kind: 'put', value } : { kind: 'delete' };
    this.#write(stored, [{ key: SETTING_KEYS + prefix, operation }]);
  }

  readonly undo: Calls['undo'] = (request, done, principal?: Principal) =>
    this.#serve(done, () => {
      const stored = this.#stored();
      const { core, now, utcMs } = stored;
      const { prefix, sinceMs, untilMs, dryRun } = request;
      if (untilMs !== null && untilMs < sinceMs) throw new BaristaError('ERR_OPTION', 'until is before since');
      checkCovered(prefix, this.#settings.of(prefix, core, now), sinceMs, utcMs);
      for (const kept of this.#settings.under(prefix, core, now)) checkCovered(kept.prefix, kept, sinceMs, utcMs);
      // A refusal within the step would undo a part of a batch.
      if (!dryRun && !core.restrictions.mayWrite(prefix))
        throw new BaristaError(
          'ERR_DENIED',
          `replica ${core.id} may not write all keys with the prefix ${quoted(prefix)}`,
        );

      const { plans, upTo } = planUndo(stored, request);
      const by = principal?.kind === 'user' ? { user: principal.name } : {};
      const writes = plans.flatMap(({ key, inverses }) =>
        inverses.map(({ operation, undoes, attempt }) => {
          // Every replica derives the same client ID, so a second undo anywhere is a retry of the first.
          const client = (UNDO_CLIENTS + hashText(undoes.toSorted().join()).toString(36)) as ClientId;
          return { request: { client, clientTime: attempt, key, operation, after: 0, needs: null, ...by }, undoes };
        }),
      );
      if (!dryRun) this.#parts.acceptAll(writes);
      return { keys: plans.map(({ key, outcome }) => ({ key, outcome })), upTo };
    });

  /** See `StoredHistory.subjects`. */
  subjects(prefix: string, after: string | null): Generator<string, undefined> {
    return new StoredHistory(this.#parts.core(), this.#parts.clock.now()).subjects(prefix, after);
  }

  /** True while the storage has the bytes of a revision of the key. */
  hasRevisions(key: string): boolean {
    let has = false;
    this.#parts.core().reader.claimed.walk(revisionsOf(key), null, (_key, entry) => {
      has = valuesIn(entry).length > 0;
      return !has;
    });
    return has;
  }

  /**
   * Overwrites some revisions of these keys with empty values, and returns their number. Those expire after the revisions
   * would have. Deletes would leave tombstones, which displace those of the application.
   */
  erase(keys: readonly string[]): number {
    const stored = new StoredHistory(this.#parts.core(), this.#parts.clock.now());
    const { claimed } = stored.core.reader;
    const parts: BatchPart<KvOperation>[] = [];
    for (const subject of keys) {
      claimed.walk(revisionsOf(subject), null, (key, entry) => {
        const found = claimed.read(key, entry, stored.now, true);
        if (found === null || isRefused(found) || found.value.length === 0) return true;
        const ttlMs = Math.max((found.expiresAt ?? 0) - stored.utcMs, 0) + CLOCK_ERROR_MS;
        return parts.push({ key, operation: { kind: 'put', value: new Uint8Array(), ttlMs } }) < STEP_REVISIONS;
      });
      if (parts.length >= STEP_REVISIONS) break;
    }
    this.#write(stored, parts);
    return parts.length;
  }

  #write({ core, now }: StoredHistory, parts: readonly BatchPart<KvOperation>[]): void {
    const client = `history~${hashText(core.origin).toString(36)}` as ClientId;
    const sender = { client, clientTime: core.reading(now) + 1, after: 0, needs: null };
    this.#parts.acceptAll(parts.map((part) => ({ request: { ...part, ...sender } })));
  }

  /** Throws while the replica may have a write without its revision, or the reverse. */
  #stored(): StoredHistory {
    const core = this.#parts.core();
    if (core.reader.claimed.isReadable) return new StoredHistory(core, this.#parts.clock.now());
    throw new BaristaError('ERR_BEHIND', `replica ${core.id} is catching up, and its history is incomplete`);
  }

  #serve<T>(done: Done<T>, call: () => T, bytesIn: (reply: T) => number = () => 0): void {
    const refusal = this.#parts.refusal();
    if (refusal !== null) return done(fail(refusal));
    let reply: T;
    try {
      reply = call();
    } catch (thrown) {
      if (thrown instanceof BaristaError) return done(fail(thrown));
      throw thrown;
    }
    this.#parts.answer(done, succeed(reply), bytesIn(reply));
  }
}

/** Why a period cannot be set; null if it can. */
function wrongSetting(core: Core, all: readonly KeptHistory[], prefix: string, keepMs: number): string | null {
  if (core.terms.clock !== 'hybrid') return 'kept history requires the hybrid clock';
  if (keepMs !== 0 && (keepMs < KEEP_MS_MIN || keepMs > KEEP_MS_MAX))
    return 'the period must be from a minute to seven years, or 0 to stop keeping history';
  if (isReservedKey(prefix) || prefix.length > SUBJECT_LENGTH_MAX)
    return `the prefix is reserved, or has more than ${SUBJECT_LENGTH_MAX} characters`;
  if (all.some((it) => it.prefix === prefix)) return null;
  if (keepMs > 0) return all.length < SETTINGS_MAX ? null : `history can be kept for at most ${SETTINGS_MAX} prefixes`;
  const outer = all.find((it) => prefix.startsWith(it.prefix));
  return outer === undefined
    ? null
    : `the history of ${quoted(prefix)} is kept by the setting of ${quoted(outer.prefix)}`;
}
