import type { Excuse, Findings } from '../report.js';
import type { DeviceLifeEvent, DevicePart, DeviceStoreEvent } from './events.js';
import type { DeviceExcuses } from './excuses.js';
import { type DeviceRecord, describeWrite, isUnder, type RecordedWrite } from './record.js';

/** The error of a device's estimate of the server's clock: half of the longest round trip, with a margin. */
const ESTIMATE_ERROR_MS = 30_000;

/** Checks the final values against the fate that each write was promised. */
export function checkOutcomes(record: DeviceRecord, excuses: DeviceExcuses, findings: Findings): void {
  // The check of convergence compares the replicas.
  const [store] = record.stores;
  if (store === undefined) return;
  const check = new OutcomeCheck(record, excuses, findings, store);
  const values = new Map(store.entries);
  for (const key of record.keys.keys()) {
    if (record.kindOf(key) === 'register') check.register(key, values.get(key));
    else if (record.kindOf(key) !== null) check.counted(key, values.get(key));
    else check.edited(key, values.get(key));
  }
}

class OutcomeCheck {
  readonly #record: DeviceRecord;
  readonly #excuses: DeviceExcuses;
  readonly #findings: Findings;
  readonly #store: DeviceStoreEvent;

  constructor(record: DeviceRecord, excuses: DeviceExcuses, findings: Findings, store: DeviceStoreEvent) {
    this.#excuses = excuses;
    this.#record = record;
    this.#findings = findings;
    this.#store = store;
  }

  counted(key: string, value: string | undefined): void {
    const [record, findings] = [this.#record, this.#findings];
    const counts = record.countsIn(key, value);
    if (counts === null) return findings.violated('device-once', () => `no writes explain ${key} = ${value}`);
    for (const [write] of record.keys.get(key) ?? []) {
      const count = counts.get(write) ?? 0;
      findings.looked('device-once');
      if (count > 0) this.#checkAllowed(write);
      if (count === 1 || (count === 0 && !this.#isOwed(write))) continue;
      const ofAppend = record.kindOf(key) === 'list' ? this.#excuses.ofAppend(write, key, this.#store.at) : null;
      const excuse = count === 0 ? (this.#ofAbsence(write) ?? ofAppend) : this.#excuses.ofRepeat(write, key, count);
      const reported = count === 0 ? ', and no device reports it' : '';
      findings.judge('device-once', excuse, () => `${describeWrite(write)} counts ${count} times in ${key}${reported}`);
    }
  }

  register(key: string, value: string | undefined): void {
    const [record, findings] = [this.#record, this.#findings];
    const parts = record.keys.get(key) ?? [];
    const winner = record.putOf(key, value);
    if (winner !== undefined) this.#checkAllowed(winner);
    else if (value !== undefined) return findings.violated('device-once', () => `no write explains ${key} = ${value}`);
    const deletes = parts.filter(([, [, kind]]) => kind === 'delete').map(([write]) => write);
    const winners = winner === undefined ? deletes : [winner];
    for (const [write, [, kind, put]] of parts) {
      if (write === winner || !this.#isOwed(write) || (kind === 'delete' && winner === undefined)) continue;
      const excuse = this.#ofAbsence(write);
      findings.looked('device-later-wins');
      if (winners.every((other) => this.#isBefore(other, write))) {
        const what = winner === undefined ? 'is absent' : `has the earlier ${describeWrite(winner)}`;
        const ofAbsent = winner === undefined ? this.#excuses.ofForgotten(write, key, deletes) : null;
        findings.judge(
          'device-later-wins',
          excuse ?? ofAbsent,
          () => `${key} ${what}, in spite of ${describeWrite(write)}`,
        );
      }
      if (kind === 'put' && !parts.some(([other]) => other !== write && mayKnow(record, other, write)))
        this.#checkListed(write, key, put, excuse);
    }
  }

  /** Checks each field of a document, or each member of a set, like a register. */
  edited(key: string, value: string | undefined): void {
    const record = this.#record;
    const parts = record.keys.get(key) ?? [];
    if (!parts.every(([, part]) => part[1] === 'delete' || fieldOf(part) !== undefined)) return;

    for (const field of new Set(parts.flatMap(([, part]) => fieldOf(part) ?? []))) {
      const edits = parts.filter(([, part]) => (fieldOf(part) ?? field) === field);
      for (const [write, part] of edits) {
        const [, kind, text] = part;
        // A device's delete also loses to later edits of other fields.
        if (!this.#isOwed(write) || (kind === 'delete' && write.tab !== undefined)) continue;
        const others = edits.map(([other]) => other).filter((other) => other !== write);
        const stands = showsEdit(value ?? '', field, part);
        const isLast = others.every((it) => this.#isBefore(it, write) && !this.#excuses.mayOvertake(it, write));
        // A device's patch leaves a deleted record deleted. It must then be listed.
        const isOrphan = kind === 'merge' && write.tab !== undefined && edits.some(([, it]) => it[1] === 'delete');
        if (isLast && !isOrphan) this.#checkLastEdit(write, stands, `${key} = ${value}`);
        if (kind === 'merge' && !stands && ((isLast && isOrphan) || !others.some((it) => mayKnow(record, it, write))))
          this.#checkListed(write, key, text, this.#ofAbsence(write));
      }
    }
  }

  #checkLastEdit(write: RecordedWrite, stands: boolean, found: string): void {
    // With small limits, a replica soon forgets when a field was set, or that a key was deleted.
    if (this.#store.conflicts === null) return;
    this.#findings.looked('device-later-wins');
    if (stands) return;
    const excuse = this.#ofAbsence(write);
    this.#findings.judge('device-later-wins', excuse, () => `${found}, in spite of ${describeWrite(write)}`);
  }

  /** Checks a put or patch that lost to writes whose authors cannot have seen it. */
  #checkListed(write: RecordedWrite, key: string, put: string, excuse: Excuse | null): void {
    const [record, findings] = [this.#record, this.#findings];
    const { conflicts, replica } = this.#store;
    if (conflicts === null) return;
    findings.looked('device-conflicts');
    if (!conflicts.some(([of, value]) => of === key && value === put)) {
      findings.judge(
        'device-conflicts',
        excuse,
        () => `${replica} does not list that ${describeWrite(write)} lost ${key}`,
      );
    } else if (this.#holdersOf(write).length > 0 && !record.reportsOf(write).includes('lost')) {
      findings.judge(
        'device-conflicts',
        excuse,
        () => `${write.by} does not report that ${describeWrite(write)} lost ${key}`,
      );
    }
  }

  /** Checks a write that has taken effect. */
  #checkAllowed(write: RecordedWrite): void {
    const [record, findings] = [this.#record, this.#findings];
    const violated = (check: 'device-once' | 'device-permissions', why: string): void =>
      findings.violated(check, () => `${describeWrite(write)} took effect, although ${why}`);
    if (write.outcome === 'rejected') violated('device-once', 'its call failed');
    if (write.tab === undefined) return;
    findings.looked('device-permissions');
    const allowed = allowedSends(write);
    if (allowed === 0) violated('device-permissions', 'no connection allowed it');
    // Two replicas may judge one write by different permissions.
    else if (allowed === write.sends.length && record.reportsOf(write).includes('refused')) {
      violated('device-once', 'it is reported as refused');
    }
  }

  /** True if the write was promised to reach the replicas: it resolved, and a device still answers for it. */
  #isOwed(write: RecordedWrite): boolean {
    if (write.outcome !== 'resolved') return false;
    if (write.tab === undefined) return true;
    if (this.#isRefusedDraft(write)) return false;
    return this.#record.reportsOf(write).every((kind) => kind === 'lost') && this.#holdersOf(write).length > 0;
  }

  /** True for a put or patch that was sent without permission, if its device reports a later one as refused instead. */
  #isRefusedDraft(write: RecordedWrite): boolean {
    const record = this.#record;
    const [part] = write.parts;
    if (part === undefined || (part[1] !== 'put' && part[1] !== 'merge')) return false;
    const isAlike = ({ parts }: RecordedWrite): boolean =>
      parts.length === 1 && parts.every((it) => it[1] === part[1] && fieldOf(it) === fieldOf(part));
    if (!isAlike(write) || allowedSends(write) === write.sends.length) return false;
    const continues = (later: RecordedWrite): boolean =>
      isAlike(later) && later.end >= write.at && this.#holdersOf(later).some((it) => record.held.get(it)?.has(write));
    const others = record.keys.get(part[0]) ?? [];
    return others.some(([later]) => continues(later) && record.reportsOf(later).includes('refused'));
  }

  /** The excuse for a write that is owed, and that the replicas lack. */
  #ofAbsence(write: RecordedWrite): Excuse | null {
    const record = this.#record;
    const ofLoss = this.#excuses.ofLost(write);
    if (write.tab === undefined) return ofLoss;
    // A device sends a lost write again, or reports that it no longer has it.
    const hasReportedLoss = (device: string): boolean =>
      record.problems.get(device)?.some(([of]) => of === null) === true;
    return this.#holdersOf(write).some(hasReportedLoss) ? ofLoss : null;
  }

  #holdersOf(write: RecordedWrite): readonly string[] {
    return [...this.#record.problems.keys()].filter((device) => this.#record.held.get(device)?.has(write));
  }

  /** True if `a` was certainly made before `b`, also by the clocks that decide. */
  #isBefore(a: RecordedWrite, b: RecordedWrite): boolean {
    // Numbers order the writes of one storage. After an erasure the tab is another device, and only clocks do.
    const isErasure = ({ device, event, at }: DeviceLifeEvent): boolean =>
      device === a.by && event === 'erase' && at >= a.at && at <= b.end;
    if (a.tab !== undefined && a.tab === b.tab && !this.#record.lives.some(isErasure)) return a.end < b.at;
    return a.end + this.#errorOf(a) + this.#errorOf(b) + 2 < b.at;
  }

  /** How far the time that decides may be from the true time of a write. */
  #errorOf({ by, tab }: RecordedWrite): number {
    const ofReplicas = this.#store.clockErrorMs ?? Number.POSITIVE_INFINITY;
    if (tab === undefined) return ofReplicas;
    const steps = this.#record.lives.filter(({ device, event }) => device === by && event === 'clock');
    // A device measures a constant error of its clock, but cannot know when a step occurred.
    const hasStepped = this.#record.lives.some(
      ({ device, event, at }) => event === 'clock' && (device === by ? at > 0 : this.#record.wasCopied(by)),
    );
    if (hasStepped || (steps.length > 0 && this.#record.wasCopied(by))) return Number.POSITIVE_INFINITY;
    return ofReplicas + (steps.length > 0 || ofReplicas > 0 ? ESTIMATE_ERROR_MS : 0);
  }
}

/** The field of a patch, or the member of a set change, in quotes; undefined for any other operation. */
function fieldOf([, kind, value]: DevicePart): string | undefined {
  if (kind === 'merge') return value.slice(1, value.indexOf(':'));
  return kind === 'setAdd' || kind === 'setRemove' ? `"${value}"` : undefined;
}

/** True if the field or member is as the operation has left it. */
function showsEdit(value: string, field: string, [, kind, text]: DevicePart): boolean {
  return kind === 'merge' ? value.includes(text.slice(1, -1)) : value.includes(field) === (kind === 'setAdd');
}

/** The number of times that a connection with permission for the write carried it. */
function allowedSends({ sends, parts }: RecordedWrite): number {
  return sends.filter(({ allowed }) => parts.every(([key]) => isUnder(allowed, key))).length;
}

/** True if the author of `other` may have seen `write`, or a later value of the key. */
function mayKnow({ lives }: DeviceRecord, other: RecordedWrite, write: RecordedWrite): boolean {
  const arrivedAt = write.tab === undefined ? write.at : (write.sends[0]?.at ?? write.at);
  if (other.tab === undefined) return other.end >= arrivedAt;
  const isCopy = ({ event, device, from, at }: DeviceLifeEvent): boolean =>
    event === 'copy' && device === other.by && from === write.by && at >= write.at && at <= other.end;
  return other.informedAt >= arrivedAt || (other.by === write.by && other.end >= write.at) || lives.some(isCopy);
}
