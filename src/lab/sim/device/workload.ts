import { pickOf, type Random } from '../../../base/random.js';
import type { PlannedAction } from '../plan.js';
import { type DeviceAction, type PlannedPart, TABS_MAX } from './actions.js';

const PREFIXES = ['d/a/', 'd/b/', 'd/c/'];
/** A counter or list takes this many writes. The amounts on a counter are powers of 4, so its value names its writes. */
const WRITES_PER_KEY = 24;
const EDITS_PER_KEY = 6;
const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 24 * HOUR_MS;

/** The faults of a device itself, each with the number of times per hour and device in a run that has it. */
const DEVICE_FAULTS = {
  offline: 30,
  absence: 4,
  roam: 60,
  kill: 30,
  freeze: 15,
  'second-leader': 10,
  power: 15,
  full: 8,
  slow: 8,
  erase: 3,
  restore: 3,
  copy: 2,
  'wrong-clock': 5,
  'clock-step': 6,
  unfollow: 15,
  revoke: 8,
  'short-tokens': 5,
} as const;

type DeviceFault = keyof typeof DEVICE_FAULTS;

/** Faults that weaken what can be checked, so fewer runs have them. */
const RARE: ReadonlySet<DeviceFault> = new Set(['erase', 'restore', 'copy', 'clock-step', 'revoke']);

export interface DeviceWorkloadParts {
  readonly random: Random;
  readonly ids: readonly string[];
  readonly devices: readonly string[];
  readonly durationMs: number;
  readonly thinkMs: number;
  readonly hasFaults: boolean;
}

/** Draws the writes of devices, those of ordinary clients on the same keys, and the faults of devices. */
export function drawDeviceWorkload(parts: DeviceWorkloadParts): PlannedAction[] {
  const draw = new DeviceDraw(parts);
  const { random, devices, durationMs, hasFaults } = parts;
  for (const device of devices) draw.start(device);
  draw.writes();
  for (const [name, perHour] of Object.entries(DEVICE_FAULTS) as [DeviceFault, number][]) {
    if (!hasFaults || random.below(RARE.has(name) ? 5 : 2) > 0) continue;
    const count = Math.ceil((perHour * pickOf([0.3, 1, 3], random) * devices.length * durationMs) / HOUR_MS);
    for (let i = 0; i < count; i++) draw.fault(name);
  }
  if (random.below(2) === 0) for (const device of devices) draw.attachments(device);
  draw.edits();
  return draw.actions;
}

class DeviceDraw {
  readonly actions: PlannedAction[] = [];
  readonly #parts: DeviceWorkloadParts;
  readonly #random: Random;
  readonly #tabs = new Map<string, number>();
  /** The number of writes so far on each series of counters or lists. */
  readonly #counts = new Map<string, number>();
  readonly #registers: number;

  constructor(parts: DeviceWorkloadParts) {
    this.#parts = parts;
    this.#random = parts.random;
    this.#registers = this.#pick([1, 4, 30]);
  }

  start(device: string): void {
    const tabs = 1 + this.#random.below(TABS_MAX);
    this.#tabs.set(device, tabs);
    for (let tab = 2; tab <= tabs; tab++) this.#add(0, { kind: 'tab', device, tab, how: 'open' });
    for (const prefix of this.#pick([PREFIXES, PREFIXES, PREFIXES.slice(1), ['d/', 'd/a/']])) {
      this.#add(100, { kind: 'follow', device, tab: 1, prefix });
    }
    this.#add(100, { kind: 'deviceRoam', device, replica: this.#pick(this.#parts.ids) });
  }

  /** The quota ends with the faults, because refused content stays until a user dismisses it. */
  attachments(device: string): void {
    const { hasFaults, durationMs } = this.#parts;
    const cacheBytes = this.#pick([0, 300, 1_000_000]);
    const quotaBytes = hasFaults ? this.#pick([0, 0, 1_000]) : 0;
    this.#add(0, { kind: 'attachments', device, cacheBytes, quotaBytes });
    if (quotaBytes > 0) this.#add(durationMs - 1, { kind: 'attachments', device, cacheBytes, quotaBytes: 0 });
  }

  writes(): void {
    const { devices, ids, durationMs, thinkMs } = this.#parts;
    const sizes = this.#pick([[0], [0], [0, 0, 3_000], [0, 0, 0, 0, 0, 0, 3_000, 40_000]]);
    const gapMs = Math.ceil((4 * thinkMs) / devices.length);
    for (let [at, count] = [200, 1]; at < durationMs; count++) {
      const write = { name: `w${count}`, parts: this.#operations(), bytes: this.#pick(sizes) };
      const device = this.#pick(devices);
      if (this.#random.below(4) === 0) this.#add(at, { kind: 'directWrite', replica: this.#pick(ids), ...write });
      else this.#add(at, { kind: 'deviceWrite', device, tab: this.#tabOf(device), ...write });
      at += this.#random.below(this.#random.below(4) === 0 ? 10 : gapMs);
    }
  }

  /** Patches and set changes. Only the last write of a field shows in the end, so each key is used for a short time. */
  edits(): void {
    const { devices, ids, durationMs, thinkMs } = this.#parts;
    const gapMs = Math.ceil((8 * thinkMs) / devices.length);
    for (let [at, count] = [200, 0]; at < durationMs; at += this.#random.below(gapMs), count++) {
      const series = Math.floor(count / EDITS_PER_KEY);
      const isSet = series % 2 === 1;
      const key = `${PREFIXES[series % PREFIXES.length]}${isSet ? 's' : 'j'}${series}`;
      const kind = this.#pick<PlannedPart[0]>(
        isSet ? ['setAdd', 'setRemove'] : ['merge', 'merge', 'merge', 'merge', 'delete'],
      );
      const part: PlannedPart = kind === 'delete' ? [kind, key] : [kind, key, this.#random.below(2)];
      const write = { name: `e${count}`, parts: [part], bytes: 0 };
      const device = this.#pick(devices);
      if (this.#random.below(3) === 0) this.#add(at, { kind: 'directWrite', replica: this.#pick(ids), ...write });
      else this.#add(at, { kind: 'deviceWrite', device, tab: this.#tabOf(device), ...write });
    }
  }

  fault(name: DeviceFault): void {
    const { devices, ids, durationMs } = this.#parts;
    const [device, at] = [this.#pick(devices), this.#moment()];
    const tab = this.#tabOf(device);
    const during = (mostMs: number, begin: DeviceAction, end: DeviceAction): void => {
      this.#add(at, begin);
      this.#add(at + 1 + this.#random.below(mostMs), end);
    };
    const onTab = (how: 'open' | 'lead' | 'yield' | 'freeze' | 'thaw'): DeviceAction => ({
      kind: 'tab',
      device,
      tab,
      how,
    });
    const all = { kind: 'grant', device, read: ['d/'], write: ['d/'], tokenMs: 20_000 } as const;
    const some = (): readonly string[] => PREFIXES.filter(() => this.#random.below(3) > 0);
    const skewMs = this.#pick([-1, 1]) * this.#random.below(this.#pick([10_000, 3 * HOUR_MS, 3 * YEAR_MS]));
    switch (name) {
      case 'offline':
      case 'absence': {
        const link = { kind: 'deviceLink', device } as const;
        return during(name === 'offline' ? 40_000 : durationMs, { ...link, isUp: false }, { ...link, isUp: true });
      }
      case 'roam':
        return this.#add(at, { kind: 'deviceRoam', device, replica: this.#pick(ids) });
      case 'kill':
        this.#add(at, { kind: 'killTab', device, tab, steps: this.#random.below(12) });
        for (const afterMs of [1_000, 20_000]) this.#add(at + afterMs, onTab(tab === 1 ? 'lead' : 'open'));
        return;
      case 'freeze':
        return during(60_000, onTab('freeze'), onTab('thaw'));
      case 'second-leader':
        return during(120_000, onTab('lead'), onTab(tab === 1 ? 'lead' : 'yield'));
      case 'full':
      case 'slow':
        return during(40_000, { kind: 'deviceDisk', device, how: name }, { kind: 'deviceDisk', device, how: 'mend' });
      case 'power':
      case 'erase':
      case 'restore':
        if (name === 'restore') this.#add(this.#random.below(at + 1), { kind: 'deviceDisk', device, how: 'backup' });
        this.#add(at, { kind: 'deviceDisk', device, how: name });
        return this.#reopen(at, device);
      case 'copy':
        this.#add(at, { kind: 'deviceCopy', device, from: this.#pick(devices) });
        return this.#reopen(at, device);
      case 'wrong-clock':
      case 'clock-step':
        return this.#add(name === 'wrong-clock' ? 0 : at, { kind: 'deviceClock', device, skewMs });
      case 'unfollow': {
        const what = { device, tab, prefix: this.#pick([...PREFIXES, 'd/']) };
        return during(60_000, { kind: 'unfollow', ...what }, { kind: 'follow', ...what });
      }
      case 'revoke':
        this.#add(at, { kind: 'deviceRoam', device, replica: this.#pick(ids) });
        return during(120_000, { ...all, read: some(), write: some() }, all);
      case 'short-tokens':
        return this.#add(at, { ...all, tokenMs: this.#pick([500, 5_000, 60_000]) });
    }
  }

  /** Opens the other tabs again, and follows a prefix, as an application does when it starts. */
  #reopen(at: number, device: string): void {
    for (let tab = 2; tab <= (this.#tabs.get(device) ?? 1); tab++)
      this.#add(at + 50, { kind: 'tab', device, tab, how: 'open' });
    this.#add(at + 1_000, { kind: 'follow', device, tab: 1, prefix: this.#pick(PREFIXES) });
  }

  /** Half of all faults strike while a write is under way. */
  #moment(): number {
    if (this.#random.below(2) === 0) return this.#random.below(this.#parts.durationMs);
    return this.#pick(this.actions).at + this.#random.below(15);
  }

  #operations(): readonly PlannedPart[] {
    const [prefix, register] = [this.#pick(PREFIXES), this.#random.below(this.#registers)];
    const other = this.#pick(PREFIXES.filter((it) => it !== prefix));
    const choice = this.#random.below(20);
    if (choice < 6) return [['put', `${prefix}r${register}`]];
    if (choice < 8) return [['delete', `${prefix}r${register}`]];
    if (choice < 12) return [this.#counted('increment', prefix)];
    if (choice < 14) return [this.#counted('append', prefix)];
    if (choice < 16) return PREFIXES.map((it) => ['put', `${it}p${register}`]);
    if (choice < 18) return [this.#counted('increment', prefix), this.#counted('increment', other)];
    return [['put', `${prefix}r${register}`], this.#counted('increment', other), this.#counted('append', other)];
  }

  #counted(kind: 'increment' | 'append', prefix: string): PlannedPart {
    const series = `${prefix}${kind === 'append' ? 'l' : 'n'}`;
    const count = this.#counts.get(series) ?? 0;
    this.#counts.set(series, count + 1);
    const key = `${series}${Math.floor(count / WRITES_PER_KEY)}`;
    return kind === 'append' ? [kind, key] : [kind, key, 4 ** (count % WRITES_PER_KEY)];
  }

  #tabOf(device: string): number {
    return 1 + this.#random.below(this.#tabs.get(device) ?? 1);
  }

  #add(at: number, action: DeviceAction): void {
    this.actions.push({ at, action });
  }

  #pick<T>(from: readonly T[]): T {
    return pickOf(from, this.#random);
  }
}
