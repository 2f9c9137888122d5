import { expect, test } from 'vitest';
import { argumentsOf, type ReplicaArguments } from '../../master/worlds/processes/replica-arguments.js';
import { runProgram } from '../../src/cli/program.js';
import { optionsOf } from '../../src/cli/server/replica-options.js';

const WORDS: ReplicaArguments = {
  id: 'till 7',
  port: 6262,
  cluster: 'shop',
  incarnation: 3,
  tieBreak: 'lower',
  clock: 'logical',
  retryWindowMs: 1_500,
  history: 'whole',
  maxDriftMs: null,
  antiEntropyMs: null,
  dataDir: null,
  procedureFiles: [],
  runId: '12-ab',
};

test.each([
  ['in memory', WORDS],
  [
    'on disk, and by the clock',
    {
      ...WORDS,
      dataDir: '/data',
      procedureFiles: ['/a.mjs', '/b.mjs'],
      maxDriftMs: 60_000,
      antiEntropyMs: 250,
      clock: 'hybrid',
    },
  ],
] as const)('a replica %s gets the same settings as from the command line', async (_, words) => {
  let told: unknown = null;
  const refuse = (): never => {
    throw new Error('another command');
  };
  const actions = { master: refuse, cluster: refuse, repair: refuse, sim: refuse, check: refuse, client: refuse };
  const server = async (options: unknown): Promise<void> => {
    told = options;
  };
  const screen = { out: refuse, error: refuse };
  expect(await runProgram(['server', ...argumentsOf(words)], { ...actions, server }, screen)).toBe(0);
  expect(optionsOf(argumentsOf(words))).toEqual(told);
});
