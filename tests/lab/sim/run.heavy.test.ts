import { crc32 } from 'node:zlib';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { UnrelatedPeers } from '../../../src/kv/driver/unrelated-peers.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { FAULT_NAMES, FAULTS, type FaultName } from '../../../src/lab/sim/faults.js';
import { type GenerateOptions, generatePlan } from '../../../src/lab/sim/generate.js';
import type { Plan } from '../../../src/lab/sim/plan.js';
import { type RunResult, runPlan } from '../../../src/lab/sim/run.js';
import { checkPlan, type Verdict } from '../../../src/lab/sim/verdict.js';
import { isLong, onlyLong, searchLength } from '../../support/length.js';

const PORTS = { checksum: (bytes: Uint8Array): number => crc32(bytes) };
const SHORT: GenerateOptions = { replicas: 3, clients: 5, hours: 0.03, faults: 'all' };

const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const SEEDS = searchLength('BARISTA_SIM_SEEDS', 1, 150);

function run(seed: number, options: Partial<GenerateOptions> = {}): RunResult {
  return runPlan(generatePlan(seed, { ...SHORT, ...options }), PORTS);
}

function verdictOf(seed: number, options: Partial<GenerateOptions> = {}): Verdict {
  return checkPlan(generatePlan(seed, { ...SHORT, ...options }), PORTS);
}

/** Runs seeds from 1 until one fails, and returns the finding. */
function search(seeds: number, options: Partial<GenerateOptions>): string | null {
  for (let seed = 1; seed <= seeds; seed++) {
    const [first] = verdictOf(seed, options).violations;
    if (first !== undefined) return `${first.check}: ${first.message}`;
  }
  return null;
}

describe('a run', () => {
  test('of a single replica, which keeps its deletes in the log, passes all checks', () => {
    const { violations, operations } = verdictOf(1, { replicas: 1, hours: 0.2, faults: [] });
    expect(violations).toEqual([]);
    expect(operations['accepted']).toBeGreaterThan(0);
  });

  test('of another seed is another', () => {
    const seeds = searchLength('BARISTA_SIM_SEEDS', 2, 20);
    const hashes = Array.from({ length: seeds }, (_, seed) => run(seed).hash);
    expect(new Set(hashes).size).toBe(seeds);
  });

  test('is the same each time, to the last event, also by a plan that was written down and read again', () => {
    for (const seed of isLong ? [1, 2, 3] : [7]) {
      const plan = generatePlan(seed, SHORT);
      const again = JSON.parse(JSON.stringify(plan)) as Plan;
      expect(runPlan(again, PORTS)).toEqual(runPlan(plan, PORTS));
    }
  });

  onlyLong('without faults has all that clients ask for done, on the first try', () => {
    const { operations, faults, codes, failures, rounds } = run(1, { faults: 'none', replicas: 5, clients: 10 });
    expect(failures).toEqual([]);
    expect([...faults, ...codes]).toEqual([]);
    expect(operations).toMatchObject({ failed: 0, unknown: 0 });
    expect(operations.accepted + operations.found).toBeGreaterThan(100);
    expect(rounds).toBe(1);
  });

  test('reports its history and its progress', () => {
    const types = new Map<string, number>();
    const minutes: number[] = [];
    const sink = ({ type }: { readonly type: string }): void => void types.set(type, (types.get(type) ?? 0) + 1);
    const plan = generatePlan(1, { ...SHORT, hours: 0.1 });
    const { operations } = runPlan(plan, { ...PORTS, sink, onMinute: (ms) => minutes.push(ms) });
    const { accepted, found, absent, missing, failed, unknown } = operations;
    expect((types.get('write') ?? 0) + (types.get('read') ?? 0)).toBe(
      accepted + found + absent + missing + failed + unknown,
    );
    expect(types.get('session')).toBe(5);
    expect(types.get('state')).toBeGreaterThanOrEqual(3);
    expect(minutes).toHaveLength(6);
  });
});

/** What is counted where a fault takes effect, and which codes show that it was noticed; by its name. */
const EFFECTS: Readonly<Record<FaultName, readonly string[]>> = {
  loss: ['loss'],
  duplication: ['duplication'],
  reordering: ['reordering'],
  delay: ['delay'],
  clog: ['clog'],
  'partition-symmetric': ['cut', 'ERR_TIMEOUT'],
  'partition-asymmetric': ['cut', 'ERR_TIMEOUT'],
  'partition-bridge': ['cut', 'ERR_TIMEOUT'],
  'half-open': ['cut', 'ERR_TIMEOUT'],
  'connection-break': ['connection-break'],
  mute: ['mute', 'ERR_TIMEOUT'],
  hang: ['pause'],
  pause: ['pause'],
  crash: ['crash', 'ERR_CONN'],
  power: ['power'],
  'power-in-call': ['power-in-call'],
  'fail-append': ['disk-fail', 'ERR_STORAGE'],
  'fail-sync': ['disk-fail', 'ERR_STORAGE'],
  'fail-commit': ['checkpoint-failure'],
  'disk-full': ['disk-full', 'ERR_STORAGE'],
  'disk-slow': ['slow'],
  'bit-flip': ['damage-noticed', 'repair', 'wiped-for-damage', 'ERR_CORRUPT'],
  wipe: ['wipe'],
  restore: ['restore', 'copy-noticed', 'ERR_COPIED'],
  // A clone that accepts no writes makes no fork, so neither copy is fenced.
  clone: ['clone'],
  upgrade: ['ERR_VERSION_MISMATCH'],
  'clock-skew': ['clock'],
  'clock-back': ['clock'],
  'clock-future': ['clock'],
  join: ['join'],
  retire: ['retire', 'renew'],
  lie: ['lie', 'lie-in-asking', 'ERR_PROTOCOL', 'ERR_FORGED_STAMPS'],
  'slow-link': ['slow-link'],
  'silent-connection': ['silence', 'ERR_TIMEOUT'],
  sleep: ['sleep', 'silence'],
  'clock-step': ['clock', 'ERR_CLOCK_DRIFT'],
  'wrong-start': ['misstart', 'renew'],
  'moved-host': ['move', 'out-of-reach'],
  'hidden-host': ['hide', 'out-of-reach'],
  twin: ['twin', 'renew'],
  'founded-apart': ['meet'],
  'long-absence': ['horizon', 'cut'],
  'retired-return': ['retire', 'renew'],
  'clock-corrected': ['clock'],
  revert: ['revert', 'condemned', 'ERR_COPIED'],
  'clocks-wrong': ['clock'],
  'clock-stuck': ['clock', 'drift-limit-lifted'],
  'clock-lasting': ['clock'],
  'clock-resumed': ['clock', 'crash'],
  weekend: ['skip', 'crash'],
  'cut-transfer': ['cut-transfer'],
  'foreign-cluster': ['stray', 'ERR_CLUSTER_MISMATCH'],
};

describe('faults take effect, and do no harm', () => {
  const names = FAULT_NAMES.filter((name) => FAULTS[name].inRun > 0);

  // The short run has one fault each of the network, a process, a disk and a clock.
  const mixes = isLong ? [names, ...names.map((name) => [name])] : [['loss', 'crash', 'disk-slow', 'clock-skew']];
  test.each(mixes.map((kinds) => ({ kinds })))('$kinds', ({ kinds }) => {
    const expected = new Map(kinds.map((name) => [name, new Set(EFFECTS[name])]));
    // Connected replicas outvote a wrong clock. It reaches their stamps only together with other faults.
    if (kinds.length === 1) expected.get('clock-stuck')?.delete('drift-limit-lifted');
    for (let seed = 1; seed <= 60 && expected.size > 0; seed++) {
      // Now and then there must be enough to write for a checkpoint, or to wait for.
      const plan = generatePlan(seed, { ...SHORT, faults: [...expected.keys()], clients: 8, hours: 0.05 });
      // A wrong clock stops a sync only under an explicit drift limit, which few plans have.
      const isLimited = plan.clock === 'hybrid' && (expected.has('clock-step') || expected.has('clock-stuck'));
      const { failures, faults, codes, rounds } = runPlan(isLimited ? { ...plan, maxDriftMs: 60_000 } : plan, PORTS);
      expect(failures).toEqual([]);
      expect(rounds).not.toBeNull();
      for (const [name, effects] of expected) {
        for (const [effect] of [...faults, ...codes]) effects.delete(effect);
        if (effects.size === 0) expected.delete(name);
      }
    }
    expect([...expected]).toEqual([]);
  });
});

describe('a foreign cluster', () => {
  const faults: FaultName[] = ['foreign-cluster', 'restore', 'retire', 'retired-return', 'clock-step', 'clocks-wrong'];

  afterEach(() => vi.restoreAllMocks());

  test('exchanges nothing with a replica that strays into it, and related replicas refuse nothing', () => {
    let strays = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS || strays === 0; seed++) {
      const { failures, faults: effects } = run(seed, { faults });
      expect({ seed, failures }).toEqual({ seed, failures: [] });
      strays += effects.get('stray') ?? 0;
    }
  }, 600_000);

  test('is found if replicas recognize it only by name', () => {
    vi.spyOn(UnrelatedPeers.prototype, 'check').mockReturnValue(null);
    expect(search(20, { faults: ['foreign-cluster'] })).toContain('foreign');
  });
});

describe('the search', () => {
  test(`finds nothing wrong in ${SEEDS} short runs with all faults`, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      expect({ seed, violations: verdictOf(seed).violations }).toEqual({ seed, violations: [] });
    }
  }, 600_000);

  afterEach(() => vi.restoreAllMocks());

  test('finds a storage that says a write is durable before it is', () => {
    vi.spyOn(DurableStorage.prototype, 'flush').mockImplementation((done) => done(succeed(undefined)));
    expect(search(20, { faults: ['crash', 'power'] })).not.toBeNull();
  });

  test('finds a storage that loses one write in fifty', () => {
    const insert = DurableStorage.prototype.insert;
    let count = 0;
    vi.spyOn(DurableStorage.prototype, 'insert').mockImplementation(function (
      this: DurableStorage<unknown>,
      write,
      at,
    ) {
      count += 1;
      if (count % 50 > 0) insert.call(this, write, at);
    });
    expect(search(20, { faults: 'none' })).not.toBeNull();
  });

  onlyLong('finds a replica that reads whatever the session needs', () => {
    const read = Replica.prototype.read;
    vi.spyOn(Replica.prototype, 'read').mockImplementation(function (this: Replica<unknown, unknown>, request, now) {
      return read.call(this, { ...request, needs: null }, now);
    });
    expect(search(60, { faults: ['partition-symmetric', 'crash'], clients: 8 })).toMatch(/reads|writes/);
  });

  test('finds a replica that claims what it was not sent', () => {
    const serve = Replica.prototype.serve;
    vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (this: Replica<unknown, unknown>, request, now) {
      const batch = serve.call(this, request, now);
      return 'kind' in batch || batch.writes.length < 2 ? batch : { ...batch, writes: batch.writes.slice(1) };
    });
    expect(search(20, { faults: 'all' })).not.toBeNull();
  });
});
