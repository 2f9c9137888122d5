import { expect, onTestFinished, test } from 'vitest';
import { json } from '../../src/client/library.js';
import { createCluster } from '../../src/testing/library.js';
import { replica, run } from '../cli/running.js';
import { pageOf } from '../support/as-printed.js';

test('an overwritten value can be restored up to the size that the manual states, and no larger one', async () => {
  const [, limit] = /## Recover an overwritten key\n[^#]*?more than (\d+) bytes/.exec(pageOf('operate/backup.md'));
  const at = await replica();
  const barista = (...words) => run([...words, '--at', at]);
  const recover = async (key, record) => {
    for (const value of [record, 'oops']) await barista('put', key, value);
    const { error } = await barista('restore', key, (await barista('history', key)).out.split(' ')[0]);
    return [(await barista('get', key)).out.trim(), error];
  };

  const record = 'a'.repeat(Number(limit));

  expect(await recover('small', record)).toEqual([record, '']);
  expect(await recover('large', `${record}a`)).toEqual(['oops', expect.stringMatching(`ERR_GONE.* ${limit} bytes`)]);
});

test('a deleted record is restored from its put and its patches, and never from a patch alone', async () => {
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const office = await cluster.openReplica({ id: 'office' });
  const [ana, ben, admin] = [1, 2, 3].map(() => office.session().collection('report/', json()));
  const put = await ana.put('1', { ship: 'aurora', state: 'open' });
  const patch = await ana.merge('1', { state: 'closed' });
  await ben.delete('1');

  await expect(admin.restore('1', patch.stamp)).rejects.toMatchObject({ code: 'ERR_GONE' });
  expect(await admin.get('1')).toBeUndefined();
  for (const { stamp } of [put, patch]) await admin.restore('1', stamp);
  expect(await admin.get('1')).toEqual({ ship: 'aurora', state: 'closed' });
});
