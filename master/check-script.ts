import type { BaristaError, ErrorCode } from '../src/base/errors.js';
import type { ScriptSource } from '../src/formats/script-source.js';
import type { Verdict } from '../src/lab/sim/verdict.js';
import type { ClusterOptions } from './cluster/cluster.js';
import { openCluster, type WorldName } from './cluster/open-cluster.js';
import type { Output } from './commands/command.js';
import { overlay } from './overlay.js';
import { Runner, runScript } from './runner.js';

/** The errors that come from the text of a script, and not from the state of its cluster. */
const MISTAKES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ERR_UNKNOWN_COMMAND',
  'ERR_SYNTAX',
  'ERR_UNKNOWN_ID',
  'ERR_DUPLICATE_ID',
  'ERR_INVALID_ID',
  'ERR_INVALID_KEY',
  'ERR_INVALID_VALUE',
  'ERR_INVALID_LINK',
  'ERR_NOT_LINKED',
  'ERR_BATCH',
  'ERR_PROCEDURE',
  'ERR_PRUNED',
  'ERR_GROUP',
  'ERR_OPTION',
  'ERR_OVERLOADED',
]);

export const NO_COMMAND = 'nothing was checked: the script has no command';

const ignore = (): undefined => undefined;
const DISCARDED: Output = { print: ignore, drained: ignore, flush: ignore };
const NOT_RUN: Verdict = {
  hash: '',
  virtualMs: 0,
  rounds: 0,
  operations: {},
  faults: {},
  checked: {},
  excused: {},
  excuses: {},
  violations: [],
};

/**
 * Reports each mistake in a script that no `expect` line accounts for. It is a dry run on simulated replicas, without
 * sleeps and simulations, so the same code judges each line as in a real run. It starts no process and writes no file.
 * Returns the number of commands.
 */
export async function checkScript(
  source: ScriptSource,
  world: WorldName,
  options: ClusterOptions,
  report: (line: number, error: BaristaError) => void,
): Promise<number> {
  const cluster = await openCluster(
    'simulated',
    { ...options, antiEntropyMs: null, checkerFor: async () => () => NOT_RUN },
    { report: ignore, warn: ignore },
    (plain) => overlay(plain, { sleep: async () => undefined, ...(world === 'processes' && { simulation: null }) }),
  );
  const runner = new Runner(cluster, DISCARDED, ignore);
  let commands = 0;
  runner.onChecked(({ line, error, expects }) => {
    commands += 1;
    if (error === null || !MISTAKES.has(error.code)) return;
    if (!expects.some(({ matches, text }) => matches(error.code) && text.includes(error.code))) report(line, error);
  });
  try {
    await runScript(source, runner, DISCARDED);
  } finally {
    await cluster.close();
  }
  return commands;
}
