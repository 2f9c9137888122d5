import type {
  DeviceEvent,
  DeviceLifeEvent,
  DeviceMessageEvent,
  DevicePart,
  DeviceStoreEvent,
  DeviceViewEvent,
  DeviceWriteEvent,
  ReportedProblem,
} from './events.js';

/** The amounts on a counter are distinct powers of this number, so its digits say how often each was added. */
const RADIX = 4;

export interface RecordedWrite extends DeviceWriteEvent {
  outcome: 'resolved' | 'rejected' | 'unknown';
  /** When the call returned; infinity if it did not. */
  end: number;
  /** The messages in which a replica received it. */
  readonly sends: DeviceMessageEvent[];
  /** When a replica last sent keys to the device before this write; minus infinity if none did. */
  readonly informedAt: number;
}

type KeyParts = readonly (readonly [write: RecordedWrite, part: DevicePart])[];

export function isUnder(prefixes: readonly string[], key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

export function describeWrite({ write, by, at, parts }: RecordedWrite): string {
  return `${write} (${parts.map(([key, kind]) => `${kind} ${key}`).join(', ')}, by ${by} at ${at} ms)`;
}

/** The device lines of a history, indexed for the checks. */
export class DeviceRecord {
  readonly events: readonly DeviceEvent[];
  readonly writes = new Map<string, RecordedWrite>();
  readonly keys = new Map<string, [RecordedWrite, DevicePart][]>();
  readonly stores: DeviceStoreEvent[] = [];
  readonly lives: DeviceLifeEvent[] = [];
  /** By device, the resolved writes that its storage has at the end, or had until they were stable. */
  readonly held = new Map<string, Set<RecordedWrite>>();
  /** By device, the problems of its final view. */
  readonly problems = new Map<string, readonly ReportedProblem[]>();
  readonly #kinds = new Map<string, 'register' | 'counter' | 'list' | null>();

  constructor(events: readonly DeviceEvent[]) {
    this.events = events;
    const informed = new Map<string, number>();
    const backups = new Map<string, Set<RecordedWrite>>();
    const shown = new Map<string, DeviceViewEvent['problems']>();
    for (const event of events) {
      if (event.type === 'deviceWrite') this.#begin(event, informed.get(event.by));
      else if (event.type === 'deviceResult') this.#end(event.write, event.outcome, event.at);
      else if (event.type === 'deviceStore') this.stores.push(event);
      else if (event.type === 'deviceMessage') {
        for (const write of event.writes ?? []) this.writes.get(write)?.sends.push(event);
        if (event.keys !== undefined) informed.set(event.device, event.at);
      } else if (event.type === 'deviceView') {
        if (event.problems !== undefined) shown.set(event.tab, event.problems);
        if (event.final !== undefined) this.problems.set(event.device, shown.get(event.tab) ?? []);
      } else if (event.type === 'deviceLife') {
        const { device, from = '' } = event;
        this.lives.push(event);
        if (event.event === 'backup') backups.set(device, new Set(this.held.get(device)));
        if (event.event === 'restore') this.held.set(device, new Set(backups.get(device)));
        if (event.event === 'erase') this.held.delete(device);
        if (event.event !== 'copy') continue;
        this.held.set(device, new Set(this.held.get(from)));
        informed.set(device, event.at);
      }
    }
  }

  /** How the value of a key identifies its writes; null if it does not, because they are of different kinds. */
  kindOf(key: string): 'register' | 'counter' | 'list' | null {
    let kind = this.#kinds.get(key);
    if (kind === undefined) {
      kind = kindOf(this.keys.get(key) ?? []);
      this.#kinds.set(key, kind);
    }
    return kind;
  }

  /** How often each write counts in the value of a counter or a list. Null if no such writes can produce the value. */
  countsIn(key: string, value: string | undefined): Map<RecordedWrite, number> | null {
    const counts = new Map<RecordedWrite, number>();
    const isCounter = this.kindOf(key) === 'counter';
    let rest = isCounter ? Number(value ?? 0) : (value ?? '').length;
    const total = rest;
    for (const [write, [, , item]] of this.keys.get(key) ?? []) {
      const count = isCounter ? Math.floor(total / Number(item)) % RADIX : (value ?? '').split(item).length - 1;
      if (count > 0) counts.set(write, count);
      rest -= count * (isCounter ? Number(item) : item.length);
    }
    return rest === 0 ? counts : null;
  }

  /** The write that puts this value. */
  putOf(key: string, value: string | undefined): RecordedWrite | undefined {
    return this.keys.get(key)?.find(([, [, kind, put]]) => kind === 'put' && put === value)?.[0];
  }

  /** The kinds of problem that any device reports for the write at the end. */
  reportsOf({ write }: RecordedWrite): readonly ReportedProblem[1][] {
    return [...this.problems.values()].flatMap((all) => all.filter(([of]) => of === write).map(([, kind]) => kind));
  }

  /** True if the device's storage was copied or restored, so that it may hold another device's measure of the clocks. */
  wasCopied(name: string): boolean {
    return this.lives.some(
      ({ device, from, event }) => (event === 'copy' || event === 'restore') && (device === name || from === name),
    );
  }

  #begin(event: DeviceWriteEvent, informedAt = Number.NEGATIVE_INFINITY): void {
    const write: RecordedWrite = { ...event, outcome: 'unknown', end: Number.POSITIVE_INFINITY, sends: [], informedAt };
    this.writes.set(event.write, write);
    for (const part of event.parts) {
      const parts = this.keys.get(part[0]);
      if (parts === undefined) this.keys.set(part[0], [[write, part]]);
      else parts.push([write, part]);
    }
  }

  #end(name: string, outcome: 'resolved' | 'rejected', at: number): void {
    const write = this.writes.get(name);
    if (write === undefined) return;
    [write.outcome, write.end] = [outcome, at];
    const isErased = this.lives.some((it) => it.device === write.by && it.event === 'erase' && it.at >= write.at);
    if (outcome === 'rejected' || write.tab === undefined || isErased) return;
    this.held.set(write.by, (this.held.get(write.by) ?? new Set()).add(write));
  }
}

function kindOf(parts: KeyParts): 'register' | 'counter' | 'list' | null {
  const isOnly = (...kinds: readonly string[]): boolean => parts.every(([, [, kind]]) => kinds.includes(kind));
  const values = parts.filter(([, [, kind]]) => kind !== 'delete').map(([, [, , value]]) => value);
  if (new Set(values).size < values.length) return null;
  if (isOnly('put', 'delete')) return 'register';
  if (isOnly('append')) return 'list';
  return isOnly('increment') && values.every((value) => /^10*$/.test(Number(value).toString(RADIX))) ? 'counter' : null;
}
