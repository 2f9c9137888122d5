import { fileURLToPath } from 'node:url';
import { type Client, connect } from 'barista/client';
import { drizzle, migrate } from 'barista/drizzle';
import { BaristaDialect } from 'barista/kysely';
import { sql as drizzleSql } from 'drizzle-orm';
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { Kysely, sql } from 'kysely';
import { Migrator } from 'kysely/migration';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Servers } from '../../group/host/servers.js';

/* Both ORMs, through the package's entry points, on three processes whose leader is killed. */

const servers = new Servers('orm', ['a', 'b', 'c'], ['--sql']);
const timeoutMs = 60_000;
let client: Client;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: servers.at.split(',') });
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

async function killLeader() {
  const id = await servers.leader();
  servers.kill(id);
  await servers.restart(id);
}

const codeOf = (error) => error.code ?? error.cause?.code;

/** Each ORM inserts a number, alone or in a transaction. */
const ORMS = {
  kysely: (database) => {
    const db = new Kysely({ dialect: new BaristaDialect({ database, timeoutMs }) });
    const insert = (on) => (n) => on.insertInto('numbers').values({ n }).execute();
    return { insert: insert(db), transaction: (work) => db.transaction().execute((trx) => work(insert(trx))) };
  },
  drizzle: (database) => {
    const db = drizzle(database, { timeoutMs });
    const numbers = sqliteTable('numbers', { n: integer() });
    const insert = (on) => (n) => on.insert(numbers).values({ n }).run();
    return { insert: insert(db), transaction: (work) => db.transaction((tx) => work(insert(tx))) };
  },
};

test.each(Object.keys(ORMS))(
  '%s commits each acknowledged write once, and nothing of a lost transaction',
  async (name) => {
    const database = client.group.sql(name);
    await database.exec('create table numbers(n integer)', { timeoutMs });
    const { insert, transaction } = ORMS[name](database);
    const lost = transaction(async (within) => {
      await within(-1);
      await killLeader();
      await within(-2).catch(() => undefined);
      await within(-3);
    });
    expect(await lost.catch(codeOf)).toBe('ERR_TRANSACTION');

    const acknowledged = [];
    let next = 0;
    let isRunning = true;
    const single = async () => {
      const n = ++next;
      await insert(n);
      acknowledged.push(n);
    };
    const pair = async () => {
      const both = [++next, ++next];
      try {
        await transaction(async (within) => {
          for (const n of both) await within(n);
        });
        acknowledged.push(...both);
      } catch (error) {
        expect(codeOf(error)).toBe('ERR_TRANSACTION');
      }
    };
    const writers = [single, single, pair, pair].map(async (write) => {
      while (isRunning) await write();
    });
    const progress = () => {
      const before = acknowledged.length;
      return expect.poll(() => acknowledged.length, { timeout: timeoutMs }).toBeGreaterThan(before + 20);
    };
    for (let kills = 0; kills < 2; kills++) await progress().then(killLeader);
    await progress();
    isRunning = false;
    await Promise.all(writers);
    const stored = await database.all('select n from numbers order by n');
    expect(stored.map(({ n }) => n)).toEqual(acknowledged.sort((a, b) => a - b));
  },
);

test('a Kysely migration that loses its leader applies nothing, and succeeds when it is run again', async () => {
  const db = new Kysely({ dialect: new BaristaDialect({ database: client.group.sql('migrated'), timeoutMs }) });
  let runs = 0;
  const up = async (trx) => {
    await sql`create table notes(x)`.execute(trx);
    if (++runs === 1) await killLeader();
    await sql`insert into notes values (${runs})`.execute(trx);
  };
  const migrator = new Migrator({ db, provider: { getMigrations: async () => ({ first: { up } }) } });
  expect((await migrator.migrateToLatest()).error).toMatchObject({ code: 'ERR_TRANSACTION' });
  expect((await migrator.migrateToLatest()).error).toBeUndefined();
  expect(await db.selectFrom('notes').selectAll().execute()).toEqual([{ x: 2 }]);
});

test('Drizzle migrations continue after the leader is killed inside one', async () => {
  const database = client.group.sql('folder');
  let begins = 0;
  const begin = database.begin.bind(database);
  database.begin = async (options) => {
    const transaction = await begin(options);
    if (++begins === 2) await killLeader();
    return transaction;
  };
  const db = drizzle(database, { timeoutMs });
  await migrate(db, { migrationsFolder: fileURLToPath(new URL('migrations', import.meta.url)) });
  expect(begins).toBe(4);
  expect(await db.all(drizzleSql`select * from items`)).toEqual([{ id: 1, order: 1 }]);
});
