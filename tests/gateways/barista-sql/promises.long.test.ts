import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { startCluster } from './cluster.js';
import { Program } from './servers.js';

/* The guarantees of Barista SQL, by number, against five servers. Its own servers broke some of them. */

describe.runIf(MISSING === null)('five servers', () => {
  let cluster = null;
  let servers = [];
  /** A program that reaches them all, with its connection open. */
  let program = null;

  beforeAll(async () => {
    cluster = await startCluster(5);
    servers = cluster.servers;
    program = await open('program');
    await program.sql('create table orders (id serial primary key, what text)');
  });

  afterEach(() => {
    for (const server of servers) server.thaw();
  });

  afterAll(async () => {
    program?.close();
    await cluster?.stop();
  });

  async function open(name) {
    const one = new Program(
      name,
      servers.map(({ port }) => port),
    );
    await one.open();
    return one;
  }

  /** The orders according to a server, after a restart of the program. */
  async function orders(at, from = program) {
    return (await from.sql('select what from orders order by id', { at })).rows.flat();
  }

  test('R1: a row that one server has acknowledged is read at every other', async () => {
    await program.sql("insert into orders (what) values ('tea')", { at: 2 });
    for (const at of servers.keys()) expect(await orders(at)).toEqual(['tea']);
  });

  test('R2: all servers have the changes in one order', async () => {
    await program.sql('create table turns (a int)');
    const programs = await Promise.all(servers.map((_, n) => open(`turns-${n}`)));
    const turns = programs.flatMap((one, at) =>
      [1, 2, 3].map((n) => one.sql(`insert into turns values (${at * 10 + n})`, { at })),
    );
    await Promise.all(turns);
    // A table that only grows holds its rows as they came.
    const text = "select string_agg(a::text, ',' order by ctid) from turns";
    const { rows } = await program.sql(text);
    expect(rows[0][0].split(',')).toHaveLength(15);
    for (const server of servers) await expect.poll(() => server.ask(text), { timeout: 60_000 }).toEqual(rows);
    for (const one of programs) one.close();
  });

  test('R3: with two of five partitioned, including the leader, the others read and write', async () => {
    const leader = await cluster.leader();
    const cut = [leader, servers.find((server) => server !== leader)];
    for (const server of cut) server.freeze();
    const left = [0, 1, 2, 3, 4].filter((n) => !cut.includes(servers[n]));
    const before = await orders(left[0]);
    for (const at of left) await program.sql("insert into orders (what) values ('cake')", { at });
    for (const at of left) expect(await orders(at)).toEqual([...before, 'cake', 'cake', 'cake']);
    for (const server of cut) server.thaw();
  });

  test('R4: in a minority neither reads nor writes complete, and both do after the partition heals', async () => {
    const cut = servers.slice(2);
    const before = await orders(0);
    const reader = await open('reader');
    for (const server of cut) server.freeze();
    // Until then the leader may answer: no other one can have changed anything.
    await pause(2_000);
    const read = orders(0, reader);
    const write = program.sql("insert into orders (what) values ('juice')", { at: 1 });
    expect(await Promise.race([read, write, pause(1_500, 'nothing')])).toBe('nothing');
    for (const server of cut) server.thaw();
    await write;
    expect([before, [...before, 'juice']]).toContainEqual(await read);
    expect(await orders(4)).toEqual([...before, 'juice']);
    reader.close();
  });

  test('R5: each call may go to another server, also within a transaction', async () => {
    const before = await orders(0);
    const roaming = await open('roaming');
    await roaming.call('begin_txn', 1);
    await roaming.sql("insert into orders (what) values ('soup')", { at: 2, name: 'execute_sql_txn' });
    await roaming.sql("insert into orders (what) values ('bread')", { at: 3, name: 'execute_sql_txn' });
    await roaming.call('commit_txn', 4);
    await roaming.call('close_connection', 0);
    expect(await orders(3)).toEqual([...before, 'soup', 'bread']);
    roaming.close();
  });

  test('R6: a server that was killed has each change once when it answers again', async () => {
    const server = servers[4];
    const before = await orders(0);
    await server.kill();
    await program.sql("insert into orders (what) values ('salad')", { at: 1 });
    await server.start();
    const back = await open('back');
    expect(await orders(4, back)).toEqual([...before, 'salad']);
    const own = async () => (await server.ask('select what from orders order by id')).flat();
    await expect.poll(own, { timeout: 60_000 }).toEqual([...before, 'salad']);
    back.close();
  });

  test('R7: the number of the last call is in the database with its change, and is read there', async () => {
    const one = await open('numbered');
    const text = "insert into orders (what) values ('pie') returning id, xmin";
    const [[id, transaction]] = (await one.sql(text, { at: 1, seq: 40 })).rows;
    const stored = "select seq, xmin from barista_sql.sessions where client = 'numbered'";
    expect((await program.sql(stored, { at: 2 })).rows).toEqual([['40', transaction]]);
    expect((await one.sql(text, { at: 3, seq: 40 })).rows).toEqual([[id, transaction]]);
    one.close();
  });

  test('R8: votes and data are on the disks of the servers, and survive all of them', async () => {
    const before = await orders(0);
    const status = async () => JSON.parse(await cluster.group('status', '--json'));
    const { id } = await status();
    await Promise.all(servers.map((server) => server.kill()));
    await Promise.all(servers.map((server) => server.start()));
    program.close();
    program = await open('program');
    expect(await orders(2)).toEqual(before);
    expect((await status()).id).toBe(id);
  });

  test('R9: logs and remembered calls that nobody needs are purged', async () => {
    for (const setting of ['wal_keep_size', 'max_wal_size', 'min_wal_size']) {
      await servers[0].ask(`alter system set ${setting} = '32MB'`, '');
    }
    await program.sql('select pg_reload_conf()');
    const oldest = async () =>
      (await program.sql('select min(name) from pg_ls_waldir() where name ~ $1', { values: ['^[0-9A-F]{24}$'] }))
        .rows[0][0];
    const first = await oldest();
    for (let n = 0; n < 6; n++) {
      await program.sql("insert into orders (what) values ('water')");
      await program.sql('select pg_switch_wal()');
    }
    const isPurged = async () => {
      await program.sql('checkpoint');
      return (await oldest()) > first;
    };
    await expect.poll(isPurged, { timeout: 60_000 }).toBe(true);
    const kept = "select count(*) from barista_sql.sessions where client = 'program'";
    expect((await program.sql(kept)).rows).toEqual([['1']]);
  });

  test('R10: a server with a wiped disk catches up while the others keep serving', async () => {
    const server = servers[3];
    await server.kill();
    rmSync(server.folder, { recursive: true });
    await server.start();
    const filled = cluster.group('replace', server.id, '--by', server.at);
    await program.sql("insert into orders (what) values ('milk')", { at: 0 });
    await filled;
    const all = await orders(1);
    const own = async () => (await server.ask('select what from orders order by id')).flat();
    await expect.poll(own, { timeout: 120_000 }).toEqual(all);
    const back = await open('emptied');
    expect(await orders(3, back)).toEqual(all);
    back.close();
  });

  test('R11 and R12: one server leads, and another one does when it is gone', async () => {
    const leader = await cluster.leader();
    await leader.kill();
    const at = servers.findIndex((server) => server !== leader);
    await program.sql("insert into orders (what) values ('rice')", { at });
    await leader.start();
    expect(await cluster.leader()).not.toBe(leader);
  });

  test('R13: a change that its server left half done blocks nobody', async () => {
    const leader = await cluster.leader();
    const at = servers.indexOf(leader);
    const [half, other] = [await open('half'), await open('other')];
    await half.call('begin_txn', at);
    await half.sql("update orders set what = 'half' where id = 1", { at, name: 'execute_sql_txn' });
    await leader.kill();
    const next = (at + 1) % servers.length;
    await other.sql("update orders set what = 'whole' where id = 1", { at: next });
    expect((await orders(next, other))[0]).toBe('whole');
    await expect(half.call('commit_txn', next)).rejects.toThrow('was rolled back');
    await leader.start();
    half.close();
    other.close();
  });

  test('R14: a client that fails over to the next server has each call take effect once', async () => {
    const one = await open('moving');
    const before = await orders(0, one);
    const seq = ++one.seq;
    const insert = (at) => one.sql("insert into orders (what) values ('jam')", { at, seq });
    // Its server dies at some moment while it works on the call.
    const first = insert(1).catch(() => 'lost');
    await pause(20);
    await servers[1].kill();
    await first;
    await insert(2);
    expect(await orders(0, one)).toEqual([...before, 'jam']);
    await servers[1].start();
    one.close();
  });
});
