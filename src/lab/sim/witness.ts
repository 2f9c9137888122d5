import { MARK_KEYS } from '../../base/device-id.js';
import { isQuarantineId, type Origin, replicaIdOf } from '../../base/ids.js';
import { branchOf } from '../../kv/core/log/timelines.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { AcceptStamp, Write } from '../../kv/core/model/write.js';
import type { Replica } from '../../kv/core/replica/replica.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { DurableStorage } from '../../kv/storage/durable.js';
import type { AcceptEvent, LoggedWrite, Vector } from '../check/history.js';
import { BaseWitness } from './base-witness.js';
import { DEVICE_KEYS } from './device/actions.js';
import { loggedOf, stampOf, vectorOf } from './observe.js';
import type { Recorder } from './recorder.js';

/** A replica is audited after this many steps of compaction. An audit reads every key. */
const AUDIT_STEPS = 8;

type Core = Replica<KvOperation, Uint8Array>;
type Batch = readonly Write<KvOperation>[];

export interface WitnessParts {
  readonly recorder: Recorder;
  /** Names the write of a device's key that a batch is a copy of. Null if the run has no devices. */
  readonly nameOf: ((batch: Batch) => string | undefined) | null;
}

/** True for a key that the checks of devices judge. */
export function isDeviceKey(key: string): boolean {
  return key.startsWith(DEVICE_KEYS) || key.startsWith(MARK_KEYS);
}

/**
 * Records what the replicas on one disk do unseen by clients: acceptances, compactions, gaps and moves. It compares
 * a replica's state before and after a step, so a replica cannot obtain an excuse by merely reporting an event.
 */
export class Witness {
  readonly #parts: WitnessParts;
  /** The acceptances that a crash may still undo. An undone one must not be recorded: later vectors cover its stamp. */
  #unflushed: { readonly stamp: AcceptStamp; readonly event: AcceptEvent }[] = [];
  #durable = new VersionVector();
  #hasChanged = false;
  #isReverted = false;
  readonly #abandoned = new VersionVector();
  #lastCompaction = '';
  #forks = 0;

  constructor(parts: WitnessParts) {
    this.#parts = parts;
  }

  /** The vector that the disk had when it was last flushed. */
  get durable(): Vector {
    return vectorOf(this.#durable);
  }

  /** Returns the witness of a copy of the disk. */
  copy(): Witness {
    const copy = new Witness(this.#parts);
    copy.#unflushed = [...this.#unflushed];
    return copy;
  }

  /** Notes that the next replica on this disk continues an origin which has issued later stamps on another. */
  reverted(): void {
    this.#isReverted = true;
  }

  /** Begins to watch a replica that has just opened the disk. */
  watch(replica: Core, storage: DurableStorage<KvOperation>): void {
    const { recorder } = this.#parts;
    this.#unflushed = this.#unflushed.filter(({ stamp }) => hasSurvived(stamp, replica, storage));
    this.#hasChanged = true;
    if (this.#isReverted) {
      this.#isReverted = false;
      this.release();
      const last = stampOf({ origin: replica.origin, acceptTime: replica.status.lastOwn });
      recorder.history({ type: 'revert', at: recorder.now, last });
    }
    this.#forks = 0;
    this.#recordForks(replica);
    const bases = new BaseWitness(recorder, replica, storage);
    const { accept, integrate, install, serve, compact, leave } = replica;
    replica.accept = (request, now) => {
      const before = replica.seen();
      const reply = accept.call(replica, request, now);
      if (reply.kind === 'accepted' && !before.includes(reply.stamp)) this.#accepted(replica, storage, reply.stamp);
      return reply;
    };
    replica.integrate = (...step) => {
      const outcome = integrate.apply(replica, step);
      this.#recordAbandoned(replica);
      bases.record();
      this.#hasChanged = true;
      this.#recordForks(replica);
      return outcome;
    };
    replica.install = (now) => {
      const more = install.call(replica, now);
      this.#recordAbandoned(replica);
      return more;
    };
    replica.serve = (...step) => {
      const reply = serve.apply(replica, step);
      this.#recordForks(replica);
      return reply;
    };
    let steps = 0;
    replica.compact = (...step) => {
      const before = replica.seen();
      const more = compact.apply(replica, step);
      this.#compacted(replica, before);
      bases.record();
      if (++steps % AUDIT_STEPS === 0) replica.audit();
      return more;
    };
    replica.leave = (now) => {
      const before = replica.seen();
      leave.call(replica, now);
      // The writes of a renamed branch keep their accept times, so they have not moved.
      if (replica.status.forks.length === this.#forks) this.#left(replica, storage, before);
      else this.#recordForks(replica);
    };
  }

  /** Notes that a crash can undo nothing that the replica has done so far. */
  flushed(replica: Core): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    this.#durable = replica.seen();
    this.release();
  }

  /** Records the unflushed acceptances. Call it also if no replica will tell whether they have survived. */
  release(): void {
    for (const { event } of this.#unflushed.splice(0)) this.#parts.recorder.history(event);
  }

  #accepted(replica: Core, storage: DurableStorage<KvOperation>, stamp: AcceptStamp): void {
    const batch = writesOf(storage, stamp.origin, stamp.acceptTime - 1);
    const write = this.#parts.nameOf?.(batch);
    const head = { type: 'accept', at: this.#parts.recorder.now, stamp: stampOf(stamp) } as const;
    const event = { ...head, writes: this.#logged(replica, batch), ...(write === undefined ? {} : { write }) };
    this.#unflushed.push({ stamp, event });
    this.#hasChanged = true;
  }

  #recordForks({ status: { forks } }: Core): void {
    const { recorder } = this.#parts;
    for (const fork of forks.slice(this.#forks)) {
      const from = stampOf({ origin: fork.origin, acceptTime: fork.first });
      const to = stampOf({ origin: branchOf(fork), acceptTime: fork.first });
      recorder.history({ type: 'fork', at: recorder.now, from, to });
    }
    this.#forks = forks.length;
  }

  #recordAbandoned(replica: Core): void {
    const { recorder } = this.#parts;
    for (const { origin, after, upTo } of replica.status.abandoned) {
      if (!this.#abandoned.raise(origin, upTo)) continue;
      const last = stampOf({ origin, acceptTime: upTo });
      recorder.history({ type: 'gap', at: recorder.now, replica: replica.id, after, upTo: last, unclaimed: true });
    }
  }

  #compacted(replica: Core, before: VersionVector): void {
    const { recorder } = this.#parts;
    const { base, stable } = replica.status;
    const [head, seen] = [{ at: recorder.now, replica: replica.id }, replica.seen()];
    // No peer takes part in this step, so whatever the vector gains is the rest of an interrupted transfer.
    for (const [origin, acceptTime] of before.missing(seen)?.entries() ?? []) {
      this.#hasChanged = true;
      recorder.history({ type: 'gap', ...head, after: before.get(origin), upTo: stampOf({ origin, acceptTime }) });
    }
    this.#recordAbandoned(replica);
    const summary = `${base} ${Math.min(base, stable)} ${seen}`;
    if (base === 0 || summary === this.#lastCompaction) return;
    this.#lastCompaction = summary;
    recorder.history({ type: 'compaction', ...head, base, stable, seen: vectorOf(seen) });
  }

  #left(replica: Core, storage: DurableStorage<KvOperation>, before: VersionVector): void {
    const { recorder } = this.#parts;
    const seen = replica.seen();
    const targets = [...seen.entries()].filter(([it]) => isQuarantineId(replicaIdOf(it)) && !before.has(it));
    let writes = targets.flatMap(([origin]) => this.#logged(replica, writesOf(storage, origin, 0)));
    for (const [origin, acceptTime] of seen.missing(before)?.entries() ?? []) {
      const upTo = stampOf({ origin, acceptTime });
      recorder.history({ type: 'move', at: recorder.now, after: seen.get(origin), upTo, writes });
      writes = [];
    }
    this.#hasChanged = true;
  }

  #logged({ terms }: Core, writes: Batch): LoggedWrite[] {
    const own = this.#parts.nameOf === null ? writes : writes.filter(({ key }) => !isDeviceKey(key));
    return own.map((write) => loggedOf(write, terms.clock));
  }
}

/** True if the disk has the write, also if that was moved or renamed. */
function hasSurvived(
  { origin, acceptTime }: AcceptStamp,
  replica: Core,
  storage: DurableStorage<KvOperation>,
): boolean {
  const branches = replica.status.forks.filter((it) => it.origin === origin && it.first <= acceptTime).map(branchOf);
  if ([origin, ...branches].some((it) => replica.seen().covers(it, acceptTime))) return true;
  return storage.loadState()?.formerStamps.covers(origin, acceptTime) === true;
}

function writesOf(storage: DurableStorage<KvOperation>, origin: Origin, after: number): Batch {
  const run = storage.run(origin, after, Number.POSITIVE_INFINITY);
  return Array.from({ [Symbol.iterator]: () => run });
}
