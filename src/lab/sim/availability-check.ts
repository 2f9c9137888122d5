import { type ClientId, replicaIdOf } from '../../base/ids.js';
import type { Done } from '../../base/outcome.js';
import { type Tracked, trackGet, trackGetMany } from '../../client/session/bookkeeping.js';
import type { PullBatch, ReadReply, ReadRequest } from '../../kv/core/messages/messages.js';
import type { ReadManyReply } from '../../kv/core/messages/read.js';
import type { Replica } from '../../kv/core/replica/replica.js';
import { GUARANTEES, Session } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Recorder } from './recorder.js';

type Core = Replica<KvOperation, Uint8Array>;

/**
 * Checks that a replica serves a session that has only ever used it. The clients of a run roam, so the check keeps two
 * sessions of its own for each disk, one causal and one with the default guarantees. They receive every reply that the
 * replica gives, and must be able to make each of those reads themselves, also after a restart.
 */
export class AvailabilityCheck {
  readonly #recorder: Recorder;
  readonly #sessions = [GUARANTEES, undefined].map((it) => new Session<KvOperation>('resident' as ClientId, it));

  constructor(recorder: Recorder) {
    this.#recorder = recorder;
  }

  get(replica: Core, key: string, done: Done<ReadReply<Uint8Array>>): Done<ReadReply<Uint8Array>> {
    return this.#read(replica, key, (session) => trackGet(session, key), done);
  }

  getMany(
    replica: Core,
    keys: readonly string[],
    done: Done<ReadManyReply<Uint8Array>>,
  ): Done<ReadManyReply<Uint8Array>> {
    return this.#read(replica, undefined, (session) => trackGetMany(session, keys), done);
  }

  /** Counts the batches that the replica stages, and those with which it claims a milestone. */
  integrated({ status }: Core, batch: PullBatch<KvOperation>, hasClaimed: boolean): void {
    const staged = batch.store === null ? undefined : status.stagedFrom(replicaIdOf(batch.from));
    if (staged !== undefined) this.#recorder.looked('staged-pages');
    if (staged?.pass != null && staged.paged !== null) this.#recorder.looked('pages-of-later-passes');
    if (batch.reachesTarget === true && hasClaimed) this.#recorder.looked('milestones');
  }

  /** Checks a read that is about to be served. The returned function records its reply, and passes it to `done`. */
  #read<Reply>(
    { id, reader, status }: Core,
    key: string | undefined,
    track: (session: Session<KvOperation>) => Tracked<Pick<ReadRequest, 'needs'>, Reply>,
    done: Done<Reply>,
  ): Done<Reply> {
    const recorder = this.#recorder;
    // The driver repeats a read that an installation has refused.
    if (status.isInstalling || status.firstSync?.stage === 'empty') return done;
    if (status.isJoining) recorder.failed(`unavailable during a snapshot transfer: ${id} has merged a part of it`);

    recorder.looked('availability');
    if (status.received.length > 0 && status.hidden > 0) recorder.looked('reads-beside-hidden-writes');
    if (status.staged.length > 0) recorder.looked('reads-beside-staged-pages');
    const reads = this.#sessions.map(track);
    for (const { request } of reads) {
      const missing = reader.missing(request.needs, key);
      if (missing !== null)
        recorder.failed(`unavailable to its own session: ${id} lacks ${missing}, which it has shown`);
    }
    return (outcome) => {
      if (outcome.ok) for (const { record } of reads) record(outcome.value);
      else if (outcome.error.code === 'ERR_BEHIND') recorder.failed(`unavailable for a read: ${outcome.error.message}`);
      done(outcome);
    };
  }
}
