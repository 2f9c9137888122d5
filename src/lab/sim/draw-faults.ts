import { pickOf, type Random } from '../../base/random.js';
import { PROTOCOL_VERSION } from '../../kv/core/messages/messages.js';
import { type Action, CALM, type DiskFault, type NetworkConditions } from './actions.js';
import { FAULTS, type FaultName } from './faults.js';
import type { Plan, PlannedAction } from './plan.js';

export interface FaultParts extends Pick<Plan, 'clock' | 'retryWindowMs' | 'durationMs'> {
  readonly random: Random;
  readonly ids: readonly string[];
  readonly clients: readonly string[];
  /** The actions of clients. */
  readonly workload: readonly PlannedAction[];
  /** The kinds of faults in the run, with the intensity of each. */
  readonly kinds: ReadonlyMap<FaultName, number>;
}

/** The shortest time, in hours, for which faults are drawn. Otherwise short runs would have none. */
const HOURS_MIN = 0.25;
const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 24 * HOUR_MS;

/** Draws all faults of a run, in no particular order. */
export function drawFaults(parts: FaultParts): PlannedAction[] {
  const draw = new FaultDraw(parts);
  for (const [name, intensity] of parts.kinds) {
    const expected = FAULTS[name].perHour * intensity * Math.max(HOURS_MIN, parts.durationMs / HOUR_MS);
    const count = Math.floor(expected) + (parts.random.below(1_000) < (expected % 1) * 1_000 ? 1 : 0);
    for (let i = 0; i < count; i++) draw.draw(name);
  }
  return draw.actions;
}

class FaultDraw {
  readonly actions: PlannedAction[] = [];
  readonly #parts: FaultParts;
  readonly #random: Random;
  readonly #joined = new Set<string>();
  #upgrades = 0;
  #isStuck = false;
  #wandering: string | null = null;

  constructor(parts: FaultParts) {
    this.#parts = parts;
    this.#random = parts.random;
  }

  draw(name: FaultName): void {
    const at = this.#random.below(this.#parts.durationMs);
    const replica = this.#pick(this.#parts.ids);
    switch (name) {
      case 'loss':
        return this.#conditions(at, { loss: this.#pick([0.002, 0.02, 0.2]) });
      case 'duplication':
        return this.#conditions(at, { duplication: this.#pick([0.01, 0.1, 0.5]) });
      case 'reordering':
        return this.#conditions(at, { reordering: this.#pick([0.01, 0.1, 0.5]) });
      case 'delay':
        return this.#conditions(at, {
          delayMs: this.#pick([
            [10, 100],
            [1, 500],
            [200, 1_500],
          ] as const),
        });
      case 'clog':
        return this.#add(at, { kind: 'clog', from: replica, to: this.#other(replica), forMs: this.#stall() });
      case 'slow-link':
        return this.#slowLink(at, replica);
      case 'silent-connection':
        return this.#add(at, { kind: 'silence', from: replica, to: this.#neighbour(replica) });
      case 'sleep':
        return this.#sleep(at);
      case 'clock-step':
        return this.#clockStep(at, replica);
      case 'clock-corrected':
        return this.#clockCorrected(at);
      case 'clocks-wrong':
        return this.#clocksWrong(at, replica);
      case 'clock-stuck':
        return this.#clockStuck(at, replica);
      case 'clock-lasting':
        return this.#clockLasting(at, replica);
      case 'clock-resumed':
        return this.#closed(at, [replica], replica);
      case 'weekend':
        return this.#closed(at, this.#parts.ids, this.#pick([replica, null]));
      case 'revert':
        return this.#revert(at, replica);
      case 'founded-apart':
        return this.#separateClusters(at, replica);
      case 'long-absence':
        return this.#longAbsence(at, replica);
      case 'cut-transfer':
        return this.#cutTransfer(at, replica);
      case 'retired-return':
        return this.#retiredReturn(at, replica);
      case 'moved-host':
        return this.#add(at, { kind: 'move', replica: this.#wanderer });
      case 'hidden-host':
        this.#add(at, { kind: 'hide', replica: this.#wanderer });
        if (this.#random.below(2) === 0)
          this.#add(at + this.#duration(300_000), { kind: 'unhide', replica: this.#wanderer });
        return;
      case 'twin':
        return this.#add(at, { kind: 'twin', replica, forMs: this.#duration(60_000) });
      case 'foreign-cluster':
        return this.#add(at, { kind: 'stray', replica, forMs: this.#duration(120_000) });
      case 'wrong-start':
        return this.#add(at, {
          kind: 'misstart',
          replica,
          forMs: this.#duration(this.#pick([1_000, 30_000, 300_000])),
        });
      case 'partition-symmetric':
      case 'partition-asymmetric':
      case 'partition-bridge':
        return this.#partition(at, name);
      case 'half-open':
        return this.#cut(at, this.#duration(60_000), [[replica, this.#other(replica)]]);
      case 'connection-break':
        return this.#cut(at, 1 + this.#random.below(50), both(replica, this.#other(replica)));
      case 'mute':
        return this.#add(at, { kind: 'mute', replica, forMs: this.#duration(30_000) });
      case 'hang':
      case 'pause': {
        const forMs = name === 'hang' ? 1 + this.#random.below(3_000) : this.#stall();
        this.#add(at, { kind: 'pause', replica });
        return this.#add(at + forMs, { kind: 'resume', replica });
      }
      case 'crash':
      case 'power':
        return this.#down(at, replica, name === 'crash' ? 'kill' : 'power');
      case 'bit-flip':
        return this.#down(at, replica, this.#pick(['kill', 'power']), {
          kind: 'disk',
          replica,
          fault: { kind: 'flip', nth: this.#random.below(1_000_000_000) },
        });
      case 'wipe':
        return this.#down(at, replica, 'kill', { kind: 'wipe', replica });
      case 'restore':
        this.#add(this.#random.below(at + 1), { kind: 'backup', replica });
        return this.#down(at, replica, 'kill', { kind: 'restore', replica });
      case 'clone':
        return this.#add(at, { kind: 'clone', replica, forMs: this.#duration(60_000) });
      case 'upgrade':
        return this.#upgrade(at);
      case 'join':
        return this.#join(at, replica);
      case 'retire':
        return this.#retire(at, replica);
      case 'lie':
        return this.#add(at, { kind: 'lie', replica, forMs: this.#duration(60_000) });
      default:
        return name.startsWith('clock') ? this.#clock(at, replica, name) : this.#disk(at, replica, name);
    }
  }

  #add(at: number, action: Action): void {
    this.actions.push({ at, action });
  }

  #conditions(at: number, change: Partial<NetworkConditions>): void {
    this.#add(at, { kind: 'weather', weather: { ...CALM, ...change } });
    this.#add(at + this.#duration(300_000), { kind: 'weather', weather: CALM });
  }

  #partition(at: number, name: FaultName): void {
    const { ids, clients } = this.#parts;
    const bridge = name === 'partition-bridge' ? this.#pick(ids) : null;
    const side = new Map([...ids, ...clients].map((id) => [id, this.#random.below(2)]));
    // Half of the partitions do not affect clients.
    const apart = this.#random.below(2) === 0 ? [...ids, ...clients] : ids;
    const ways: [string, string][] = [];
    for (const a of ids) {
      for (const b of apart) {
        if (a === bridge || b === bridge || side.get(a) === side.get(b)) continue;
        if (name !== 'partition-asymmetric' || side.get(a) === 0) ways.push([a, b]);
        if (!ids.includes(b) && (name !== 'partition-asymmetric' || side.get(a) === 1)) ways.push([b, a]);
      }
    }
    this.#cut(at, this.#duration(300_000), ways);
  }

  #sleep(at: number): void {
    const { ids, workload } = this.#parts;
    const forMs = 1 + this.#random.below(this.#pick([5_000, 120_000, HOUR_MS]));
    const begun = workload.length === 0 ? undefined : this.#pick(workload);
    if (this.#random.below(2) === 0 || begun === undefined || !('client' in begun.action)) {
      return this.#add(at, { kind: 'sleep', who: this.#pick(ids), forMs });
    }
    // The sleep often begins between a request and its answer.
    this.#add(begun.at + this.#random.below(10), { kind: 'sleep', who: begun.action.client, forMs });
  }

  #clockStep(at: number, replica: string): void {
    if (this.#parts.clock === 'logical') return;
    const byMs = 1 + this.#random.below(this.#pick([10_000, 3 * HOUR_MS, 3 * YEAR_MS]));
    this.#add(at, { kind: 'clock', replica, skewMs: this.#random.below(2) === 0 ? byMs : -byMs });
    // A machine without a clock battery starts with a wrong time.
    if (this.#random.below(2) === 0) this.#down(at, replica, this.#pick(['kill', 'power']));
    this.#add(at + this.#duration(this.#pick([10_000, 600_000])), { kind: 'clock', replica, skewMs: 0 });
  }

  #clockCorrected(at: number): void {
    if (this.#parts.clock === 'logical') return;
    const replica = this.#wanderer;
    this.#add(at, { kind: 'clock', replica, skewMs: YEAR_MS + this.#random.below(2 * YEAR_MS) });
    this.#add(at + this.#duration(600_000), { kind: 'clock', replica, skewMs: 0 });
  }

  #clocksWrong(at: number, replica: string): void {
    if (this.#parts.clock === 'logical') return;
    const { ids } = this.#parts;
    const [other, isEverywhere] = [this.#other(replica), this.#random.below(2) === 0];
    const wrong = ids.filter((id) => id === replica || id === other || isEverywhere || this.#random.below(3) === 0);
    const shared = this.#random.below(2) === 0 ? this.#clockError() : null;
    const forMs = this.#duration(600_000);
    for (const id of wrong) {
      const from = at + this.#random.below(this.#pick([1, 10_000]));
      this.#add(from, { kind: 'clock', replica: id, skewMs: shared ?? this.#clockError() });
      if (this.#random.below(4) === 0) this.#down(from, id, 'power');
      this.#add(from + forMs + this.#random.below(this.#pick([1, 60_000])), { kind: 'clock', replica: id, skewMs: 0 });
    }
  }

  #clockStuck(at: number, replica: string): void {
    if (this.#parts.clock === 'logical' || this.#isStuck) return;
    this.#isStuck = true;
    const [from, skewMs] = [this.#pick([0, at]), this.#clockError()];
    for (const id of this.#random.below(2) === 0 ? this.#parts.ids : [replica]) {
      this.#add(from, { kind: 'clock', replica: id, skewMs });
    }
  }

  #clockLasting(at: number, replica: string): void {
    if (this.#parts.clock === 'logical') return;
    const skewMs = this.#pick([1, 1, -1]) * (60_000 + this.#random.below(this.#pick([120_000, HOUR_MS])));
    this.#add(this.#pick([0, at]), { kind: 'clock', replica, skewMs });
  }

  /** Switches machines off for hours or days. The one that `resumes` starts with the time of its shutdown. */
  #closed(at: number, ids: readonly string[], resumes: string | null): void {
    if (this.#parts.clock === 'logical') return;
    const ms = this.#pick([14, 64, 64, 24 * 14]) * HOUR_MS;
    for (const replica of ids) this.#add(at, { kind: 'crash', replica, how: 'kill' });
    if (ids.length === this.#parts.ids.length) this.#add(at, { kind: 'skip', ms });
    if (resumes !== null) {
      this.#add(at, { kind: 'clock', replica: resumes, skewMs: -ms });
      this.#add(at + this.#duration(600_000), { kind: 'clock', replica: resumes, skewMs: 0 });
    }
    for (const replica of ids) this.#add(at + 1 + this.#duration(20_000), { kind: 'start', replica });
  }

  /** Draws the error of a clock: hours, days or years, mostly ahead. One in eight has lost its time. */
  #clockError(): number {
    const byMs = HOUR_MS + this.#random.below(this.#pick([3 * HOUR_MS, 240 * HOUR_MS, 3 * YEAR_MS]));
    return this.#pick([byMs, byMs, byMs, byMs, byMs, -byMs, -byMs, -10 * YEAR_MS]);
  }

  /** The checks tell the branches of a reverted origin apart by their accept times, which a logical clock repeats. */
  #revert(at: number, replica: string): void {
    if (this.#parts.clock === 'logical') return;
    const from = Math.max(0, at - this.#duration(this.#pick([10_000, 600_000])));
    this.#add(from, { kind: 'backup', replica });
    this.#down(at, replica, 'power', { kind: 'revert', replica });
    // In a partition, some of the peers get the lost writes, and others the new ones.
    if (this.#random.below(2) === 0) return;
    const ways = this.#across(replica).flatMap(([a, b]) => both(a, b));
    this.#cut(this.#pick([from, at]), at - from + this.#duration(600_000), ways);
  }

  #separateClusters(at: number, replica: string): void {
    if (this.actions.some(({ action }) => action.kind === 'meet')) return;
    for (const [from, to] of this.#across(replica)) this.#add(at, { kind: 'meet', from, to });
  }

  #longAbsence(at: number, replica: string): void {
    const forMs = this.#duration(1_200_000);
    this.#add(Math.floor(at / 2), { kind: 'horizon', replica: this.#other(replica), ms: Math.ceil(forMs / 4) });
    this.#cut(
      at,
      forMs,
      this.#across(replica).flatMap(([a, b]) => both(a, b)),
    );
  }

  /** The absence gives the replica a backlog. If it exceeds the horizon, the transfer begins with a snapshot. */
  #cutTransfer(at: number, replica: string): void {
    const { ids, durationMs } = this.#parts;
    const awayMs = Math.min(at, this.#duration(1_200_000));
    const ways = ids.filter((id) => id !== replica).flatMap((other) => both(replica, other));
    this.#cut(at - awayMs, awayMs, ways);
    if (this.#random.below(2) === 0)
      this.#add(at - awayMs, { kind: 'horizon', replica, ms: 1 + Math.floor(awayMs / 4) });
    const forMs = this.#pick([this.#duration(600_000), durationMs]);
    this.#add(at, { kind: 'strand', replica, nth: 1 + this.#random.below(3), forMs });
  }

  #retiredReturn(at: number, replica: string): void {
    const forMs = this.#duration(1_200_000);
    const others = this.#parts.ids.filter((id) => id !== replica);
    this.#cut(
      at,
      forMs,
      others.flatMap((other) => both(replica, other)),
    );
    this.#add(at + Math.floor(forMs / 4), { kind: 'retire', replica, at: this.#other(replica) });
  }

  /** Draws a side that `replica` is on, and returns each pair of a replica there and one on the other side. */
  #across(replica: string): (readonly [string, string])[] {
    const { ids } = this.#parts;
    const other = this.#other(replica);
    const side = ids.filter((id) => id === replica || (id !== other && this.#random.below(3) === 0));
    return side.flatMap((a) => ids.filter((b) => !side.includes(b)).map((b) => [a, b] as const));
  }

  /** The only replica of a run that moves or is hidden. If two had moved, neither would find the other. */
  get #wanderer(): string {
    this.#wandering ??= this.#pick(this.#parts.ids);
    return this.#wandering;
  }

  /** Returns another replica, or a client. */
  #neighbour(replica: string): string {
    return this.#random.below(3) === 0 ? this.#pick(this.#parts.clients) : this.#other(replica);
  }

  #slowLink(at: number, replica: string): void {
    const other = this.#neighbour(replica);
    const bytesPerSecond = this.#pick([300, 2_000, 20_000]);
    const delayMs = this.#pick([0, 50, 500, 1_500]);
    const isPermanent = this.#random.below(2) === 0;
    const forMs = this.#duration(600_000);
    for (const [from, to] of both(replica, other)) {
      this.#add(at, { kind: 'pace', from, to, bytesPerSecond, delayMs });
      if (!isPermanent) this.#add(at + forMs, { kind: 'pace', from, to, bytesPerSecond: 0, delayMs: 0 });
    }
  }

  #cut(at: number, forMs: number, ways: readonly (readonly [string, string])[]): void {
    for (const [from, to] of ways) {
      this.#add(at, { kind: 'cut', from, to });
      this.#add(at + forMs, { kind: 'mend', from, to });
    }
  }

  /** Crashes a replica, optionally acts on it while it is down, and restarts it. */
  #down(at: number, replica: string, how: 'kill' | 'power', meanwhile?: Action): void {
    this.#add(at, { kind: 'crash', replica, how });
    if (meanwhile !== undefined) this.#add(at, meanwhile);
    this.#add(at + 1 + this.#duration(this.#pick([100, 5_000, 120_000])), { kind: 'start', replica });
  }

  #disk(at: number, replica: string, name: FaultName): void {
    const nth = 1 + this.#random.below(20);
    const lasting = this.#random.below(3) === 0;
    const faults: Partial<Record<FaultName, DiskFault>> = {
      'power-in-call': { kind: 'power', nth },
      'fail-append': { kind: 'fail', call: 'append', nth, lasting },
      'fail-sync': { kind: 'fail', call: 'sync', nth, lasting },
      'fail-commit': { kind: 'fail', call: 'commit', nth, lasting },
      'disk-full': { kind: 'full' },
      'disk-slow': { kind: 'slow', delayMs: this.#pick([20, 200, 1_500]) },
    };
    const fault = faults[name];
    if (fault === undefined) return;
    this.#add(at, { kind: 'disk', replica, fault });
    if (fault.kind !== 'power')
      this.#add(at + this.#duration(60_000), { kind: 'disk', replica, fault: { kind: 'mend' } });
  }

  #clock(at: number, replica: string, name: FaultName): void {
    const { clock, retryWindowMs } = this.#parts;
    if (clock === 'logical') return;
    const most = Math.floor(retryWindowMs / 8);
    if (name === 'clock-future') {
      const skewMs = 61_000 + this.#random.below(180_000);
      this.#add(at, { kind: 'clock', replica, skewMs });
      return this.#add(at + this.#duration(30_000), { kind: 'clock', replica, skewMs: 0 });
    }
    const skewMs = name === 'clock-back' ? -this.#random.below(most) : this.#random.below(most);
    this.#add(at, { kind: 'clock', replica, skewMs });
  }

  #upgrade(from: number): void {
    this.#upgrades += 1;
    let at = from;
    for (const replica of this.#parts.ids) {
      this.#add(at, { kind: 'version', replica, protocol: PROTOCOL_VERSION + this.#upgrades });
      this.#add(at, { kind: 'crash', replica, how: 'kill' });
      this.#add(at + 500, { kind: 'start', replica });
      at += 1_000 + this.#duration(60_000);
    }
  }

  /** Makes a replica join late. At least two are there from the beginning. */
  #join(at: number, replica: string): void {
    if (this.#joined.has(replica) || this.#joined.size + 2 >= this.#parts.ids.length) return;
    this.#joined.add(replica);
    this.#add(Math.floor(at / 2), { kind: 'join', replica });
  }

  #retire(at: number, replica: string): void {
    const other = this.#other(replica);
    if (this.#random.below(2) === 0) this.#add(at, { kind: 'crash', replica, how: 'kill' });
    this.#add(at + this.#duration(10_000), { kind: 'retire', replica, at: other });
    this.#add(at + 10_000 + this.#duration(300_000), { kind: 'start', replica });
  }

  /** Draws how long a fault lasts, in milliseconds. */
  #duration(mostMs: number): number {
    return 1 + this.#random.below(Math.max(1, Math.min(mostMs, Math.floor(this.#parts.durationMs / 4))));
  }

  /**
   * Draws how long a request may be delayed, in milliseconds, so that its retry still arrives within the retry window.
   */
  #stall(): number {
    const { clock, retryWindowMs } = this.#parts;
    return this.#duration(clock === 'logical' ? 5_000 : Math.min(60_000, Math.floor(retryWindowMs / 4)));
  }

  #other(replica: string): string {
    const others = this.#parts.ids.filter((id) => id !== replica);
    return others.length === 0 ? replica : this.#pick(others);
  }

  #pick<T>(from: readonly T[]): T {
    return pickOf(from, this.#random);
  }
}

function both(a: string, b: string): [string, string][] {
  return [
    [a, b],
    [b, a],
  ];
}
