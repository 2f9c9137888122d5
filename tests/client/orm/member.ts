import { afterAll, beforeAll, onTestFinished } from 'vitest';
import { type Client, connect, type SqlDatabase } from '../../../src/client/library.js';
import { type EmbeddedReplica, openReplica } from '../../../src/server/library.js';

/** Runs a group of one member for a test file. `database` is shared; `fresh` returns one that the test has to itself. */
export function oneMember(): { database(): SqlDatabase; fresh(): SqlDatabase } {
  let replica: EmbeddedReplica;
  let client: Client;
  let count = 0;
  beforeAll(async () => {
    replica = await openReplica({ id: 'a', listen: 0, group: 'shop', sql: true });
    client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
    await client.initGroup();
  });
  afterAll(async () => {
    await client.close();
    await replica.close();
  });
  return {
    database: () => client.group.sql('shop'),
    fresh: () => {
      const database = client.group.sql(`test-${++count}`);
      onTestFinished(async () => void (await database.drop()));
      return database;
    },
  };
}
