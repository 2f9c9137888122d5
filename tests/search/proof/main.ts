import { Command } from 'commander';
import { SimScreen } from '../../../src/cli/lab/sim-screen.js';
import { count, oneOf, seed, span } from '../../../src/cli/option-values.js';
import { GROUP_ORDERS } from '../../../src/lab/sim/plan.js';
import { runFailovers } from './failovers/search.js';
import { runSmallGroups } from './groups/run.js';
import { addExploreOptions, exploreRequestOf } from './store/command.js';
import { runExhaustive } from './store/run.js';

/* The searches of `npm run proof`, one at a time: npm run search -- store|groups|failovers */

const program = new Command('npm run search --');
const screen = new SimScreen(process.stdout, process.stderr);

addExploreOptions(program.command('store').description('explore every execution of a small cluster')).action(
  async (options) => {
    process.exitCode = await runExhaustive(exploreRequestOf(options), screen);
  },
);

program
  .command('groups')
  .description('explore every execution of small groups')
  .option('--order <way>', 'the election protocol: raft, vr or paxos', oneOf(GROUP_ORDERS), 'raft')
  .option('--steps-max <n>', "the maximum number of events per run (default: each world's own)", count(1_000_000))
  .option('--states-max <n>', 'stop after this many states', count(2 ** 32 - 2), 100_000_000)
  .option('--minutes-max <n>', 'stop after this duration', span, 60)
  .action(async ({ stepsMax = null, ...options }) => {
    process.exitCode = await runSmallGroups({ ...options, eventsMax: stepsMax }, screen);
  });

program
  .command('failovers')
  .description('simulate PostgreSQL failovers; without a limit, print the events of one seed')
  .option('--seed <n>', 'the first seed', seed, 1)
  .option('--seeds <n>', 'search this many seeds', count(1_000_000_000))
  .option('--minutes <n>', 'search for this long', span)
  .action(async ({ seed: firstSeed, seeds = null, minutes = null }) => {
    process.exitCode = await runFailovers({ firstSeed, seedsMax: seeds, minutesMax: minutes }, screen);
  });

await program.parseAsync();
