import { availableParallelism } from 'node:os';
import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { FAULT_NAMES, FAULTS, type FaultName, THINK_MS } from '../../lab/sim/faults.js';
import { GROUP_ORDERS, type GroupOrder } from '../../lab/sim/plan.js';
import { count, formerly, listOf, oneOf, proceduresOption, seed, span } from '../option-values.js';
import { addExploreOptions, type ExploreOptions, exploreRequestOf } from './explore-command.js';
import type { SimRequest } from './sim-request.js';

interface Options extends ExploreOptions {
  readonly seed: number;
  readonly replicas: number;
  readonly clients: number;
  readonly hours: number;
  readonly think: number;
  readonly readShare?: number;
  readonly faults: readonly FaultName[];
  readonly smallLimits?: true;
  readonly group?: true;
  readonly sql?: true;
  readonly postgres?: true;
  readonly order?: GroupOrder;
  readonly record?: string;
  readonly procedures: readonly string[];
  readonly seeds?: number;
  readonly minutes?: number;
  readonly firstSeed?: number;
  readonly jobs?: number;
  readonly out: string;
  readonly shrinkRuns: number;
  readonly shrinkMinutes: number;
  readonly report?: string;
  readonly largest: number;
}

const SEARCHES = ['seeds', 'minutes'];

export function addSimCommand(program: Command, run: (request: SimRequest) => Promise<void>): Command {
  const command = program
    .command('sim')
    .summary('run replicas and clients on virtual time, with faults, and check what they did')
    .description(
      'Runs replicas and clients in one process, on virtual time, with the faults that a seed decides; then checks that they ' +
        'kept every promise. --seeds or --minutes search for a seed that fails.',
    )
    .addOption(new Option('--seed <n>', 'the run with this seed').argParser(seed).default(1).conflicts(SEARCHES))
    .addOption(new Option('--replicas <n>', 'how many replicas').argParser(count(100)).default(5))
    .addOption(new Option('--clients <n>', 'how many clients').argParser(count(10_000)).default(20))
    .addOption(new Option('--hours <h>', 'virtual time, like 1 or 0.25').argParser(span).default(1))
    .addOption(
      new Option('--think <ms>', 'how long a client thinks between two operations, on average')
        .argParser(count(3_600_000))
        .default(THINK_MS),
    )
    .addOption(
      new Option('--read-share <percent>', 'how many of 100 operations read (default: each run draws it)').argParser(
        count(100, 0),
      ),
    )
    .addOption(
      new Option('--faults <list>', 'the faults that may come, with commas between; none; all')
        .argParser(listOf(FAULT_NAMES))
        .default(FAULT_NAMES, 'all'),
    )
    .addOption(
      new Option(
        '--small-limits',
        'do after a few writes what replicas else do after thousands: fold, divide and forget',
      ).conflicts(['exhaustive', 'report']),
    )
    .addOption(
      new Option('--group', 'the replicas also agree as a group, which clients ask beside their stores').conflicts(
        'report',
      ),
    )
    .addOption(
      new Option('--sql', 'the same, and the group keeps an SQL database, which clients use too').conflicts([
        'exhaustive',
        'report',
      ]),
    )
    .addOption(
      new Option(
        '--postgres',
        'simulate PostgreSQL failovers instead; takes --seed, --seeds, --minutes and --first-seed',
      ).conflicts([
        'exhaustive',
        'report',
        'group',
        'sql',
        'order',
        'record',
        'jobs',
        'replicas',
        'clients',
        'hours',
        'faults',
      ]),
    )
    .addOption(
      new Option('--order <way>', 'the same, with this way to change the leader: raft, as servers do it, vr or paxos')
        .argParser(oneOf(GROUP_ORDERS))
        .conflicts('report'),
    )
    .addOption(
      new Option('--record <file>', 'where what clients and replicas did is written, for `barista check`').conflicts(
        SEARCHES,
      ),
    )
    .addOption(proceduresOption().conflicts('exhaustive'))
    .addOption(new Option('--seeds <n>', 'searches so many seeds').argParser(count(1_000_000_000)))
    .addOption(new Option('--minutes <n>', 'searches for so long, like 60 or 0.5').argParser(span))
    .addOption(new Option('--first-seed <n>', 'where the search begins (default: 1)').argParser(seed))
    .addOption(
      new Option('--jobs <n>', 'how many seeds the search runs at once (default: as many as cores)').argParser(
        count(256),
      ),
    )
    .option('--out <dir>', 'where the scripts of failing seeds go', 'tests/lab/sim/seeds')
    .addOption(
      new Option('--shrink-runs <n>', 'how many smaller plans are tried to shrink a failing one')
        .argParser(count(1_000_000))
        .default(1000),
    )
    .addOption(new Option('--shrink-minutes <n>', 'and for how long at most').argParser(span).default(10))
    .addOption(
      new Option(
        '--report <file>',
        'writes what users see when links are down, bad or many, for several topologies, as a page of HTML',
      ).conflicts([...SEARCHES, 'exhaustive', 'record']),
    )
    .addOption(
      new Option('--largest <n>', 'how many replicas the largest fleet of the report has')
        .argParser(count(1_000))
        .default(100),
    )
    .addHelpText('after', HELP);
  formerly(command, '--history', '--record');
  formerly(command, '--reads', '--read-share');
  return addExploreOptions(command).action(async (options: Options) => {
    const replicas = command.getOptionValueSource('replicas') === 'cli' ? options.replicas : null;
    const { report, seed, largest } = options;
    const order = groupOf(options);
    if (report !== undefined) await run({ kind: 'report', file: report, seed, largest });
    else if (options.postgres === true) {
      const { firstSeed = seed, seeds: seedsMax = null, minutes: minutesMax = null } = options;
      await run({ kind: 'failovers', firstSeed, seedsMax, minutesMax });
    } else if (options.exhaustive === true && order !== 'none') {
      const { statesMax } = options;
      const eventsMax = command.getOptionValueSource('stepsMax') === 'cli' ? options.stepsMax : null;
      await run({ kind: 'small-groups', order, eventsMax, statesMax });
    } else await run(options.exhaustive === true ? exploreRequestOf(options, replicas) : requestOf(options));
  });
}

function groupOf({ order, group, sql }: Options): GroupOrder | 'none' {
  return order ?? (group === true || sql === true ? 'raft' : 'none');
}

function requestOf(options: Options): SimRequest {
  const {
    replicas,
    clients,
    hours,
    think: thinkMs,
    readShare: reads = null,
    out,
    procedures: procedureFiles,
    shrinkRuns,
    shrinkMinutes,
  } = options;
  const faults = options.faults.length === FAULT_NAMES.length ? 'all' : options.faults;
  const limits = options.smallLimits === true ? 'small' : 'usual';
  const group = groupOf(options);
  const sql = options.sql === true ? 'on' : 'off';
  const common = {
    world: { replicas, clients, hours, thinkMs, reads, faults, limits, group, sql, procedureFiles },
    keeping: { out, shrinking: { runsMax: shrinkRuns, minutesMax: shrinkMinutes } },
  } as const;
  const { seed, record, seeds, minutes, firstSeed, jobs } = options;
  if (seeds !== undefined || minutes !== undefined) {
    const limits = { seedsMax: seeds ?? null, minutesMax: minutes ?? null };
    return { kind: 'search', ...common, firstSeed: firstSeed ?? 1, ...limits, jobs: jobs ?? availableParallelism() };
  }
  if (firstSeed === undefined && jobs === undefined) {
    return { kind: 'run', ...common, seed, historyFile: record ?? null };
  }
  const advice = 'Say how many seeds to search, with --seeds or --minutes.';
  throw new BaristaError('ERR_OPTION', '--first-seed and --jobs are for a search', { advice });
}

const HELP = `
Prints a fact a line:
  seed SEED ok                      or "failed"; of a search: "seeds COUNT from FIRST to LAST" and "failed SEED, ..."
  hash HASH                         over all that happened and when: runs of the same are the same
  world ...                         of one seed: the settings that it drew, which \`barista master --help\` explains
  time VIRTUAL in REAL, ...         how much virtual time passed, with that until all agreed, and how much faster than real time
  operations COUNT, ...             of clients, by how they ended; of a search also how many a minute of processor time,
                                    with all that its threads did: drawing, running, checking, compiling, shrinking
  faults COUNT: ...                 that took effect, by kind
  checked ...                       how much each check looked at; docs/reference/guarantees.md says what each one verifies
  agreement after COUNT rounds      of anti-entropy, once the faults were over
  violation CHECK: WHAT             a line for each thing that was wrong
  script FILE: COUNT actions        for each seed that failed: what it was shrunk to
A script is replayed by: barista master --world simulated FILE

With --group the line of operations also has what clients asked of the group: agreed and refused changes, and how often they looked
and were told of a change. --exhaustive with --group or --order goes through every run of small groups, up to --steps-max events.

In some runs clients write with the ready merge procedures. With --procedures they write with those of a module instead, and take
values from the list "samples" of each. A procedure that gives different results for the same conflict fails a check. Its scripts are
replayed with --procedures, too.

Faults: each comes in some runs, and then so often an hour. Faults that --faults names come in every run, also those of 0 %.
${FAULT_NAMES.map((name) => `  ${name.padEnd(24)}${Math.round(FAULTS[name].inRun * 100)} % of runs, ${FAULTS[name].perHour} an hour`).join('\n')}

Exit status:
  0    nothing was wrong
  1    a seed failed
  2    an option is wrong
  130  Ctrl-C ended it, after a summary

Examples:
  barista sim --seed 7 --replicas 5 --clients 20 --hours 1 --faults all
  barista sim --seeds 1000 --jobs 2
  barista sim --minutes 60 --first-seed 100000 --faults crash,power,partition-bridge
  barista sim --seeds 100 --procedures ./procedures.js
  barista sim --group --seeds 100 --clients 5
  barista sim --sql --seeds 20 --clients 5 --replicas 3 --hours 0.1
  barista sim --postgres --seeds 1000
  barista sim --exhaustive --order paxos --steps-max 12
  barista sim --report report.html --largest 1000
  barista sim --exhaustive --program "put k, put k" --program "put k" --fault-count 1
  barista sim --exhaustive --fault-count 0 --path "do:c1:r1 ask:r2:r1 answer:r2:r1 take:r2:r1"`;
