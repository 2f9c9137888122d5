import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Walked as FeedProgress } from '../../kv/feed/feed.js';
import type { StateEnd, StatePage, Walked } from '../protocol/messages.js';

/** The times of a state's end are sent at least this often. */
const TIMES_MS = 10_000;

/** Omits what the pages of a long download would repeat. On a slow link, that would be much of each page. */
export class PageRepeats {
  /** The last vectors and the last end, as JSON. */
  #since = '';
  #reached = '';
  #end = '';
  #endTime = 0;

  walkedOf(progress: FeedProgress, seen: VersionVector): Partial<Walked> {
    const [since, reached] = [[...progress.since.entries()], [...seen.entries()]];
    const before = { since: this.#since, reached: this.#reached };
    this.#since = JSON.stringify(since);
    this.#reached = JSON.stringify(reached);
    return {
      upTo: progress.upTo,
      ...(this.#since !== before.since && { since }),
      ...(this.#reached !== before.reached && { reached }),
    };
  }

  /** `isFilling`: another state follows at once. */
  endOf(end: StateEnd, isFilling: boolean): Pick<StatePage, 'end' | 'endsAlike'> {
    const text = isFilling ? JSON.stringify({ ...end, time: 0, droppable: 0 }) : '';
    if (isFilling && text === this.#end && Math.abs(end.time - this.#endTime) < TIMES_MS) return { endsAlike: true };
    this.#end = text;
    this.#endTime = end.time;
    return { end };
  }
}
