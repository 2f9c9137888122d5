import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as orm from 'drizzle-orm';
import { eq, sql, TransactionRollbackError } from 'drizzle-orm';
import { BetterSQLiteSession } from 'drizzle-orm/better-sqlite3/session';
import * as core from 'drizzle-orm/sqlite-core';
import { blob, integer, numeric, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { drizzle, migrate, stream } from '../../../src/client/orm/drizzle.js';
import { localDatabase } from './local-database.js';
import { oneMember } from './member.js';

const people = sqliteTable('people', { id: integer().primaryKey(), name: text() });
const pets = sqliteTable('pets', { id: integer().primaryKey(), ownerId: integer('owner_id'), name: text() });
const kinds = sqliteTable('kinds', {
  flag: integer({ mode: 'boolean' }),
  at: integer({ mode: 'timestamp_ms' }),
  data: text({ mode: 'json' }),
  bytes: blob({ mode: 'buffer' }),
  big: blob({ mode: 'bigint' }),
  exact: numeric({ mode: 'bigint' }),
});
const IS_1 = 'defineRelations' in orm;

function relational() {
  if (IS_1) {
    const define = (r) => ({ people: { pets: r.many.pets({ from: r.people.id, to: r.pets.ownerId }) } });
    return { relations: orm.defineRelations({ people, pets }, define) };
  }
  const ofPeople = orm.relations(people, ({ many }) => ({ pets: many(pets) }));
  const ofPets = orm.relations(pets, ({ one }) => ({
    owner: one(people, { fields: [pets.ownerId], references: [people.id] }),
  }));
  return { schema: { people, pets, ofPeople, ofPets }, casing: 'snake_case' };
}

const member = oneMember();
const open = (options = {}) => drizzle(member.database(), { ...relational(), ...options });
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

test('get reads no row after the first', async () => {
  const db = open();
  await db.insert(people).values([{ name: '1' }, { name: 'not JSON' }]);
  expect(await db.select({ n: sql`json(name)` }).from(people).orderBy(people.id).get()).toEqual({ n: '1' });
  const endless = sql`with recursive n(i) as (select 1 union all select i + 1 from n) select i from n`;
  expect(await db.get(endless)).toEqual({ i: 1 });
  expect(await db.transaction((tx) => tx.get(endless))).toEqual({ i: 1 });
  expect(await db.update(people).set({ id: sql`id + 10` }).returning().get()).toEqual({ id: 11, name: '1' });
  expect(await db.$count(people, sql`id > 10`)).toBe(2);
});

test("queries give the results of Drizzle's SQLite driver", async () => {
  const local = localDatabase();
  local.prepare('create table people(id integer primary key, name text unique)').run();
  const dialect = IS_1 ? new core.SQLiteDialect() : new core.SQLiteSyncDialect();
  const schema = IS_1 ? {} : undefined;
  const Database = IS_1 ? core.SQLiteAsyncDatabase : core.BaseSQLiteDatabase;
  const own = new Database('sync', dialect, new BetterSQLiteSession(local, dialect, schema), schema);
  const queries = [
    (db) =>
      db
        .insert(people)
        .values([{ name: 'Ana' }, { name: 'Ben' }])
        .run(),
    (db) => add(db, 'Ana').onConflictDoNothing().returning().get(),
    (db) =>
      add(db, 'Ana')
        .onConflictDoUpdate({ target: people.name, set: { name: 'Cleo' } })
        .returning()
        .all(),
    (db) => db.select().from(people).orderBy(people.name).get(),
    (db) => db.select().from(people).orderBy(people.name).limit(5).offset(1).get(),
    (db) => db.select().from(people).union(db.select().from(people)).get(),
    (db) => db.select({ a: people.name, b: people.name }).from(people).values(),
    (db) => db.get(sql`select max(id), 'limit' from people`),
    (db) => db.get(sql`select 2 union values (1)`),
    (db) => db.delete(people).where(eq(people.id, 9)).returning().get(),
    (db) => db.delete(people).returning({ id: people.id }).get(),
    (db) => db.select().from(people).all(),
  ];
  for (const query of queries) expect(await query(open()), `${query}`).toEqual(query(own));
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
  const twice = db.select({ a: people.id, b: people.id, name: people.name }).from(people);
  expect(await db.batch([twice])).toEqual([[{ a: 1, b: 1, name: 'Ana' }]]);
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
  const generated = fileURLToPath(new URL('migrations', import.meta.url));
  const GENERATED = JSON.parse(readFileSync(join(generated, 'meta/_journal.json'), 'utf8')).entries.map(
    ({ when, tag }) => ({
      when,
      tag,
      text: readFileSync(join(generated, `${tag}.sql`), 'utf8'),
    }),
  );

  /** Writes migrations in the layout of the installed version. */
  function folderOf(entries) {
    const folder = mkdtempSync(join(tmpdir(), 'barista-drizzle-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    for (const { when, tag, text } of entries) {
      const name = `${new Date(when).toISOString().replaceAll(/\D/g, '').slice(0, 14)}_${tag}`;
      mkdirSync(join(folder, IS_1 ? name : 'meta'), { recursive: true });
      writeFileSync(join(folder, IS_1 ? `${name}/migration.sql` : `${tag}.sql`), text);
    }
    if (!IS_1) writeFileSync(join(folder, 'meta/_journal.json'), JSON.stringify({ entries }));
    return { migrationsFolder: folder };
  }

  // In 0.x, timestamps are out of order after branches are merged.
  const folderWith = (...added) =>
    folderOf([...GENERATED, ...added.map((text, i) => ({ when: IS_1 ? 4e12 : 100 - i, tag: `added${i}`, text }))]);
  const table = (tag, when) => ({ when, tag, text: `create table ${tag}(x)` });
  const tablesOf = async (db) =>
    (await db.values(sql`select name from sqlite_master where length(name) = 1 order by 1`)).flat();

  test('skips no migration silently, whatever its timestamp', async () => {
    const db = drizzle(member.fresh());
    const [a, b, c, d] = [table('a', 1e12), table('b', 1.1e12), table('c', 1.2e12), table('d', 1.2e12)];
    await migrate(db, folderOf([a, c]));
    await migrate(db, folderOf([a, c, d]));
    const merged = migrate(db, folderOf([a, b, c, d]));
    if (IS_1) await merged;
    else {
      await expect(merged).rejects.toMatchObject({
        code: 'ERR_OPTION',
        advice: expect.stringContaining('move its entry'),
      });
      await migrate(db, folderOf([a, c, d, { ...b, when: 1.3e12 }]));
    }
    expect(await tablesOf(db)).toEqual(['a', 'b', 'c', 'd']);
  });

  test('continues from the records of Drizzle 0.x', async () => {
    const database = member.fresh();
    await database.exec(`create table a(x);
      create table __drizzle_migrations (id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric);
      insert into __drizzle_migrations(hash, created_at) values ('edited since', 1000000000123)`);
    for (let i = 0; i < 2; i++)
      await migrate(drizzle(database), folderOf([table('a', 1e12 + 123), table('b', 1.1e12)]));
    expect(await tablesOf(drizzle(database))).toEqual(['a', 'b']);
    const names = (await database.all('select * from __drizzle_migrations')).map(({ name }) => name);
    expect(names).toEqual(IS_1 ? ['20010909014640_a', '20041109113320_b'] : [undefined, undefined]);
  });

  test('applies each migration once for several programs, and cascades only outside rebuilds', async () => {
    const [database, { migrationsFolder }] = [member.fresh(), folderWith()];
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
    const { migrationsFolder } = folderWith();
    await expect(migrate({}, { migrationsFolder })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(migrate(open(), migrationsFolder)).rejects.toMatchObject({ code: 'ERR_OPTION' });
    expect(() => drizzle('shop.db')).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  });
});
