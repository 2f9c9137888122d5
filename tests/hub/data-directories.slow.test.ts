import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { releaseWithGroups } from '../system/releases/released.js';
import { Chain } from './chain.js';
import { PostgresServer, sql } from './postgres-server.js';
import { Daemon } from './processes.js';
import { until } from './until.js';

/** Records each change of a row, so that a key that is stored twice shows. */
const AUDIT = `
  create table audit (id serial, key text, value text);
  create function record() returns trigger language plpgsql as $$ begin
    insert into audit (key, value) values (coalesce(new.key, old.key), new.value);
    return null;
  end $$;
  create trigger record after insert or update or delete on hub.values for each row execute function record()`;

describe.skipIf(MISSING !== null)('a site of a hub', () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());

  async function shop() {
    const chain = await Chain.start(await server.newDatabase());
    await sql(chain.url, AUDIT);
    await chain.add('shop');
    const tokenFile = join(chain.folder, 'shop.token');
    writeFileSync(tokenFile, chain.tokens.get('shop'));
    const start = async (id, dataDir, more, program = CLI) => {
      const words = ['server', '--id', id, '--cluster', 'shop', '--port', '0', '--retry-window', '1s', ...more];
      const daemon = await new Daemon([...words, '--data-dir', join(chain.folder, dataDir)], program).start();
      const client = await connect({ endpoints: [daemon.at], timeoutMs: 60_000, attemptMs: 60_000 });
      onTestFinished(() => client.close());
      return {
        at: daemon.at,
        session: client.session(),
        run: async (line) =>
          (await execa(process.execPath, [program, ...line.split(' '), '--at', daemon.at, '--timeout', '60s'])).stdout,
        stop: async () => {
          await client.close();
          daemon.child.kill('SIGTERM');
          await daemon.child;
        },
      };
    };
    /** Waits until the hub has these values, and returns the values that it has stored since the last call. */
    const stored = async (values) => {
      await until('the hub has all keys', async () => expect(await chain.content('shop')).toEqual(values));
      const rows = await sql(
        chain.url,
        'with taken as (delete from audit returning *) select * from taken order by key, id',
      );
      return rows.map(({ key, value }) => `${key}=${value}`);
    };
    return { chain, start, stored, hub: ['--hub', chain.worker.at, '--hub-token-file', tokenFile] };
  }

  const linesOf = (values) =>
    Object.entries(values)
      .map(([key, value]) => `${key}=${value}`)
      .sort();

  test('sends each key of release c795b88 once, and applies feeds, while its replicas are upgraded', async () => {
    const { chain, start, stored, hub } = await shop();
    const released = releaseWithGroups();
    let a = await start('a', 'a', [], released);
    const b = await start('b', 'b', ['--peer', `a=${a.at}`], released);
    const write = async (prefix) => {
      await a.session.put(`${prefix}/put`, 'tea');
      await a.session.put(`${prefix}/ttl`, 'soup', { ttlMs: 86_400_000 });
      await a.session.put(`${prefix}/deleted`, 'milk');
      await a.session.delete(`${prefix}/deleted`);
      for (const { session } of [a, b]) await session.increment(`${prefix}/counter`, 2);
      for (const { session } of [a, b])
        await until('the replicas have synced', async () => (await session.get(`${prefix}/counter`)).value === '4');
      return { [`${prefix}/put`]: 'tea', [`${prefix}/ttl`]: 'soup', [`${prefix}/counter`]: '4' };
    };
    const values = await write('compacted');
    await until('the log is compacted', async () => /^writes \d+ 0$/m.test(await a.run('compact')));
    Object.assign(values, await write('recent'));

    await a.stop();
    a = await start('a', 'a', [...hub, '--peer', `b=${b.at}`]);
    expect(await stored(values)).toEqual(linesOf(values));

    await chain.send('all', { 'price/tea': '1', 'price/milk': '2' });
    await b.session.increment('compacted/counter', 1);
    const mixed = { 'price/tea': '1', 'price/milk': '2', 'compacted/counter': '5' };
    expect(await stored(Object.assign(values, mixed))).toEqual(linesOf(mixed));
    await until('the old replica has the feed', async () => (await b.session.get('price/milk')).value === '2');

    // The second replica takes over from the position of the first, and from its place in the feed.
    await b.stop();
    await a.stop();
    await chain.send('all', { 'price/tea': '3', 'price/milk': null });
    await chain.replica('shop', 'b', { dataDir: join(chain.folder, 'b'), retryWindowMs: 1_000 });
    delete values['price/milk'];
    expect(await stored({ ...values, 'price/tea': '3' })).toEqual(['price/milk=null', 'price/tea=3']);
  });

  test('continues from its position after its data directory has moved', async () => {
    const { chain, start, stored, hub } = await shop();
    await chain.send('all', { 'price/tea': '1', 'price/milk': '2', 'price/soup': '3' });
    let till = await start('till', 'till', hub);
    let office = await start('office', 'office', ['--peer', `till=${till.at}`]);
    await until('the peer has the feed', async () => (await office.session.get('price/soup')).value === '3');
    // The hub gets writes that the peer lacks.
    await office.stop();
    await till.session.increment('sold', 2);
    await till.session.put('sale/1', 'tea');
    await till.session.put('sale/2', 'milk');
    const values = {
      'price/tea': '1',
      'price/milk': '2',
      'price/soup': '3',
      sold: '2',
      'sale/1': 'tea',
      'sale/2': 'milk',
    };
    expect(await stored(values)).toEqual(linesOf(values));
    await till.stop();

    // Both sides have changes that the other lacks.
    till = await start('till', 'till', []);
    await till.session.increment('sold', 1);
    await till.session.delete('sale/2');
    await till.stop();
    await chain.send('all', { 'price/tea': '4', 'price/milk': null });

    cpSync(join(chain.folder, 'till'), join(chain.folder, 'moved'), { recursive: true, preserveTimestamps: true });
    rmSync(join(chain.folder, 'till'), { recursive: true });
    till = await start('till', 'moved', [...hub, '--new-incarnation']);
    const moved = { 'price/tea': '4', 'price/soup': '3', sold: '3', 'sale/1': 'tea' };
    expect(await stored(moved)).toEqual(['price/milk=null', 'price/tea=4', 'sale/2=null', 'sold=3']);
    await till.stop();

    till = await start('till', 'moved', hub);
    office = await start('office', 'office', ['--peer', `till=${till.at}`]);
    await office.session.increment('sold', 1);
    await chain.send('all', { 'price/tea': '5' });
    expect(await stored({ ...moved, sold: '4', 'price/tea': '5' })).toEqual(['price/tea=5', 'sold=4']);
    expect(await till.run('conflicts')).toBe('');
  });
});
