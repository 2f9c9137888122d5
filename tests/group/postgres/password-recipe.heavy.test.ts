import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';

const GUIDE = readFileSync(new URL('../../../docs/guide/postgres.md', import.meta.url), 'utf8');
const RECIPE = /### Passwords.*?```text\n(.*?)```/s.exec(GUIDE)[1];

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

test('passwords hold for every connection, and the status reports each step that is missing', async () => {
  const members = new OperatedMembers(['a', 'b', 'c'], ['--postgres-direct-port', '0']);
  await members.begin();
  const [first, ...others] = await members.roles();
  const notices = () => expect.poll(() => members.notices(), SOON);
  const edit = async (id, change) => {
    const path = join(members.dataOf(id), 'pg_hba.conf');
    const session = await members.connect(id, { ...HERE, password: 'beans' });
    writeFileSync(path, change(readFileSync(path, 'utf8')));
    await session.query('select pg_reload_conf()').finally(() => session.end());
  };
  await members.query(first, "alter role postgres password 'beans'");
  await edit(first, (text) => `local all all scram-sha-256\n${text}`);
  await notices().toMatch(new RegExp(`^${first}: .*need no password: change .* line \\d+ of .*pg_hba.conf`, 'm'));

  await edit(first, () => RECIPE);
  await notices().not.toContain('change the method');
  const exposed = `no password at ${others.join(', ')}`;
  await notices().toContain(exposed);
  expect((await members.barista('postgres', 'switchover', others[0])).all).toContain('without a password');

  await members.stop(first);
  await expect.poll(() => members.primary(), SOON).toBeDefined();
  await notices().toContain(exposed);
  await members.restart(first);
  await members.untilAllServe();
  for (const id of others) await edit(id, () => `# Member ${id}\n${RECIPE}`);
  await notices().not.toMatch(/pg_hba|password/);

  const copy = (name) => ['-D', name, '-c', 'fast', '--no-sync'];
  for (const id of members.ids) {
    const direct = ['-p', `${(await members.stateOf(id)).directPort}`];
    for (const [port, env] of [[[]], [direct], [[], { PGOPTIONS: HERE.options }]]) {
      expect((await members.client(id, 'pg_basebackup', [...port, ...copy('denied')], env)).all).toContain(
        'no password supplied',
      );
      expect((await members.client(id, 'psql', [...port, '-c', 'select'], env)).all).toContain('no password supplied');
    }
  }
  expect((await members.client(first, 'pg_basebackup', copy('allowed'), { PGPASSWORD: 'beans' })).exitCode).toBe(0);
  await members.must('postgres', 'switchover', first);
});
