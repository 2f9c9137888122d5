import { pickOf, type Random, seededRandom } from '../../base/random.js';
import { GUARANTEES, type Guarantee } from '../../kv/core/sessions/session.js';
import { drawDeviceWorkload } from './device/workload.js';
import { drawFaults } from './draw-faults.js';
import {
  DRAWN_SEPARATELY,
  FAULT_NAMES,
  FAULTS,
  type FaultName,
  FOREIGN_FAULTS,
  STORE_FAULTS,
  THINK_MS,
  TRANSFER_FAULTS,
  UNDETECTED_FAULTS,
} from './faults.js';
import { withLulls } from './group/lulls.js';
import { drawGroupWorkload } from './group/workload.js';
import type { MergeSamples } from './merging.js';
import type { Plan, PlannedAction, PlannedClient } from './plan.js';
import { drawStory } from './progress/draw-story.js';
import { drawSqlWorkload } from './sqlite/sql-workload.js';
import { drawWorkload } from './workload.js';

export interface GenerateOptions {
  readonly replicas: number;
  readonly clients: number;
  /** Default: 0. */
  readonly devices?: number;
  /** Virtual hours during which clients act and faults occur. */
  readonly hours: number;
  /** Milliseconds that a client waits between two operations, on average. Default: `THINK_MS`. */
  readonly thinkMs?: number;
  /** The percentage of operations that read; null, the default: each run draws it. */
  readonly reads?: number | null;
  /** The kinds of faults that runs may have. Each run has some of them. */
  readonly faults: 'all' | 'none' | readonly FaultName[];
  /** As in `Plan`. Default: `usual`. */
  readonly limits?: Plan['limits'];
  /** As in `Plan`. Default: `none`. */
  readonly group?: Plan['group'];
  /** As in `Plan`. Default: `off`. */
  readonly sql?: Plan['sql'];
  /** True to draw a story for the progress check. The seed then chooses the whole world, and no other option counts. */
  readonly progress?: boolean;
}

const HOUR_MS = 3_600_000;
/**
 * The periods of anti-entropy and of compaction, in short and in long runs. In both, new writes are announced
 * immediately, and the periods matter only for missed writes. With the short periods a long run would spend most of its
 * work on empty pulls.
 */
const PERIODS = {
  short: { antiEntropyMs: [2_000, 5_000, 10_000, 30_000], compactMs: [2_000, 10_000] },
  long: { antiEntropyMs: [10_000, 20_000, 30_000, 60_000], compactMs: [10_000, 30_000] },
  /** For runs with a group, which focus on the group. */
  beside: [60_000],
} as const;
const LONG_MS = HOUR_MS / 2;
/** These values derive further seeds from a seed. */
const CHANGING = 0x5eed;
const MERGING = 0x3e26e;
const BATCHING = 0x0ba7c4e5;
const LASTING = 0x77c;
const ACROSS = 0xac055;
const APART = 0xa9a27;
const OPERATING = 0x09e2a7;
const UNDETECTED = 0x07de7ec7;
const TRANSFERS = 0x72a5fe2;
const FOREIGN = 0xf02e19;
const LULLS = 0x1d1e_77a3;
const GROUPING = 0x6409;
const DEVICES = 0xde71c;
const TRANSACTING = 0x50c1;
/** In runs with a group, clients use the store this many times less often. Other runs cover the store. */
const STORE_PAUSES = 10;
/** One run in this many keeps its history whole, so that merges can read other keys. */
const WHOLE_ONE_OF = 6;

/** The guarantees that a session may ask for: all, the two for reads, one, or none. */
const GUARANTEE_SETS: readonly (readonly Guarantee[])[] = [
  GUARANTEES,
  GUARANTEES,
  ['read-your-writes', 'monotonic-reads'],
  ['read-your-writes', 'monotonic-reads'],
  ...GUARANTEES.map((one) => [one]),
  [],
];

/**
 * Draws a run from a seed: the world, the actions of clients, and the faults. `samples` are the merge procedures with
 * which all clients write. Without any, some runs use the built-in ones.
 */
export function generatePlan(seed: number, options: GenerateOptions, samples: readonly MergeSamples[] = []): Plan {
  if (options.progress === true) return drawStory(seed);
  const { thinkMs = THINK_MS } = options;
  const isReading = samples.some(({ reads = 0 }) => reads > 0);
  const random = seededRandom(seed);
  const across = seededRandom(seed ^ ACROSS);
  const pick = <T>(from: readonly T[]): T => pickOf(from, random);
  const ids = Array.from({ length: options.replicas }, (_, i) => `r${i + 1}`);
  const durationMs = Math.max(1_000, Math.round(options.hours * HOUR_MS));
  const clock = random.below(10) < 7 ? 'hybrid' : 'logical';
  const windows = clock === 'hybrid' ? [20_000, 60_000, 120_000, 600_000] : [200, 1_000, 10_000];
  const periods = durationMs < LONG_MS ? PERIODS.short : PERIODS.long;
  const isGroup = (options.group ?? 'none') !== 'none';
  const antiEntropyMs = pick(isGroup ? PERIODS.beside : periods.antiEntropyMs);
  const world = {
    tieBreak: pick(['higher', 'lower'] as const),
    clock,
    retryWindowMs: pick(windows),
    history: across.below(WHOLE_ONE_OF) === 0 || isReading ? 'whole' : 'pruned',
    antiEntropyMs,
    compactMs: pick(isGroup ? PERIODS.beside : periods.compactMs),
    maxDriftMs: clock === 'hybrid' ? pick([60_000, 'default', 'default', 'default'] as const) : null,
    durationMs,
    limits: options.limits ?? 'usual',
    group: options.group ?? 'none',
    sql: options.sql ?? 'off',
  } as const;
  const clients: PlannedClient[] = Array.from({ length: options.clients }, (_, i) => {
    const tries = 1 + random.below(options.replicas);
    return { id: `c${i + 1}`, guarantees: pick(GUARANTEE_SETS), ...(random.below(2) === 0 ? { tries } : {}) };
  });
  const names = clients.map(({ id }) => id);
  const devices = Array.from({ length: options.devices ?? 0 }, (_, i) => `d${i + 1}`);
  const draw = (random: Random, those: readonly FaultName[], workload: readonly PlannedAction[]): PlannedAction[] => {
    return drawFaults({
      random,
      ids,
      clients: [...names, ...devices],
      workload,
      kinds: chosen(options.faults, those, random),
      ...world,
    });
  };
  const faults = draw(
    random,
    FAULT_NAMES.filter(
      (name) =>
        ![DRAWN_SEPARATELY, STORE_FAULTS, UNDETECTED_FAULTS, TRANSFER_FAULTS, FOREIGN_FAULTS].some((it) =>
          it.has(name),
        ),
    ),
    [],
  );
  const changing = seededRandom(seed ^ CHANGING);
  const merging = seededRandom(seed ^ MERGING);
  const batching = seededRandom(seed ^ BATCHING);
  const lasting = seededRandom(seed ^ LASTING);
  const drawing = { random, changing, merging, batching, lasting, across, samples };
  const workload = drawWorkload({
    ...drawing,
    ids,
    clients: names,
    durationMs,
    history: world.history,
    thinkMs: thinkMs * (world.group === 'none' ? 1 : STORE_PAUSES),
    reads: options.reads ?? null,
  });
  const links = drawLinks(ids, random);
  const late = new Set(faults.flatMap(({ action }) => (action.kind === 'join' ? [action.replica] : [])));
  const founders = ids.filter((id) => !late.has(id));
  const ofGroup =
    world.group === 'none'
      ? []
      : drawGroupWorkload({
          random: seededRandom(seed ^ GROUPING),
          founders,
          ids,
          clients: names,
          durationMs,
          thinkMs,
          isRestless: options.faults !== 'none',
        });
  const transactions =
    world.sql === 'off'
      ? []
      : drawSqlWorkload({ random: seededRandom(seed ^ TRANSACTING), clients: names, durationMs, thinkMs });
  const requests = isGroup
    ? withLulls([...ofGroup, ...transactions], names, durationMs, seededRandom(seed ^ LULLS))
    : [];
  const apart = draw(
    seededRandom(seed ^ APART),
    FAULT_NAMES.filter((name) => DRAWN_SEPARATELY.has(name)),
    workload,
  );
  const ofStore = isGroup ? [] : draw(seededRandom(seed ^ OPERATING), [...STORE_FAULTS], workload);
  const undetected = isGroup ? [] : draw(seededRandom(seed ^ UNDETECTED), [...UNDETECTED_FAULTS], workload);
  const transfers = seededRandom(seed ^ TRANSFERS);
  // The transfers of a run are small, so half of the runs lower the steps of milestones and of installations.
  const transferBytes = pickOf([null, null, 20_000, 0], transfers);
  const ofTransfers = isGroup ? [] : draw(transfers, [...TRANSFER_FAULTS], workload);
  const foreign = isGroup ? [] : draw(seededRandom(seed ^ FOREIGN), [...FOREIGN_FAULTS], workload);
  const hasFaults = options.faults === 'all' || (options.faults !== 'none' && options.faults.length > 0);
  const ofDevices =
    devices.length === 0
      ? []
      : drawDeviceWorkload({ random: seededRandom(seed ^ DEVICES), ids, devices, durationMs, thinkMs, hasFaults });
  return {
    seed,
    replicas: founders,
    clients,
    ...(devices.length === 0 ? {} : { devices }),
    ...(links === null ? {} : { links }),
    ...world,
    ...(transferBytes === null ? {} : { transferBytes }),
    actions: inOrder(
      [
        ...requests,
        ...workload,
        ...faults,
        ...apart,
        ...ofStore,
        ...undetected,
        ...ofTransfers,
        ...foreign,
        ...ofDevices,
      ],
      durationMs,
    ),
  };
}

/** Draws the links: a full mesh (null), a ring, a star, a chain, or a random tree. */
function drawLinks(ids: readonly string[], random: Random): [string, string][] | null {
  const [first = '', ...others] = ids;
  const last = ids.at(-1) ?? first;
  const towards = (placeOf: (i: number) => number): [string, string][] =>
    others.map((id, i) => [id, ids[placeOf(i)] ?? first]);
  switch (random.below(8)) {
    case 0:
      return towards(() => 0);
    case 1:
      return towards((i) => i);
    case 2:
      return [...towards((i) => i), [first, last]];
    case 3:
      return towards((i) => random.below(i + 1));
    default:
      return null;
  }
}

/** Draws which of the `names` a run has, and the intensity of each. */
function chosen(
  faults: GenerateOptions['faults'],
  names: readonly FaultName[],
  random: Random,
): ReadonlyMap<FaultName, number> {
  const allowed = faults === 'all' ? FAULT_NAMES : faults === 'none' ? [] : faults;
  const kinds = new Map<FaultName, number>();
  for (const name of names) {
    // Values are drawn for every kind, so that a run with fewer kinds is otherwise the same.
    const isIn = random.below(1_000) < FAULTS[name].inRun * 1_000 || (faults !== 'all' && faults !== 'none');
    const intensity = [0.3, 1, 3][random.below(3)] as number;
    if (isIn && allowed.includes(name)) kinds.set(name, intensity);
  }
  return kinds;
}

function inOrder(actions: readonly PlannedAction[], durationMs: number): PlannedAction[] {
  return actions.filter(({ at }) => at <= durationMs).sort((a, b) => a.at - b.at);
}
