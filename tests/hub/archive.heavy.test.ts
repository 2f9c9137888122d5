import { describe, expect, test } from 'vitest';
import { MISSING } from '../group/postgres/installed.js';
import { runArchiveStories } from './archive-stories.js';
import { Chain } from './chain.js';
import { dropAt } from './drop-stories.js';
import { salesQuery } from './head-office.js';
import { serverForAll, sql } from './postgres-server.js';

describe.skipIf(MISSING !== null)('the archive in PostgreSQL', { timeout: 300_000 }, () => {
  const server = serverForAll();

  test('the documented query has each sale once, after a correction, a drop and a late refund', async () => {
    const chain = await Chain.start(await server().newDatabase());
    await chain.add('shop', { archive: ['sale/'] });
    const till = await chain.replica('shop', 'till');
    await till.session.put('sale/2', '{"cents":5}');
    for (const value of ['{"cents":1}', '{"cents":2}', null, '{"refunded":true}']) {
      await (value === null ? dropAt(till, '--before', 'sale/2') : till.session.put('sale/1', value));
      await chain.untilSent(till);
    }
    expect((await sql(chain.url, salesQuery())).map(({ cents }) => cents)).toEqual([2, 5]);
  });

  test('a prefix matches only at the beginning of a key', async () => {
    const chain = await Chain.start(await server().newDatabase());
    await chain.add('shop', { archive: ['sale/'] });
    const till = await chain.replica('shop', 'till');
    for (const value of ['first', 'second']) {
      for (const key of ['sale/1', 'wholesale/1']) await till.session.put(key, value);
      await chain.untilSent(till);
    }
    expect(await sql(chain.url, 'select key, value from hub.archive')).toEqual([{ key: 'sale/1', value: 'first' }]);
  });

  runArchiveStories({
    create: () => server().newDatabase(),
    archived: (url, site) => sql(url, 'select * from hub.archive where site = $1', [site]),
    dump: async (url) => {
      const tables = await sql(url, "select tablename from pg_tables where schemaname = 'hub'");
      const rows = await Promise.all(tables.map(({ tablename }) => sql(url, `table hub.${tablename}`)));
      return rows.flat().flatMap(Object.values).join();
    },
  });
});
