import { expect, test } from 'vitest';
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
