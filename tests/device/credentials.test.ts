import { expect, test } from 'vitest';
import { Credentials } from '../../src/device/credentials.js';

function counting() {
  let calls = 0;
  return new Credentials(async () => `token ${++calls}`);
}

test('requests share the last token, and each connection asks for a new one', async () => {
  const credentials = counting();
  expect(await Promise.all([credentials.current(), credentials.current()])).toEqual(
    Array(2).fill({ token: 'token 1' }),
  );
  expect(await credentials.renew()).toEqual({ token: 'token 2' });
  expect(await credentials.current()).toEqual({ token: 'token 2' });
});

test('all requests that one token failed share one new token', async () => {
  const credentials = counting();
  const refused = await credentials.current();
  const concurrent = await Promise.all([credentials.current(refused), credentials.current(refused)]);
  expect([...concurrent, await credentials.current(refused)]).toEqual(Array(3).fill({ token: 'token 2' }));
});

test('a token function that failed or hangs is called again', async () => {
  const results = [() => Promise.reject(new Error('offline')), () => new Promise(() => {}), () => 7, () => 'ana'];
  const credentials = new Credentials(() => results.shift()());
  await expect(credentials.current()).rejects.toThrow('offline');
  void credentials.current();
  credentials.abandon();
  await expect(credentials.current()).rejects.toThrow('it returned a number');
  expect(await credentials.current()).toEqual({ token: 'ana' });
});
