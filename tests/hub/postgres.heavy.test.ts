import { execFileSync } from 'node:child_process';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { addSite } from '../../src/hub/admin.js';
import { newPageId } from '../../src/hub/engine.js';
import { openEngine } from '../../src/hub/open-engine.js';
import { MISSING } from '../group/postgres/installed.js';
import { pageOf } from '../support/as-printed.js';
import { runEngineConformance } from './engine-conformance.js';
import { PostgresServer, sql } from './postgres-server.js';
import { until } from './until.js';

describe.skipIf(MISSING !== null)('PostgreSQL as an engine', () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());

  const keysWhere = async (url, condition, values) =>
    (await sql(url, `select key from hub.values where site = $1 and ${condition} order by key`, values)).map(
      ({ key }) => key,
    );

  runEngineConformance({
    create: () => server.newDatabase(),
    keysWithJson: (url, site) => keysWhere(url, 'json is not null', [site]),
    keysWithTotal: (url, site, total) => keysWhere(url, "(json->'total')::numeric = $2", [site, total]),
    refuse: async (url, site) => {
      await sql(url, `alter table hub.values add constraint no_bad check (site <> '${site}' or value <> 'bad')`);
      return () => sql(url, 'alter table hub.values drop constraint no_bad');
    },
    refuseArchive: async (url, site) => {
      await sql(
        url,
        `alter table hub.archive add constraint no_bad check (site not like '${site}%' or value <> 'bad') not valid`,
      );
      return () => sql(url, 'alter table hub.archive drop constraint no_bad');
    },
    rejected: (url, site) => sql(url, 'select * from hub.rejected where site = $1', [site]),
    archived: (url, site) => sql(url, 'select * from hub.archive where site = $1', [site]),
    versionOf: (url, ...row) => sql(url, 'select xmin from hub.values where site = $1 and key = $2', row),
  });

  /** Opens an engine on a new database with these sites. `commit` stores values by key, or null for a delete. */
  async function hubWith(names, url) {
    url ??= await server.newDatabase();
    const engine = await openEngine(url);
    onTestFinished(() => engine.close());
    await engine.init();
    for (const name of names) await addSite(engine, name);
    const commit = async (name, values, follows) => {
      const { position } = await engine.site(name);
      const rows = Object.entries(values).map(([key, value]) => ({
        key,
        value: value && Buffer.from(value),
        stamp: value ?? '',
        expires: null,
      }));
      return engine.commit(name, {
        follows: follows ?? position.page,
        position: { ...position, page: newPageId() },
        rows,
        report: null,
      });
    };
    return { url, engine, commit };
  }

  /** Executes a statement in a transaction that stays open. Returns the function that commits it. */
  async function begin(url, text) {
    const client = new pg.Client({ connectionString: url });
    onTestFinished(() => client.end());
    await client.connect();
    await client.query(`begin; ${text}`);
    return () => client.query('commit');
  }

  test('a row that the database rejects does not fail the pages that share its statement', async () => {
    const names = Array.from({ length: 12 }, (_, i) => `shop-${i}`);
    const { url, commit } = await hubWith(names);
    await sql(url, "alter table hub.values add check (site <> 'shop-7')");
    const outcomes = await Promise.all(
      names.map((name) => commit(name, { a: '1' }, name === 'shop-8' ? 'other' : undefined)),
    );
    expect(outcomes).toEqual(
      names.map((_, i) => (i === 7 ? [expect.stringContaining('check constraint')] : i === 8 ? null : [])),
    );
    expect(await sql(url, 'select from hub.values')).toHaveLength(10);
  });

  test('a deferred constraint, a trigger and a foreign key each set aside only their own row', async () => {
    const { url, commit } = await hubWith(['shop']);
    await commit('shop', { booked: 'b' });
    await sql(
      url,
      `alter table hub.values add unique (value) deferrable initially deferred;
       create table bookings (site text, key text, foreign key (site, key) references hub.values);
       insert into bookings values ('shop', 'booked');
       create function refuse() returns trigger language plpgsql as $$ begin raise 'no refunds'; end $$;
       create trigger refuse after insert on hub.values for each row when (new.key = 'refund') execute function refuse()`,
    );
    expect(await commit('shop', { a: '1', twin: '1', booked: null, refund: 'r', z: '2' })).toHaveLength(3);
    expect((await sql(url, 'select key from hub.rejected order by 1')).map(({ key }) => key)).toEqual([
      'booked',
      'refund',
      'twin',
    ]);
    expect(await keysWhere(url, 'true', ['shop'])).toEqual(['a', 'booked', 'z']);
  });

  test('a page is not locked out by its own failed attempt', async () => {
    const { url, engine, commit } = await hubWith(['shop']);
    await sql(url, "alter table hub.values add check (value <> 'bad')");
    for (let round = 0; round < 40; round++) {
      // The second attempt finds an open connection, so it starts at once.
      await Promise.all([engine.sites(), engine.sites()]);
      expect(await commit('shop', { a: 'bad' })).toHaveLength(1);
      expect(await commit('shop', { a: `${round}` })).toEqual([]);
    }
  });

  test('a locked row waits alone, and is stored once its lock is gone', async () => {
    const { url, engine, commit } = await hubWith(['shop', 'other']);
    await commit('shop', { a: '1' });
    const end = await begin(url, "select from hub.values where key = 'a' for update");
    const outcomes = await Promise.all([commit('shop', { a: '2', b: '2' }), commit('other', { c: '1' })]);
    expect(outcomes).toEqual([[expect.stringContaining('lock')], []]);
    expect(await keysWhere(url, "value = '2'", ['shop'])).toEqual(['b']);
    await end();
    await engine.retryLocked();
    expect([await keysWhere(url, "value = '2'", ['shop']), await engine.rejections()]).toEqual([['a', 'b'], []]);
  });

  test('a locked site holds up no other, and a locked table sets no row aside', async () => {
    const { url, engine, commit } = await hubWith(['shop', 'other']);
    const end = await begin(url, "select from hub.sites where site = 'shop' for update");
    expect(await Promise.all([commit('shop', { a: '1' }), commit('other', { a: '1' })])).toEqual([null, []]);
    await end();
    await begin(url, 'lock table hub.values in share mode');
    await expect(commit('shop', { a: '1' })).rejects.toThrow('lock timeout');
    expect(await engine.rejections()).toEqual([]);
  });

  /** Returns the documented job, which runs at the URL that it is given. */
  function newJob() {
    const [first, second] = /```sql\n(select hub\.next_change.*?);.*?\n(select .*?);\n```/s
      .exec(pageOf('operate/hub-queries.md'))
      .slice(1);
    let since = [0, null];
    return async (url) => {
      const [{ next_change: next, now }] = await sql(url, first);
      const rows = await sql(url, second, since);
      since = [next, now];
      return rows.map(({ site, key, is_deleted, value }) => `${site} ${key} ${is_deleted ? 'deleted' : value}`).sort();
    };
  }

  test('the documented job misses no change after a move to a server with lower transaction IDs', async () => {
    const [{ url, commit }, job, other] = [await hubWith(['shop']), newJob(), await PostgresServer.start()];
    onTestFinished(() => other.end());
    await sql(url, 'do $$ begin for i in 1..1000 loop perform pg_current_xact_id(); commit; end loop; end $$');
    await commit('shop', { old: '1', gone: '1' });
    expect(await job(url)).toEqual(['shop gone 1', 'shop old 1']);
    const moved = await other.newDatabase();
    const input = execFileSync(server.program('pg_dump'), ['-Fc', url]);
    execFileSync(server.program('pg_restore'), ['-d', moved], { input });
    await (await hubWith([], moved)).commit('shop', { old: '2', gone: null, new: '1' });
    expect(await job(moved)).toEqual(['shop gone deleted', 'shop new 1', 'shop old 2']);
  });

  test('the documented job misses no change, whatever the order of the commits', async () => {
    const [{ url, commit }, run] = [await hubWith(['ship', 'town']), newJob()];
    const job = () => run(url);
    await commit('town', { old: '1', gone: '1', back: null });
    expect(await job()).toEqual(['town back deleted', 'town gone 1', 'town old 1']);
    // The page of the ship begins first, and commits last.
    await sql(
      url,
      `create function wait() returns trigger language plpgsql as $$
         begin while not pg_try_advisory_xact_lock(1) loop perform pg_sleep(0.01); end loop; return null; end $$;
       create trigger wait after insert on hub.values for each row when (new.site = 'ship') execute function wait()`,
    );
    const end = await begin(url, 'select pg_advisory_xact_lock(1)');
    const late = commit('ship', { sale: '1' });
    await until(
      'the page waits',
      async () => (await sql(url, "select from pg_stat_activity where wait_event = 'PgSleep'")).length > 0,
    );
    await commit('town', { gone: null, back: '2', old: '1' });
    expect(await job()).toEqual(['town back 2', 'town gone deleted']);
    await end();
    await late;
    expect(await job()).toContain('ship sale 1');
    await until('nothing is left', async () => (await job()).length === 0);
  });

  test('a role that owns only the schema runs a hub', async () => {
    const url = await server.newDatabase();
    await sql(url, 'create role barista login; create schema hub authorization barista');
    const { engine, commit } = await hubWith(['shop'], url.replace('postgres@', 'barista@'));
    await engine.probe();
    expect([await commit('shop', { a: '1', b: null }), await keysWhere(url, 'true', ['shop'])]).toEqual([[], ['a']]);
  });

  test('init rejects a database that cannot hold all text', async () => {
    const engine = await openEngine(await server.newDatabase("encoding 'LATIN1' template template0"));
    await expect(engine.init()).rejects.toThrow('the database has the encoding LATIN1, not UTF8');
    await engine.close();
  });
});
