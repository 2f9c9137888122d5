import { pickOf, type Random, seededRandom } from '../../../base/random.js';
import { GUARANTEES } from '../../../kv/core/sessions/session.js';
import { type Action, CALM } from '../actions.js';
import type { Plan, PlannedAction } from '../plan.js';
import type { Spells } from '../spells.js';
import type { Pace } from '../wire.js';

/*
 * The plans of the progress check. An office has one to three outposts. They are cut off, and backlogs grow. Then their
 * links return, as bad as they will stay. A day takes a few minutes, and the horizon is some of those days.
 */

const OFFICE = 'r1';
const SECOND = 1_000;
/** The time at which the outposts are cut off. By then all replicas have met. */
const LEAVE_MS = 20 * SECOND;
/** Slow links, which a small backlog occupies for long. */
const PACES: readonly Pace[] = [
  { bytesPerSecond: 2_000, delayMs: 20 },
  { bytesPerSecond: 2_000, delayMs: 300 },
  { bytesPerSecond: 2_500, delayMs: 100 },
];
/** A link that only pipelined requests fill. It needs a large backlog, so only one run in this many has it. */
const SATELLITE: Pace = { bytesPerSecond: 40_000, delayMs: 600 };
const SATELLITE_ONE_OF = 16;
/** The longest time that a backlog takes at the full bandwidth, and the most bytes that it has. */
const BACKLOG_MS = 170 * SECOND;
const BACKLOG_BYTES_MAX = 1_200_000;
/** The days of the lasting faults. A snapshot is due only when the reference link has carried all of it, which takes more. */
const DAYS = { log: 7, snapshot: 12 };

/** How an outpost's story continues when its link returns. */
type Fate = 'stays' | 'gone' | 'replaced' | 'new';

/** What else is special about the last outpost. Each is drawn for one story in this many. */
const ONE_OF = { nat: 4, restricted: 5, late: 5, narrow: 12 };
/** A replica is linked late only after it has been serving for this long. */
const ESTABLISHED_MS = 330 * SECOND;
/** Derives the seed of those draws from that of the story. */
const SPECIALS = 0x5bd1e995;
/** A narrow link passes requests and notices, and no batch. */
const NARROW_BYTES = 700;

/** Draws a story with lasting faults. */
export function drawStory(seed: number): Plan {
  return new StoryDrawing(seed).plan();
}

class StoryDrawing {
  readonly #seed: number;
  readonly #random: Random;
  readonly #actions: PlannedAction[] = [];
  readonly #day: Spells;
  readonly #dayMs: number;
  readonly #horizonMs: number;
  /** The time at which the links return, and that at which the run ends. */
  readonly #fromMs: number;
  readonly #endMs: number;

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = seededRandom(seed);
    // A sender resumes its compaction a minute after the last page of a snapshot, so most nights are longer.
    this.#day = { upMs: this.#between(90, 130) * SECOND, downMs: this.#pick([30, 200, 250]) * SECOND };
    this.#dayMs = this.#day.upMs + this.#day.downMs;
    this.#horizonMs = this.#pick([4, 5]) * this.#dayMs;
    // After an absence beyond the horizon, the transfers begin with snapshots.
    this.#fromMs = LEAVE_MS + Math.round(this.#pick([0.2, 0.2, 0.9, 1.4, 1.4]) * this.#horizonMs);
    this.#endMs = this.#fromMs + (this.#fromMs > this.#horizonMs ? DAYS.snapshot : DAYS.log) * this.#dayMs;
  }

  plan(): Plan {
    const outposts = ['r2', 'r3', 'r4'].slice(0, this.#pick([1, 1, 1, 1, 2, 2, 2, 2, 2, 3]));
    const shape = this.#pick(['star', 'star', 'chain', 'mesh']);
    const fate = this.#pick<Fate>(['stays', 'stays', 'stays', 'gone', 'gone', 'replaced', 'new']);
    const ids = [OFFICE, ...outposts];
    const last = ids.at(-1) as string;
    const links = outposts.flatMap((id, i) => {
      const peers = shape === 'mesh' ? ids.slice(0, i + 1) : [shape === 'chain' ? (ids[i] as string) : OFFICE];
      return peers.map((peer) => [peer, id] as const);
    });
    const founders = ids.filter((id) => fate !== 'new' || id !== last);
    const pace = this.#random.below(SATELLITE_ONE_OF) === 0 ? SATELLITE : this.#pick(PACES);
    const backlogBytes = Math.min((pace.bytesPerSecond * BACKLOG_MS) / SECOND, BACKLOG_BYTES_MAX);

    for (const id of founders) this.#add(0, { kind: 'roam', client: clientOf(id), replica: id });
    this.#add(SECOND, { kind: 'horizon', replica: OFFICE, ms: this.#horizonMs });
    this.#add(2 * SECOND, { kind: 'put', client: clientOf(OFFICE), key: 'opened', value: 'yes' });
    for (const [a, b] of links) this.#drawLink(a, b, this.#random.below(4) === 0 ? this.#pick(PACES) : pace, founders);

    // An empty replica needs the office's data, and a lost one must have had something to send.
    const senders = {
      stays: this.#pick([[OFFICE], [last], founders]),
      gone: [last],
      replaced: [OFFICE, last],
      new: [OFFICE],
    };
    for (const id of senders[fate]) this.#drawBacklog(id, backlogBytes / Math.sqrt(senders[fate].length));
    for (const id of founders) this.#drawDailyWork(id, founders);
    for (const id of ids) if (id !== last || fate !== 'gone') this.#drawNights(id);
    this.#drawFate(last, fate, (SECOND * backlogBytes) / pace.bytesPerSecond);
    this.#drawWeather();
    const isNarrow = this.#drawSpecials(last, fate, links);

    return {
      seed: this.#seed,
      replicas: founders,
      clients: founders.map((id) => ({ id: clientOf(id), guarantees: this.#pick([GUARANTEES, []]), tries: 1 })),
      links,
      tieBreak: this.#pick(['higher', 'lower'] as const),
      clock: 'hybrid',
      retryWindowMs: this.#pick([20, 60]) * SECOND,
      history: this.#random.below(8) === 0 ? 'whole' : 'pruned',
      antiEntropyMs: 10 * SECOND,
      // Each period also compares all keys with a peer, which would take most of the time of a run. But a
      // replica notices a stall only once a period.
      compactMs: isNarrow ? 20 * SECOND : Math.round(0.8 * this.#dayMs),
      maxDriftMs: 'default',
      limits: 'usual',
      group: 'none',
      sql: 'off',
      progressFromMs: this.#fromMs,
      durationMs: this.#endMs,
      actions: this.#actions.filter(({ at }) => at <= this.#endMs).sort((a, b) => a.at - b.at),
    };
  }

  /** The link is cut, and returns slow. It may be up only for spells, or never return. */
  #drawLink(a: string, b: string, pace: Pace, founders: readonly string[]): void {
    const how = this.#pick(['up', 'up', 'up', 'spells', 'spells', 'spells', 'spells', a === OFFICE ? 'up' : 'cut']);
    const backAt = this.#fromMs + (founders.includes(b) ? this.#pick([0, 0, this.#random.below(this.#dayMs)]) : 0);
    for (const ends of [
      { from: a, to: b },
      { from: b, to: a },
    ]) {
      this.#add(LEAVE_MS, { kind: 'cut', ...ends });
      this.#add(LEAVE_MS, { kind: 'pace', ...ends, ...pace });
      if (how === 'up') this.#add(backAt, { kind: 'mend', ...ends });
    }
    if (how === 'spells') this.#add(backAt, { kind: 'spells', from: a, to: b, ...this.#day });
  }

  /** New keys, and between them a status key or a few prices that are overwritten. */
  #drawBacklog(id: string, bytes: number): void {
    const client = clientOf(id);
    const count = this.#between(60, 120);
    const everyMs = Math.floor((this.#pick([0.1, 0.1, 0.95]) * (this.#fromMs - LEAVE_MS)) / count);
    const at = LEAVE_MS + SECOND;
    const sales = { prefix: `${id}/sale/`, keys: count, count, bytes: Math.round(bytes / count), everyMs };
    this.#add(at, { kind: 'stream', client, ...sales });
    if (this.#random.below(4) === 0) return;
    const [keys, size] = this.#pick([
      [1, 20],
      [1, 600],
      [8, 100],
    ] as const);
    const states = { prefix: `${id}/state/`, keys, count: count >> 1, bytes: size, everyMs: 2 * everyMs };
    this.#add(at + (everyMs >> 1), { kind: 'stream', client, ...states });
  }

  /** About one small operation a day, far below what any link carries. Some replicas are idle. */
  #drawDailyWork(id: string, ids: readonly string[]): void {
    if (this.#random.below(4) === 0) return;
    const client = clientOf(id);
    for (let at = LEAVE_MS, n = 1; at < this.#endMs; at += this.#between(1, 2 * this.#dayMs), n++) {
      const [value, other] = [`${client}.${n}`, this.#pick(ids)];
      this.#add(
        at,
        this.#pick<Action>([
          { kind: 'put', client, key: `${id}/note/${n}`, value },
          { kind: 'put', client, key: 'notice-board', value },
          { kind: 'batch', client, keys: [`${id}/order/${n}`, `${id}/last-order`], value },
          { kind: 'increment', client, key: 'visitors', by: 1 },
          { kind: 'delete', client, key: `${id}/note/${this.#between(1, n)}` },
          { kind: 'getMany', client, keys: [`${other}/sale/${n}`, `${other}/state/0`, 'visitors'] },
        ]),
      );
    }
  }

  /** The replica may be switched off every night, at a time of its own or when the spells end. */
  #drawNights(replica: string): void {
    if (this.#random.below(replica === OFFICE ? 5 : 2) > 0) return;
    const downMs = this.#pick([2 * SECOND, this.#day.downMs >> 1]);
    const at = this.#fromMs + SECOND + this.#pick([0, 0, this.#random.below(this.#dayMs)]);
    const how = this.#pick(['kill', 'power'] as const);
    this.#add(at, { kind: 'nightly', replica, upMs: this.#dayMs - downMs, downMs, how });
  }

  /** `transferMs` is about how long a backlog takes, so that a loss often interrupts it. */
  #drawFate(replica: string, fate: Fate, transferMs: number): void {
    const at = this.#fromMs + this.#between(transferMs / 4, transferMs + 30 * SECOND);
    if (fate === 'new') this.#add(this.#fromMs, { kind: 'join', replica });
    if (fate === 'gone' || fate === 'replaced') this.#add(at, { kind: 'crash', replica, how: 'power' });
    if (fate === 'gone' && this.#random.below(3) === 0)
      this.#add(at + 2 * this.#dayMs, { kind: 'retire', replica, at: OFFICE });
    if (fate !== 'replaced') return;
    this.#add(at, { kind: 'wipe', replica });
    this.#add(at + this.#between(SECOND, this.#dayMs), { kind: 'start', replica });
  }

  /** The outpost may be restricted, and either behind NAT or linked late. True if one of its links drops batches for a day. */
  #drawSpecials(replica: string, fate: Fate, links: readonly (readonly [string, string])[]): boolean {
    const random = seededRandom(this.#seed ^ SPECIALS);
    const has = (what: keyof typeof ONE_OF): boolean => random.below(ONE_OF[what]) === 0;
    const peers = links.filter(([, b]) => b === replica).map(([a]) => a);
    if (has('restricted')) this.#add(0, { kind: 'restrict', replica });
    if (has('nat')) this.#add(fate === 'new' ? this.#fromMs : 0, { kind: 'nat', replica });
    else if (has('late') && fate !== 'new' && this.#fromMs > ESTABLISHED_MS) {
      this.#add(2 * SECOND, { kind: 'put', client: clientOf(replica), key: `${replica}/opened`, value: 'yes' });
      for (const from of peers) this.#add(this.#fromMs, { kind: 'meet', from, to: replica });
    }
    if (!has('narrow')) return false;
    const ends = [peers[0] as string, replica];
    const [from, to] = (random.below(2) === 0 ? ends : ends.toReversed()) as [string, string];
    this.#add(this.#fromMs, { kind: 'narrow', from, to, bytes: NARROW_BYTES, forMs: this.#dayMs });
    return true;
  }

  /** Until the links return, the clients' messages may be lost, repeated and reordered. */
  #drawWeather(): void {
    if (this.#random.below(4) > 0) return;
    this.#add(LEAVE_MS, { kind: 'weather', weather: { ...CALM, loss: 0.01, duplication: 0.02, reordering: 0.01 } });
    this.#add(this.#fromMs, { kind: 'weather', weather: CALM });
  }

  #add(at: number, action: Action): void {
    this.#actions.push({ at, action });
  }

  #pick<T>(from: readonly T[]): T {
    return pickOf(from, this.#random);
  }

  #between(least: number, most: number): number {
    return Math.round(least) + this.#random.below(Math.round(most - least) + 1);
  }
}

function clientOf(replica: string): string {
  return replica.replace('r', 'c');
}
