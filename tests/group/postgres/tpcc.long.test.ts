import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { brokenConditions } from '../../../bench/tpcc-conditions.js';
import { populate } from '../../../bench/tpcc-data.js';
import { Terminal } from '../../../bench/tpcc-terminal.js';
import { seededRandom } from '../../../src/base/random.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';
import { Outcomes } from './outcomes.js';

const SCALE = { warehouses: 2, customers: 100, items: 1_000 };
const TERMINALS = 6;
/** The codes and messages of a lost primary or member. Any other error is one of the transactions. */
const LOST = /^(?:57P01|57P03|08007|ECONN\w+|EPIPE|Connection terminated.*)$/;
const LIMIT_MS = 1_800_000;
/** How long a terminal may take to be served again. */
const BACK_MS_MAX = 300_000;

let receipts = 0;

/** Returns a client that adds a receipt to each transaction that it commits, and resolves an unknown outcome. */
function withReceipts(client, outcomes) {
  const commit = (receipt) =>
    outcomes.track(client, receipt, () => client.query(`insert into receipts values (${receipt}); commit`));
  let isWriting = false;
  const query = (request) => {
    if (`${request}`.startsWith('begin')) isWriting = !request.includes('read only');
    return request === 'commit' && isWriting ? commit(++receipts) : client.query(request);
  };
  return { query };
}

/** Runs a terminal through all members in turn until `isOver`, and records the acknowledged orders. */
async function work(members, number, answered, outcomes, isOver) {
  const home = { warehouse: (number % SCALE.warehouses) + 1, district: number + 1 };
  const terminal = new Terminal(SCALE, home, seededRandom(number));
  let client = null;
  let servedAt = performance.now();
  for (let through = number; !isOver(); through++) {
    try {
      client = await members.connect(members.ids[through % members.ids.length]);
      const receipted = withReceipts(client, outcomes);
      while (!isOver()) {
        const done = await terminal.next(receipted);
        servedAt = performance.now();
        if (done?.kind === 'new order') answered.push([done.warehouse, done.district, done.order]);
      }
    } catch (error) {
      if (!LOST.test(error.code ?? error.message)) throw error;
      if (performance.now() > servedAt + BACK_MS_MAX) throw error;
      await pause(50);
    } finally {
      await client?.end().catch(() => undefined);
    }
  }
}

test('TPC-C is consistent after its primary was killed, and has all acknowledged orders', {
  timeout: LIMIT_MS,
}, async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const members = new Members(['a', 'b', 'c']);
  try {
    await members.begin();
    const client = await members.connect('a');
    await populate(client, SCALE, seededRandom(1));
    expect(await brokenConditions(client)).toEqual([]);
    await client.query('create table receipts (n int)');
    await client.end();

    const answered = [];
    const outcomes = new Outcomes(members);
    let isOver = false;
    const working = Promise.all(
      Array.from({ length: TERMINALS }, (_, number) => work(members, number, answered, outcomes, () => isOver)),
    );
    const storm = async () => {
      for (let kills = 0; kills < 2; kills++) {
        const before = answered.length;
        await expect.poll(() => answered.length, { timeout: BACK_MS_MAX }).toBeGreaterThan(before + 50);
        const primary = await members.primary();
        members.kill(primary);
        await members.restart(primary);
        await members.untilAllServe();
      }
    };
    await Promise.race([storm(), working]).finally(() => {
      isOver = true;
    });
    await working;
    await members.untilAllServe();

    const after = await members.connect('b');
    expect(await brokenConditions(after)).toEqual([]);
    const { rows } = await after.query({ text: 'select o_w_id, o_d_id, o_id from orders', rowMode: 'array' });
    const there = new Set(rows.map(String));
    expect(answered.filter((order) => !there.has(String(order)))).toEqual([]);
    expect(await outcomes.wrong((await members.query('b', 'table receipts')).flat())).toEqual([]);

    // The conditions do find what is wrong.
    await after.query('begin');
    await after.query('update district set d_ytd = d_ytd + 1 where d_id = 3 and d_w_id = 1');
    await after.query('delete from order_line where ol_o_id = 7 and ol_number = 1');
    const broken = (await brokenConditions(after)).map((line) => Number(/\d+/.exec(line)[0]));
    expect(broken).toEqual([1, 4, 6, 9]);
    await after.end();
  } finally {
    await members.end();
  }
});
