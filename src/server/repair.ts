import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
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
  const { status, signal, stdout, stderr } = spawnSync(process.execPath, [program, path], { encoding: 'utf8' });
  if (status === 0 && stdout.startsWith('{')) return JSON.parse(stdout) as TableFindings;
  const end = signal === null ? `status ${status}` : signal;
  const lastLine = stderr.trim().split('\n').at(-1) ?? '';
  return {
    kind: 'damaged',
    what: `reading it terminated the process with ${end}${lastLine === '' ? '' : `: ${lastLine}`}`,
  };
}
