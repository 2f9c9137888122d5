import { describe } from 'vitest';
import { MISSING } from '../group/postgres/installed.js';
import { onPostgres } from './head-office.js';
import { serverForAll } from './postgres-server.js';
import { runTheftStories } from './theft-stories.js';

describe.skipIf(MISSING !== null)('a stolen till, with a hub in PostgreSQL', { timeout: 300_000 }, () => {
  const server = serverForAll();

  runTheftStories(onPostgres(() => server().newDatabase()));
});
