import { expect } from 'vitest';
import { Procedures } from '../../../src/kv/machine/procedures.js';
import { checkHistory } from '../../../src/lab/check/check.js';
import type { DeviceEvent } from '../../../src/lab/check/device/events.js';
import type {
  GuaranteeName,
  Header,
  HistoryEvent,
  InnerEvent,
  LoggedWrite,
  ReadEvent,
  Stamp,
  StateEvent,
  Vector,
  WriteEvent,
} from '../../../src/lab/check/history.js';
import { formatLine } from '../../../src/lab/check/json-lines.js';
import type { CheckName } from '../../../src/lab/check/report.js';
import { mergesOf } from '../../../src/lab/sim/merging.js';
import { parseHistory } from './parse-history.js';

export const ALL: readonly GuaranteeName[] = [
  'read-your-writes',
  'monotonic-reads',
  'writes-follow-reads',
  'monotonic-writes',
];

export const MERGES = mergesOf(new Procedures());

const INNER = ['accept', 'compaction', 'fold', 'drop', 'gap', 'move', 'loss', 'revert', 'fork', 'skip'];

type Timeless<Event> = Event extends unknown ? Omit<Event, 'at'> : never;

/** Small explicit histories: each call is the next event, a millisecond later. */
export class Story {
  readonly events: HistoryEvent[] = [];
  readonly #times = new Map<string, number>();
  #now = 0;

  constructor(guarantees: readonly GuaranteeName[] = ALL, clients = ['c', 'd']) {
    for (const client of clients) this.events.push({ type: 'session', client, guarantees });
  }

  write(client: string, key: string, value: string | null, stamp: Stamp | null, more: Partial<WriteEvent> = {}): this {
    const clientTime = (this.#times.get(client) ?? 0) + 1;
    this.#times.set(client, clientTime);
    const head = {
      type: 'write',
      client,
      clientTime,
      key,
      value,
      ...this.#span(),
      replica: stamp?.[1] ?? null,
    } as const;
    const answer = stamp === null ? ({ outcome: 'unknown' } as const) : ({ outcome: 'accepted', stamp } as const);
    this.events.push({ ...head, ...answer, ...more });
    return this;
  }

  read(
    client: string,
    key: string,
    value: string | null,
    stamp: Stamp | null,
    seen?: Vector,
    more: Pick<ReadEvent, 'expires' | 'asOf'> = {},
  ): this {
    const head = { type: 'read', client, key, ...this.#span(), replica: 'a', ...(seen && { seen }), ...more } as const;
    if (value === null || stamp === null) this.events.push({ ...head, outcome: 'absent' });
    else this.events.push({ ...head, outcome: 'found', value, stamp });
    return this;
  }

  /** Puts the value under each of the keys at once. */
  batch(client: string, keys: readonly string[], value: string, stamp: Stamp): this {
    const [first, ...others] = keys as [string, ...string[]];
    this.write(client, first, value, stamp, { part: true });
    const part = this.events.at(-1) as WriteEvent;
    for (const key of others) this.events.push({ ...part, key });
    return this;
  }

  /** Several keys, of one state. */
  together(
    client: string,
    shown: readonly (readonly [key: string, value: string | null, stamp: Stamp | null])[],
  ): this {
    const when = this.#span();
    const together = this.events.length;
    for (const [key, value, stamp] of shown) {
      const head = { type: 'read', client, key, ...when, replica: 'a', together } as const;
      if (value === null || stamp === null) this.events.push({ ...head, outcome: 'absent' });
      else this.events.push({ ...head, outcome: 'found', value, stamp });
    }
    return this;
  }

  state(state: Partial<StateEvent> & Pick<StateEvent, 'seen'>): this {
    const { begin: at } = this.#span();
    const none = { received: [], base: 0, stable: 0, log: [], store: [], final: false };
    this.events.push({ type: 'state', at, replica: 'a', incarnation: 1, ...none, ...state });
    return this;
  }

  life(event: 'start' | 'end' | 'retired' | 'lost' | 'absent', replica = 'a', incarnation = 1, disk?: string): this {
    const life = { type: 'life', at: this.#span().begin, replica, incarnation, event } as const;
    this.events.push(disk === undefined ? life : { ...life, disk });
    return this;
  }

  /** Adds an event, or several, that only a complete history has. */
  inner(...events: readonly Timeless<InnerEvent>[]): this {
    for (const event of events) this.events.push({ ...event, at: this.#span().begin } as InnerEvent);
    return this;
  }

  device(...events: readonly Timeless<DeviceEvent>[]): this {
    for (const event of events) this.events.push({ ...event, at: this.#span().begin } as DeviceEvent);
    return this;
  }

  /** The checks that it breaks as a complete history, followed by the causes that excuse something in it. */
  judged(limits: Partial<Header> = {}): string[] {
    const header = { type: 'history', version: 1, complete: true, tieBreak: 'higher', retryWindow: 1_000 } as const;
    const lines = [{ ...header, ...limits }, ...this.events].map(formatLine);
    const { checks, excuses } = checkHistory(parseHistory(lines), MERGES);
    const broken = checks.filter(({ violations }) => violations > 0).map(({ check }) => check);
    return [...broken, ...Object.keys(excuses).map((cause) => `excused: ${cause}`)];
  }

  /** The checks that it breaks if its observer saw nothing inside the replicas. */
  broken(retryWindow = 1_000, tieBreak: 'higher' | 'lower' = 'higher'): CheckName[] {
    const header = { type: 'history', version: 1, tieBreak, retryWindow } as const;
    const events = this.events.filter(({ type }) => !INNER.includes(type));
    const report = checkHistory({ header, events }, MERGES);
    expect(new Set(report.violations.map(({ check }) => check)).size).toBe(
      report.checks.filter(({ violations }) => violations > 0).length,
    );
    return report.checks.filter(({ violations }) => violations > 0).map(({ check }) => check);
  }

  #span(): { begin: number; end: number } {
    this.#now += 1;
    return { begin: this.#now, end: this.#now };
  }
}

export const story = (...guarantees: readonly GuaranteeName[]): Story => new Story(guarantees);

export function logged(stamp: Stamp, name: string, key: string, value: string | null, resubmitted?: true): LoggedWrite {
  const [client, clientTime] = name.split(':') as [string, string];
  return { stamp, client, clientTime: Number(clientTime), key, value, ...(resubmitted && { resubmitted }) };
}

export const A1: Stamp = [1, 'a', 1];
export const A2: Stamp = [2, 'a', 1];
export const A3: Stamp = [3, 'a', 1];
export const B2: Stamp = [2, 'b', 1];
export const B3: Stamp = [3, 'b', 1];
