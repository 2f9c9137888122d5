import type { BaristaError } from '../../base/errors.js';
import type { Report } from '../engine.js';
import { PROBLEM_LENGTH_MAX } from '../limits.js';
import type { SiteCursor } from './cursor.js';
import type { FeedFollower } from './feed-follower.js';
import { appliedOf, needsUpdate } from './feeds.js';
import type { HubView } from './hub-view.js';
import type { LagTracker } from './lag-tracker.js';
import type { LocalStore } from './local-store.js';
import { unacceptedWrites } from './revocations.js';
import type { UplinkErrors } from './uplink-errors.js';
import type { UplinkPhase } from './uplink-phase.js';

interface ReporterParts {
  readonly store: LocalStore;
  readonly lag: LagTracker;
  readonly feeds: Pick<FeedFollower, 'heads'>;
  readonly errors: UplinkErrors;
  readonly phase: () => UplinkPhase;
}

/** Describes the backlog and the problems of an uplink, for the hub and for the replica's status. */
export class Reporter {
  readonly #parts: ReporterParts;
  /** The last report of a call of `state`. */
  #delivered: Report | null = null;

  constructor(parts: ReporterParts) {
    this.#parts = parts;
  }

  /** The approximate number of changes that the hub lacks. */
  backlog(view: HubView): number {
    const phase = this.#parts.phase();
    if (phase.kind === 'sending') return phase.sender.backlog;
    const { core } = this.#parts.store;
    if (view.cursor.seen === null) return Math.max(1, core.status.counts.keys);
    return view.seen.dominates(core.seen()) ? 0 : Math.max(1, core.reader.claimed.writesBeyond(view.seen));
  }

  /** Why changes or feeds do not pass although the hub answers; null if they do. */
  get problem(): BaristaError | null {
    return this.#parts.errors.of('send') ?? this.#problemBeyondSending;
  }

  /** The report for a call of `state`. */
  whole(view: HubView): Report {
    const { store, lag } = this.#parts;
    const caughtUpWith = lag.isCaughtUp ? view.position.page : undefined;
    return {
      ...this.#current(view),
      caughtUpWith,
      seen: store.core.seen().sorted(),
      members: store.core.status.members,
    };
  }

  /** The report for a page, after which the hub has this cursor. */
  ofPage(backlog: number, cursor: SiteCursor): Report {
    const { store, feeds } = this.#parts;
    const report = this.#report(backlog, this.#problemBeyondSending);
    const isSettled = cursor.isMerging !== true && cursor.merged === null && !cursor.mustSweep;
    const isCaughtUp = backlog === 0 && isSettled && !needsUpdate(store, feeds.heads);
    return isCaughtUp ? { ...report, lagMs: 0 } : report;
  }

  /** Records that the hub has answered a call of `state` with this report. */
  delivered(report: Report | null): void {
    this.#delivered = report;
  }

  /** True if something has changed that the hub should learn before the next regular report. */
  hasNews(view: HubView): boolean {
    return this.#delivered === null || summaryOf(this.#delivered) !== summaryOf(this.#current(view));
  }

  /**
   * True if a report would only repeat the last one, which has announced that such reports are omitted. With
   * `ignoresBacklog`, it may differ in the backlog, which each page reports too.
   */
  isKnown(view: HubView, ignoresBacklog: boolean): boolean {
    const ignored = { lagMs: undefined, quietMs: undefined, ...(ignoresBacklog && { backlog: undefined }) };
    const textOf = (report: Report): string => JSON.stringify({ ...report, ...ignored });
    return this.#delivered?.quietMs !== undefined && textOf(this.#delivered) === textOf(this.whole(view));
  }

  #current(view: HubView): Report {
    return this.#report(this.backlog(view), this.problem);
  }

  /** The problems that a page does not solve. */
  get #problemBeyondSending(): BaristaError | null {
    const { errors, lag } = this.#parts;
    const phase = this.#parts.phase();
    const failed =
      errors.of('feed') ?? errors.of('recover') ?? (phase.kind === 'sending' ? phase.sender.problem : null);
    return (
      failed ?? (phase.view === null ? null : (lag.nextAction(phase.view).problem ?? unacceptedWrites(phase.view)))
    );
  }

  #report(backlog: number, error: BaristaError | null): Report {
    const { store, feeds, lag } = this.#parts;
    const { id: replica, origin } = store.core;
    const problem = error === null ? null : `${error.message}. ${error.advice}`.slice(0, PROBLEM_LENGTH_MAX);
    const applied = [...feeds.heads.keys()].map((feed) => [feed, appliedOf(store, feed)] as const);
    const isSending = this.#parts.phase().kind === 'sending';
    return { replica, origin, isSending, backlog, applied, problem, lagMs: lag.lagMs };
  }
}

/** The parts of a report whose change the hub should learn at once. */
function summaryOf({ origin, problem, applied, isSending }: Report): string {
  return JSON.stringify([origin, problem, applied, isSending]);
}
