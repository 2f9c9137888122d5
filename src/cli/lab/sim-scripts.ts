import { accessSync, closeSync, constants, existsSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { describeViolation } from '../../../master/worlds/simulation.js';
import { fileError, newFileError } from '../../base/file-error.js';
import { formatCount, printable } from '../../base/printable.js';
import { isStream } from '../../client/files/paths.js';
import { flushWritten } from '../../disk/node/flush-output.js';
import { THINK_MS } from '../../lab/sim/faults.js';
import { writePlan } from '../../lab/sim/script.js';
import { outputPath } from '../file-argument.js';
import type { SimWorld } from './sim-request.js';
import type { SimFailure } from './sim-task.js';

/** The longest comment, in characters. The message of a failure may quote long values. */
const COMMENT_CHARS_MAX = 1000;

/** Throws before any run if the folder cannot be written or created. */
export function checkFolder(folder: string): void {
  let nearest = resolve(folder);
  while (!existsSync(nearest)) nearest = dirname(nearest);
  try {
    accessSync(`${nearest}/.`, constants.W_OK);
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'write scripts to', folder);
  }
}

/** Throws before any run if the file cannot be written. */
export function checkFile(path: string): void {
  // The reader of a pipe would take the close for the end.
  if (isStream(outputPath(path))) return;
  try {
    closeSync(openSync(path, 'w'));
  } catch (thrown) {
    throw newFileError('ERR_OPTION', thrown, path);
  }
}

/** Writes the script of a seed that failed. Returns its path. */
export function writeScript(folder: string, seed: number, world: SimWorld, failure: SimFailure): string {
  const { violation, plan, actionsBefore, runs } = failure;
  const path = join(folder, `seed-${seed}-${violation.check}.txt`);
  const comments = [
    commandLine(seed, world),
    describeViolation(violation),
    `shrunk from ${formatCount(actionsBefore)} actions to ${formatCount(plan.actions.length)} in ${formatCount(runs)} runs`,
  ];
  const lines = [...comments.map((comment) => `# ${shortened(printable(comment))}`), ...writePlan(plan)];
  try {
    mkdirSync(folder, { recursive: true });
    writeFileSync(path, `${lines.join('\n')}\n`);
    flushWritten(path);
  } catch (thrown) {
    throw newFileError('ERR_OUTPUT', thrown, path);
  }
  return path;
}

function shortened(comment: string): string {
  return comment.length > COMMENT_CHARS_MAX ? `${comment.slice(0, COMMENT_CHARS_MAX)}…` : comment;
}

/** Returns the command line that runs this seed. */
export function commandLine(
  seed: number,
  {
    replicas,
    clients,
    devices = 0,
    hours,
    thinkMs,
    reads,
    faults,
    limits,
    procedureFiles,
    progress,
    group,
    sql,
  }: SimWorld,
): string {
  if (progress === true) return `barista sim --seed ${seed} --progress`;
  const named = typeof faults === 'string' ? faults : faults.join(',');
  const merging = procedureFiles.map((path) => ` --procedures ${path}`).join('');
  const thinking = thinkMs === undefined || thinkMs === THINK_MS ? '' : ` --think ${thinkMs}`;
  const reading = typeof reads === 'number' ? ` --read-share ${reads}` : '';
  const sizes = `--replicas ${replicas} --clients ${clients}${devices === 0 ? '' : ` --devices ${devices}`} --hours ${hours}${thinking}${reading}`;
  const limited = limits === 'small' ? ' --small-limits' : '';
  const grouped = `${(group ?? 'none') === 'none' ? '' : ` --order ${group}`}${sql === 'on' ? ' --sql' : ''}`;
  return `barista sim --seed ${seed} ${sizes} --faults ${named || 'none'}${limited}${grouped}${merging}`;
}
