import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { openFixture } from '../system/releases/opened.js';
import { atOffice, TERMS } from '../system/releases/stories/replicas.mjs';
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

  async function shop(site = 'shop') {
    const chain = await Chain.start(await server.newDatabase());
    await sql(chain.url, AUDIT);
    await chain.add(site);
    const tokenFile = join(chain.folder, 'shop.token');
    writeFileSync(tokenFile, chain.tokens.get(site));
    const start = async (id, dataDir, more) => {
      const words = ['server', '--id', id, '--cluster', 'shop', '--port', '0', '--retry-window', '1s', ...more];
      const daemon = await new Daemon([...words, '--data-dir', join(chain.folder, dataDir)]).start();
      const client = await connect({ endpoints: [daemon.at], timeoutMs: 60_000, attemptMs: 60_000 });
      onTestFinished(() => client.close());
      return {
        at: daemon.at,
        session: client.session(),
        run: async (line) =>
          (await execa(process.execPath, [CLI, ...line.split(' '), '--at', daemon.at, '--timeout', '60s'])).stdout,
        stop: async () => {
          await client.close();
          daemon.child.kill('SIGTERM');
          await daemon.child;
        },
      };
    };
    /** Waits until the hub has these values, and returns the values that it has stored since the last call. */
    const stored = async (values) => {
      await until('the hub has all keys', async () => expect(await chain.content(site)).toEqual(values));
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

  test('sends each key that 0.1.0 has stored once, and applies feeds', async () => {
    const { chain, stored, hub } = await shop('default');
    const old = await openFixture('0.1.0-2', 'replicas');
    const office = await old.start('office', `${TERMS} ${hub.join(' ')}`);
    const values = atOffice(old);
    // The hub also gets the expired values that the log still has.
    expect((await stored(values)).toSorted()).toEqual(
      linesOf({ ...values, 'log/expired': 'ice', 'table/expired': 'ice' }),
    );

    await chain.send('all', { price: '1' });
    await office.shows({ ...values, price: '1' });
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
