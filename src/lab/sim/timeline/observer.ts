import { type Origin, originOf, type ReplicaId } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import { VersionVector } from '../../../kv/core/model/version-vector.js';
import type { HistoryEvent, ReadEvent, WriteEvent } from '../../check/history.js';
import type { Plan } from '../plan.js';
import { replicasOf } from '../plan-names.js';
import type { SimMachine } from '../sim-machine.js';
import type { Wire } from '../wire.js';
import type { World } from '../world.js';
import { type Band, type ClientCut, type Partition, PERIODS, type Requests, type RunTimeline } from './timeline.js';

/** While the replicas catch up after a partition or the last fault, they are looked at this often, in milliseconds. */
const CATCHING_UP_MS = 100;
/** That interval grows to this fraction of the wait, so that a long wait takes few looks. */
const WAIT_FRACTION = 1 / 50;

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

interface OpenLane {
  readonly replica: string;
  readonly bands: Mutable<Band>[];
  readonly lag: (readonly [number, number])[];
  readonly losses: number[];
  readonly writes: Map<number, number>;
  readonly refusals: Map<number, number>;
  /** True if its last band has not ended. */
  isInBand: boolean;
  /** Its vector when it last ran. */
  seen: VersionVector;
}

/** Records the timeline of a run. It changes nothing in the world, so the run has the same hash without it. */
export class TimelineObserver {
  readonly #plan: Plan;
  readonly #periodMs: number;
  readonly #lanes: ReadonlyMap<string, OpenLane>;
  /** The accept times of the writes of each origin, ascending. */
  readonly #accepted = new Map<Origin, number[]>();
  readonly #partitions: Mutable<Partition>[] = [];
  /** The sides at the last look, since when they were so, and how long the `sides` of the last partition lasted. */
  #sides = { now: [] as Partition['sides'], since: 0, longestMs: 0 };
  #isPartitioned = false;
  /** The writes that existed when the last partition ended; null once every replica has them. */
  #awaited: VersionVector | null = null;
  readonly #requests: Record<'ofCutClients' | 'during' | 'outside', Mutable<Requests>> = {
    ofCutClients: { served: 0, refused: 0, failed: 0 },
    during: { served: 0, refused: 0, failed: 0 },
    outside: { served: 0, refused: 0, failed: 0 },
  };
  readonly #failures = new Map<number, number>();
  readonly #cutFailures = new Map<number, number>();
  readonly #clientCuts: Mutable<ClientCut>[] = [];
  /** The clients that had a cut link at the last look. */
  #cutClients: readonly string[] = [];
  #lastRequest = '';
  #equalSince: number | null = null;
  #agreedAt: number | null = null;
  /** Null before the run, and after convergence. */
  #world: World | null = null;
  #lookedAt = 0;
  #isDue = false;
  #cancelLook = (): void => undefined;

  constructor(plan: Plan) {
    this.#plan = plan;
    this.#periodMs = Math.max(1, Math.ceil(plan.durationMs / PERIODS));
    const ids = [...new Set(replicasOf(plan))].sort((a, b) => a.length - b.length || (a < b ? -1 : 1));
    const laneOf = (replica: string): OpenLane => {
      const tallies = { writes: new Map(), refusals: new Map() };
      return { replica, bands: [], lag: [], losses: [], isInBand: false, seen: new VersionVector(), ...tallies };
    };
    this.#lanes = new Map(ids.map((id) => [id, laneOf(id)]));
  }

  begin(world: World): void {
    this.#world = world;
    this.changed();
  }

  /** Looks at the world once the events of this instant have run. */
  changed(): void {
    if (!this.#isDue) this.#lookAfter(0);
  }

  take(event: HistoryEvent): void {
    if (event.type === 'life' && event.event === 'lost') this.#lanes.get(event.replica)?.losses.push(event.at);
    if (event.type === 'fault' || event.type === 'life') this.changed();
    else if (event.type === 'read' || event.type === 'write') this.#count(event);
    else if (event.type === 'accept') {
      const [acceptTime, id, incarnation] = event.stamp;
      const origin = originOf(id as ReplicaId, incarnation);
      const times = this.#accepted.get(origin) ?? [];
      times.splice(upTo(times, acceptTime), 0, acceptTime);
      this.#accepted.set(origin, times);
    }
  }

  /** Ends the observation, when the wait for convergence is over. */
  end(hasAgreed: boolean): void {
    this.#look();
    this.#cancelLook();
    this.#world = null;
    if (!hasAgreed) return;
    // Equal vectors are not enough if the values differed at the last round.
    const since = this.#equalSince ?? this.#lookedAt;
    this.#agreedAt = this.#lookedAt - since <= this.#plan.antiEntropyMs ? since : this.#lookedAt;
  }

  get timeline(): RunTimeline {
    return {
      durationMs: this.#plan.durationMs,
      periodMs: this.#periodMs,
      lanes: Array.from(this.#lanes.values(), ({ seen: _, isInBand: __, ...lane }) => lane),
      partitions: this.#partitions,
      clientCuts: this.#clientCuts,
      ...this.#requests,
      failures: this.#failures,
      cutFailures: this.#cutFailures,
      agreedAt: this.#agreedAt,
    };
  }

  #count({ type, client, begin, end, replica, outcome }: ReadEvent | WriteEvent): void {
    // The keys of a batch, or of a multi-key read, have a line each.
    const name = `${client} ${begin} ${end}`;
    if (name === this.#lastRequest || begin > this.#plan.durationMs) return;
    this.#lastRequest = name;

    const cause = this.#causeOf(client, begin);
    const lane = this.#lanes.get(replica ?? '');
    const kind =
      outcome === 'missing' ? 'refused' : outcome === 'failed' || outcome === 'unknown' ? 'failed' : 'served';
    this.#requests[cause][kind] += 1;
    const failed = cause === 'ofCutClients' ? this.#cutFailures : this.#failures;
    const tally = { failed, refused: lane?.refusals, served: type === 'write' ? lane?.writes : null }[kind];
    const period = Math.floor((end ?? begin) / this.#periodMs);
    tally?.set(period, (tally.get(period) ?? 0) + 1);
  }

  /** Classifies a request that ends now. */
  #causeOf(client: string, begin: number): 'ofCutClients' | 'during' | 'outside' {
    const lastCut = this.#clientCuts.findLast(({ clients }) => clients.includes(client));
    if (this.#cutClients.includes(client) || begin < (lastCut?.to ?? 0)) return 'ofCutClients';
    const partition = this.#partitions.findLast(({ from }) => from <= begin);
    const isOpen = this.#isPartitioned && partition === this.#partitions.at(-1);
    return partition !== undefined && (isOpen || begin < partition.to) ? 'during' : 'outside';
  }

  #followClients(world: World): void {
    const { now } = world.scheduler;
    const machines = [...world.machines.values()];
    const cut = [...world.clients].filter(([, client]) =>
      machines.some((machine) => wiresOf(world, client, machine).some(({ isCut }) => isCut)),
    );
    const clients = cut.map(([id]) => id);
    const open = this.#cutClients.length === 0 ? undefined : this.#clientCuts.at(-1);
    if (open !== undefined) open.to = now;
    if (clients.length > 0 && String(clients) !== String(this.#cutClients))
      this.#clientCuts.push({ from: now, to: now, clients });
    this.#cutClients = clients;
  }

  #lookAfter(ms: number): void {
    if (this.#world === null) return;
    this.#cancelLook();
    this.#isDue = ms === 0;
    this.#cancelLook = this.#world.scheduler.after(Math.ceil(ms), () => this.#look());
  }

  #look(): void {
    const world = this.#world;
    if (world === null) return;
    const { now } = world.scheduler;
    const sides = sidesOf(world);
    const all = new VersionVector();
    for (const lane of this.#lanes.values()) {
      lane.seen = world.machines.get(lane.replica)?.replica?.seen() ?? lane.seen;
      all.merge(lane.seen);
    }

    const total = this.#writesIn(all);
    for (const lane of this.#lanes.values()) {
      const machine = world.machines.get(lane.replica);
      extendBands(lane, machine === undefined ? ABSENT : stateOf(world, machine, sides), now);
      const lag = machine === undefined ? 0 : total - this.#writesIn(lane.seen);
      if (lag !== (lane.lag.at(-1)?.[1] ?? 0)) lane.lag.push([now, lag]);
    }
    this.#followPartition(world, sides, all);
    this.#followClients(world);
    this.#lookedAt = now;

    const { durationMs } = this.#plan;
    const isEqual = [...world.machines.values()].every(({ replica }) => replica?.seen().dominates(all) === true);
    this.#equalSince = now >= durationMs && isEqual ? (this.#equalSince ?? now) : null;
    const healedAt = this.#awaited === null ? null : (this.#partitions.at(-1)?.to ?? null);
    const waitsSince = now >= durationMs ? durationMs : healedAt;
    const soonMs = waitsSince === null ? Infinity : Math.max(CATCHING_UP_MS, WAIT_FRACTION * (now - waitsSince));
    this.#lookAfter(now < durationMs ? Math.min(soonMs, this.#periodMs, durationMs - now) : soonMs);
  }

  #writesIn(vector: VersionVector): number {
    let writes = 0;
    for (const [origin, acceptTime] of vector.entries()) writes += upTo(this.#accepted.get(origin) ?? [], acceptTime);
    return writes;
  }

  #followPartition({ scheduler: { now }, machines }: World, sides: readonly string[][], all: VersionVector): void {
    const last = this.#partitions.at(-1);
    if (this.#isPartitioned && last !== undefined) {
      last.to = now;
      if (now - this.#sides.since > this.#sides.longestMs) {
        this.#sides.longestMs = now - this.#sides.since;
        last.sides = this.#sides.now;
      }
      if (sides.length === 1) this.#awaited = all;
      else last.hasChanged ||= JSON.stringify(sides) !== JSON.stringify(this.#sides.now);
    } else if (sides.length > 1) {
      this.#partitions.push({ from: now, to: now, sides, hasChanged: false, caughtUpAt: null });
      this.#sides = { now: sides, since: now, longestMs: 0 };
      this.#awaited = null;
    }
    this.#isPartitioned = sides.length > 1;
    if (JSON.stringify(sides) !== JSON.stringify(this.#sides.now))
      this.#sides = { ...this.#sides, now: sides, since: now };

    // Writes that were lost meanwhile are not awaited.
    const awaited = this.#awaited?.meet(all);
    if (awaited === undefined || last === undefined) return;
    if ([...machines.keys()].some((id) => this.#lanes.get(id)?.seen.dominates(awaited) === false)) return;
    last.caughtUpAt = now;
    this.#awaited = null;
  }
}

type State = Pick<Band, 'kind' | 'with'>;

const ABSENT: State = { kind: 'absent', with: [] };

function extendBands(lane: OpenLane, state: State | null, now: number): void {
  const open = lane.isInBand ? lane.bands.at(-1) : undefined;
  lane.isInBand = state !== null;
  if (open !== undefined) open.to = now;
  if (state === null || (open?.kind === state.kind && String(open.with) === String(state.with))) return;
  lane.bands.push({ from: now, to: now, ...state });
}

/** Null if the replica is well. */
function stateOf(world: World, machine: SimMachine, sides: readonly string[][]): State | null {
  if (!machine.isRunning) return { kind: 'down', with: [] };
  if (machine.host.process.isPaused) return { kind: 'paused', with: [] };
  const side = sides.find((ids) => ids.includes(machine.id)) ?? [];
  // If no side is the largest, all are cut off.
  const isMain = side === sides[0] && side.length > (sides[1]?.length ?? 0);
  if (!isMain) return { kind: 'apart', with: side.filter((id) => id !== machine.id) };
  const wires = world
    .peersOf(machine.id)
    .flatMap((peer) => (side.includes(peer.id) ? wiresOf(world, machine, peer) : []));
  return wires.some(({ isCut, pace }) => isCut || pace !== null) ? { kind: 'impaired', with: [] } : null;
}

/** Returns the sets of replicas that links connect, the largest first. A call needs both directions of its link. */
function sidesOf(world: World): string[][] {
  const left = new Set(world.machines.values());
  const sides: string[][] = [];
  for (const first of left) {
    const side = new Set([first]);
    for (const machine of side) {
      left.delete(machine);
      if (side.size === world.machines.size) continue;
      for (const peer of world.peersOf(machine.id)) {
        if (!side.has(peer) && !wiresOf(world, machine, peer).some(({ isCut }) => isCut)) side.add(peer);
      }
    }
    sides.push([...world.machines.values()].filter((it) => side.has(it)).map(({ id }) => id));
  }
  return sides.sort((a, b) => b.length - a.length);
}

function wiresOf({ network }: World, a: Pick<SimMachine, 'host'>, b: SimMachine): readonly Wire[] {
  return [network.wire(a.host, b.host), network.wire(b.host, a.host)];
}

/** Returns how many of the ascending times are at most `time`. */
function upTo(times: readonly number[], time: number): number {
  return countBefore(times.length, (at) => (times[at] as number) <= time);
}
