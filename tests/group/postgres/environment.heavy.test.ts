import { expect, onTestFinished, test, vi } from 'vitest';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const PASSED = { PGBACKREST_STANZA: 'shop', PGHOST: '/nowhere', PGPASSWORD: 'mine', PGSSLMODE: 'verify-full' };
const HIDDEN = { BARISTA_TOKEN_OF_TEST: 'secret', PGHOSTADDR: '127.0.0.1', PGSERVICE: 'none', PGREQUIREPEER: 'nobody' };

test.skipIf(MISSING !== null)(
  "PostgreSQL's commands get the user's variables, which do not disturb replication",
  async () => {
    const members = new Members(['a', 'b'], ['--postgres-direct-port', '0']);
    // The direct ports are on the members' own addresses.
    members.links = null;
    onTestFinished(() => members.end());
    onTestFinished(() => void vi.unstubAllEnvs());
    for (const [name, value] of Object.entries({ ...PASSED, ...HIDDEN })) vi.stubEnv(name, value);
    await members.start();
    vi.unstubAllEnvs();
    await members.found();
    await members.untilAllServe();
    await members.query(
      'a',
      'create table seen (line text); copy seen from program \'env | grep -E "^(PG|BARISTA_)"\'',
    );
    const lines = (await members.query('a', 'select line from seen')).flat();
    for (const [name, value] of Object.entries(PASSED)) expect(lines).toContain(`${name}=${value}`);
    expect(lines.filter((line) => line.split('=')[0] in HIDDEN)).toEqual([]);
    await expect
      .poll(() =>
        members.query('a', "select client_addr is not null from pg_stat_replication where state = 'streaming'"),
      )
      .toEqual([[true]]);
  },
);
