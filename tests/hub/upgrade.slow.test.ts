import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';
import { releaseWithFormat3 } from '../system/releases/released.js';
import { serverForAll, sql } from './postgres-server.js';
import { Daemon } from './processes.js';
import { until } from './until.js';

const WAIT = { timeoutMs: 120_000, everyMs: 200 };

describe.skipIf(MISSING !== null)('a hub of release 63b92299', { timeout: 600_000 }, () => {
  const server = serverForAll();

  /** A hub, a worker and a site of that release. */
  async function releasedChain() {
    const [url, old, folder] = [
      await server().newDatabase(),
      releaseWithFormat3(),
      mkdtempSync(join(tmpdir(), 'barista-hub-')),
    ];
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const run = async (program, line) =>
      (
        await execa(process.execPath, [program, 'hub', ...line.split(' ')], {
          cwd: folder,
          env: { BARISTA_ENGINE: url },
        })
      ).stdout;
    const port = await freePort();
    const serve = (program) => new Daemon(['hub', 'serve', '--engine', url, '--port', `${port}`], program).start();
    const start = async (program, id, { peer, dataDir = id } = {}) => {
      const hub = ['--hub', `127.0.0.1:${port}`, '--hub-token-file', join(folder, 'token')];
      const words = [
        'server',
        '--id',
        id,
        '--cluster',
        'shop',
        '--port',
        '0',
        '--data-dir',
        join(folder, dataDir),
        ...hub,
      ];
      const daemon = await new Daemon(
        [...words, ...(peer === undefined ? [] : ['--peer', `${peer.id}=${peer.at}`])],
        program,
      ).start();
      const client = await connect({ endpoints: [daemon.at], timeoutMs: 60_000, attemptMs: 60_000 });
      onTestFinished(() => client.close());
      const session = client.session();
      const has = (expected) =>
        until(
          'the replica has the values',
          async () => {
            const entries = await session.collection('').scan().toArray();
            expect(Object.fromEntries(entries.map(({ key, value }) => [key, value]))).toEqual(expected);
          },
          WAIT,
        );
      return { id, at: daemon.at, session, has, kill: () => daemon.kill() };
    };
    const hubHas = (expected) =>
      until(
        'the hub has the values',
        async () => {
          const rows = await sql(url, 'select key, value from hub.values');
          expect(Object.fromEntries(rows.map(({ key, value }) => [key, value]))).toEqual(expected);
        },
        WAIT,
      );
    await run(old, 'init');
    writeFileSync(join(folder, 'token'), await run(old, 'add shop'));
    await run(old, 'put stock 100');
    return { url, old, run, serve, start, hubHas, worker: await serve(old) };
  }

  test('is upgraded one process at a time, and loses and repeats nothing', async () => {
    const { url, old, run, serve, start, hubHas, worker } = await releasedChain();
    let a = await start(old, 'a');
    await hubHas({ stock: '100' });
    let b = await start(old, 'b', { peer: a });
    await a.session.increment('stock', -30);
    for (const key of ['gone', 'note', 'kept']) await a.session.put(key, 'old');
    await hubHas({ stock: '70', gone: 'old', note: 'old', kept: 'old' });
    await sql(url, "create view report as select * from hub.values where key = 'kept'");

    // The old worker keeps running on the new schema, and can start on it.
    await run(CLI, 'init');
    await a.session.delete('gone');
    await a.session.put('note', 'new');
    await hubHas({ stock: '70', note: 'new', kept: 'old' });
    const changes = 'select key, is_deleted from hub.changes where changed > 0 order by key';
    expect(await sql(url, changes)).toEqual([
      { key: 'gone', is_deleted: true },
      { key: 'note', is_deleted: false },
    ]);
    await worker.kill();
    await (await serve(old)).kill();
    await serve(CLI);
    await run(old, 'put price 2');
    const values = { stock: '70', note: 'new', kept: 'old', price: '2' };
    await hubHas(values);
    await until('the old site is caught up', () => run(CLI, 'status --behind 1m'), WAIT);

    // A new replica takes over from an old one, the old one from the new, and then both are new.
    const sell = async (till, stock) => {
      await till.session.increment('stock', -1);
      await hubHas(Object.assign(values, { stock }));
    };
    await a.kill();
    a = await start(CLI, 'a', { peer: b });
    // The old release sends nothing while it lacks a write that the hub has. A new replica records its feeds soon after
    // its start, in keys that no scan shows. That must precede the sale, which the old replica is seen to receive.
    await run(old, 'put price 3');
    await hubHas(Object.assign(values, { price: '3' }));
    await sell(a, '69');
    await b.has(values);
    await a.kill();
    await sell(b, '68');
    await b.kill();
    b = await start(CLI, 'b');
    a = await start(CLI, 'a', { peer: b });
    await sell(a, '67');
    await until('the site is caught up', () => run(CLI, 'status --behind 1m'), WAIT);
    expect(await run(old, 'status')).toMatch(/^shop /m);
    expect(await sql(url, "select key, changed from hub.values where key = 'kept'")).toEqual([
      { key: 'kept', changed: '0' },
    ]);
    expect(await sql(url, 'select value from report')).toEqual([{ value: 'old' }]);
  });

  test('that had stopped a site gets the writes of both sides, without a command', async () => {
    const { old, serve, start, hubHas, worker } = await releasedChain();
    const a = await start(old, 'a');
    await hubHas({ stock: '100' });
    let b = await start(old, 'b', { peer: a });
    await a.session.increment('stock', -30);
    await b.has({ stock: '70' });
    await b.kill();
    await a.session.increment('stock', -5);
    await a.session.put('sale/lost', 'soup');
    await hubHas({ stock: '65', 'sale/lost': 'soup' });
    await Promise.all([a.kill(), worker.kill()]);
    b = await start(old, 'b');
    await b.session.increment('stock', -1);
    await b.kill();
    await serve(CLI);
    b = await start(CLI, 'b');
    await hubHas({ stock: '64', 'sale/lost': 'soup' });
    await b.has({ stock: '64', 'sale/lost': 'soup' });
  });

  test('returns its rows to an empty replica, which does not apply the feed again', async () => {
    const { old, run, serve, start, hubHas, worker } = await releasedChain();
    const till = await start(old, 'till');
    await till.has({ stock: '100' });
    await till.session.increment('stock', -30);
    await hubHas({ stock: '70' });
    await Promise.all([till.kill(), worker.kill()]);
    await run(CLI, 'put price 2');
    await serve(CLI);
    await (await start(CLI, 'till', { dataDir: 'empty' })).has({ stock: '70', price: '2' });
    await hubHas({ stock: '70', price: '2' });
  });

  test('keeps the privileges of a role that does not own the tables, and gives a reader no more', async () => {
    const { url, run, start, hubHas, worker } = await releasedChain();
    await sql(
      url,
      `create role "Worker" login; create role reader login; grant usage on schema hub to "Worker", reader;
       grant select, insert, update, delete on all tables in schema hub to "Worker";
       grant select on hub.sites to reader`,
    );
    await run(CLI, 'init');
    await worker.kill();
    const as = (role) => url.replace('postgres@', `${role}@`);
    await new Daemon(['hub', 'serve', '--engine', as('Worker'), '--port', `${worker.said.port}`]).start();
    const till = await start(CLI, 'till');
    await hubHas({ stock: '100' });
    await till.session.delete('stock');
    await hubHas({});
    expect((await fetch(`http://${worker.at}/ready`)).status).toBe(200);
    await expect(sql(as('reader'), 'table hub.states')).rejects.toThrow('permission denied');
  });

  test('restores a site without applying its feed again', async () => {
    const { old, run, serve, start, hubHas, worker } = await releasedChain();
    const till = await start(old, 'till');
    await till.has({ stock: '100' });
    await till.session.increment('stock', -30);
    await till.session.put('hold', 'x', { ttlMs: 3_600_000 });
    await hubHas({ stock: '70', hold: 'x' });
    await Promise.all([till.kill(), worker.kill()]);
    await run(CLI, 'restore shop --id till --data-dir restored');
    await run(CLI, 'put price 2');
    await serve(CLI);
    const restored = await start(CLI, 'till', { dataDir: 'restored' });
    await restored.has({ stock: '70', hold: 'x', price: '2' });
    await restored.session.increment('stock', -1);
    await hubHas({ stock: '69', hold: 'x', price: '2' });
  });
});
