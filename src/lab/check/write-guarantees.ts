import { countBefore } from '../../base/maps.js';
import { describeWrite } from './describe.js';
import type { Excuses } from './excuses.js';
import {
  areOneBatch,
  type Client,
  covers,
  isSetApart,
  machineOf,
  type Operation,
  type StampedWrite,
  type WriteOrder,
  type WriteStep,
} from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import { type Removals, shownBy } from './removals.js';
import type { CheckName, Findings } from './report.js';
import { describeState } from './state.js';

type WriteGuarantee = 'writes-follow-reads' | 'monotonic-writes';

/**
 * A replica that claims the writes of `write`'s origin up to `time` must also hold `needed`, which the session knew
 * before `write`.
 */
interface Need {
  readonly time: number;
  readonly write: StampedWrite;
  readonly needed: StampedWrite;
}

/**
 * Checks writes-follow-reads and monotonic-writes (Terry et al., PDIS 1994, under these names), for the sessions that
 * asked for them. A write is ordered after everything that its session had read (written) before. In the set form, a
 * replica that claims the write also claims those earlier writes.
 */
export function checkWriteGuarantees(
  recording: Recording,
  stamps: PossibleStamps,
  removals: Removals,
  excuses: Excuses,
  findings: Findings,
): void {
  checkGuarantee('writes-follow-reads', recording, stamps, removals, excuses, findings);
  checkGuarantee('monotonic-writes', recording, stamps, removals, excuses, findings);
}

function checkGuarantee(
  guarantee: WriteGuarantee,
  recording: Recording,
  stamps: PossibleStamps,
  removals: Removals,
  excuses: Excuses,
  findings: Findings,
): void {
  const needs = new Map<number, Map<number, Need[]>>();
  const sessions = [...recording.clients.values()].filter(({ guarantees }) => guarantees.has(guarantee));
  for (const client of sessions) collect(client, guarantee, stamps, removals, excuses, findings, needs);
  for (const byNeeded of needs.values()) for (const list of byNeeded.values()) keepHighest(list);
  const check: CheckName = `${guarantee}-set`;
  for (const state of recording.states) {
    for (const [index, byNeeded] of needs) {
      const claimed = state.seen[index] ?? 0;
      for (const list of byNeeded.values()) {
        // A need that is met implies the lower ones. One that is excused does not.
        for (let at = countBefore(list.length, (i) => (list[i] as Need).time <= claimed) - 1; at >= 0; at--) {
          const { write, needed } = list[at] as Need;
          findings.looked(check);
          if (covers(state.seen, needed)) break;
          // The write spreads from the replica that accepted it, which must be the one with the gap.
          const excuse = excuses.ofUncovered(needed, null, { replica: machineOf(write.origin), end: state.at });
          findings.judge(check, excuse, () => {
            const knew = `its session had ${guarantee === 'monotonic-writes' ? 'written' : 'read'} ${describeWrite(needed)}`;
            return `${describeState(state)} claims ${describeWrite(write)}, and not what ${knew}`;
          });
          if (excuse === null) break;
        }
      }
    }
  }
}

/** Compares the stamps of the session's writes with what the session knew, and records what each write needs. */
function collect(
  client: Client,
  guarantee: WriteGuarantee,
  stamps: PossibleStamps,
  removals: Removals,
  excuses: Excuses,
  findings: Findings,
  needs: Map<number, Map<number, Need[]>>,
): void {
  const { order } = stamps;
  const knowledge = new Knowledge(order);
  /** An operation of the batch in progress. The parts of a batch do not follow each other. */
  let parts: Operation | null = null;
  const learnt: StampedWrite[] = [];
  for (const step of client.steps) {
    const isSame = step.kind === 'write' && parts !== null && areOneBatch(parts, step.operation);
    if (!isSame) for (const stamped of learnt.splice(0)) knowledge.learn(stamped);
    parts = step.kind === 'write' ? step.operation : null;
    if (step.kind === 'read') {
      if (guarantee !== 'writes-follow-reads') continue;
      const shown = shownBy(step, removals);
      const removal = removals.get(step);
      if (shown !== null) learnt.push(shown);
      else if (removal !== undefined) knowledge.follow(removal.earliest);
      learnt.push(...step.basis);
      continue;
    }
    if (step.isFirst) checkAcceptance(step, knowledge.known, guarantee, excuses, findings);
    for (const write of step.isFirst ? firstPlaces(step.operation) : []) {
      if (knowledge.last !== null) compare(step, write, knowledge.last, guarantee, order, findings);
      for (const need of knowledge.newNeedsOf(write)) note(needs, need);
    }
    if (guarantee === 'monotonic-writes' && step.accepted !== null) learnt.push(step.accepted);
  }
}

/** The writes that a session's next write must follow. */
class Knowledge {
  last: StampedWrite | null = null;
  /** The last write of each origin that a replica must hold too. */
  readonly known = new Map<number, StampedWrite>();
  readonly #order: WriteOrder;
  /** The last need that was recorded, by the origin of the write and the origin of what it needs. */
  readonly #noted = new Map<number, Map<number, Need>>();

  constructor(order: WriteOrder) {
    this.#order = order;
  }

  follow(stamped: StampedWrite): void {
    if (this.last === null || this.#order(this.last, stamped) < 0) this.last = stamped;
  }

  learn(stamped: StampedWrite): void {
    this.follow(stamped);
    const there = this.known.get(stamped.origin.index);
    if (there === undefined || there.time < stamped.time) this.known.set(stamped.origin.index, stamped);
  }

  /** Yields the needs of a write that no earlier write of its origin had. */
  *newNeedsOf(write: StampedWrite): Generator<Need> {
    const before = this.#noted.get(write.origin.index) ?? new Map<number, Need>();
    this.#noted.set(write.origin.index, before);
    for (const [index, needed] of this.known) {
      const there = before.get(index);
      if (there?.needed === needed && there.time <= write.time) continue;
      const need = { time: write.time, write, needed };
      before.set(index, need);
      yield need;
    }
  }
}

/** Returns the stamps under which replicas accepted the operation from its client. */
function firstPlaces({ stampedWrites, accepted }: Operation): readonly StampedWrite[] {
  return stampedWrites.filter((stamped) => stamped === accepted || !isSetApart(stamped.origin));
}

function compare(
  step: WriteStep,
  write: StampedWrite,
  last: StampedWrite,
  guarantee: WriteGuarantee,
  order: WriteOrder,
  findings: Findings,
): void {
  findings.looked(guarantee);
  if (order(last, write) < 0) return;
  const knew = guarantee === 'monotonic-writes' ? 'written' : 'read';
  const message = (): string =>
    `${describeWrite(write)} is not ordered after what its session had ${knew}: ${describeWrite(last)}`;
  findings.violated(guarantee, message, { step, needed: last });
}

/** Checks that the replica which accepted a write claimed the writes that the session knew. */
function checkAcceptance(
  step: WriteStep,
  known: ReadonlyMap<number, StampedWrite>,
  guarantee: WriteGuarantee,
  excuses: Excuses,
  findings: Findings,
): void {
  const { accepted, seen } = step;
  if (accepted === null || seen === null) return;
  for (const needed of known.values()) {
    findings.looked(`${guarantee}-set`);
    if (covers(seen, needed)) continue;
    const message = (): string => `${describeWrite(accepted)} was accepted without ${describeWrite(needed)}`;
    findings.judge(`${guarantee}-set`, excuses.ofUncovered(needed, null, step), message, { step, needed });
  }
}

function note(needs: Map<number, Map<number, Need[]>>, need: Need): void {
  const { index } = need.write.origin;
  const byNeeded = needs.get(index) ?? new Map<number, Need[]>();
  needs.set(index, byNeeded);
  const list = byNeeded.get(need.needed.origin.index);
  if (list === undefined) byNeeded.set(need.needed.origin.index, [need]);
  else list.push(need);
}

/** Sorts the needs by time, and keeps only those that need more than all before them. */
function keepHighest(list: Need[]): void {
  list.sort((a, b) => a.time - b.time);
  let kept = 0;
  for (const need of list) {
    const highest = list[kept - 1];
    if (kept === 0 || highest === undefined || need.needed.time > highest.needed.time) list[kept++] = need;
  }
  list.length = kept;
}
