import { describeOperation, describeRead, describeWrite } from './describe.js';
import type { Excuses } from './excuses.js';
import { momentOf } from './expiry.js';
import type { GuaranteeName } from './history.js';
import type { Client, Operation, Origin, ReadStep } from './operation.js';
import { covers, type StampedWrite } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Removal, Removals } from './removals.js';
import type { CheckName, Findings } from './report.js';

/** A replica honours an expiry that a session has seen up to this far beyond its time of day: a minute. */
const HONOURED = 60_000 * 2_048;

/** The writes that a session's reads of one key must reflect. */
interface Needs {
  /** The session's last put or delete. */
  own: Operation | null;
  /** The session's later read-modify-write operations on the key. All of them are required. */
  changes: Operation[];
  /** True if the session has read the key since, and requires the result of that read instead. */
  isOwnReplaced: boolean;
  /** The latest write, in total order, that the session has read. */
  found: StampedWrite | null;
  /** The latest such write that cannot lose its effect to a write that is ordered before it. */
  sure: StampedWrite | null;
  isFoundReplaced: boolean;
  /** The latest removal that the session has read, unless it has read a put since. */
  removal: Removal | null;
  isRemovalReplaced: boolean;
  /** For each origin, the last write that the session's reads depended on. A sum, for example, has several. */
  readonly basis: Map<Origin, StampedWrite>;
}

/**
 * Checks read-your-writes and monotonic-reads (Terry et al., PDIS 1994, under these names), per key, for the sessions
 * that asked for them. A read returns nothing that is ordered before the session's last write of the key, or before the
 * value or the delete of it that the session read last. In the set form the read also comes from a replica that claims to hold that
 * write.
 */
export function checkReadGuarantees(
  { clients, header }: Recording,
  stamps: PossibleStamps,
  removals: Removals,
  excuses: Excuses,
  findings: Findings,
): void {
  for (const client of clients.values()) {
    const { guarantees } = client;
    if (!guarantees.has('read-your-writes') && !guarantees.has('monotonic-reads')) continue;
    new SessionCheck(client, header.dated === true, stamps, removals, excuses, findings).run();
  }
}

class SessionCheck {
  readonly #client: Client;
  readonly #isDated: boolean;
  readonly #stamps: PossibleStamps;
  readonly #removals: Removals;
  readonly #excuses: Excuses;
  readonly #findings: Findings;
  readonly #needs = new Map<string, Needs>();
  /** The latest expiry that was reported to the client. */
  #expired = 0;

  constructor(
    client: Client,
    isDated: boolean,
    stamps: PossibleStamps,
    removals: Removals,
    excuses: Excuses,
    findings: Findings,
  ) {
    this.#removals = removals;
    this.#isDated = isDated;
    this.#excuses = excuses;
    this.#client = client;
    this.#stamps = stamps;
    this.#findings = findings;
  }

  run(): void {
    for (const step of this.#client.steps) {
      if (step.kind === 'read') {
        this.#check(step);
        this.#read(step);
      } else if (step.accepted !== null) this.#wrote(step.operation);
    }
  }

  #wrote(operation: Operation): void {
    const needs = this.#needsOf(operation.key);
    if (needs.own !== null && needs.own.clientTime > operation.clientTime) return;
    if (operation.change !== null) {
      needs.changes.push(operation);
      return;
    }
    needs.changes = [];
    needs.own = operation;
    needs.isOwnReplaced = false;
    if (!this.#asks('read-your-writes')) return;
    needs.isFoundReplaced = true;
    needs.isRemovalReplaced = true;
    needs.basis.clear();
  }

  #read(read: ReadStep): void {
    const { key, found, expires } = read;
    const needs = this.#needsOf(key);
    if (found !== null && read.basis.length === 0) needs.basis.clear();
    // A result of several writes adds to what the session has read, and does not replace it.
    const kept = read.basis.length > 0 && needs.found?.operation != null && !needs.isFoundReplaced ? [needs.found] : [];
    for (const write of [...kept, ...read.basis])
      needs.basis.set(write.origin, this.#later(needs.basis.get(write.origin) ?? null, write));

    if (found === null) {
      this.#expired = Math.max(this.#expired, expires ?? 0);
      const removal = this.#removals.get(read);
      if (removal === undefined) return;
      if (needs.removal !== null && this.#stamps.order(removal.earliest, needs.removal.earliest) < 0) return;
      needs.removal = removal;
      needs.isRemovalReplaced = false;
      return;
    }
    needs.found = this.#later(needs.found, found);
    if (this.#stamps.isWriteSure(found)) needs.sure = this.#later(needs.sure, found);
    needs.isFoundReplaced = false;
    // A read replaces the earlier needs only if a single write may have set the value. Otherwise it adds to them.
    if (!this.#asks('monotonic-reads') || !mayBeSet(found)) return;
    needs.isOwnReplaced = true;
    needs.removal = null;
    needs.changes = [];
  }

  /** Returns the later of two writes that were read. */
  #later(before: StampedWrite | null, now: StampedWrite): StampedWrite {
    return before === null || !this.#stamps.isBeforeWrite(now, before) ? now : before;
  }

  #check(read: ReadStep): void {
    this.#checkGone(read);
    this.#checkRemoved(read);
    this.#checkBasis(read);
    const { own, changes, found, sure, isOwnReplaced, isFoundReplaced } = this.#needsOf(read.key);
    if (this.#asks('read-your-writes')) for (const change of changes) this.#checkHeld(read, change);
    if (own !== null && this.#asks('read-your-writes')) {
      this.#findings.looked('read-your-writes');
      if (this.#isOlderThan(read, own)) {
        const wrote = `its client had written ${describeOperation(own)}`;
        const excuse = this.#excuses.ofStale(own.stampedWrites, read);
        this.#findings.judge('read-your-writes', excuse, () => `${describeRead(read)}: ${wrote}`, {
          step: read,
          needed: own.stampedWrites[0],
        });
      }
      if (!isOwnReplaced) this.#checkHeld(read, own);
    }
    if (found === null || !this.#asks('monotonic-reads')) return;
    this.#findings.looked('monotonic-reads');
    // A read-modify-write operation may lose its effect when a write arrives that is ordered before it.
    if (sure !== null && !isChange(sure) && this.#isOlderThanRead(read, sure)) {
      // A session that has overwritten what it read depends on its own write instead.
      const needed = [...stampsOf(sure), ...(isFoundReplaced && own !== null ? own.stampedWrites : [])];
      const message = (): string => `${describeRead(read)}: its client had read ${describeWrite(sure)}`;
      this.#findings.judge('monotonic-reads', this.#excuses.ofStale(needed, read), message, {
        step: read,
        needed: sure,
      });
    }
    if (read.seen === null || isFoundReplaced) return;
    this.#findings.looked('monotonic-reads-set');
    if (found.candidates.length > 0) return;
    this.#checkCovered('monotonic-reads-set', read, stampsOf(found), () => {
      return `${describeRead(read)}: the replica does not claim ${describeWrite(found)}, which its client had read`;
    });
  }

  /**
   * Checks that after a client has observed an expiry, it is shown no value that had expired by then, under any key.
   */
  #checkGone(read: ReadStep): void {
    const { found, expires } = read;
    if (found === null || expires === null || !this.#asks('monotonic-reads')) return;
    this.#findings.looked('monotonic-reads');
    if (expires > this.#expired) return;
    // The session's latest expiry is more than a minute beyond the time of day of the replica that served the read.
    const isEarly = this.#isDated && this.#expired > read.asOf[0] + HONOURED;
    // That touches only the values that expire between the two times.
    const isTouched = isEarly && expires > read.asOf[0];
    const message = (): string =>
      `${describeRead(read)}, which expired at ${expires}: its client had already observed an expiry at ${this.#expired}`;
    this.#findings.judge('monotonic-reads', isTouched ? 'hidden-early' : null, message, {
      step: read,
      needed: undefined,
    });
  }

  #checkBasis(read: ReadStep): void {
    if (read.seen === null || !this.#asks('monotonic-reads')) return;
    for (const write of this.#needsOf(read.key).basis.values()) {
      this.#findings.looked('monotonic-reads-set');
      this.#checkCovered('monotonic-reads-set', read, stampsOf(write), () => {
        return `${describeRead(read)}: the replica does not claim ${describeWrite(write)}, whose effect its client had read`;
      });
    }
  }

  /** Checks that after a client has read that a key was deleted, it is shown no value from before that delete. */
  #checkRemoved(read: ReadStep): void {
    const { removal, isRemovalReplaced, own } = this.#needsOf(read.key);
    if (removal === null || !this.#asks('monotonic-reads')) return;
    const { possible, earliest } = removal;
    const { found, seen } = read;
    const knew = (): string => `its client had found the key absent after ${describeWrite(earliest)}`;
    this.#findings.looked('monotonic-reads');
    if (found !== null && this.#stamps.isBeforeWrite(found, earliest)) {
      const needed = [...possible, ...(isRemovalReplaced && own !== null ? own.stampedWrites : [])];
      const excuse =
        this.#excuses.ofStale(needed, read) ?? this.#excuses.ofOutliving(found, earliest.operation as Operation);
      this.#findings.judge('monotonic-reads', excuse, () => `${describeRead(read)}: ${knew()}`, {
        step: read,
        needed: earliest,
      });
    }
    if (seen === null || isRemovalReplaced || possible.length > 1) return;
    this.#findings.looked('monotonic-reads-set');
    this.#checkCovered('monotonic-reads-set', read, possible, () => {
      return `${describeRead(read)}: ${knew()}, which the replica does not claim`;
    });
  }

  #checkHeld(read: ReadStep, own: Operation): void {
    if (read.seen === null) return;
    this.#findings.looked('read-your-writes-set');
    this.#checkCovered('read-your-writes-set', read, own.stampedWrites, () => {
      return `${describeRead(read)}: the replica does not claim ${describeOperation(own)}, which its client had written`;
    });
  }

  #isOlderThan(read: ReadStep, own: Operation): boolean {
    if (read.found !== null) return this.#stamps.isBefore(read.found, own);
    return own.value !== null && !this.#stamps.mayBeGone(own, momentOf(read));
  }

  #isOlderThanRead(read: ReadStep, found: StampedWrite): boolean {
    if (read.found !== null) return this.#stamps.isBeforeWrite(read.found, found);
    return !this.#stamps.mayWriteBeGone(found, momentOf(read));
  }

  #checkCovered(check: CheckName, read: ReadStep, stamps: readonly StampedWrite[], message: () => string): void {
    if (stamps.some((stamped) => covers(read.seen ?? [], stamped))) return;
    const excuse = stamps.map((it) => this.#excuses.ofUncovered(it, read, read)).find((it) => it !== null);
    this.#findings.judge(check, excuse ?? null, message, { step: read, needed: stamps[0] });
  }

  #asks(guarantee: GuaranteeName): boolean {
    return this.#client.guarantees.has(guarantee);
  }

  #needsOf(key: string): Needs {
    let needs = this.#needs.get(key);
    if (needs === undefined) {
      needs = {
        own: null,
        changes: [],
        isOwnReplaced: false,
        found: null,
        sure: null,
        isFoundReplaced: false,
        removal: null,
        isRemovalReplaced: false,
        basis: new Map(),
      };
      this.#needs.set(key, needs);
    }
    return needs;
  }
}

function stampsOf(stamped: StampedWrite): readonly StampedWrite[] {
  return stamped.operation?.stampedWrites ?? [stamped];
}

/** True if a single write may have set the value, whatever the key held before. */
function mayBeSet({ operation, change, candidates }: StampedWrite): boolean {
  return (
    change === null &&
    (operation !== null || candidates.length === 0 || candidates.some((other) => other.change === null))
  );
}

/** True if the value may be the result of several writes. */
function isChange({ operation, change, candidates }: StampedWrite): boolean {
  return change !== null || (operation === null && candidates.some((other) => other.change !== null));
}
