import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { BaristaError } from '../base/errors.js';
import { loaderArguments } from '../base/loader-arguments.js';
import { REPORT_PIPE } from '../disk/node/report-pipe.js';
import { kvOperationCodec } from '../kv/machine/kv.js';
import { type RepairReport, repairDirectory } from '../kv/storage/node/repair-directory.js';
import type { TableFindings } from '../kv/storage/repair.js';
import { systemClock } from '../net/system.js';

export type { RepairReport } from '../kv/storage/node/repair-directory.js';

/** The program that checks a table in a separate process. It is next to the built form of this file. */
const CHECK_TABLE = new URL('./check-table.js', import.meta.url);
/** The same program, for tests that run the source. */
const BUILT_CHECK_TABLE = new URL('../../dist/src/server/check-table.js', import.meta.url);

/** Checks the data directory of a key-value replica; with `apply`, repairs it. */
export function repairData(path: string, apply: boolean): RepairReport {
  return repairDirectory({ path, apply, now: systemClock.now(), codec: kvOperationCodec, inspectTable });
}

function inspectTable(path: string): TableFindings {
  const program = fileURLToPath(import.meta.url.endsWith('.ts') ? BUILT_CHECK_TABLE : CHECK_TABLE);
  const args = [...loaderArguments(process.execArgv), program, path];
  const { status, signal, output, error } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  const [, findings, afterFindings] = (output?.[REPORT_PIPE] ?? '').split('\n');
  if (findings !== undefined && afterFindings !== undefined) return JSON.parse(findings) as TableFindings;
  const end = signal === null ? `status ${status}` : signal;
  const stderr = output?.[2]?.trim() ?? '';
  if (findings === undefined) {
    // A process that has not reached the table says nothing about it, and a repair would set a sound table aside.
    const reason = error?.message ?? /^\w*Error\b.*/m.exec(stderr)?.[0] ?? `it exited with ${end}`;
    throw new BaristaError('ERR_START', `cannot start the process that checks ${path}: ${reason}`, {
      advice: 'Nothing was changed. Check NODE_OPTIONS and the installation, then run the command again.',
    });
  }
  const lastLine = stderr.split('\n').at(-1) ?? '';
  return {
    kind: 'damaged',
    what: `reading it terminated the process with ${end}${lastLine === '' ? '' : `: ${lastLine}`}`,
  };
}
