import { MARK_TTL_MS, WRITER_DIGITS } from '../../base/device-id.js';
import type { Random } from '../../base/random.js';
import type { Mark, MarkReport, Writer } from '../protocol/messages.js';
import { mayPrecede } from './editions.js';
import type { Update } from './journal.js';
import { randomHex, settledOf } from './meta.js';
import type { QueuedWrite } from './outbox.js';
import { problemOf } from './problem-list.js';
import type { Store } from './store.js';
import { writersOf } from './writers.js';

/* Decides when a device can no longer trust a mark, because it does not say which of its writes were accepted. */

/** The margin for the error of the device's clock. */
const EXPIRED_MS = MARK_TTL_MS - 86_400_000;

/** A reason to distrust a mark, and the test for the pending writes that a server may have accepted. */
export interface Doubt {
  readonly message: string;
  /** The first number that is not affected, because it belongs to a later writer; infinity if there is none. */
  readonly before: number;
  /** True if a copy uses the writer too, so that the writes which are not unsure need another. */
  readonly isShared: boolean;
  isUnsure(write: QueuedWrite): boolean;
}

/**
 * Not null if the mark is that of a write which the device does not have. The original of a copied storage has then
 * continued their common writer. The memory of a running device may have been copied too, so that both continued it.
 */
export function doubtOfCopy(store: Store, mark: Mark, sentUpTo: number): Doubt | null {
  const { meta, outbox } = store;
  if (mark.number === 0) return null;
  const ownTag = mark.number === meta.mark ? meta.tag : outbox.find(mark.number)?.tag;
  if (ownTag === mark.tag) return null;
  const writers = writersOf(store);
  const at = writers.findLastIndex(([name]) => name === mark.writer);
  const nextWriter = at < 0 ? undefined : writers[at + 1];
  const before = nextWriter?.[1] ?? Number.POSITIVE_INFINITY;
  // A server that is far behind may have the mark of a write that has left the outbox, so that no tag is left to compare.
  // That is no sign of a copy, unless the device had begun another writer by that number.
  // The same holds for a draft that the device has dropped, and a copy of its storage has sent.
  const hasLeft = mark.number <= meta.trimmed || outbox.after(mark.number, 1)[0]?.draft !== undefined;
  if (ownTag === undefined && hasLeft && mark.number < before) return null;
  return {
    message: 'the device was copied or restored, and its copy may have sent the write',
    before,
    isShared: true,
    // Either this instance has sent the write, or it was pending when the copy was made, and the original has sent it.
    isUnsure: (write) => write.number <= sentUpTo || (write.number <= mark.number && mayPrecede(write, mark)),
  };
}

/** Not null if the server lacks a mark because it may have expired. `isRewound`: the server has lost writes. */
export function expiredAt({ meta, outbox }: Store, report: MarkReport, isRewound: boolean): Doubt | null {
  const { mark, time, ahead } = report;
  // A replica whose clock was ahead since the last contact may have dropped marks early.
  const now = time + Math.max(ahead - meta.ahead, 0);
  // A write without a time may have been sent at the last contact.
  const isUnsure = ({ made }: QueuedWrite): boolean => meta.contact > 0 && (made || meta.contact) < now - EXPIRED_MS;
  const [oldest] = outbox.after(settledOf(meta), 1);
  // The server has all writes of the device's state, and yet a lower mark than that state.
  const isGone = mark.number < meta.mark && !isRewound;
  // The server has no mark. Either the oldest pending write never arrived, or it did so long ago that its mark has expired.
  const mayBeGone = mark.number === 0 && oldest !== undefined && isUnsure(oldest);
  if (!isGone && !mayBeGone) return null;
  const message = 'the write is so old that no server remembers whether it was accepted';
  return { message, before: Number.POSITIVE_INFINITY, isShared: false, isUnsure };
}

/** The update after which the device sends no write up to the last unsure one. Those become problems. The writer may stay. */
export function renewed(store: Store, { message, before, isShared, isUnsure }: Doubt, random: Random): Update {
  const { meta, outbox } = store;
  const pending = outbox.after(settledOf(meta)).filter(({ number }) => number < before);
  const unsure = pending.slice(0, pending.findLastIndex(isUnsure) + 1);
  const lastGivenUp = unsure.at(-1)?.number ?? settledOf(meta);
  // The first number that may still be sent. It never goes back, and never reaches into the writes of a later writer.
  const first = Math.max(Math.min(lastGivenUp + 1, before), meta.first);
  // The writes from `first` on need a new writer only if a copy shares theirs. If the mark has merely expired at this
  // server, another replica may have accepted them since. It recognizes them only by their writer, so under a new one they
  // would count twice.
  const [own] = writersOf(store).findLast(([, from]) => from <= first) as Writer;
  let writers = [...meta.writers];
  if (first < before) {
    writers = writers.filter(([, from]) => from !== first);
    writers.push([isShared ? randomHex(random, WRITER_DIGITS) : own, first]);
  }
  // A mark among the writes that were given up says nothing about the others.
  const marks = meta.mark >= first ? {} : { mark: 0, tag: 0 };
  const history = first >= before ? {} : { confirmed: 0, stable: [] };
  return {
    meta: { first, renewals: meta.renewals + 1, writers: writers.sort((a, b) => a[1] - b[1]), ...marks, ...history },
    problems: unsure.map((write) => problemOf(write, 'unsure', 'ERR_OUTCOME', message)),
  };
}
