import type { Origin } from '../../base/ids.js';
import { latestTimeOf } from '../../kv/core/anti-entropy/key-exchange.js';
import { isIncluded, stampsOf } from '../../kv/core/keys/summary.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import type { Row } from '../engine.js';
import { heldRowOf } from '../held-rows.js';
import { type DroppedRanges, droppedPrefixOf } from './drops.js';
import type { HubView } from './hub-view.js';
import type { KeyStates } from './key-states.js';
import { isPlain, rowOf, type State, stateOf } from './state-codec.js';

/** True for the tombstone that compaction has made of an expired value. */
function hasExpired(state: State): boolean {
  return state.valueDropped === true;
}

/** Turns the states of a replica's keys into the rows of one page. No row loses a write that the hub has. */
export class PageRows {
  readonly rows: Row[] = [];
  /** Covers the replica's writes in the rows. It may have some from the hub, without a claim. */
  readonly reached = new VersionVector();
  /** True if a row is a merge of operations that read their key. Only their full replay is sure to be exact. */
  isInexact = false;
  /** The replica's vector when the states were read. */
  readonly seen: VersionVector;
  readonly #core: Core;
  readonly #view: HubView;
  readonly #states: KeyStates;
  readonly #drops: DroppedRanges;
  readonly #lacking: ReadonlySet<Origin>;
  readonly #mayBeBarred: boolean;
  readonly #utc: number | null;

  /** The states must be read in the same tick. */
  constructor(core: Core, view: HubView, states: KeyStates, drops: DroppedRanges, utc: number | null) {
    this.seen = core.seen();
    this.#core = core;
    this.#view = view;
    this.#states = states;
    this.#drops = drops;
    this.#lacking = view.lacking();
    this.#mayBeBarred = view.undecided.length > 0 || view.rejection !== null;
    this.#utc = utc;
  }

  get isMerging(): boolean {
    return this.#lacking.size > 0;
  }

  /** True if `add` needs the hub's row. */
  needsStored(own: State | null): boolean {
    const isExpiry = own !== null && hasExpired(own) && this.#core.terms.clock === 'hybrid';
    return this.isMerging || this.#mayBeBarred || own === null || isExpiry;
  }

  /** A stored row with a write that the site must not take is held before it is replaced. */
  add(key: string, own: State | null, stored: Row | undefined): void {
    const view = this.#view;
    const theirs =
      stored === undefined ? null : stateOf(stored, this.#core, view.history, own !== null && !isPlain(own));
    if (stored === undefined || theirs === null || !view.isBarred(theirs))
      return this.#add(key, own, stored, theirs, () => this.#drops.includes(key));
    // The site has never had this key, which is no reason to delete it.
    if (own === null && view.isUndecided(theirs)) return;

    const count = this.rows.length;
    this.#add(key, own, stored, view.admittedPart(theirs), () => false);
    if (this.rows.length > count) this.rows.push(heldRowOf(stored));
  }

  #add(key: string, own: State | null, stored: Row | undefined, theirs: State | null, wasDropped: () => boolean): void {
    const isAhead = theirs !== null && this.#view.isAhead(theirs, this.#lacking, this.seen);
    if (own === null) {
      // The key was deleted, and its tombstone is gone.
      if (stored !== undefined && !isAhead && isDeletable(stored, this.#utc))
        this.rows.push({ key, value: null, stamp: '', expires: null, isDropped: wasDropped() });
    } else if (hasExpired(own) && this.#core.terms.clock === 'hybrid') this.#addExpired(own, theirs);
    else {
      this.isInexact ||= isAhead && !(isPlain(own) && isPlain(theirs));
      this.#push(own, isAhead ? this.#states.join(own, theirs) : own);
    }
  }

  /** An expired row stays. If the hub never got the value, it gets the news that one was missed. */
  #addExpired(own: State, theirs: State | null): void {
    const { seen, cursor } = this.#view;
    const isAtHub = stampsOf(own).every((stamp) => seen.includes(stamp) || isIncluded(theirs, stamp, this.#core.rules));
    // A first copy does not report the values that expired before it.
    const isFirst = (cursor.seen?.size ?? 0) === 0;
    const isObsolete = theirs === null ? isFirst : latestTimeOf(theirs) > latestTimeOf(own);
    if (isAtHub || isObsolete) return;
    this.#push(own, own, true);
  }

  #push(own: State, state: State, isMissed = false): void {
    for (const { origin, acceptTime } of stampsOf(own)) this.reached.raise(origin, acceptTime);
    const row = rowOf(this.#states.shortened(state), this.#core, this.#view.history);
    if (row.isDropped === true) this.#drops.extend(droppedPrefixOf(state) as string, row.key);
    this.rows.push(isMissed ? { ...row, isMissed } : row);
  }
}

/** True if the row goes once its key is gone from the site. Expired rows stay, and those that may have expired. */
export function isDeletable({ value, expires }: Row, utc: number | null): boolean {
  return value !== null && (expires === null || (utc !== null && expires > utc));
}
