/*
 * What well-known packages are used for, at the PostgreSQL that the PG* variables name. Prints what each step gave, as JSON: the
 * same wherever it runs.
 */
import { EventEmitter, once } from 'node:events';
import { Logger, run, runMigrations } from 'graphile-worker';
import knex from 'knex';
import { PgBoss } from 'pg-boss';
import { DataTypes, Sequelize, Transaction } from 'sequelize';

const at = { host: '127.0.0.1', port: Number(process.env.PGPORT), user: 'postgres', database: 'postgres' };
const url = `postgres://postgres@127.0.0.1:${at.port}/postgres`;

/** The names and codes of an error, without what differs from server to server. */
const failure = (error) => [
  error.name,
  error.code ?? error.original?.code,
  error.constraint ?? error.original?.constraint,
];

const APPLICATIONS = {
  /** Migrations under a lock, queries and transactions. */
  async knex() {
    const db = knex({ client: 'pg', connection: at });
    const steps = {
      shops: {
        up: (db) =>
          db.schema.createTable('shops', (t) => t.increments('id') && t.string('name').unique() && t.jsonb('open')),
        down: (db) => db.schema.dropTable('shops'),
      },
      sales: {
        up: (db) =>
          db.schema.createTable('sales', (t) => t.integer('shop').references('shops.id') && t.decimal('sum', 9, 2)),
        down: (db) => db.schema.dropTable('sales'),
      },
    };
    const migrationSource = {
      getMigrations: async () => Object.keys(steps),
      getMigrationName: (name) => name,
      getMigration: async (name) => steps[name],
    };
    const said = [(await db.migrate.latest({ migrationSource }))[1]];
    said.push(
      await db('shops')
        .insert([{ name: 'north', open: { from: 8 } }, { name: 'south' }])
        .returning('*'),
    );
    said.push(await db('shops').insert({ name: 'north' }).catch(failure));
    said.push(
      await db('shops')
        .insert({ name: 'north', open: { from: 9 } })
        .onConflict('name')
        .merge()
        .returning('open'),
    );
    await db.transaction(async (t) => {
      await t('sales').insert([
        { shop: 1, sum: 12.5 },
        { shop: 1, sum: '0.01' },
      ]);
      said.push(await t('shops').where('id', 1).forUpdate().select('name'));
      said.push(await db('shops').forUpdate().skipLocked().select('name'));
    });
    said.push(await db.transaction((t) => t('sales').insert({ shop: 99, sum: 1 })).catch(failure));
    said.push(await db('sales').join('shops', 'shop', 'id').groupBy('name').sum('sum').select('name'));
    said.push((await db.migrate.rollback({ migrationSource }))[1]);
    await db.destroy();
    return said;
  },

  /** An ORM: models, their relations, and transactions of each isolation. */
  async sequelize() {
    const db = new Sequelize(url, { logging: false });
    const Person = db.define('person', {
      name: { type: DataTypes.STRING, unique: true },
      tags: DataTypes.ARRAY(DataTypes.TEXT),
    });
    const Pet = db.define('pet', {
      name: DataTypes.STRING,
      born: DataTypes.DATEONLY,
      kind: DataTypes.ENUM('cat', 'dog'),
    });
    Person.hasMany(Pet, { onDelete: 'cascade' });
    Pet.belongsTo(Person);
    await db.sync({ force: true });
    const pets = [
      { name: 'Mo', born: '2020-02-29', kind: 'cat' },
      { name: 'Bo', kind: 'dog' },
    ];
    await Person.create({ name: 'Ann', tags: ['a', 'ü'], pets }, { include: Pet });
    const said = [await Person.create({ name: 'Ann' }).catch(failure)];
    for (const isolationLevel of Object.values(Transaction.ISOLATION_LEVELS)) {
      await db.transaction({ isolationLevel }, (transaction) =>
        Person.create({ name: isolationLevel }, { transaction }),
      );
    }
    const undone = db.transaction(async (transaction) => {
      await Person.destroy({ where: {}, transaction });
      throw new Error('undone');
    });
    said.push(await undone.catch(({ message }) => message));
    const attributes = ['name', 'tags'];
    const include = { model: Pet, attributes: ['name', 'born', 'kind'] };
    const order = ['name', [Pet, 'name']];
    said.push((await Person.findAll({ attributes, include, order })).map((person) => person.get({ plain: true })));
    said.push(await Person.destroy({ where: { name: 'Ann' } }), await Pet.count());
    await db.drop({});
    await db.close();
    return said;
  },

  /** A queue of jobs, which are taken with `skip locked`. */
  async 'pg-boss'() {
    const boss = new PgBoss(url);
    boss.on('error', (error) => console.error(error));
    await boss.start();
    await boss.createQueue('letters', { retryLimit: 1 });
    const said = [];
    for (const to of ['ann', 'ben', 'cat']) await boss.send('letters', { to });
    const once = { singletonKey: 'dan', singletonSeconds: 600 };
    said.push(
      [await boss.send('letters', { to: 'dan' }, once), await boss.send('letters', { to: 'dan' }, once)].map(Boolean),
    );
    const seen = [];
    await new Promise((resolve) => {
      boss.work('letters', { pollingIntervalSeconds: 0.5 }, async ([{ data }]) => {
        seen.push(data.to);
        if (seen.length === 4) resolve();
      });
    });
    said.push(seen.sort());
    await boss.stop({ graceful: true, timeout: 10_000 });
    return said;
  },

  /** A queue of jobs that hears of new ones by `listen`. */
  async 'graphile-worker'() {
    const logger = new Logger(() => () => undefined);
    await runMigrations({ connectionString: url, logger });
    const events = new EventEmitter();
    const said = [];
    const taskList = {
      greet: async ({ name }, { job, withPgClient }) => {
        const { rows } = await withPgClient((client) => client.query('select upper($1) as name', [name]));
        said.push([rows[0].name, job.priority]);
      },
    };
    // It looks for jobs once an hour, so it must hear of them.
    const settings = {
      connectionString: url,
      logger,
      taskList,
      events,
      pollInterval: 3_600_000,
      noHandleSignals: true,
    };
    const [runner] = await Promise.all([run(settings), once(events, 'pool:listen:success')]);
    for (const name of ['ann', 'ben']) {
      const done = once(events, 'job:complete');
      await runner.addJob('greet', { name }, { priority: 5 });
      await done;
    }
    await runner.stop();
    return said;
  },
};

for (const [name, use] of Object.entries(APPLICATIONS)) console.log(JSON.stringify([name, await use()]));
process.exit();
