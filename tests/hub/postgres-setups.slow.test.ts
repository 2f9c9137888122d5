import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, copyFileSync, existsSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { openEngine } from '../../src/hub/open-engine.js';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { onlyLong } from '../support/length.js';
import { freePort } from '../support/ports.js';
import { hasTool } from '../support/tools.js';
import { Chain, untilHas, writeMany } from './chain.js';
import { PostgresServer, serverForAll, sql } from './postgres-server.js';
import { until } from './until.js';

const PGBOUNCER = '/usr/sbin/pgbouncer';

describe.skipIf(MISSING !== null)('PostgreSQL as people run it', () => {
  const server = serverForAll();

  /** Returns null if an engine at this URL accepts writes, and otherwise the message. */
  async function failureAt(url) {
    const engine = await openEngine(url);
    try {
      await engine.init();
      return await engine.probe().then(() => null);
    } catch ({ message }) {
      return message;
    } finally {
      await engine.close();
    }
  }

  test.runIf(hasTool(existsSync(PGBOUNCER), 'PgBouncer'))(
    'behind PgBouncer in transaction mode, which keeps no setting of the hub',
    async () => {
      const [{ folder, options, port }, direct, own] = [server(), await server().newDatabase(), await freePort()];
      writeFileSync(join(folder, 'users.txt'), '"postgres" ""\n');
      const settings = `listen_addr = 127.0.0.1\nlisten_port = ${own}\nunix_socket_dir =\npool_mode = transaction\ndefault_pool_size = 2`;
      const auth = `auth_type = trust\nauth_file = ${join(folder, 'users.txt')}`;
      writeFileSync(
        join(folder, 'pool.ini'),
        `[databases]\n* = host=127.0.0.1 port=${port}\n[pgbouncer]\n${settings}\n${auth}\n`,
      );
      const pooler = spawn(PGBOUNCER, [join(folder, 'pool.ini')], options);
      onTestFinished(() => (pooler.kill('SIGKILL') ? once(pooler, 'exit') : undefined));
      const url = direct.replace(`:${port}/`, `:${own}/`);
      await until('PgBouncer answers', () => sql(url, 'select'));
      const chain = await Chain.start(url);
      await chain.send('all', { price: '2' });
      const tills = await Promise.all([...'abcd'].map((site) => chain.replica(site, 'till')));
      for (const till of tills) await untilHas(till, { price: '2' });
      await Promise.all(
        tills.map(({ session }) => writeMany(session, 500, (i) => ({ kind: 'put', key: `sale/${i}`, value: '1' }))),
      );
      for (const till of tills) await chain.untilSent(till);
      // An aborted transaction must not spoil a connection of the pooler.
      await sql(direct, "alter table hub.values add check (value <> 'bad')");
      for (const { session } of tills)
        await session.batch(['bad', 'good'].map((key) => ({ kind: 'put', key, value: key })));
      for (const { site } of tills) await chain.untilStatus(site, { rejected: 1 });
      expect(await sql(url, "select from hub.values where key = 'good'")).toHaveLength(4);
      expect(tills.flatMap(({ warnings }) => warnings)).toEqual([]);
      const kept =
        "select current_setting('lock_timeout') || current_setting('statement_timeout') || current_setting('enable_seqscan') as all";
      expect(await Promise.all([sql(url, kept), sql(url, kept)])).toEqual(Array(2).fill([{ all: '00on' }]));
    },
  );

  test('with several hosts, of which the first is down and the second read-only', async () => {
    const standby = await PostgresServer.start();
    onTestFinished(() => standby.end());
    await standby.crash();
    await standby.run(['default_transaction_read_only=on']);
    const urlOf = (...ports) => `postgres://postgres@${ports.map((port) => `127.0.0.1:${port}`)}/postgres`;
    const down = await freePort();
    expect(await failureAt(urlOf(down, standby.port, server().port))).toBeNull();
    expect(await failureAt(urlOf(down, standby.port))).toContain('read-only transaction');
    expect(await failureAt(`${urlOf(down, standby.port)}?target_session_attrs=read-write`)).toContain(
      'every reachable server is read-only',
    );
  });

  test('through a switchover that closes no connection', async () => {
    const other = await PostgresServer.start();
    onTestFinished(() => other.end());
    const first = await PostgresServer.start();
    onTestFinished(() => first.end());
    expect(await failureAt(other.urlOf('postgres'))).toBeNull();
    const engine = await openEngine(`postgres://postgres@127.0.0.1:${first.port},127.0.0.1:${other.port}/postgres`);
    onTestFinished(() => engine.close());
    await engine.init();
    await Promise.all(Array.from({ length: 8 }, () => engine.probe()));
    await sql(first.urlOf('postgres'), 'alter system set default_transaction_read_only = on');
    await sql(first.urlOf('postgres'), 'select pg_reload_conf()');
    await until('a write fails', () =>
      engine.probe().then(
        () => false,
        () => true,
      ),
    );
    await Promise.all(Array.from({ length: 8 }, () => engine.probe()));
  });

  onlyLong(
    'behind a network that silently loses all open connections',
    async () => {
      const pairs = [];
      const relay = createServer((near) => {
        const far = connect(server().port, '127.0.0.1');
        for (const socket of [near, far]) socket.on('error', () => undefined);
        pairs.push([near.pipe(far), far.pipe(near)]);
      });
      await once(relay.listen(0, '127.0.0.1'), 'listening');
      const engine = await openEngine(
        (await server().newDatabase()).replace(`:${server().port}/`, `:${relay.address().port}/`),
      );
      onTestFinished(async () => {
        await engine.close();
        for (const socket of pairs.flat()) socket.destroy();
        relay.close();
      });
      await engine.init();
      await Promise.all(Array.from({ length: 8 }, () => engine.probe()));
      for (const socket of pairs.flat()) socket.unpipe();
      await expect(engine.probe()).rejects.toMatchObject({ code: 'ERR_ENGINE' });
      await Promise.all(Array.from({ length: 8 }, () => engine.probe()));
    },
    120_000,
  );

  test('with unusual defaults, and a publication of all tables', async () => {
    const url = await server().newDatabase();
    const database = url.split('/').at(-1);
    await sql(url, 'create publication everything for all tables');
    for (const setting of [
      'extra_float_digits = 0',
      'bytea_output = escape',
      "datestyle = 'German, DMY'",
      "timezone = 'Asia/Kathmandu'",
      "search_path = ''",
      'default_transaction_isolation = serializable',
    ])
      await sql(url, `alter database ${database} set ${setting}`);
    const chain = await Chain.start(`${server().urlOf('')}?dbname=${database}`);
    const till = await chain.replica('shop', 'till');
    await chain.send('all', { price: '\\2\0', gone: null });
    await till.session.put('sale', 'tea', { ttlMs: 600_000 });
    await chain.untilHubHas('shop', { price: '\\2\0', sale: 'tea' });
    await till.session.delete('sale');
    await chain.untilCaughtUp('shop');
    expect(await sql(url, 'select key from hub.values')).toEqual([{ key: 'price' }]);
  });

  test('with a password that has special characters', async () => {
    const own = await PostgresServer.start();
    onTestFinished(() => own.end());
    const password = 'Ex@mp!#?:é%w0rD$';
    await sql(own.urlOf('postgres'), `create role hub superuser login password '${password}'`);
    writeFileSync(
      join(own.folder, 'pg_hba.conf'),
      'host all hub 127.0.0.1/32 scram-sha-256\nhost all all 127.0.0.1/32 trust\n',
    );
    await sql(own.urlOf('postgres'), 'select pg_reload_conf()');
    const failureWith = (text) => failureAt(`postgres://hub:${text}@127.0.0.1:${own.port}/postgres`);
    await until('a password is required', async () => /authentication failed/.test(await failureWith('wrong')));
    expect([await failureWith(password), await failureWith(encodeURIComponent(password))]).toEqual([null, null]);
  });

  test('with each sslmode', async () => {
    const secure = await PostgresServer.start();
    onTestFinished(() => secure.end());
    const urlOf = (at, query) => `${at.urlOf('postgres')}?${query}`;
    expect(await failureAt(urlOf(secure, 'sslmode=prefer'))).toBeNull();
    expect(await failureAt(urlOf(secure, 'sslmode=require'))).toContain('does not support SSL');

    const { folder, options } = secure;
    for (const name of ['own', 'other'])
      await execa(process.execPath, [CLI, 'certs', 'init', join(folder, name), '--cluster', name, '--replicas', 'db']);
    for (const type of ['crt', 'key']) {
      const file = join(folder, `server.${type}`);
      copyFileSync(join(folder, `own/replica-db.${type}`), file);
      chmodSync(file, 0o600);
      if (options.uid !== undefined) chownSync(file, options.uid, options.gid);
    }
    await secure.crash();
    await secure.run(['ssl=on']);
    writeFileSync(join(folder, 'pg_hba.conf'), 'hostssl all all 127.0.0.1/32 trust\n');
    await sql(secure.urlOf('postgres'), 'select pg_reload_conf()');
    await until('TLS is required', async () => /no encryption/.test(await failureAt(urlOf(secure, 'sslmode=disable'))));
    const [own, other] = ['own', 'other'].map((name) => `sslrootcert=${join(folder, name, 'ca.crt')}`);
    for (const query of ['', 'sslmode=allow', 'sslmode=prefer', 'sslmode=require', `sslmode=verify-ca&${own}`])
      expect(await failureAt(urlOf(secure, query)), query).toBeNull();
    for (const query of [
      `sslmode=require&${other}`,
      `sslmode=verify-ca&${other}`,
      `sslmode=verify-full&${own}`,
      'ssl=true',
    ])
      expect(await failureAt(urlOf(secure, query)), query).toMatch(/cert/);

    await sql(`${secure.urlOf('postgres')}?sslmode=no-verify`, "create role hub superuser login password 'p'");
    writeFileSync(join(folder, 'pg_hba.conf'), 'hostssl all hub 127.0.0.1/32 scram-sha-256\n');
    await sql(`${secure.urlOf('postgres')}?sslmode=no-verify`, 'select pg_reload_conf()');
    const strict = urlOf(secure, 'user=hub&password=p&channel_binding=require&require_auth=scram-sha-256');
    await expect.poll(() => failureAt(strict)).toBeNull();
  });
});
