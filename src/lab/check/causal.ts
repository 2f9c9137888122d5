import { countBefore } from '../../base/maps.js';
import { describeOperation, describeRead } from './describe.js';
import type { Excuses } from './excuses.js';
import { momentOf } from './expiry.js';
import type { Client, Operation, ReadStep, StampedWrite, Step } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import { type Removals, shownBy } from './removals.js';
import type { Findings } from './report.js';

/** For each session, by its index, the highest client time of its writes that are in the past; -1 for none. */
type Past = readonly number[];

/**
 * Checks causal consistency for the sessions that ask for all four guarantees, which together amount to it (Brzeziński,
 * Sobaniec and Wawrzyniak, PDP 2004; Viotti and Vukolić 2016, "Causal Models"). A write is in a read's past if the same
 * session wrote or read it before, or if it is in the past of such a write. So the past spans sessions and keys. A read
 * returns nothing that is ordered before a write of its key in its past.
 */
export function checkCausal(
  { clients }: Recording,
  stamps: PossibleStamps,
  removals: Removals,
  excuses: Excuses,
  findings: Findings,
): void {
  const sessions = [...clients.values()].filter(({ guarantees }) => guarantees.size === 4);
  if (sessions.length > 0) new CausalCheck(sessions, stamps, removals, excuses, findings).run();
}

/** The writes of one session on one key, by client time. */
interface Writes {
  readonly writer: number;
  readonly operations: Operation[];
}

class CausalCheck {
  readonly #sessions: readonly Client[];
  readonly #indexes: ReadonlyMap<Client, number>;
  readonly #stamps: PossibleStamps;
  readonly #removals: Removals;
  readonly #excuses: Excuses;
  readonly #findings: Findings;
  readonly #pasts: number[][];
  /** The past of each write when it was sent. */
  readonly #pastOf = new Map<Operation, Past>();
  /** The acknowledged writes on each key, grouped by session. */
  readonly #acknowledged = new Map<string, Writes[]>();

  constructor(
    sessions: readonly Client[],
    stamps: PossibleStamps,
    removals: Removals,
    excuses: Excuses,
    findings: Findings,
  ) {
    this.#removals = removals;
    this.#excuses = excuses;
    this.#sessions = sessions;
    this.#indexes = new Map(sessions.map((client, index) => [client, index]));
    this.#stamps = stamps;
    this.#findings = findings;
    this.#pasts = sessions.map(() => sessions.map(() => -1));
    for (const client of sessions) this.#collect(client);
  }

  /**
   * Goes through the steps of all sessions by time, and through those of one session in order. So each write is
   * processed before anyone reads it.
   */
  run(): void {
    const steps = this.#sessions.flatMap((client, index) =>
      client.steps.flatMap((step) => {
        if (step.kind === 'read') return { at: step.end ?? step.begin, index, step };
        return step.isFirst ? { at: step.begin, index, step } : [];
      }),
    );
    steps.sort((a, b) => a.at - b.at);
    for (let at = 0; at < steps.length;) {
      const { index, step } = steps[at] as (typeof steps)[number];
      at += 1;
      if (step.kind === 'write') {
        this.#wrote(index, step.operation);
        continue;
      }
      const reads = [step];
      for (let next = steps[at]; next?.index === index && isTogether(step, next.step); next = steps[++at]) {
        reads.push(next.step);
      }
      this.#read(index, reads);
    }
  }

  #collect(client: Client): void {
    const index = this.#indexes.get(client) as number;
    for (const step of client.steps) {
      if (step.kind === 'read' || !step.isFirst || step.operation.accepted === null) continue;
      const { operation } = step;
      const ofKey = this.#acknowledged.get(operation.key) ?? [];
      this.#acknowledged.set(operation.key, ofKey);
      const last = ofKey.at(-1);
      if (last?.writer === index) last.operations.push(operation);
      else ofKey.push({ writer: index, operations: [operation] });
    }
  }

  #wrote(index: number, operation: Operation): void {
    const past = this.#pasts[index] as number[];
    this.#pastOf.set(operation, [...past]);
    past[index] = operation.clientTime;
  }

  /** Checks reads that were requested together. A write that one of them shows is not in the past of the others. */
  #read(index: number, reads: readonly ReadStep[]): void {
    const past = this.#pasts[index] as number[];
    for (const read of reads) this.#check(past, read);
    for (const read of reads) {
      const shown = shownBy(read, this.#removals);
      if (shown !== null) this.#follow(past, shown);
    }
  }

  #check(past: Past, read: ReadStep): void {
    for (const { writer, operations } of this.#acknowledged.get(read.key) ?? []) {
      const last = lastUpTo(operations, past[writer] as number);
      // The effect of an operation that reads the key is merged into later values, which do not show whether it is
      // there.
      if (last === undefined || last.change !== null) continue;
      this.#findings.looked('causal');
      if (!this.#isOlder(read, last)) continue;
      // The pages of a lost sender are in key order, so they may have a write and lack its past, which is gone with the disk.
      const isOfPages = (it: StampedWrite): boolean => this.#excuses.ofUncovered(it, read, read) === 'gap';
      const excuse =
        this.#excuses.ofStale(last.stampedWrites, read) ?? (last.stampedWrites.some(isOfPages) ? 'gap' : null);
      const message = (): string => `${describeRead(read)}: in its past is ${describeOperation(last)}`;
      this.#findings.judge('causal', excuse, message, { step: read, needed: last.stampedWrites[0] });
    }
  }

  #isOlder(read: ReadStep, write: Operation): boolean {
    if (read.found !== null) return this.#stamps.isBefore(read.found, write);
    return write.value !== null && !this.#stamps.mayBeGone(write, momentOf(read));
  }

  /** Adds the write that was read, and its past, to the reader's past. */
  #follow(past: number[], { operation }: StampedWrite): void {
    if (operation === null) return;
    const writer = this.#indexes.get(operation.client);
    const behind = this.#pastOf.get(operation);
    if (writer === undefined || behind === undefined) return;
    for (let at = 0; at < behind.length; at++) past[at] = Math.max(past[at] as number, behind[at] as number);
    if (operation.clientTime > (past[writer] as number)) past[writer] = operation.clientTime;
  }
}

function isTogether(first: ReadStep, step: Step): step is ReadStep {
  return step.kind === 'read' && step.together !== null && step.together === first.together;
}

function lastUpTo(operations: readonly Operation[], clientTime: number): Operation | undefined {
  const last = operations.at(-1);
  if (last !== undefined && last.clientTime <= clientTime) return last;
  return operations[countBefore(operations.length, (at) => (operations[at] as Operation).clientTime <= clientTime) - 1];
}
