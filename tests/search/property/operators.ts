import { DEFAULT_HORIZON_MS } from '../../../src/base/limits.js';
import { pickOf, type Random, seededRandom } from '../../../src/base/random.js';
import { OperatorCluster, type Story, USES, useOf } from './operator-cluster.js';
import { Judge, type Tally } from './operator-judge.js';
import { checkRelayedClaims, drawReturns } from './operator-returns.js';
import type { WatchedCaches } from './watched-caches.js';

/** Whole sides retire each other. With many keys, a later put rarely hides that a write is missing. */
const RETURNING = {
  horizonMs: DEFAULT_HORIZON_MS,
  retires: true,
  restores: true,
  returns: true,
  windowMs: 1_000,
  keyCount: 12,
};

/** What operators do in each world, in addition to partitions, absences, restarts and interrupted transfers. */
export const WORLDS = {
  near: { horizonMs: null },
  away: { horizonMs: 1_500 },
  shortTrails: { horizonMs: 1_500, trailBytesMax: 120 },
  retired: { horizonMs: 1_500, retires: true },
  restored: { horizonMs: 1_500, retires: true, restores: true },
  apart: { horizonMs: 1_500, retires: true, restores: true, foundsApart: true },
  forgetful: { horizonMs: 1_500, retires: true, tombstonesMax: 0 },
  clocks: { horizonMs: null, hasWrongClocks: true },
  awayClock: { horizonMs: 1_500, hasWrongClocks: true },
  bornWrong: { horizonMs: 1_500, hasWrongClocks: true, startsWrong: true },
  // The horizon counts uptime, so a replica that is mostly off neither compacts nor learns what its peers compact.
  bornAsleep: { horizonMs: 300, hasWrongClocks: true, startsWrong: true, sleeper: 1 },
  foldedAsleep: { horizonMs: 300, hasWrongClocks: true, startsWrong: true, sleeper: 1, trailBytesMax: 120 },
  // All keys have values that expire, and operations that read them.
  expiring: { horizonMs: null, hasWrongClocks: true, use: 'cart' },
  awayExpiring: { horizonMs: 1_500, hasWrongClocks: true, use: 'cart' },
  snapshots: { horizonMs: null, revertsDisks: true },
  awaySnapshots: { horizonMs: 1_500, revertsDisks: true },
  retiredSnapshots: { horizonMs: 1_500, revertsDisks: true, retires: true },
  logicalSnapshots: { horizonMs: 1_500, revertsDisks: true, isLogical: true },
  revertedSources: { horizonMs: 300, revertsDisks: true, revertsSources: true },
  damaged: { horizonMs: 1_500, retires: true, restores: true, foundsApart: true, losesRecords: true },
  returningPuts: { ...RETURNING, use: 'puts' },
  returningAppends: { ...RETURNING, use: 'text' },
} as const;

/** In years, unless they have a unit. The last two leave a clock unset. */
const CLOCK_ERRORS = ['0', '0', '0', '2s', '-2s', '30s', '2m', '-2m', '1h', '-1h', '30d', '1', '-1', '10', '80', '-50'];

const COMMON_USES = Object.keys(USES).filter((use) => use !== 'cart');

export type World = keyof typeof WORLDS;

/**
 * Plays a random history of the core in which operators retire replicas that return, restore backups, revert and clone
 * disks, link separately initialized clusters, and set clocks wrong. Every write is checked by the stamp that its client
 * was given. So are the `caches`, if given. Returns what went wrong with a short story that shows it, or null.
 */
export function runOperators(seed: number, world: World, caches?: WatchedCaches, tally?: Tally): string | null {
  const story = drawStory(seededRandom(seed), world);
  const wrong = playStory(story, caches, tally);
  if (wrong === null || caches !== undefined) return wrong;
  const short = shrunk(story);
  return `${playStory(short)}\n${JSON.stringify(short)}`;
}

/** Plays explicit steps. Returns what went wrong, or null. */
export function playStory(story: Story, caches?: WatchedCaches, tally?: Tally): string | null {
  const cluster = new OperatorCluster(story, WORLDS[story.world]);
  const judge = new Judge(cluster, tally);
  try {
    for (const step of story.steps) {
      const machine = cluster.play(step);
      if (machine === null) continue;
      caches?.step(machine.replica, cluster.now);
      const wrong = judge.claims(machine) ?? (cluster.world.returns ? checkRelayedClaims(cluster, machine) : null);
      if (wrong !== null) return cluster.explained(wrong);
    }
    const wrong =
      cluster.heal() ?? judge.end() ?? caches?.judge(cluster.machines[0].replica, cluster.now, judge.recreated) ?? null;
    return wrong && cluster.explained(wrong);
  } catch (thrown) {
    return `${thrown.stack}`;
  }
}

/** Removes steps for as long as the story fails. */
export function shrunk(story: Story): Story {
  let { steps } = story;
  for (
    let size = 16, isShorter = false;
    size >= 1;
    [size, isShorter] = [isShorter && size === 1 ? 1 : size >> 1, false]
  ) {
    for (let at = steps.length - size; at >= 0; at -= size) {
      const fewer = steps.toSpliced(at, size);
      if (playStory({ ...story, steps: fewer }) !== null) [steps, isShorter] = [fewer, true];
    }
  }
  return { ...story, steps };
}

function drawStory(random: Random, world: World): Story {
  const options = WORLDS[world];
  if (options.returns) return drawReturns(random, world, options.use, options.keyCount);
  const keys = [0, 1, 2].map((i) => `${options.use ?? pickOf(COMMON_USES, random)}-${i}`);
  const isApart = options.foundsApart === true && random.below(2) === 0;
  const machines = Array.from({ length: 2 + random.below(3) }, () => ({
    side: isApart ? random.below(2) : 0,
    isOn: true,
  }));
  const sides = machines.map(({ side }) => side);
  const steps: string[] = [];
  for (let left = 60 + random.below(140); left > 0; left--) {
    const step = drawStep(random, options, machines, keys);
    steps.push(`${1 + random.below(random.below(20) === 0 ? 2_000 : 60)} ${step || 'wait'}`);
    // The disk of a source goes back right after an interrupted pull, so the requester may have the only copies.
    const source = options.revertsSources && /^pull \d (\d) \d/.exec(step || '')?.[1];
    if (source && random.below(4) === 0) steps.push(`1 restore ${source} ${random.below(1_000)}`);
  }
  // The sleeper first meets a replica that knows nothing of what was compacted.
  if (options.sleeper !== undefined) return { world, keys, sides: [...sides, 0], hub: 1, steps };
  return { world, keys, sides, hub: random.below(2), steps };
}

function drawStep(random: Random, world, machines, keys: readonly string[]): string | false | undefined {
  const [m, p, dice] = [random.below(machines.length), random.below(machines.length), random.below(1_000)];
  const [machine, peer] = [machines[m], machines[p]];
  const isLinked = peer !== machine && peer.isOn && peer.side === machine.side;
  // No other replica writes the sleeper's first key, so its value is known exactly.
  const key = pickOf(world.sleeper === undefined || m === world.sleeper ? keys : keys.slice(1), random);
  if (!machine.isOn) machine.isOn = dice < 60;
  else if (dice < 240) {
    const retry = isLinked && random.below(8) === 0 ? ` ${p}` : '';
    // Some clients write again, so that their earlier puts are pruned.
    return `write ${m} ${key} ${pickOf(USES[useOf(key)], random)} ${random.below(3)} ${random.below(2) === 0 ? 'app' : 'new'}${retry}`;
  } else if (m === world.sleeper && dice >= 245) return undefined;
  else if (dice < 520) return isLinked && `pull ${m} ${p}`;
  else if (dice < 660) return isLinked && `pull ${m} ${p} ${1 + random.below(3)}`;
  else if (dice < 860) return `compact ${m} ${1 + random.below(6)}`;
  else if (dice < 875) machine.isOn = false;
  else if (dice < 890) for (const one of machines) one.side = random.below(2);
  else if (dice < 900) for (const one of machines) one.side = 0;
  else if (dice < 915) return `restart ${m} ${random.below(2)}`;
  else if (dice < 940) return `backup ${m}`;
  else if (dice < 955) return world.retires && !isLinked && peer !== machine && `retire ${m} ${p}`;
  else if (dice < 970) return (world.restores || world.revertsDisks) && `restore ${m} ${random.below(1_000)}`;
  else if (world.revertsDisks) return `${dice < 985 ? 'backup' : 'restore'} ${m} ${random.below(1_000)}`;
  else if (dice < 980)
    return (
      world.foundsApart && machines.length < 5 && machines.push({ side: random.below(2), isOn: true }) && `clone ${m}`
    );
  else if (world.hasWrongClocks && world.sleeper === undefined)
    return `clock ${m} ${pickOf(CLOCK_ERRORS, random)} ${random.below(2)}`;
  else if (world.losesRecords) return `damage ${m} ${key} ${random.below(1_000)}`;
  return undefined;
}
