import { KyselyAdapter } from '@auth/kysely-adapter';
import { CamelCasePlugin, Kysely, SqliteAdapter, SqliteDialect, sql } from 'kysely';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { BaristaDialect } from '../../../src/client/orm/kysely.js';
import { localDatabase } from './local-database.js';
import { oneMember } from './member.js';

// Kysely 0.29 has moved the Migrator.
const MIGRATION = 'kysely/migration';
const { Migrator, NO_MIGRATIONS } = await import(MIGRATION).catch(() => import('kysely'));

const member = oneMember();
const open = (database = member.database(), options = {}) =>
  new Kysely({ dialect: new BaristaDialect({ database, ...options }) });
const onSqlite = () => new Kysely({ dialect: new SqliteDialect({ database: localDatabase() }) });
const names = async (db = open()) =>
  (await db.selectFrom('people').select('name').orderBy('name').execute()).map(({ name }) => name);
const add = (db, name) => db.insertInto('people').values({ name }).executeTakeFirst();

beforeAll(() =>
  member
    .database()
    .exec('create table people(id integer primary key, name text unique, big_number integer, photo blob)'),
);
beforeEach(() => member.database().exec('delete from people'));

test('statements report their rows, ids and counts', async () => {
  const db = open();
  expect(await add(db, 'Ana')).toMatchObject({ insertId: 1n, numInsertedOrUpdatedRows: 1n });
  const ignored = db
    .insertInto('people')
    .values({ name: 'Ana' })
    .onConflict((conflict) => conflict.doNothing());
  expect(await ignored.executeTakeFirst()).toMatchObject({ insertId: undefined, numInsertedOrUpdatedRows: 0n });
  expect(await db.insertInto('people').values({ name: 'Ben' }).returning('id').execute()).toStrictEqual([{ id: 2 }]);
  expect(await db.updateTable('people').set({ big_number: true }).executeTakeFirst()).toMatchObject({
    numUpdatedRows: 2n,
  });
  expect(await db.deleteFrom('people').where('id', '=', 9).executeTakeFirst()).toMatchObject({ numDeletedRows: 0n });
  const camel = db.withPlugin(new CamelCasePlugin());
  expect(await camel.selectFrom('people').select('bigNumber').executeTakeFirst()).toEqual({ bigNumber: 1 });
  await expect(add(db, 'Ana')).rejects.toMatchObject({ code: 'ERR_SQL', errcode: 2067 });
  await expect(add(db, new Date())).rejects.toMatchObject({ code: 'ERR_INVALID_VALUE' });
});

test('large integers and blobs come back exactly', async () => {
  const row = { id: 1, big_number: 2n ** 63n - 1n, photo: Buffer.from([0, 255, 1]) };
  const columns = Object.keys(row);
  expect(await open().insertInto('people').values(row).returning(columns).execute()).toStrictEqual([row]);
  const exact = open(member.database(), { bigints: true });
  expect(await exact.selectFrom('people').select(columns).execute()).toStrictEqual([{ ...row, id: 1n }]);
});

test('a transaction is isolated from concurrent queries, and rolls back when it throws', async () => {
  const db = open();
  let outside: Promise<unknown>;
  const work = async (trx) => {
    await add(trx, 'Ana');
    outside = add(db, 'Ben');
    expect([await names(trx), await names(db)]).toEqual([['Ana'], []]);
    throw new RangeError();
  };
  await expect(db.transaction().execute(work)).rejects.toBeInstanceOf(RangeError);
  await outside;
  expect(await names()).toEqual(['Ben']);
});

test('savepoints undo part of a transaction', async () => {
  const trx = await open().startTransaction().execute();
  await add(trx, 'Ana');
  const saved = await trx.savepoint('a "name"').execute();
  await add(saved, 'Ben');
  await saved.rollbackToSavepoint('a "name"').execute();
  await saved.releaseSavepoint('a "name"').execute();
  await trx.commit().execute();
  expect(await names()).toEqual(['Ana']);
});

test('statements after SQLite has rolled a transaction back do not autocommit', async () => {
  const work = async (trx) => {
    await add(trx, 'Ana');
    await sql`insert or rollback into people(name) values ('Ana')`.execute(trx).catch(() => undefined);
    await add(trx, 'Ben');
  };
  await expect(open().transaction().execute(work)).rejects.toMatchObject({ code: 'ERR_TRANSACTION' });
  expect(await names()).toEqual([]);
});

test('destroy releases the write lock of an open transaction', async () => {
  const db = open();
  await add(await db.startTransaction().execute(), 'Ana');
  await db.destroy();
  await add(open(), 'Ben');
  expect(await names()).toEqual(['Ben']);
});

test('a stream yields a result of many chunks, and can be left early', async () => {
  const query = open()
    .withRecursive('n(i)', () => sql`(select 1 union all select i + 1 from n where i < 3000)`)
    .selectFrom('n')
    .select(['i', sql`zeroblob(2000)`.as('pad')]);
  let sum = 0;
  for await (const { i } of query.stream()) sum += i;
  expect(sum).toBe((3000 * 3001) / 2);
  for await (const { i } of query.stream()) if (i === 2) break;
  expect(await names()).toEqual([]);
});

test('introspection lists tables and columns', async () => {
  const [table, ...others] = await open().introspection.getTables();
  expect([table.name, others]).toEqual(['people', []]);
  expect(table.columns[0]).toMatchObject({ name: 'id', dataType: 'INTEGER', isAutoIncrementing: true });
});

test('a pragma foreign_keys that would have no effect is refused', async () => {
  await sql`pragma foreign_keys = on`.execute(open());
  for (const text of ['pragma foreign_keys = off', '/* rebuild */ PRAGMA main."foreign_keys"(\'no\');']) {
    await expect(sql.raw(text).execute(open())).rejects.toMatchObject({ code: 'ERR_SQL' });
  }
});

test('Auth.js recognizes the dialect as SQLite, and stores its dates as it does there', async () => {
  const sessionAt = async (db) => {
    await sql`create table User(id text primary key, email text, emailVerified text)`.execute(db);
    await sql`create table Session(id text, userId text, sessionToken text, expires text)`.execute(db);
    const auth = KyselyAdapter(db);
    const { id } = await auth.createUser({ email: 'ana@example.com', emailVerified: new Date(1.7e12) });
    await auth.createSession({ userId: id, sessionToken: 't', expires: new Date(1.8e12) });
    const { user, session } = await auth.getSessionAndUser('t');
    return [user.emailVerified, session.expires];
  };
  expect(open().getExecutor().adapter).toBeInstanceOf(SqliteAdapter);
  const found = await sessionAt(open(member.fresh()));
  expect(found).toEqual(await sessionAt(onSqlite()));
  expect(found).toEqual([new Date(1.7e12), new Date(1.8e12)]);
});

test('invalid options are refused', () => {
  for (const config of [{}, { database: 'shop.db' }, { database: member.database(), timeout: 1 }]) {
    expect(() => new BaristaDialect(config)).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  }
});

describe('the Migrator', () => {
  const script =
    (...statements) =>
    async (db) => {
      for (const statement of statements) await sql.raw(statement).execute(db);
    };
  const TABLES = {
    up: script(
      'create table parent(id integer primary key)',
      'create table child(parent references parent on delete cascade)',
      'insert into parent values (1)',
      'insert into child values (1)',
    ),
    down: script('drop table child', 'drop table parent'),
  };
  const REBUILD = {
    up: script(
      'pragma foreign_keys = off',
      'create table rebuilt(id integer primary key, name text)',
      'insert into rebuilt(id) select id from parent',
      'drop table parent',
      'alter table rebuilt rename to parent',
      'pragma foreign_keys = on',
    ),
    down: script('alter table parent drop column name'),
  };
  const migrator = (database, migrations, options = {}) =>
    new Migrator({ db: open(database), provider: { getMigrations: async () => migrations }, ...options });

  test.each([false, true])(
    'applies each migration once for several programs, and rebuilds without cascading (disableTransactions: %s)',
    async (disableTransactions) => {
      const database = member.fresh();
      const migrators = [1, 2, 3].map(() => migrator(database, { a: TABLES, b: REBUILD }, { disableTransactions }));
      const outcomes = await Promise.all(migrators.map((each) => each.migrateToLatest()));
      expect(outcomes.map(({ error }) => error)).toEqual([undefined, undefined, undefined]);
      expect(outcomes.flatMap(({ results }) => results.map(({ migrationName }) => migrationName))).toEqual(['a', 'b']);
      expect(await database.all('select * from child')).toHaveLength(1);
      await open(database).deleteFrom('parent').execute();
      expect(await database.all('select * from child')).toEqual([]);
      expect((await migrators[0].migrateTo(NO_MIGRATIONS)).error).toBeUndefined();
      expect(await open(database).introspection.getTables()).toEqual([]);
    },
  );

  const insert = (n) => script(`insert into parent values (${n})`);
  const failing = async (db) => {
    await insert(3)(db);
    throw new RangeError('no');
  };
  test.each([
    ['opens its own transaction', (db) => db.transaction().execute(insert(2))],
    [
      'opens one with SQL',
      script('BEGIN IMMEDIATE;', 'insert into parent values (2)', 'commit', 'begin', 'delete from child', 'rollback'),
    ],
    [
      'survives the failure of its transaction',
      (db) =>
        db
          .transaction()
          .execute(failing)
          .catch(() => insert(4)(db)),
    ],
    ['fails in its transaction', (db) => db.transaction().execute(failing)],
    ['commits without a transaction', script('commit')],
  ])("gives the results of Kysely's SQLite dialect for a migration that %s", async (_, up) => {
    const outcomeAt = async (db) => {
      const provider = { getMigrations: async () => ({ a: TABLES, b: { up }, c: { up: insert(9) } }) };
      const { error, results } = await new Migrator({ db, provider }).migrateToLatest();
      const { rows } =
        await sql`select id from parent union all select parent from child union all select name from kysely_migration`.execute(
          db,
        );
      return { hasFailed: error !== undefined, results, rows };
    };
    expect(await outcomeAt(open(member.fresh()))).toEqual(await outcomeAt(onSqlite()));
  });

  test("refuses to run in its caller's transaction, and leaves that intact", async () => {
    const outcomeAt = async (db) => {
      const migrate = (on, migrations) =>
        new Migrator({ db: on, provider: { getMigrations: async () => migrations } }).migrateToLatest();
      await migrate(db, { a: TABLES });
      const { error } = await db.transaction().execute(async (trx) => {
        await insert(2)(trx);
        return migrate(trx, { a: TABLES, b: { up: insert(3) } });
      });
      return [error.message, await db.selectFrom('parent').selectAll().execute()];
    };
    const outcome = await outcomeAt(open(member.fresh()));
    expect(outcome).toEqual(await outcomeAt(onSqlite()));
    expect(outcome[1]).toEqual([{ id: 1 }, { id: 2 }]);
  });

  test.each([
    ['leaves a transaction open', script('begin')],
    ['ends the whole transaction', script('insert or rollback into parent values (1)')],
  ])('reports no success for migrations that are lost because one %s', async (_, up) => {
    const database = member.fresh();
    const { error, results } = await migrator(database, { a: TABLES, b: { up } }).migrateToLatest();
    expect([error.code, results]).toEqual(['ERR_SQL', undefined]);
    expect(await database.all('select * from kysely_migration')).toEqual([]);
  });

  test('rolls back a failing migration and one that orphans rows, but tolerates earlier orphans', async () => {
    const database = member.fresh();
    const errorOf = async (...statements) =>
      (await migrator(database, { a: TABLES, b: { up: script(...statements) } }).migrateToLatest()).error;
    expect(await errorOf('not sql')).toMatchObject({ code: 'ERR_SQL' });
    expect(await errorOf('create table half(x)', 'not sql')).toMatchObject({ code: 'ERR_SQL' });
    expect(await errorOf('delete from parent')).toMatchObject({ code: 'ERR_SQL', errcode: 787 });
    expect((await open(database).introspection.getTables()).map(({ name }) => name)).toEqual(['child', 'parent']);
    expect(await database.all('select * from parent')).toHaveLength(1);
    await database.run('insert into child values (7)', [], { foreignKeys: false });
    expect(await errorOf('create table other(x)')).toBeUndefined();
  });
});
