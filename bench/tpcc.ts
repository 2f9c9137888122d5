import pg from 'pg';
import { seededRandom } from '../src/base/random.js';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { printRows, type Row, report } from './measure.js';
import { compareSides, IS_SHORT, type Side, startPostgresPeers } from './postgres-peers.js';
import { brokenConditions } from './tpcc-conditions.js';
import { DISTRICTS, populate, type Scale } from './tpcc-data.js';
import { Terminal } from './tpcc-terminal.js';

/*
 * TPC-C new orders on a group of three, on the direct port and through the proxies, compared with plain PostgreSQL with
 * two standbys. The terminals do not pause, so a few of them keep two small warehouses busy.
 */

const SCALE: Scale = { warehouses: 2, customers: 600, items: 20_000 };
const TERMINALS = [1, 8];

async function connect(port: number): Promise<pg.Client> {
  const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres' });
  await client.connect();
  return client;
}

/** Runs all clients for a while. Returns the new orders per minute. */
async function work(terminals: ReadonlyMap<pg.Client, Terminal>, seconds: number): Promise<number> {
  const begun = performance.now();
  let orders = 0;
  const loop = async ([client, terminal]: readonly [pg.Client, Terminal]): Promise<void> => {
    while (performance.now() < begun + seconds * 1_000) {
      if ((await terminal.next(client))?.kind === 'new order') orders += 1;
    }
  };
  await Promise.all([...terminals].map(loop));
  return (orders * 60_000) / (performance.now() - begun);
}

async function main(): Promise<void> {
  const { ports, databases, end } = await startPostgresPeers(await findInstallation(null));
  for (const port of databases) {
    const client = await connect(port);
    await populate(client, SCALE, seededRandom(1));
    await client.end();
  }
  const rows: Row[] = [];
  for (const count of TERMINALS) {
    const sides = new Map<Side, ReadonlyMap<pg.Client, Terminal>>();
    for (const [name, port] of ports) {
      const terminals = new Map<pg.Client, Terminal>();
      for (let n = 0; n < count; n++) {
        const home = { warehouse: (n % SCALE.warehouses) + 1, district: (n % DISTRICTS) + 1 };
        terminals.set(await connect(port), new Terminal(SCALE, home, seededRandom(n)));
      }
      sides.set(name, terminals);
    }
    const measure = `new orders of TPC-C, ${count} ${count === 1 ? 'terminal' : 'terminals'}`;
    const rate = (side: Side, seconds: number): Promise<number> => work(sides.get(side) ?? new Map(), seconds);
    rows.push(...(await compareSides(measure, [...sides.keys()], rate, 'min')));
    for (const [name, terminals] of sides) {
      const [client] = terminals.keys();
      const broken = client === undefined ? [] : await brokenConditions(client);
      if (broken.length > 0) throw new Error(`${name}: ${broken.join('\n')}`);
      await Promise.all([...terminals.keys()].map((one) => one.end()));
    }
  }
  await end();
  if (IS_SHORT) printRows(rows);
  else report('tpcc', rows);
}

await main();
