import type { Excuse, Findings } from '../report.js';
import type { DeviceViewEvent, ReportedProblem } from './events.js';
import type { DeviceExcuses } from './excuses.js';
import { type DeviceRecord, describeWrite, isUnder, type RecordedWrite } from './record.js';

/** What one tab shows, and has shown. */
interface Tab {
  readonly device: string;
  readonly values: Map<string, string>;
  /** For each counter and list, the writes in its value. */
  readonly counts: Map<string, ReadonlyMap<RecordedWrite, number>>;
  /** For each register, the puts that it showed without a pending write, in order. */
  readonly puts: Map<string, RecordedWrite[]>;
  problems: readonly ReportedProblem[];
  at: number;
}

/** Checks each view of each tab: whole batches, no write twice, no step back, and at the end the replicas' values. */
export function checkViews(record: DeviceRecord, excuses: DeviceExcuses, findings: Findings): void {
  const tabs = new Map<string, Tab>();
  for (const event of record.events) {
    if (event.type === 'deviceLife' && event.event === 'erase') {
      // The tabs start again with an empty storage.
      for (const tab of tabs.values()) if (tab.device === event.device) tab.at = Number.POSITIVE_INFINITY;
    }
    if (event.type !== 'deviceView') continue;
    const { device } = event;
    const tab = tabs.get(event.tab) ?? {
      device,
      values: new Map(),
      counts: new Map(),
      puts: new Map(),
      problems: [],
      at: 0,
    };
    tabs.set(event.tab, tab);
    new ViewCheck(record, excuses, findings, tab, event).run();
  }
}

class ViewCheck {
  readonly #record: DeviceRecord;
  readonly #excuses: DeviceExcuses;
  readonly #findings: Findings;
  readonly #tab: Tab;
  readonly #view: DeviceViewEvent;
  readonly #name: string;

  constructor(record: DeviceRecord, excuses: DeviceExcuses, findings: Findings, tab: Tab, view: DeviceViewEvent) {
    this.#excuses = excuses;
    this.#record = record;
    this.#findings = findings;
    this.#tab = tab;
    this.#view = view;
    this.#name = `${view.tab} at ${view.at} ms`;
  }

  run(): void {
    const [record, tab, view] = [this.#record, this.#tab, this.#view];
    tab.problems = view.problems ?? tab.problems;
    // The tab has noticed that its storage was erased. A key that was absent is not among the changes.
    if (tab.at > view.at && view.loaded.length === 0) tab.puts.clear();
    const touched = new Set<RecordedWrite>();
    for (const [key, value, isPending] of view.changes) {
      if (value === null) tab.values.delete(key);
      else tab.values.set(key, value);
      if (!isUnder(view.loaded, key)) {
        tab.counts.delete(key);
        tab.puts.delete(key);
      } else if (record.kindOf(key) === 'register') this.#takePut(key, isPending, touched);
      else if (record.kindOf(key) !== null) this.#takeCounts(key, touched);
    }
    for (const write of touched) this.#checkBatch(write);
    if (view.final !== undefined) this.#checkFinal(view.final);
    if (view.loaded.length === 0 || tab.at < view.at) tab.at = view.at;
  }

  #takePut(key: string, isPending: boolean, touched: Set<RecordedWrite>): void {
    const value = this.#tab.values.get(key);
    const write = this.#record.putOf(key, value);
    if (value !== undefined && write === undefined) this.#unexplained(key);
    if (write === undefined) return;
    touched.add(write);
    const earlier = this.#tab.puts.get(key) ?? [];
    const last = earlier.at(-1);
    if (isPending || last === write) return;
    this.#findings.looked('device-monotonic');
    if (last !== undefined && earlier.includes(write) && !this.#isExplained(last)) {
      const [excuses, { at }] = [this.#excuses, this.#view];
      // A device may send a lost write again, which then follows the writes that had replaced it.
      const excuse = excuses.ofVanished(last, at) ?? excuses.ofVanished(write, at) ?? excuses.ofReordered(last, at);
      const message = `${this.#name} shows ${describeWrite(write)} again, after ${describeWrite(last)}`;
      this.#findings.judge('device-monotonic', excuse, () => message);
    }
    this.#tab.puts.set(key, [...earlier, write]);
  }

  #takeCounts(key: string, touched: Set<RecordedWrite>): void {
    const [record, findings, tab] = [this.#record, this.#findings, this.#tab];
    const counts = record.countsIn(key, tab.values.get(key));
    if (counts === null) return this.#unexplained(key);
    const before = tab.counts.get(key);
    tab.counts.set(key, counts);
    findings.looked('device-monotonic');
    for (const [write, count] of counts) {
      if (before?.get(write) === count) continue;
      touched.add(write);
      findings.looked('device-once');
      if (count === 1) continue;
      findings.judge(
        'device-once',
        this.#excuses.ofRepeat(write, key, count),
        () => `${this.#name} shows ${describeWrite(write)} ${count} times in ${key}`,
      );
    }
    for (const write of before?.keys() ?? []) {
      if (counts.has(write)) continue;
      touched.add(write);
      if (this.#isExplained(write)) continue;
      const excuse = this.#excuses.ofVanished(write, this.#view.at) ?? this.#ofAppend(write, key);
      findings.judge(
        'device-monotonic',
        excuse,
        () => `${this.#name} no longer shows ${describeWrite(write)} in ${key}`,
      );
    }
  }

  /** True if the write need not be shown: it could not be stored, it was reported, or the storage was erased. */
  #isExplained(write: RecordedWrite): boolean {
    if (write.outcome === 'rejected' && write.tab === this.#view.tab) return true;
    return this.#tab.at > this.#view.at || this.#tab.problems.some(([of]) => of === write.write);
  }

  #ofAppend(write: RecordedWrite, key: string): Excuse | null {
    return this.#record.kindOf(key) === 'list' ? this.#excuses.ofAppend(write, key, this.#view.at) : null;
  }

  #checkBatch(write: RecordedWrite): void {
    const [record, tab] = [this.#record, this.#tab];
    const parts = write.parts.filter(([key]) => isUnder(this.#view.loaded, key));
    if (parts.length < 2) return;
    this.#findings.looked('device-batches');
    const isShown = (key: string): boolean =>
      tab.counts.get(key)?.has(write) ?? record.putOf(key, tab.values.get(key)) === write;
    const shown = parts.find(([key]) => isShown(key))?.[0];
    if (shown === undefined) return;
    // Another write may replace a put, but one that always writes both keys replaces both.
    const isPaired = (key: string): boolean =>
      record.kindOf(shown) === 'register' &&
      record.keys.get(key)?.every(([other, [, kind]]) => kind === 'put' && other.parts.some(([it]) => it === shown)) ===
        true;
    const isNeeded = (key: string): boolean => {
      const kind = record.kindOf(key);
      return kind === 'register' ? isPaired(key) : kind !== null;
    };
    const lacking = parts.map(([key]) => key).filter((key) => !isShown(key) && isNeeded(key));
    const missing = lacking.find((key) => this.#ofAppend(write, key) === null) ?? lacking[0];
    if (missing === undefined) return;
    const message = `${this.#name} shows ${describeWrite(write)} in ${shown}, but not in ${missing}`;
    this.#findings.judge('device-batches', this.#ofAppend(write, missing), () => message);
  }

  #checkFinal(prefixes: readonly string[]): void {
    const { loaded } = this.#view;
    const violated = (what: string): void =>
      this.#findings.violated('device-convergence', () => `${this.#name} ${what}`);
    const missing = prefixes.find((prefix) => !isUnder(loaded, prefix));
    const extra = loaded.find((prefix) => !isUnder(prefixes, prefix));
    if (missing !== undefined) return violated(`has not loaded ${missing}`);
    if (extra !== undefined) return violated(`still has ${extra}`);
    for (const { replica, entries } of this.#record.stores) {
      this.#findings.looked('device-convergence');
      const theirs = new Map(entries.filter(([key]) => isUnder(prefixes, key)));
      const ours = this.#tab.values;
      const key = [...theirs.keys(), ...ours.keys()].find((it) => theirs.get(it) !== ours.get(it));
      if (key !== undefined) return violated(`has ${key} = ${ours.get(key)}, and ${replica} has ${theirs.get(key)}`);
    }
  }

  #unexplained(key: string): void {
    const message = `${this.#name} shows ${key} = ${this.#tab.values.get(key)}, which no writes explain`;
    this.#findings.violated('device-once', () => message);
  }
}
