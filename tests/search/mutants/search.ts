import { crc32 } from 'node:zlib';
import type { FaultName } from '../../../src/lab/sim/faults.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import { withSimulatedDatabases } from '../../../src/lab/sim/sqlite/simulated-databases.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { runLives } from '../property/durable-life.js';
import { runMembership } from '../property/membership.js';
import { runSchedule } from '../property/schedule.js';
import { runSessions } from '../property/sessions.js';
import type { SearchName } from './mutant.js';

/*
 * Runs one search in its own process: node search.js NAME SEEDS SECONDS_MAX, with seeds such as 1-800 or 3,17. Prints
 * one line of JSON with its progress and findings. The seconds are processor time, so that it gets as far on a busy
 * machine.
 */

export interface Found {
  /** The last that was played. */
  readonly seed: number;
  /** Null if nothing is wrong. */
  readonly wrong: string | null;
}

const SEARCHES: Readonly<Record<SearchName, (seed: number) => string | null>> = {
  simulator: simulate,
  schedules: (seed) => runSchedule(seed, 'logical') ?? runSchedule(seed, 'hybrid'),
  sessions: runSessions,
  membership: (seed) => runMembership(seed, 'logical') ?? runMembership(seed, 'hybrid'),
  batches: (seed) => batches(seed, 'logical') ?? batches(seed, 'hybrid'),
  lives: runLives,
  databases: transact,
};

function batches(seed: number, clock: 'logical' | 'hybrid'): string | null {
  return runMembership(seed, clock, { batches: true, exchange: seed % 2 === 0 ? 'both' : 'pulls' });
}

/** In turn: what a run draws for itself, and what bugs of one kind are met by. */
const MIXTURES: readonly ('all' | readonly FaultName[])[] = [
  'all',
  ['crash', 'power', 'power-in-call', 'fail-append', 'fail-sync', 'fail-commit', 'connection-break'],
  ['retire', 'join', 'wipe', 'restore', 'clone', 'partition-symmetric', 'crash'],
  ['loss', 'duplication', 'delay', 'partition-bridge', 'half-open', 'mute', 'connection-break', 'power'],
  ['clock-skew', 'clock-back', 'clock-future', 'partition-asymmetric', 'loss', 'power'],
];

/** A short run of a small world: many seeds see more than long runs do. */
function simulate(seed: number): string | null {
  const faults = MIXTURES[(seed - 1) % MIXTURES.length] ?? 'all';
  const plan = generatePlan(seed, { replicas: 3 + (seed % 3), clients: 6, hours: 0.2, faults });
  const [violation] = checkPlan(plan, { checksum: (bytes) => crc32(bytes) }).violations;
  return violation === undefined ? null : `${violation.check}: ${violation.message}`;
}

/** A short run of a group with an SQL database. */
function transact(seed: number): string | null {
  const plan = generatePlan(seed, { replicas: 3, clients: 4, hours: 0.05, faults: 'all', group: 'raft', sql: 'on' });
  const ports = { checksum: (bytes: Uint8Array) => crc32(bytes) };
  const { violations } = withSimulatedDatabases((makeDatabases) => checkPlan(plan, { ...ports, makeDatabases }));
  return violations[0] === undefined ? null : `${violations[0].check}: ${violations[0].message}`;
}

/** An exception in the search itself, such as an assertion of the core, is a finding too. */
function attempt(search: (seed: number) => string | null, seed: number): string | null {
  try {
    return search(seed);
  } catch (thrown) {
    return String(thrown);
  }
}

function* seedsOf(text: string): Generator<number, undefined> {
  for (const part of text.split(',')) {
    const [first = 0, last = first] = part.split('-').map(Number);
    for (let seed = first; seed <= last; seed++) yield seed;
  }
  return undefined;
}

function searchFor(name: SearchName, seeds: Iterable<number>, secondsMax: number): Found {
  const begun = process.cpuUsage();
  const isOver = (): boolean => {
    const { user, system } = process.cpuUsage(begun);
    return user + system >= secondsMax * 1_000_000;
  };
  let last = 0;
  for (const seed of seeds) {
    const wrong = attempt(SEARCHES[name], seed);
    last = seed;
    if (wrong !== null || isOver()) return { seed, wrong };
  }
  return { seed: last, wrong: null };
}

const [name, seeds = '', secondsMax] = process.argv.slice(2);
process.stdout.write(`${JSON.stringify(searchFor(name as SearchName, seedsOf(seeds), Number(secondsMax)))}\n`);
