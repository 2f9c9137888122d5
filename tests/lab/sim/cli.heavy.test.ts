import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { execa } from 'execa';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { mergingOf } from '../../../src/cli/lab/sim-merging.js';
import type { SimSearchRequest } from '../../../src/cli/lab/sim-request.js';
import { SimScreen } from '../../../src/cli/lab/sim-screen.js';
import { searchSeeds } from '../../../src/cli/lab/sim-search.js';
import { runTask } from '../../../src/cli/lab/sim-task.js';
import type { SimRunner } from '../../../src/cli/lab/sim-threads.js';
import { runProgram } from '../../../src/cli/program.js';
import { FAULT_NAMES } from '../../../src/lab/sim/faults.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { onlyLong } from '../../support/length.js';
import { plantForgetfulSession } from './planted.js';
import { replay } from './replay.js';

let tmp = '';
beforeEach(() => {
  tmp = mkdtempSync(join(tmpdir(), 'barista-sim-'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(tmp, { recursive: true, force: true });
});

async function asked(...words: readonly string[]) {
  const requests: unknown[] = [];
  let error = '';
  const ask = async (request: unknown): Promise<number> => requests.push(request) * 0;
  const none = async (): Promise<never> => {
    throw new Error('not this one');
  };
  const status = await runProgram(
    ['sim', ...words],
    { master: none, server: none, repair: none, client: none, check: none, sim: ask },
    {
      out: () => undefined,
      error: (text) => {
        error += text;
      },
    },
  );
  return { status, error, requests };
}

/** `barista sim`, as a process. */
async function sim(...words: readonly string[]) {
  const { stdout, stderr, exitCode } = await execa(process.execPath, [CLI, 'sim', '--out', tmp, ...words], {
    reject: false,
  });
  const facts = new Map(stdout.split('\n').map((line) => [line.split(' ', 1)[0] ?? '', line]));
  return { facts, stdout, stderr, status: exitCode };
}

const SMALL = '--replicas 3 --clients 4 --hours 0.02 --faults crash,connection-break,loss'.split(' ');

describe('the arguments of barista sim', () => {
  it('select one seed, unless they select a search', async () => {
    const onFailure = { out: 'barista-failures', shrinking: { runsMax: 1000, minutesMax: 10 } };
    expect((await asked()).requests).toEqual([
      {
        kind: 'run',
        world: {
          replicas: 5,
          clients: 20,
          devices: 0,
          hours: 1,
          thinkMs: 2_880,
          reads: null,
          faults: 'all',
          limits: 'usual',
          group: 'none',
          sql: 'off',
          procedureFiles: [],
        },
        onFailure,
        seed: 1,
        historyFile: null,
      },
    ]);
    const one = await asked(
      ...'--seed 7 --replicas 3 --clients 2 --hours 0.25 --faults none --record h --out o --shrink-runs 5 --shrink-minutes 1'.split(
        ' ',
      ),
    );
    expect(one.requests).toEqual([
      {
        kind: 'run',
        world: {
          replicas: 3,
          clients: 2,
          devices: 0,
          hours: 0.25,
          thinkMs: 2_880,
          reads: null,
          faults: [],
          limits: 'usual',
          group: 'none',
          sql: 'off',
          procedureFiles: [],
        },
        onFailure: { out: 'o', shrinking: { runsMax: 5, minutesMax: 1 } },
        seed: 7,
        historyFile: 'h',
      },
    ]);
    const search = await asked(
      ...'--seeds 1000 --minutes 0.5 --jobs 2 --first-seed 50 --faults crash,wipe --procedures p.js'.split(' '),
    );
    expect(search.requests).toEqual([
      {
        kind: 'search',
        world: {
          replicas: 5,
          clients: 20,
          devices: 0,
          hours: 1,
          thinkMs: 2_880,
          reads: null,
          faults: ['crash', 'wipe'],
          limits: 'usual',
          group: 'none',
          sql: 'off',
          procedureFiles: ['p.js'],
        },
        onFailure,
        firstSeed: 50,
        seedsMax: 1000,
        minutesMax: 0.5,
        jobs: 2,
      },
    ]);
  });

  it.each([
    ['--seed x', 'Expected a seed from 0 to 4294967295.'],
    ['--seed 4294967296', 'Expected a seed from 0 to 4294967295.'],
    ['--replicas 0', 'Expected an integer from 1 to 100.'],
    ['--hours 0', 'Expected a positive number, such as 1 or 0.25.'],
    ['--faults crahs', '"crahs" is not one of loss, '],
    ['--faults crahs', 'did you mean "crash"?'],
    ['--seeds many', 'Expected an integer from 1 to 1000000000.'],
    ['--seed 7 --seeds 10', '--seed and --seeds cannot be used together'],
    ['--record h --minutes 1', '--record and --minutes cannot be used together'],
    ['--jobs 2', '--first-seed and --jobs apply only to a search'],
    ['7', 'sim takes no arguments but was given 1'],
  ])('are refused with advice: %s', async (words, message) => {
    const { status, error, requests } = await asked(...words.split(' '));
    expect({ status, requests }).toEqual({ status: 2, requests: [] });
    expect(error).toContain('barista: ERR_OPTION: ');
    expect(error).toContain(message);
  });

  it('are explained, each fault too', async () => {
    const { out, status } = await runHere(['sim', '--help']);
    expect(status).toBe(0);
    for (const word of [...FAULT_NAMES, 'Exit status', 'Examples', 'To replay']) expect(out).toContain(word);
  });
});

describe('barista sim', () => {
  it('summarizes a run, and prints the same hash for the same run', async () => {
    const file = join(tmp, 'history.jsonl');
    const first = await sim(...SMALL, '--seed', '3', '--record', file);
    expect(first).toMatchObject({ status: 0 });
    const { facts } = first;
    expect(facts.get('seed')).toBe('seed 3 ok');
    expect(facts.get('hash')).toMatch(/^hash [0-9a-f]{16}$/);
    expect(facts.get('world')).toMatch(/^world 3 replicas, 4 clients; seed \d+ tieBreak \w+ clock \w+ /);
    expect(facts.get('time')).toMatch(/^time \S+ \w+ in \S+ \w+, [\d,]+ times real time; checks took \S+ \w+$/);
    expect(facts.get('operations')).toMatch(/^operations \d+, [\d,]+ a minute: accepted \d+, /);
    expect(facts.get('checked')).toMatch(/^checked operations \d+, .*durability \d+/);
    expect(facts.get('agreement')).toMatch(/^agreement after \d+ rounds$/);
    const [header = '', ...events] = readFileSync(file, 'utf8').trimEnd().split('\n');
    expect(JSON.parse(header)).toMatchObject({ type: 'history', version: 1 });
    expect(events.map((line) => JSON.parse(line).type)).toContain('write');

    const again = await sim(...SMALL, '--seed', '3');
    expect(again.facts.get('hash')).toBe(facts.get('hash'));
  });

  onlyLong('searches the same whatever the number of jobs', async () => {
    const both = await Promise.all(
      ['1', '2'].map((jobs) => sim(...SMALL, '--seeds', '2', '--first-seed', '11', '--jobs', jobs)),
    );
    for (const { status, facts } of both) {
      expect(status).toBe(0);
      expect(facts.get('seeds')).toBe('seeds 2 from 11 to 12');
      expect(facts.get('failed')).toBe('failed none');
      expect(facts.get('operations')).toMatch(
        /^operations [\d,]+, [\d,]+ a minute, [\d,]+ a minute of one core: accepted /,
      );
    }
    const [one, two] = both;
    for (const fact of ['hash', 'faults', 'checked']) expect(two?.facts.get(fact)).toBe(one?.facts.get(fact));
    expect(readdirSync(tmp)).toEqual([]);
  });

  it('sums up what ran when it is interrupted', async () => {
    const running = execa(process.execPath, [CLI, 'sim', ...SMALL, '--out', tmp, '--minutes', '100', '--jobs', '2'], {
      reject: false,
    });
    // As npm does: the terminal's signal comes twice.
    running.stderr?.once('data', () => running.kill('SIGINT') && running.kill('SIGINT'));
    const { stdout, exitCode } = await running;
    expect(stdout).toMatch(/^seeds \d+.*, stopped$/m);
    expect(stdout).toMatch(/^failed none$/m);
    expect(exitCode).toBe(130);
  });

  it('refuses an output that cannot be written, before anything runs', async () => {
    const file = join(tmp, 'file');
    writeFileSync(file, '');
    for (const words of [
      ['--out', join(file, 'below'), '--minutes', '100'],
      ['--record', join(tmp, 'none', 'history.jsonl')],
    ]) {
      const { status, out, error } = await runHere(['sim', '--out', tmp, ...words]);
      expect({ status, out }).toEqual({ status: 2, out: '' });
      expect(error).toMatch(/^barista: ERR_OPTION: cannot write /m);
    }
  });
});

describe('a search that finds something', () => {
  it('reports it, continues, and keeps a script for each seed that failed', async () => {
    const world = { ...plantForgetfulSession(), procedureFiles: [] };
    const merging = await mergingOf([]);
    const runner: SimRunner = {
      run: async (task, hear) =>
        runTask(task, {
          merging,
          makePlan: generatePlan,
          judge: checkPlan,
          now: () => performance.now(),
          notify: hear,
        }),
      stop: () => undefined,
    };
    const request: SimSearchRequest = {
      kind: 'search',
      world,
      onFailure: { out: join(tmp, 'seeds'), shrinking: { runsMax: 2, minutesMax: 1 } },
      firstSeed: 51,
      seedsMax: 2,
      minutesMax: null,
      jobs: 2,
    };
    const results = new PassThrough();
    const screen = new SimScreen(results, new PassThrough());
    expect(await searchSeeds(request, [runner, runner], screen)).toBe(1);
    await screen.end();
    const output = Buffer.concat(await results.end().toArray()).toString();
    const scripts = readdirSync(join(tmp, 'seeds'));
    expect(scripts.length).toBeGreaterThan(0);
    expect(output).toContain('seeds 2 from 51 to 52\n');
    const failed = scripts.map((name) => Number(/^seed-(\d+)-/.exec(name)?.[1])).sort((a, b) => a - b);
    expect(output).toContain(`failed ${failed.join(', ')}\n`);
    for (const name of scripts) {
      expect(output).toContain(`script ${join(tmp, 'seeds', name)}: `);
      expect((await replay(readFileSync(join(tmp, 'seeds', name), 'utf8'))).ok).toBe(false);
    }
  });
});

describe('simulate, at and check', () => {
  it('need virtual time', async () => {
    const { stderr, exitCode } = await execa(process.execPath, [CLI, 'master'], {
      input: 'simulate replica 1\nat 5 crash 1 kill\ncheck\n',
      reject: false,
    });
    expect(exitCode).toBe(1);
    expect(stderr.match(/ERR_OPTION: simulate, at and check require virtual time/g)).toHaveLength(3);
  });

  it('run as a script: ok, and the same hash each time; another plan after a check', async () => {
    const script = ['simulate replica 1 replica 2 client ana none', 'at 10 put ana k v', 'at 20 get ana k', 'check'];
    const { output, ok } = await replay([...script, ...script, 'simulate replica 1', 'check'].join('\n'));
    expect(ok).toBe(true);
    expect(output).toHaveLength(3);
    // Two of them are what the client is served in the end.
    expect(output[0]).toMatch(/^ok [0-9a-f]{16} 4 operations, 0 faults, \d+ checks, agreement after \d+ rounds$/);
    expect(output[1]).toBe(output[0]);
    expect(output[2]).not.toBe(output[0]);
  });
});
