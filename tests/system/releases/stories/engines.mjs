import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { BSON, MongoClient } from 'mongodb';
import { PostgresServer, sql } from '../../../hub/postgres-server.js';
import { eventually } from '../shop.mjs';

/* The databases of a hub. Their dumps are text, which any version of the server loads. */

export async function startPostgres(shop) {
  const server = await PostgresServer.start();
  shop.defer(() => server.end());
  const [url, file] = [await server.newDatabase(), shop.path('hub.sql')];
  return {
    url,
    rows: (table) => sql(url, `select key, value from hub.${table}`),
    dump: () => execa(server.program('pg_dump'), ['--no-owner', '--file', file, url]),
    load: () => execa(server.program('psql'), ['--no-psqlrc', '--set', 'ON_ERROR_STOP=1', '--file', file, url]),
  };
}

/** A replica set of one node. */
export async function startMongo(shop) {
  const [port, file] = [await shop.portOf('mongod'), shop.path('hub.json')];
  const words = `--bind_ip 127.0.0.1 --port ${port} --nounixsocket --replSet hub --dbpath`.split(' ');
  const program = join(process.env['BARISTA_MONGODB_BIN'] ?? '', 'mongod');
  const server = execa(program, [...words, shop.temporaryFolder()], { reject: false, stdio: 'ignore' });
  shop.defer(async () => {
    server.kill('SIGKILL');
    await server;
  });
  const url = `mongodb://127.0.0.1:${port}/chain?directConnection=true`;
  const client = shop.closing(new MongoClient(url));
  const db = client.db();
  await db.admin().command({ replSetInitiate: { _id: 'hub', members: [{ _id: 0, host: `127.0.0.1:${port}` }] } });
  await eventually(() => db.admin().command({ appendOplogNote: 1, data: { is: 'primary' } }));

  const dumpOf = async ({ name, type, options }) => {
    if (type === 'view') return { name, options, indexes: [], documents: [] };
    const documents = await db.collection(name).find({}, { promoteValues: false }).toArray();
    const indexes = (await db.collection(name).indexes()).filter((index) => index.name !== '_id_');
    return { name, options, indexes, documents: BSON.EJSON.serialize(documents, { relaxed: false }) };
  };
  return {
    url,
    rows: (table) => db.collection(table).find().toArray(),
    dump: async () => {
      const collections = await db.listCollections({ name: { $ne: 'system.views' } }).toArray();
      writeFileSync(file, JSON.stringify(await Promise.all(collections.map(dumpOf))));
    },
    load: async () => {
      for (const { name, options, indexes, documents } of JSON.parse(readFileSync(file, 'utf8'))) {
        await db.command({ create: name, ...options });
        if (indexes.length > 0) await db.command({ createIndexes: name, indexes });
        for (const document of BSON.EJSON.deserialize(documents, { relaxed: false }))
          await db.collection(name).insertOne(document);
      }
    },
  };
}
