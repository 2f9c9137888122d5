import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { printRows, type Row, report } from './measure.js';
import { compareSides, IS_SHORT, type Side, startPostgresPeers } from './postgres-peers.js';

/*
 * pgbench (TPC-B's mix) on a group of three, on the direct port and through the proxies. It is compared with plain
 * PostgreSQL with two standbys, directly and through a process that only copies bytes. All use this machine's disk.
 */

const CLIENTS = [1, 8];
const SCALE = 10;

const run = promisify(execFile);

async function main(): Promise<void> {
  const installation = await findInstallation(null);
  const pgbench = async (port: number | undefined, words: readonly string[]): Promise<string> => {
    const at = ['-h', '127.0.0.1', '-p', `${port}`, '-U', 'postgres', 'postgres'];
    return (await run(installation.program('pgbench') ?? 'pgbench', [...words, ...at])).stdout;
  };
  const { ports, databases, end } = await startPostgresPeers(installation);
  for (const port of databases) await pgbench(port, ['-i', '-q', '-s', `${SCALE}`]);
  const rows: Row[] = [];
  for (const clients of CLIENTS) {
    const rate = async (side: Side, seconds: number): Promise<number> => {
      const output = await pgbench(ports.get(side), ['-n', '-c', `${clients}`, '-T', `${seconds}`, '-M', 'prepared']);
      // pgbench prints no rate if no transaction has finished.
      return Number(/tps = ([\d.]+)/.exec(output)?.[1] ?? 0);
    };
    rows.push(...(await compareSides(`transactions of pgbench, ${clients} at a time`, [...ports.keys()], rate)));
  }
  await end();
  if (IS_SHORT) printRows(rows);
  else report('pgbench', rows);
}

await main();
