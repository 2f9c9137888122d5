import { describeOperation } from './describe.js';
import type { LifeEvent } from './history.js';
import type { Operation } from './operation.js';
import { covers, nameOrigin, type Origin, type StampedWrite } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/**
 * Checks that no acknowledged write is lost while a disk that holds it survives (invariant 2). Each final state covers
 * the write, or a later write of the same client on the same key. Writes that only a lost disk held are excepted.
 */
export function checkDurability(recording: Recording, stamps: PossibleStamps, findings: Findings): void {
  const finals = recording.states.filter(({ final }) => final);
  for (const state of finals) new FinalCheck(recording, stamps, findings, finals, state).run();
}

class FinalCheck {
  readonly #recording: Recording;
  readonly #stamps: PossibleStamps;
  readonly #findings: Findings;
  readonly #finals: ReadonlySet<Origin>;
  readonly #state: State;
  readonly #log: ReadonlySet<StampedWrite>;

  constructor(
    recording: Recording,
    stamps: PossibleStamps,
    findings: Findings,
    finals: readonly State[],
    state: State,
  ) {
    this.#recording = recording;
    this.#stamps = stamps;
    this.#findings = findings;
    this.#finals = new Set(finals.map(({ origin }) => origin));
    this.#state = state;
    this.#log = new Set(state.log);
  }

  run(): void {
    for (const { operations } of this.#recording.keys.values()) {
      /** The client time of each client's last put or delete on the key that the state holds. */
      const there = new Map<string, number>();
      for (const operation of operations) {
        const { client, clientTime, stampedWrites } = operation;
        if (operation.change !== null || (there.get(client.id) ?? -1) >= clientTime) continue;
        if (this.#isPresent(stampedWrites)) there.set(client.id, clientTime);
      }
      for (const operation of operations) {
        const { accepted, client, clientTime } = operation;
        if (accepted === null || operation.acceptedAt >= this.#state.at) continue;
        this.#findings.looked('durability');
        // An operation that reads its key is never replaced by another.
        const isThere = operation.change === null ? (there.get(client.id) ?? -1) >= clientTime : false;
        if (isThere || this.#isPresent(operation.stampedWrites)) continue;
        this.#findings.judge('durability', this.#mayBeGone(operation, accepted) ? 'lost-disk' : null, () => {
          return `${describeOperation(operation)} was acknowledged at ${operation.acceptedAt} ms, and ${describeState(this.#state)} lacks it`;
        });
      }
    }
  }

  #isPresent(stampedWrites: readonly StampedWrite[]): boolean {
    const { seen } = this.#state;
    // A moved write may have been compacted under a stamp that the history does not show.
    return stampedWrites.some(
      (stamped) => this.#log.has(stamped) || covers(seen, stamped) || this.#stamps.isWithdrawn(stamped),
    );
  }

  /** True if every disk that is known to have held it was lost, or has no final state. */
  #mayBeGone(operation: Operation, accepted: StampedWrite): boolean {
    // The disk may be lost while the acknowledgement is in transit.
    const { origins, incidents, isComplete } = this.#recording;
    const { replica, incarnation } = accepted.origin;
    if (this.#diskSurvives(origins.at(replica, incarnation), operation.begin)) return false;
    if (isComplete && !incidents.wasOnlyOnLostDisk(operation.stampedWrites, operation.begin)) return false;
    return !this.#recording.states.some(
      ({ origin, seen, at }) => covers(seen, accepted) && this.#diskSurvives(origin, at),
    );
  }

  /** True if the disk that the origin had at the time `since` survives to the end, under any incarnation. */
  #diskSurvives(origin: Origin, since: number): boolean {
    const disk = this.#diskOf(origin);
    const incarnations = [origin, ...this.#recording.origins.laterOf(origin)];
    const isThere = incarnations.some((it) => this.#finals.has(it) && this.#diskOf(it) === disk);
    return isThere && !incarnations.some((it) => this.#isLost(it, since, disk));
  }

  #isLost(origin: Origin, since: number, disk: string): boolean {
    const name = nameOrigin(origin);
    return this.#recording.lifecycle.some(
      (life) => life.event === 'lost' && life.at >= since && diskNameOf(life) === disk && nameOrigin(life) === name,
    );
  }

  #diskOf(origin: Origin): string {
    const name = nameOrigin(origin);
    return diskNameOf(this.#recording.lifecycle.find((life) => life.event === 'start' && nameOrigin(life) === name));
  }
}

/** Returns the name of the disk; empty for the replica's usual disk. */
function diskNameOf(life: LifeEvent | undefined): string {
  return life?.disk ?? '';
}
