import { replicaIdOf } from '../../../base/ids.js';
import { beforeGaps, type Gaps } from '../log/gaps.js';
import type { WriteLog } from '../log/write-log.js';
import type { VersionVector } from '../model/version-vector.js';
import type { StagedTransfer } from '../ports/state.js';
import type { FirstSync } from './first-sync.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';
import type { LostSenders } from './lost-senders.js';
import type { StagedBatch } from './staged-format.js';
import type { Staging } from './staging.js';

/** What a record costs a step besides its writes, in bytes. */
const RECORD_BYTES = 1_024;

interface InstallationParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly gaps: Gaps;
  readonly staging: Staging<Op, Value>;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly firstSync: FirstSync;
  readonly senders: LostSenders;
  /** Applies a staged batch. `whole` is as in `PagePlace`. False if the sender's trust has changed, and forbids that. */
  readonly apply: (staged: StagedBatch<Op>, whole: VersionVector | undefined) => boolean;
  /** Claims the hidden writes of the origins in a vector. */
  readonly claimAbandoned: (origins: VersionVector) => void;
  readonly save: () => void;
}

/**
 * Moves a staged transfer into the store, in steps. Each step removes the records that it has applied, so after a crash the
 * next step continues. No other batch is applied in between.
 */
export class Installation<Op, Value> {
  readonly #parts: InstallationParts<Op, Value>;

  constructor(parts: InstallationParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Applies the next records, if a transfer is being installed. True if more remain. */
  step(): boolean {
    const { log, staging, apply, save } = this.#parts;
    let bytes = 0;
    while (staging.installing !== undefined && bytes < log.limits.installBytes) {
      const transfer = staging.installing;
      const staged = staging.shift(transfer);
      const isApplied = apply(staged, transfer.phase === 'abandoned' ? log.seen.join(transfer.paged) : undefined);
      const { store, writes } = staged.batch;
      bytes += (store?.entries ?? writes).reduce((sum, write) => sum + log.bytesOf(write), RECORD_BYTES);

      const rest = staging.all.find(({ number }) => number === transfer.number);
      if (rest !== undefined && !isApplied) staging.drop(rest);
      if (rest === undefined || !isApplied) this.#end(transfer);
    }
    if (bytes > 0) save();
    return staging.installing !== undefined;
  }

  #end({ phase, paged, reach }: StagedTransfer): void {
    this.#parts.incoming.endWait();
    if (phase === 'abandoned' && paged !== null) this.#parts.claimAbandoned(reach);
  }

  /** Drops the transfers whose writes have all arrived in another way. */
  dropUnneeded(): void {
    const { log, gaps, staging, save } = this.#parts;
    for (const transfer of this.#interrupted) {
      if (!beforeGaps(log.seen, gaps.all).dominates(transfer.reach)) continue;
      staging.drop(transfer);
      save();
    }
  }

  /** Gives up on the senders that are lost. What they have delivered may be the only copy, so it is installed. */
  abandonLost(): void {
    const { staging, firstSync, senders, save } = this.#parts;
    this.dropUnneeded();
    for (const transfer of this.#interrupted) {
      if (!senders.isLost(transfer.from, transfer.arrivedAt)) continue;
      staging.abandon(transfer);
      save();
    }
    firstSync.review((sender) => senders.hasEnded(sender));
  }

  get #interrupted(): readonly StagedTransfer[] {
    const { all, sender, installing } = this.#parts.staging;
    return installing === undefined ? all.filter(({ from }) => replicaIdOf(from) !== sender) : [];
  }
}
