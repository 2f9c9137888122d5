import { describe } from 'vitest';
import { MISSING } from '../group/postgres/installed.js';
import { runDropStories } from './drop-stories.js';
import { onPostgres } from './head-office.js';
import { serverForAll } from './postgres-server.js';

describe.skipIf(MISSING !== null)('a drop, with a hub in PostgreSQL', { timeout: 300_000 }, () => {
  const server = serverForAll();

  runDropStories(onPostgres(() => server().newDatabase()));
});
