import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openEngine } from '../../src/hub/open-engine.js';
import { MISSING } from '../group/postgres/installed.js';
import { runEngineConformance } from './engine-conformance.js';
import { PostgresServer, sql } from './postgres-server.js';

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
    versionOf: (url, ...row) => sql(url, 'select xmin from hub.values where site = $1 and key = $2', row),
  });

  test('a page that the database rejects does not fail the pages that share its statement', async () => {
    const url = await server.newDatabase();
    const engine = await openEngine(url);
    await engine.init();
    await sql(url, "alter table hub.values add check (site <> 'shop-7')");
    const names = Array.from({ length: 12 }, (_, i) => `shop-${i}`);
    for (const name of names) await engine.register(name, { feeds: [], tokenHash: null, authority: null });
    const rows = [{ key: 'a', value: Buffer.from('1'), stamp: '', expires: null }];
    const commit = ({ name, position }) =>
      engine
        .commit(name, { follows: name === 'shop-8' ? 'other' : position.page, position, rows, report: null })
        .catch(() => 'failed');
    const sites = await Promise.all(names.map((name) => engine.site(name)));
    expect(await Promise.all(sites.map(commit))).toEqual(names.map((_, i) => (i === 7 ? 'failed' : i !== 8)));
    expect(await sql(url, 'select from hub.values')).toHaveLength(10);
    await engine.close();
  });

  test('init rejects a database that cannot hold all text', async () => {
    const engine = await openEngine(await server.newDatabase("encoding 'LATIN1' template template0"));
    await expect(engine.init()).rejects.toThrow('the database has the encoding LATIN1, not UTF8');
    await engine.close();
  });
});
