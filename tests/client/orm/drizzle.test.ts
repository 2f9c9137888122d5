import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eq, relations, sql, TransactionRollbackError } from 'drizzle-orm';
import { blob, integer, numeric, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { drizzle, migrate, stream } from '../../../src/client/orm/drizzle.js';
import { oneMember } from './member.js';

const people = sqliteTable('people', { id: integer().primaryKey(), name: text() });
const pets = sqliteTable('pets', { id: integer().primaryKey(), ownerId: integer(), name: text() });
const kinds = sqliteTable('kinds', {
  flag: integer({ mode: 'boolean' }),
  at: integer({ mode: 'timestamp_ms' }),
  data: text({ mode: 'json' }),
  bytes: blob({ mode: 'buffer' }),
  big: blob({ mode: 'bigint' }),
  exact: numeric({ mode: 'bigint' }),
});
const schema = {
  people,
  pets,
  ofPeople: relations(people, ({ many }) => ({ pets: many(pets) })),
  ofPets: relations(pets, ({ one }) => ({ owner: one(people, { fields: [pets.ownerId], references: [people.id] }) })),
};

const member = oneMember();
const open = (options = {}) => drizzle(member.database(), { schema, casing: 'snake_case', ...options });
const names = async (db = open()) => (await db.select().from(people).orderBy(people.name)).map(({ name }) => name);
const add = (db, name) => db.insert(people).values({ name });

beforeAll(() =>
  member.database().exec(`
    create table people(id integer primary key, name text unique);
    create table pets(id integer primary key, owner_id integer, name text);
    create table kinds(flag integer, at integer, data text, bytes blob, big blob, exact numeric);`),
);
beforeEach(() => member.database().exec('delete from people; delete from pets'));

test('queries map their rows, also in joins with equal column names', async () => {
  const logged = [];
  const db = open({ logger: { logQuery: (text) => logged.push(text) } });
  expect(await add(db, 'Ana')).toEqual({ changes: 1, lastInsertRowid: 1 });
  expect(logged).toHaveLength(1);
  const rex = await db.insert(pets).values({ id: 5, ownerId: 1, name: 'Rex' }).returning().get();
  const ana = { id: 1, name: 'Ana' };
  expect(await db.select().from(people).leftJoin(pets, eq(pets.ownerId, people.id))).toEqual([
    { people: ana, pets: rex },
  ]);
  expect(await db.query.people.findFirst({ with: { pets: true } })).toEqual({ ...ana, pets: [rex] });
  expect(await db.$count(people)).toBe(1);
  const byId = db
    .select()
    .from(people)
    .where(eq(people.id, sql.placeholder('id')))
    .prepare();
  expect([await byId.get({ id: 1 }), await byId.get({ id: 2 })]).toEqual([ana, undefined]);
  await expect(add(db, 'Ana')).rejects.toMatchObject({ cause: { code: 'ERR_SQL', errcode: 2067 } });
});

test('no row is undefined, and raw queries return objects', async () => {
  const db = open();
  expect(await db.query.people.findFirst({ columns: { id: true } })).toBeUndefined();
  expect(await db.get(sql`select * from people`)).toBeUndefined();
  expect(await db.all(sql`select ${true} as yes`)).toStrictEqual([{ yes: 1 }]);
  expect(await db.values(sql`select 1, 2`)).toEqual([[1, 2]]);
});

test('every column mode comes back exactly', async () => {
  const big = 2n ** 63n - 1n;
  const row = { flag: true, at: new Date(1.8e12), data: { a: [1] }, bytes: Buffer.from([0, 255]), big, exact: big };
  await open().insert(kinds).values(row);
  expect(await open().select().from(kinds)).toStrictEqual([row]);
});

test('a transaction is isolated from concurrent queries, and rolls back', async () => {
  const db = open();
  let outside: Promise<unknown>;
  const work = async (tx) => {
    await add(tx, 'Ana');
    outside = add(db, 'Ben').run();
    expect([await names(tx), await names(db)]).toEqual([['Ana'], []]);
    tx.rollback();
  };
  await expect(db.transaction(work)).rejects.toBeInstanceOf(TransactionRollbackError);
  await outside;
  expect(await names()).toEqual(['Ben']);
});

test('concurrent transactions are serializable', async () => {
  const db = open();
  await Promise.all([1, 2, 3, 4].map(() => db.transaction(async (tx) => add(tx, `n${await tx.$count(people)}`))));
  expect(await names()).toEqual(['n0', 'n1', 'n2', 'n3']);
});

test('nested transactions are savepoints, and may not overlap', async () => {
  await open().transaction(async (tx) => {
    await tx.transaction(async (inner) => {
      await add(inner, 'Ana');
      const failing = inner.transaction((innermost) => add(innermost, 'Ben').then(() => innermost.rollback()));
      await expect(failing).rejects.toBeInstanceOf(TransactionRollbackError);
      await expect(tx.transaction(() => undefined)).rejects.toMatchObject({ code: 'ERR_OPTION' });
    });
    await add(tx, 'Cleo');
  });
  expect(await names()).toEqual(['Ana', 'Cleo']);
});

test('a transaction object that outlives its transaction executes nothing', async () => {
  const { tx } = await open().transaction(async (tx) => ({ tx }));
  await expect(add(tx, 'Ana')).rejects.toMatchObject({ cause: { code: 'ERR_TRANSACTION' } });
  expect(await names()).toEqual([]);
});

test('a batch is atomic, and maps each kind of query', async () => {
  const db = open();
  const ana = { id: 1, name: 'Ana' };
  const raw = sql`select * from people`;
  expect(
    await db.batch([
      add(db, 'Ana'),
      db.select().from(people),
      db.query.people.findFirst(),
      db.get(raw),
      db.all(raw),
      db.values(raw),
    ]),
  ).toEqual([{ changes: 1, lastInsertRowid: 1 }, [ana], ana, ana, [ana], [[1, 'Ana']]]);
  await expect(db.batch([add(db, 'Ben'), add(db, 'Ana')])).rejects.toMatchObject({ code: 'ERR_SQL' });
  expect(await names()).toEqual(['Ana']);
});

test('stream yields mapped rows, also inside a transaction', async () => {
  await open().transaction(async (tx) => {
    await tx.run(sql`with recursive n(i) as (select 1 union all select i + 1 from n where i < 3000)
      insert into people select i, i || hex(zeroblob(1000)) from n`);
    let sum = 0;
    for await (const { id } of stream(tx.select().from(people))) sum += id;
    expect(sum).toBe((3000 * 3001) / 2);
  });
  const { value } = await stream(open().query.people.findMany({ limit: 1, with: { pets: true } })).next();
  expect(value).toMatchObject({ id: 1, pets: [] });
});

describe('migrate', () => {
  /** As drizzle-kit 0.31 generates them. The last one rebuilds two tables, and enables foreign keys in between. */
  const migrationsFolder = fileURLToPath(new URL('migrations', import.meta.url));

  function folderWith(...added) {
    const folder = mkdtempSync(join(tmpdir(), 'barista-drizzle-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    cpSync(migrationsFolder, folder, { recursive: true });
    const path = join(folder, 'meta/_journal.json');
    const journal = JSON.parse(readFileSync(path, 'utf8'));
    for (const [i, text] of added.entries()) {
      // Timestamps are out of order after branches are merged.
      journal.entries.push({ when: 100 - i, tag: `added${i}`, breakpoints: true });
      writeFileSync(join(folder, `added${i}.sql`), text);
    }
    writeFileSync(path, JSON.stringify(journal));
    return { migrationsFolder: folder };
  }

  test('applies each migration once for several programs, and cascades only outside rebuilds', async () => {
    const database = member.fresh();
    await Promise.all([1, 2, 3].map(() => migrate(drizzle(database), { migrationsFolder })));
    const counts = `select (select count(*) from __drizzle_migrations) as applied, (select count(*) from orders) as orders,
      (select count(*) from items) as items`;
    expect(await database.get(counts)).toEqual({ applied: 3, orders: 1, items: 1 });
    await drizzle(database).run(sql`delete from customers`);
    await migrate(drizzle(database), { migrationsFolder });
    expect(await database.get(counts)).toEqual({ applied: 3, orders: 0, items: 0 });
  });

  test('rolls back a migration that fails or orphans rows, and continues once it is fixed', async () => {
    const db = drizzle(member.fresh());
    const good = 'create table notes(x)';
    for (const bad of [`${good};\nnot sql`, `PRAGMA foreign_keys=OFF;${good};delete from customers`]) {
      await expect(migrate(db, folderWith(bad))).rejects.toMatchObject({ code: 'ERR_SQL' });
    }
    await migrate(db, folderWith(good, 'insert into notes select name from customers'));
    expect(await db.all(sql`select x from notes`)).toEqual([{ x: 'Ana' }]);
  });

  test('refuses invalid arguments', async () => {
    await expect(migrate({}, { migrationsFolder })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(migrate(open(), migrationsFolder)).rejects.toMatchObject({ code: 'ERR_OPTION' });
    expect(() => drizzle('shop.db')).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  });
});
