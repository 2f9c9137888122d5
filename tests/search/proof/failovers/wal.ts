import type { History, Lsn, Position } from '../../../../src/group/postgres/failover/timeline.js';

/** The records in a segment file of the model. */
export const SEGMENT_RECORDS = 8;

/** A WAL record. Copies of it at other members are the same object. */
export interface WalRecord {
  readonly timeline: number;
  /** The position of its end. */
  readonly lsn: Lsn;
}

/**
 * Why a standby receives a new timeline, but cannot replay it. `torn`: its last record is incomplete. `hidden`: the same,
 * without evidence in its files. `lasting`: only a new copy helps. `looping`: the same, and the server reports it.
 */
export const OBSTACLES = ['torn', 'hidden', 'lasting', 'looping'] as const;

/** The data directory of a modelled PostgreSQL. */
export class Database {
  readonly system: string;
  /** True after an interrupted rewind. */
  isDamaged = false;
  /** What keeps it from passing a fork at the end of its WAL; null if nothing does. */
  obstacle: (typeof OBSTACLES)[number] | null = null;
  /** The evidence of its last run, and the stamp that Barista wrote into it before that. */
  hasLeftRecovery = false;
  wasStartedByHand = false;
  stamp = 0;
  /** True once an operator has changed or restored it. Only the simulator knows this. */
  isTampered = false;
  /** A copy of its WAL up to here has been set aside. */
  keptUpTo: Lsn = 0;
  /** The newest timeline whose history is on the disk, and that history. */
  target: number;
  history: History = [];
  #wal: WalRecord[] = [];
  /** The WAL up to here has been recycled, so that no standby can get it. */
  #recycled = 0;
  /** The data is consistent once the WAL reaches this position. */
  #consistentAt = 0;
  /**
   * A new timeline is streamed from the start of the segment in which it forks. Until the fork is reached, recovery
   * reads that incomplete file instead of the old timeline's, and finds the WAL only up to `upTo`.
   */
  #shadow: { readonly upTo: Lsn; isRead: boolean } | null = null;

  constructor(system: string, timeline: number) {
    this.system = system;
    this.target = timeline;
    this.append();
  }

  get lsn(): Lsn {
    return this.#wal.length;
  }

  /** The position from which the server needs WAL. */
  get needed(): Lsn {
    return this.#shadow?.isRead === true ? this.#shadow.upTo : this.lsn;
  }

  /** The end of the replayed WAL; null if the data is not consistent. */
  get position(): Position | null {
    return this.needed < this.#consistentAt ? null : (this.#wal[this.needed - 1] ?? null);
  }

  at(lsn: Lsn): WalRecord | undefined {
    return this.#wal[lsn - 1];
  }

  append(): WalRecord {
    const record = { timeline: this.target, lsn: this.lsn + 1 };
    this.#wal.push(record);
    this.obstacle = null;
    return record;
  }

  clone(): Database {
    const copy = new Database(this.system, this.target);
    copy.history = this.history;
    copy.#wal = [...this.#wal];
    copy.#recycled = Math.max(this.lsn - SEGMENT_RECORDS, 0);
    return copy;
  }

  /** Returns a copy of the files, as an operator takes one. */
  snapshot(): Database {
    const { isDamaged, hasLeftRecovery, stamp } = this;
    const copy = Object.assign(this.clone(), { isDamaged, hasLeftRecovery, stamp, isTampered: true });
    copy.#consistentAt = this.#consistentAt;
    return copy;
  }

  /** Returns what a rewind from this database leaves: data that needs `missing` more records to be consistent. */
  rewound(missing: number): Database {
    const copy = this.clone();
    copy.#consistentAt = this.lsn;
    copy.#wal.length = Math.max(this.lsn - missing, 1);
    return copy;
  }

  recycle(kept: number): void {
    this.#recycled = Math.max(this.#recycled, this.lsn - kept);
  }

  hasWalFrom(lsn: Lsn): boolean {
    return lsn >= this.#recycled;
  }

  learn(timeline: number, history: History): void {
    if (timeline <= this.target) return;
    this.target = timeline;
    this.history = history;
  }

  /** Streams from a primary. Returns false if the primary cannot continue this WAL. */
  receive(primary: Database, recordsMax: number): boolean {
    const last = this.at(this.lsn);
    if (last !== primary.at(this.lsn) || this.target !== primary.target || !primary.hasWalFrom(this.needed))
      return false;
    for (let left = recordsMax; left > 0 && this.lsn < primary.lsn; left--) {
      const next = primary.at(this.lsn + 1) as WalRecord;
      const isFork = next.timeline !== this.at(this.lsn)?.timeline;
      if (isFork && this.obstacle !== null) break;
      if (isFork && this.#shadow === null) {
        this.#shadow = { upTo: Math.max(this.lsn - (this.lsn % SEGMENT_RECORDS), 1), isRead: false };
        break;
      }
      this.#shadow = null;
      this.#wal.push(next);
      this.obstacle = null;
    }
    return true;
  }

  /** Takes the primary's segment at the end of this WAL. Returns false if the primary has recycled it. */
  fetchFork(primary: Database): boolean {
    const next = primary.at(this.lsn + 1);
    if (next === undefined || !primary.hasWalFrom(this.lsn)) return false;
    if (this.obstacle === 'lasting' || this.obstacle === 'looping') return true;
    this.learn(primary.target, primary.history);
    this.#shadow = null;
    this.obstacle = null;
    this.#wal.push(next);
    return true;
  }

  /** Starts recovery from the files. */
  recover(): void {
    if (this.#shadow !== null) this.#shadow.isRead = true;
  }

  trim(timeline: number): void {
    this.#shadow = null;
    this.#wal = this.#wal.filter((record) => record.timeline <= timeline);
    this.history = this.history.filter(([ancestor]) => ancestor < timeline);
    this.target = Math.min(this.target, timeline);
  }

  /** Writes the history of a new timeline. As in PostgreSQL, its parent is the target timeline, and not the replayed one. */
  fork(timeline: number): boolean {
    if (timeline <= this.target || this.position === null) return false;
    this.#wal.length = this.needed;
    this.#shadow = null;
    this.history = [...this.history, [this.target, this.lsn]];
    this.target = timeline;
    return true;
  }
}
