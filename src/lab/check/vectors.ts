import { countBefore } from '../../base/maps.js';
import { describeRead } from './describe.js';
import type { Excuses } from './excuses.js';
import type { ReadStep } from './operation.js';
import { type Claims, nameOrigin, type Origin } from './operation.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/** From the time `at` on the replica must claim its own writes up to the accept time `time`. */
interface Acknowledged {
  readonly at: number;
  readonly time: number;
}

/**
 * Checks that the claims of a replica never shrink (invariant 2): not from one state of an incarnation to the next, not
 * below a write that it acknowledged to a client, and not in the vector that comes with a read. Writes that a lost disk
 * held are excepted, and so are writes that were moved to another origin.
 */
export function checkVectors(recording: Recording, excuses: Excuses, findings: Findings): void {
  new VectorCheck(recording, excuses, findings).run();
}

class VectorCheck {
  readonly #recording: Recording;
  readonly #excuses: Excuses;
  readonly #findings: Findings;
  /** The states of each replica, by time. */
  readonly #states = new Map<string, State[]>();
  readonly #acknowledged = new Map<Origin, Acknowledged[]>();
  readonly #lost = new Map<Origin, number[]>();
  /** The starts of each replica's process, and the incarnation of each. */
  readonly #starts = new Map<string, { readonly at: number; readonly origin: Origin }[]>();

  constructor(recording: Recording, excuses: Excuses, findings: Findings) {
    this.#excuses = excuses;
    this.#recording = recording;
    this.#findings = findings;
    for (const state of recording.states) push(this.#states, state.origin.replica, state);
    for (const states of this.#states.values()) states.sort((a, b) => a.at - b.at);
    for (const { accepted, acceptedAt } of recording.operations) {
      if (accepted !== null) push(this.#acknowledged, accepted.origin, { at: acceptedAt, time: accepted.time });
    }
    for (const list of this.#acknowledged.values()) this.#makeRunning(list);
    for (const { event, replica, incarnation, at } of recording.lifecycle) {
      const origin = recording.origins.at(replica, incarnation);
      if (event === 'lost') push(this.#lost, origin, at);
      if (event === 'start') push(this.#starts, replica, { at, origin });
    }
    // A disk may go back to an earlier incarnation than the one that it had when it was lost.
    for (const { at, last } of recording.reverts) push(this.#lost, recording.origins.at(last[1], last[2]), at);
  }

  run(): void {
    for (const states of this.#states.values()) {
      for (const [i, state] of states.entries()) {
        this.#checkOwn(state);
        const before = states[i - 1];
        if (before?.origin === state.origin && !this.#isLost(state.origin, before.at, state.at)) {
          this.#compare(state.seen, before, () => describeState(state));
        }
      }
    }
    for (const { steps } of this.#recording.clients.values()) {
      for (const step of steps) if (step.kind === 'read') this.#checkRead(step);
    }
  }

  /** Checks that a state claims every write that the replica acknowledged before under this incarnation. */
  #checkOwn(state: State): void {
    const { origin, at, seen } = state;
    const acknowledged = this.#acknowledged.get(origin) ?? [];
    const last = acknowledged[countBefore(acknowledged.length, (i) => (acknowledged[i] as Acknowledged).at < at) - 1];
    if (last === undefined || this.#isLost(origin, Number.NEGATIVE_INFINITY, at)) return;
    this.#findings.looked('vectors');
    const claimed = seen[origin.index] ?? 0;
    if (claimed >= last.time) return;
    this.#findings.judge('vectors', this.#excuses.ofShrinking(origin.index, claimed), () => {
      return `${describeState(state)} claims its own writes up to ${claimed}, and it had acknowledged one at ${last.time}`;
    });
  }

  /**
   * Checks a read only if it falls between two states of one incarnation, with no start of another between them.
   * Otherwise it is not known which incarnation answered.
   */
  #checkRead(read: ReadStep): void {
    const { seen, replica, begin, end } = read;
    const states = replica === null || seen === null ? undefined : this.#states.get(replica);
    if (states === undefined || seen === null) return;
    const next = countBefore(states.length, (i) => (states[i] as State).at < begin);
    const before = states[next - 1];
    const after = states[next];
    if (before === undefined || after?.origin !== before.origin || after.at < (end ?? begin)) return;
    if (this.#isLost(before.origin, before.at, after.at)) return;
    const isOther = ({ at, origin }: { at: number; origin: Origin }): boolean =>
      origin !== before.origin && at >= before.at && at <= after.at;
    if (this.#starts.get(before.origin.replica)?.some(isOther) === true) return;
    this.#compare(seen, before, () => describeRead(read));
  }

  #compare(seen: Claims, before: State, describe: () => string): void {
    this.#findings.looked('vectors');
    const shrunk = [...before.seen.keys()].filter((at) => (before.seen[at] as number) > (seen[at] ?? 0));
    const excuseOf = (at: number) => this.#excuses.ofShrinking(at, seen[at] ?? 0);
    const index = shrunk.find((at) => excuseOf(at) === null) ?? shrunk[0];
    if (index === undefined) return;
    this.#findings.judge('vectors', excuseOf(index), () => {
      const name = nameOrigin(this.#recording.origins.all[index] as Origin);
      const [was, is] = [before.seen[index], seen[index] ?? 0];
      return `${describe()} claims ${name} up to ${is}, and ${describeState(before)} up to ${was}`;
    });
  }

  #isLost(origin: Origin, from: number, to: number): boolean {
    return this.#lost.get(origin)?.some((at) => at >= from && at <= to) === true;
  }

  #makeRunning(list: Acknowledged[]): void {
    list.sort((a, b) => a.at - b.at);
    for (let i = 1; i < list.length; i++) {
      const time = Math.max((list[i] as Acknowledged).time, (list[i - 1] as Acknowledged).time);
      list[i] = { at: (list[i] as Acknowledged).at, time };
    }
  }
}

function push<K, V>(map: Map<K, V[]>, key: K, value: V): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [value]);
  else list.push(value);
}
