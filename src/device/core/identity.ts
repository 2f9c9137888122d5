import { MARK_TTL_MS } from '../../base/device-id.js';
import type { Random } from '../../base/random.js';
import type { Mark, MarkReport } from '../protocol/messages.js';
import { type Meta, randomHex, settledOf } from './meta.js';
import type { QueuedWrite } from './outbox.js';
import { problemOf, type Store } from './store.js';

/* Decides when a device can no longer use its ID, because its mark does not say which of its writes were accepted. */

/** The margin for the error of the device's clock. */
const EXPIRED_MS = MARK_TTL_MS - 86_400_000;

/** A reason for a new ID, and the test for the pending writes that a server may have accepted under the old one. */
export interface Doubt {
  readonly message: string;
  isUnsure(write: QueuedWrite): boolean;
}

/** Not null if a copy of the device has set the mark: one that runs elsewhere, or the original of a restored backup. */
export function copiedBy({ meta, outbox }: Store, mark: Mark, sentUpTo: number): Doubt | null {
  if (mark.number === 0) return null;
  const own = mark.number === meta.mark ? meta.tag : outbox.find(mark.number)?.tag;
  if (own === undefined ? mark.number <= meta.trimmed : own === mark.tag) return null;
  return {
    message: 'the device was copied or restored, and its copy may have sent the write',
    // A write that both copies have has the same `at` in both, so that comparison holds however wrong any clock was. An
    // earlier release marks only `made`, which follows the clock of one server, and that may have been ahead.
    isUnsure: ({ number, made, at }) =>
      number <= sentUpTo ||
      (number <= mark.number && (mark.at === undefined ? Math.min(made || at, at) <= mark.made : at <= mark.at)),
  };
}

/** Not null if the server has no mark because it may have expired. `isRewound`: the server has lost writes. */
export function expiredAt({ meta, outbox }: Store, report: MarkReport, isRewound: boolean): Doubt | null {
  const { mark, time, ahead } = report;
  // A replica's clock that jumped ahead, even briefly, has aged the marks by as much.
  const now = time + ahead - meta.ahead;
  // A write without a time may have been sent at the last contact.
  const isUnsure = ({ made }: QueuedWrite): boolean => meta.contact > 0 && (made || meta.contact) < now - EXPIRED_MS;
  const [oldest] = outbox.after(settledOf(meta), 1);
  if (mark.number > 0 || !((meta.mark > 0 && !isRewound) || (oldest !== undefined && isUnsure(oldest)))) return null;
  return { message: 'the write is so old that no server remembers whether it was accepted', isUnsure };
}

/** The change that gives the device a new ID. The unsure writes become problems, and the later ones stay pending. */
export function renewed({ meta, outbox }: Store, { message, isUnsure }: Doubt, random: Random): Partial<Meta> {
  const pending = outbox.after(settledOf(meta));
  const unsure = pending.slice(0, pending.findLastIndex(isUnsure) + 1);
  const first = (unsure.at(-1)?.number ?? settledOf(meta)) + 1;
  const problems = [...meta.problems, ...unsure.map((write) => problemOf(write, 'unsure', 'ERR_OUTCOME', message))];
  return { id: randomHex(random, 24), first, mark: 0, tag: 0, confirmed: 0, stable: [], problems };
}
