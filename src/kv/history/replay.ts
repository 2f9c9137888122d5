import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { UNDO_CLIENTS } from '../../base/history-keys.js';
import type { ClientId } from '../../base/ids.js';
import type { Folding } from '../../base/state-machine.js';
import { Effects } from '../core/keys/effects.js';
import { missingProcedureMessage } from '../core/keys/key-history.js';
import { RecordLife } from '../core/keys/record-life.js';
import { VersionVector } from '../core/model/version-vector.js';
import { dateOf, nameOperation, newWrite, type Write } from '../core/model/write.js';
import { type KvOperation, kvMachine } from '../machine/kv.js';
import type { Checkpoint, Revision } from './revision.js';
import type { StoredHistory } from './stored.js';

/*
 * A past value is a replay of the revisions up to a time. Revisions may be missing: they expire, and a replica records
 * none until it has received the setting. So the replay is compared with each checkpoint, and at the end with the stored
 * value. Where they differ it continues from the checkpoint, and the steps since the last agreement are uncertain.
 */

export type KvFolding = Folding<KvOperation, Uint8Array>;

export interface Step {
  /** Null if the step only sets the state of a checkpoint. */
  readonly revision: Revision | null;
  readonly write: Write<KvOperation>;
  /** The Unix time from which the step counts. */
  readonly atMs: number;
  /** False for an overruled or outdated write, and for a patch of an earlier record. It is not applied. */
  readonly isEffective: boolean;
  /** True if the key had the state after this step, until the next one. */
  isCertain: boolean;
}

/** The client of the steps that have no revision. */
const UNRECORDED = 'unrecorded' as ClientId;

/** The steps that lead to the present value of a key. Each operation occurs once, however often it was retried. */
export function stepsOf(stored: StoredHistory, key: string, revisions: readonly Revision[]): readonly Step[] {
  const replay = new Replay(stored, key);
  for (const revision of revisions) {
    if (revision.before !== null) replay.check(revision.before, revision.acceptedMs);
    replay.take(revision);
  }
  replay.check(stored.checkpointOf(key), null);
  return replay.steps;
}

/** The state after these steps. */
export function foldSteps(stored: StoredHistory, steps: readonly Step[]): KvFolding {
  const folding = stored.core.rules.machine.begin(undefined);
  for (const step of steps) applyStep(folding, step);
  return folding;
}

/** True if the step has changed the value, or set it. */
export function applyStep(folding: KvFolding, { write, isEffective }: Step): boolean {
  return isEffective && folding.apply(write.operation, dateOf(write));
}

/** A state as a total, or as a delete if the key is absent at that date. */
export function stateAt(folding: KvFolding, key: string, date: number): KvOperation {
  const { lacks, expires } = folding;
  if (lacks !== null) throw new BaristaError('ERR_PROCEDURE', missingProcedureMessage(key, { kind: 'unknown', lacks }));
  return kvMachine.total(expires !== null && expires <= date ? undefined : folding.value(), expires);
}

export function valueIn(state: KvOperation): Uint8Array | undefined {
  return 'value' in state ? state.value : undefined;
}

export function expiryIn(state: KvOperation): number | undefined {
  return 'expires' in state ? state.expires : undefined;
}

export function areSameStates(a: KvOperation, b: KvOperation): boolean {
  return sameBytes(valueIn(a), valueIn(b)) && expiryIn(a) === expiryIn(b);
}

class Replay {
  readonly steps: Step[] = [];
  readonly #stored: StoredHistory;
  readonly #key: string;
  readonly #effects: Effects<KvOperation, Uint8Array>;
  readonly #folding: KvFolding;
  readonly #life = new RecordLife<KvOperation>(kvMachine);
  /** The user of each operation so far. */
  readonly #users = new Map<string, string>();
  /** The effective writes from the last put or delete on. */
  #deciding: Write<KvOperation>[] = [];
  /** False until a checkpoint, a put or a delete has set the state. */
  #isKnown = false;
  /** The position of the first step that no checkpoint has confirmed, and no put or delete follows. */
  #unconfirmed = 0;

  constructor(stored: StoredHistory, key: string) {
    const { rules } = stored.core;
    this.#stored = stored;
    this.#key = key;
    // Once a write is compacted, its client time can be used again. That must not hide the second write as a retry.
    this.#effects = new Effects([], { ...rules, mayJump: false });
    this.#folding = rules.machine.begin(undefined);
  }

  take(revision: Revision): void {
    const { write, user, acceptedMs } = revision;
    const name = nameOperation(write);
    const isCopy = write.client.startsWith(UNDO_CLIENTS)
      ? this.#users.has(name)
      : this.#users.get(name) === user && this.#effects.yields(write);
    if (isCopy) return;
    this.#users.set(name, user);

    const isEffective = this.#effects.take(write) && !this.#life.excludes(write);
    if (isEffective && kvMachine.isBlind(write.operation)) {
      this.#isKnown = true;
      this.#unconfirmed = this.steps.length;
      this.#deciding = [];
    }
    if (isEffective) this.#deciding.push(write);
    this.#add({ revision, write, atMs: acceptedMs, isEffective, isCertain: this.#isKnown });
  }

  /** Compares the replay with a checkpoint that was taken at `takenMs`, or for null with the present state. */
  check(checkpoint: Checkpoint, takenMs: number | null): void {
    const vector = new VersionVector(checkpoint.stamps.map(({ origin, acceptTime }) => [origin, acceptTime]));
    const lacked = takenMs === null ? -1 : this.#deciding.findIndex((write) => !vector.includes(write));
    if (lacked >= 0) {
      const state = this.#isKnown ? null : this.#completed(checkpoint, vector, this.#deciding.slice(lacked));
      return state === null ? undefined : this.#restart({ ...checkpoint, state });
    }

    if (this.#isKnown && this.#folding.lacks === null) {
      const date = takenMs === null ? this.#stored.today : this.#stored.dateAt(takenMs);
      if (areSameStates(stateAt(this.#folding, this.#key, date), checkpoint.state)) {
        this.#unconfirmed = this.steps.length;
        return;
      }
    }
    for (const step of this.steps.slice(this.#unconfirmed)) step.isCertain = false;
    this.#restart(checkpoint);
  }

  /**
   * Adds the concurrent writes to a checkpoint that lacks some of `writes`; null if the result is unknown. Increments commute.
   * Patches and changes of a set are idempotent, so all of them can be applied again in their order.
   */
  #completed({ state }: Checkpoint, vector: VersionVector, writes: readonly Write<KvOperation>[]): KvOperation | null {
    const isSum = writes.every(({ operation }) => operation.kind === 'increment');
    if (!isSum && writes.some(({ operation }) => kvMachine.slotsOf(operation) === null)) return null;
    const folding = this.#stored.core.rules.machine.begin(valueIn(state), expiryIn(state));
    for (const write of writes) if (!isSum || !vector.includes(write)) folding.apply(write.operation, dateOf(write));
    return stateAt(folding, this.#key, 0);
  }

  #restart({ state, sinceMs, stamps }: Checkpoint): void {
    const { core } = this.#stored;
    const previous = this.steps.at(-1);
    // A restricted replica may name any stamp, and a session would wait for it.
    const known = stamps.filter((stamp) => core.reader.claimed.seen.includes(stamp) && stamp.acceptTime > 0);
    const last = [...known, ...(previous ? [previous.write] : [])].sort(core.rules.order).at(-1);
    const { origin, acceptTime } = last ?? { origin: core.origin, acceptTime: 0 };
    const write = newWrite(origin, acceptTime, UNRECORDED, 1, this.#key, state);
    const atMs = Math.max(sinceMs, previous?.atMs ?? 0);
    this.#add({ revision: null, write, atMs, isEffective: true, isCertain: true });
    this.#isKnown = true;
    this.#unconfirmed = this.steps.length;
  }

  #add(step: Step): void {
    if (step.isEffective) this.#life.apply(this.#folding, step.write);
    this.steps.push(step);
  }
}
