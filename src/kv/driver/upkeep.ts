import { type Done, fail, succeed } from '../../base/outcome.js';
import type { KeepsExpired } from '../core/compaction/compact.js';
import type { FlushedStorage } from '../core/ports/storage.js';
import type { KvOperation } from '../machine/kv.js';
import type { Answers } from './answers.js';
import type { EagerSync } from './eager-sync.js';
import type { Installer } from './installer.js';
import type { StepContext } from './step-context.js';
import type { Notices } from './warnings.js';

interface UpkeepParts extends StepContext {
  readonly answers: Pick<Answers, 'changed' | 'feeds' | 'unflushed'>;
  readonly eager: Pick<EagerSync, 'ask' | 'notify'>;
  readonly installer: Pick<Installer, 'resume'>;
  readonly notices: Pick<Notices, 'check'>;
  readonly storage: Pick<FlushedStorage<KvOperation>, 'purge'>;
  /** Returns `Driver.keepsExpired`. */
  readonly keepsExpired: () => KeepsExpired<KvOperation>;
}

/** The steps that shrink the log and the storage. None runs during an outage. */
export class Upkeep {
  readonly #parts: UpkeepParts;

  constructor(parts: UpkeepParts) {
    this.#parts = parts;
  }

  /** Prunes in steps, so that no call waits long. */
  prune(): void {
    const { current, outage, gate, answers, timers } = this.#parts;
    if (outage.ofWrites !== null || !answers.feeds.quietly(() => current.replica.prune())) return;
    gate.answer(() => timers.soon(() => this.prune()), succeed(undefined));
  }

  /** One step of the `Compactor`. Calls `done` once it is durable, with true if more stable writes are left. */
  compact(isAsked: boolean, done: (more: boolean) => void): void {
    const { current, outage, gate, answers, eager, notices, keepsExpired, clock, settings } = this.#parts;
    const claimed = current.replica.seen();
    for (const link of this.#parts.links.values()) {
      if (!link.pulls.takeArriving()) continue;
      current.replica.receiving(link.peer);
      link.receiving();
    }
    const more =
      outage.ofWrites === null &&
      answers.feeds.quietly(() => current.replica.compact(clock.now(), keepsExpired(), isAsked));
    gate.changed('claims');
    // The sender of a staged snapshot may count as lost now.
    this.#parts.installer.resume();
    // Compaction may have claimed writes of replicas that are gone.
    if (!claimed.dominates(current.replica.seen())) {
      eager.notify();
      answers.unflushed.claimed(claimed);
    }
    answers.changed();
    const { status, gate: releases } = current.replica;
    if (!more && (status.awaitsMembers || releases.takeReportTurn())) eager.ask({ needsReports: true });
    // Without anti-entropy, unreplicated writes are expected, and no reason for a warning. Nor are those that
    // were in flight between two steps.
    if (settings.antiEntropyMs !== null && !more) notices.check();
    gate.answer((outcome) => done(more && outcome.ok), succeed(undefined));
  }

  /** See `FlushedStorage.purge`. */
  purge(done: Done<void>): void {
    const { outage, storage } = this.#parts;
    // Nothing was compacted during an outage.
    if (outage.ofWrites !== null) done(fail(outage.ofWrites));
    else if (storage.purge === undefined) done(succeed(undefined));
    else storage.purge(done);
  }
}
