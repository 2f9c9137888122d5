import { readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { formatLsn, type History, type Lsn, type Position, parseLsn } from '../failover/timeline.js';
import { endOfRecord, endsBefore, isFilled } from './wal-segment.js';
import type { Workspace } from './workspace.js';

const HISTORY = /^[0-9A-F]{8}\.history$/;
const SEGMENT = /^[0-9A-F]{24}$/;

/**
 * The timeline history files in `pg_wal`. PostgreSQL promotes to the first timeline without a history file, and a standby
 * needs a file for every number below its primary's. So the numbers of epochs without a timeline get empty placeholders.
 */
export class WalTimelineFiles {
  readonly #workspace: Workspace;
  readonly #folder: string;

  constructor(workspace: Workspace) {
    this.#workspace = workspace;
    this.#folder = join(workspace.data, 'pg_wal');
  }

  /** The newest timeline that has a history. */
  get newest(): number {
    return this.#named(HISTORY).reduce(
      (newest, name) => (this.#sizeOf(name) > 0 ? Math.max(newest, timelineIn(name)) : newest),
      1,
    );
  }

  historyOf(timeline: number): History {
    const lines = readFileSync(join(this.#folder, nameOf(timeline)), 'utf8').matchAll(/^(\d+)\t(\S+)/gm);
    return [...lines].map(([, ancestor, upTo = '']) => [Number(ancestor), parseLsn(upTo)]);
  }

  /** True for a segment, complete or `.partial`, in or after which the newest timeline has left that segment's timeline. */
  isSuperseded(name: string, segmentBytes: number): boolean {
    const { newest } = this;
    if (!SEGMENT.test(name.replace(/\.partial$/, '')) || timelineIn(name) >= newest) return false;
    const [, fork = 0] = this.historyOf(newest).find(([ancestor]) => ancestor === timelineIn(name)) ?? [];
    return startOf(name, segmentBytes) + segmentBytes > fork;
  }

  /** The paths of the histories, and of the segments with the WAL from `from` up to `end`. */
  filesBetween(from: Lsn, end: Lsn): readonly string[] {
    return [...this.#named(HISTORY), ...this.#segmentsBetween(from, end)].map((name) => join(this.#folder, name));
  }

  /** Writes the missing files below `timeline`: the histories of its ancestors, and placeholders for the other numbers. */
  fillBelow(timeline: number, history: History): void {
    for (let number = 2; number < timeline; number++) {
      const at = history.findIndex(([ancestor]) => ancestor === number);
      const text = history
        .slice(0, Math.max(at, 0))
        .map(([ancestor, upTo]) => `${ancestor}\t${formatLsn(upTo)}\tpromotion\n`)
        .join('');
      const size = this.#sizeOf(nameOf(number));
      if (size < 0 || (size === 0 && text !== ''))
        this.#workspace.write(join(this.#folder, nameOf(number)), text, text !== '');
    }
  }

  /** Removes the histories of timelines that have no WAL here. PostgreSQL would take the newest for its own, and not start. */
  dropUnused(): void {
    const newest = this.#named(SEGMENT).reduce((most, name) => Math.max(most, timelineIn(name)), 0);
    this.#dropHistoriesAfter(newest);
    this.#dropHistoriesAfter(this.newest);
  }

  /**
   * Hides the newest timeline if its WAL here ends before its first record. Its first segment starts with a copy of the
   * parent's. PostgreSQL reads that copy instead of the original, and exits if it is incomplete. `replayed` is a timeline
   * that the data is known to have reached.
   */
  trimUnreached(replayed: number): void {
    const { newest } = this;
    if (newest <= Math.max(replayed, 1)) return;
    const [parent = 0, fork = 0] = this.historyOf(newest).at(-1) ?? [];
    const atFork = this.#segmentsBetween(fork, fork);
    const [first, original] = [newest, parent].map((timeline) => atFork.find((name) => timelineIn(name) === timeline));
    if (first === undefined || original === undefined) return;
    if (endsBefore(join(this.#folder, first), startOf(first, this.#sizeOf(first)), fork)) this.trim(parent);
  }

  /** True if the record after the end of the replayed WAL continues in the next segment. */
  isTornAt(position: Position): boolean {
    const segment = this.#segmentAt(position);
    if (segment === null) return false;
    const [, start, bytes] = segment;
    return isFilled(...segment) && endOfRecord(...segment, position.lsn) > start + bytes;
  }

  /** True if the WAL up to `received` has more after the end of the replayed WAL than a part of one record. */
  hasGapAt(position: Position, received: Lsn): boolean {
    if (received <= position.lsn) return false;

    // At a fork, the received WAL belongs to the next timeline, so it cannot complete a torn record of the parent.
    const { newest } = this;
    const history = newest > position.timeline ? this.historyOf(newest) : [];
    if (history.some(([ancestor, upTo]) => ancestor === position.timeline && upTo <= position.lsn)) return false;

    const segment = this.#segmentAt(position);
    return segment === null || endOfRecord(...segment, position.lsn) <= received;
  }

  #segmentAt({ timeline, lsn }: Position): readonly [path: string, start: Lsn, bytes: number] | null {
    const name = this.#segmentsBetween(lsn, lsn).find((one) => timelineIn(one) === timeline);
    if (name === undefined) return null;
    const bytes = this.#sizeOf(name);
    return [join(this.#folder, name), startOf(name, bytes), bytes];
  }

  /** Hides the timelines after this one from PostgreSQL. Their segments, which were never replayed, keep a suffix. */
  trim(timeline: number): void {
    for (const name of this.#named(SEGMENT)) {
      if (timelineIn(name) > timeline) renameSync(join(this.#folder, name), join(this.#folder, `${name}.unused`));
    }
    this.#dropHistoriesAfter(timeline);
  }

  #dropHistoriesAfter(timeline: number): void {
    for (const name of this.#named(HISTORY)) if (timelineIn(name) > timeline) rmSync(join(this.#folder, name));
  }

  #segmentsBetween(from: Lsn, end: Lsn): readonly string[] {
    return this.#named(SEGMENT).filter((name) => {
      const bytes = this.#sizeOf(name);
      return startOf(name, bytes) + bytes > from && startOf(name, bytes) <= end;
    });
  }

  #named(pattern: RegExp): readonly string[] {
    return readdirSync(this.#folder).filter((name) => pattern.test(name));
  }

  /** -1 if there is no such file. */
  #sizeOf(name: string): number {
    return statSync(join(this.#folder, name), { throwIfNoEntry: false })?.size ?? -1;
  }
}

/** Returns the name of the segment file that begins at `start`. */
export function segmentName(timeline: number, start: Lsn, segmentBytes: number): string {
  return [timeline, Math.floor(start / 2 ** 32), (start % 2 ** 32) / segmentBytes].map(hexOf).join('');
}

function nameOf(timeline: number): string {
  return `${hexOf(timeline)}.history`;
}

function hexOf(number: number): string {
  return number.toString(16).toUpperCase().padStart(8, '0');
}

function startOf(segment: string, segmentBytes: number): Lsn {
  return (
    Number.parseInt(segment.slice(8, 16), 16) * 2 ** 32 + Number.parseInt(segment.slice(16, 24), 16) * segmentBytes
  );
}

function timelineIn(name: string): number {
  return Number.parseInt(name.slice(0, 8), 16);
}
