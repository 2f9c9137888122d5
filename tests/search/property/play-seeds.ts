import { runLives } from './durable-life.js';
import { playLimited } from './limited.js';
import { playRecovery } from './limited-recovery.js';
import { type HistoryOptions, runMembership } from './membership.js';
import { playNewcomer } from './newcomer.js';
import { runOperators, WORLDS, type World } from './operators.js';
import { runSchedule } from './schedule.js';
import { runSessions } from './sessions.js';

/*
 * Plays seeds of one property search for scripts/fresh-seeds.sh: play-seeds NAME FIRST COUNT. It runs without Vitest,
 * whose timeouts would expire at a low priority. Prints each failing seed, and exits with 1 if there is one.
 */

/** Plays one history. Returns what went wrong, or null. */
type Play = (seed: number) => string | null;

const CLOCKS = ['logical', 'hybrid'] as const;
const MEMBERSHIP_OPTIONS: readonly HistoryOptions[] = [
  {},
  { operations: true },
  { batches: true, exchange: 'pulls' },
  { batches: true, exchange: 'both' },
  { mistakes: true },
  { backups: true },
  { mixed: true },
  { away: true },
];

function operatorWorlds(returns: boolean): Record<string, Play> {
  const worlds = (Object.keys(WORLDS) as World[]).filter((world) => 'returns' in WORLDS[world] === returns);
  return Object.fromEntries(worlds.map((world) => [world, (seed) => runOperators(seed, world)]));
}

function withEachClock(play: (seed: number, clock: (typeof CLOCKS)[number]) => string | null): Record<string, Play> {
  return Object.fromEntries(CLOCKS.map((clock) => [`${clock} clocks`, (seed) => play(seed, clock)]));
}

/** Each search plays every seed in all of its variants. */
const SEARCHES: Readonly<Record<string, Record<string, Play>>> = {
  operators: operatorWorlds(false),
  returns: operatorWorlds(true),
  // Its histories are long, so the seed chooses one set of options.
  membership: withEachClock((seed, clock) =>
    runMembership(seed, clock, MEMBERSHIP_OPTIONS[seed % MEMBERSHIP_OPTIONS.length]),
  ),
  schedules: withEachClock(runSchedule),
  sessions: { 'deleted keys': runSessions },
  lives: { crashes: runLives },
  limited: {
    'a malicious replica': (seed) => playLimited(seed, false),
    'a late restriction': (seed) => playLimited(seed, true),
    'lost disks': playRecovery,
  },
  newcomer: { 'concurrent pulls': playNewcomer },
};

/** An exception, such as an assertion of the core, is a finding too. */
function attempt(play: Play, seed: number): string | null {
  try {
    return play(seed);
  } catch (thrown) {
    return thrown instanceof Error ? `${thrown.stack}` : String(thrown);
  }
}

const [name = '', first, count] = process.argv.slice(2);
const variants = SEARCHES[name];
if (variants === undefined) throw new Error(`there is no search ${name}`);
for (let seed = Number(first); seed < Number(first) + Number(count); seed++) {
  for (const [variant, play] of Object.entries(variants)) {
    const wrong = attempt(play, seed);
    if (wrong === null) continue;
    process.stdout.write(`seed ${seed}, ${variant}: ${wrong}\n`);
    process.exitCode = 1;
  }
}
