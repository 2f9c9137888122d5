import { compareKeys, type Origin } from '../base/ids.js';
import type { BatchLimits } from './batch.js';
import { Effects, isReplacedBy, worthResubmitting } from './key-history.js';
import type { StorePage } from './messages.js';
import type { VersionVector, Write } from './write.js';
import type { WriteLog } from './write-log.js';

/** The most bytes in a page, whatever the requester asks for. */
const PAGE_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Cuts the next page of the base store, after the key `after`. A page may have no entries though keys are left: its
 * `upTo` is the last key that was looked at.
 */
export function cutPage<Op, Value>(log: WriteLog<Op, Value>, after: string | null, limits: BatchLimits): StorePage<Op> {
  const { storage, baseTime: time, baseVector } = log;
  const { basePageKeysMax, basePageEntriesMax } = log.limits;
  const writesMax = Math.min(limits.writesMax, basePageEntriesMax);
  const bytesMax = Math.min(limits.bytesMax, PAGE_BYTES_MAX);
  const entries: Write<Op>[] = [];
  let bytes = 0;
  let upTo = after;
  let looked = 0;
  const page = (last: string | null): StorePage<Op> => {
    keys.return?.();
    return { time, vector: baseVector.clone(), after, entries, upTo: last };
  };
  const keys = storage.keys(after ?? undefined);
  for (let next = keys.next(); next.done !== true; next = keys.next()) {
    if (looked++ >= basePageKeysMax) return page(upTo);
    const base = storage.base(next.value);
    if (base !== null) {
      bytes += log.bytesOf(base);
      if (entries.length > 0 && (entries.length >= writesMax || bytes > bytesMax)) return page(upTo);
      entries.push(base);
    }
    upTo = next.value;
  }
  return page(null);
}

/**
 * Applies a page of a peer's base store. For each key that the page speaks for, this replica takes over the peer's
 * base, and drops the writes of its log that are folded into it.
 *
 * A write up to the page's accept time that the page's vector does not cover is not in that base store. It stays until
 * all pages and the tail of the log have come, which another peer may bring. Then it is dropped if that peer claims it
 * (`dropUnsent`), and else resubmitted (`resubmitMissing`), with the parts of its batch that are on other pages.
 *
 * `theirs` is the vector that the peer claims. `answered` has the same meaning as in `WriteLog.lowerSeen`, for each
 * origin.
 */
export function takePage<Op, Value>(
  log: WriteLog<Op, Value>,
  page: StorePage<Op>,
  theirs: VersionVector,
  answered: (origin: Origin) => number,
): void {
  const { storage } = log;
  const bases = new Map(page.entries.map((entry) => [entry.key, entry]));
  for (const key of keysOf(log, page)) {
    if (!bases.has(key) && storage.base(key) !== null) log.setBase(key, null);
    takeKey(log, key, page, bases.get(key) ?? null, theirs, answered);
  }
  for (const [key, base] of bases) {
    const there = storage.base(key);
    // A total has the stamp of its last write, whichever others were folded into it.
    const isSame = there !== null && log.order(there, base) === 0 && isOneWrite(log, there) && isOneWrite(log, base);
    if (!isSame) log.setBase(key, base);
  }
}

/** True if a base is a blind write as it was accepted, and not the total of several writes. */
export function isOneWrite<Op, Value>({ rules: { machine } }: WriteLog<Op, Value>, { operation }: Write<Op>): boolean {
  return machine.isBlind(operation) && !machine.isTotal(operation);
}

/** This replica's keys in the range that the page speaks for. */
function keysOf<Op, Value>(log: WriteLog<Op, Value>, { after, upTo }: StorePage<Op>): string[] {
  const found: string[] = [];
  const keys = log.storage.keys(after ?? undefined);
  for (let next = keys.next(); next.done !== true; next = keys.next()) {
    if (upTo !== null && compareKeys(next.value, upTo) > 0) break;
    found.push(next.value);
  }
  keys.return?.();
  return found;
}

function takeKey<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  { time, vector }: StorePage<Op>,
  base: Write<Op> | null,
  theirs: VersionVector,
  answered: (origin: Origin) => number,
): void {
  const history = [...log.storage.history(key)];
  const isFolded = ({ acceptTime }: Write<Op>): boolean => acceptTime <= time;
  const isKnown = ({ origin, acceptTime }: Write<Op>): boolean =>
    (acceptTime <= time ? vector : theirs).covers(origin, acceptTime);
  const folded = history.filter(isFolded);
  // The peer dropped retries of folded writes when it folded these.
  const effects = new Effects(history.filter(isKnown), log.rules);
  for (const write of folded.filter(isKnown)) effects.take(write);
  const repeats = history.slice(folded.length).filter((write) => effects.yields(write));
  const unknown = folded.filter((write) => !isKnown(write));
  const worth = new Set(worthResubmitting(unknown, history, log.rules));
  for (const write of unknown) {
    const isReplaced = base !== null && isReplacedBy(write, base, log.order, log.rules);
    if (isReplaced || !worth.has(write)) log.giveUp(write, answered(write.origin));
  }
  for (const write of [...folded.filter(isKnown), ...repeats]) {
    log.dropReplacedBy(write, theirs);
    log.drop(write);
  }
}

/** How long folding stays paused after the last request for a part of the base store, in milliseconds. */
const PIN_MS = 60_000;

/** The longest pause, in milliseconds. */
const PIN_MS_MAX = 60 * 60_000;

/** Pauses folding while a peer copies the base store, or a watch reads it. `now` is the wall clock in milliseconds. */
export class BasePin {
  /** The end and the beginning of the pause; null if there is none. */
  #pinned: { until: number; readonly since: number } | null = null;

  /** Begins or prolongs the pause, since a part was asked for. */
  renew(now: number): void {
    this.#pinned = { until: now + PIN_MS, since: this.#pinned?.since ?? now };
  }

  holds(now: number): boolean {
    if (this.#pinned !== null && now >= Math.min(this.#pinned.until, this.#pinned.since + PIN_MS_MAX)) {
      this.#pinned = null;
    }
    return this.#pinned !== null;
  }

  fingerprint(): string {
    return `pinned ${this.#pinned?.until} ${this.#pinned?.since}`;
  }
}
