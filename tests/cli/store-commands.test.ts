import { expect, test } from 'vitest';
import { done, jsonIn, replica, run } from './running.js';

test('JSON output delimits keys, and distinguishes bytes from their hex digits', async () => {
  const at = await replica();
  const barista = (...words) => run([...words, '--at', at]);
  await barista('put', 'a:b', 'c');
  await barista('put', 'a', 'b:c');
  await run(['put', 'bytes', '-', '--at', at], { input: Uint8Array.of(0xff, 0x00) });
  await barista('put', 'digits', '0xff00');
  await barista('increment', 'stock', '12');
  await barista('add-to-set', 'waiting', 'ana');
  expect(jsonIn((await barista('store', '--json')).out)).toEqual([
    { key: 'a', value: 'b:c' },
    { key: 'a:b', value: 'c' },
    { key: 'bytes', base64: '/wA=' },
    { key: 'digits', value: '0xff00' },
    { key: 'stock', value: '12' },
    { key: 'waiting', value: '["ana"]' },
  ]);
  expect((await barista('store')).out).toContain('a:b:c\na:b:c\nbytes:0xff00\ndigits:0xff00\n');
  expect(await barista('get', 'bytes', '--json')).toEqual(done('{"key":"bytes","base64":"/wA="}\n'));
  const [, told] = jsonIn((await barista('history', 'bytes', '--json')).out.replace(/^/, '{}\n'));
  expect(told).toMatchObject({ value: '0xff00', base64: '/wA=' });
});

test('keys are listed by prefix, one per line', async () => {
  const at = await replica();
  const barista = (...words) => run([...words, '--at', at]);
  for (const key of ['table-2', 'table-1', 'chair', 'two\nlines']) await barista('put', key, 'v');
  expect(await barista('keys')).toEqual(done('chair\ntable-1\ntable-2\ntwo\\nlines\n'));
  expect(await barista('keys', 'table-')).toEqual(done('table-1\ntable-2\n'));
  expect(await barista('keys', 'two', '--json')).toEqual(done('{"key":"two\\nlines"}\n'));
  expect(await barista('keys', 'none')).toEqual(done());
});

test('a value with a time to live shows its expiry', async () => {
  const at = await replica();
  const before = Date.now();
  await run(['put', 'lock', 'ana', '--ttl', '1h', '--at', at]);
  const [{ until, ...entry }] = jsonIn((await run(['get', 'lock', '--json', '--at', at])).out);
  expect(entry).toEqual({ key: 'lock', value: 'ana' });
  expect(Date.parse(until) - before).toBeGreaterThan(3_599_000);
  expect(Date.parse(until) - before).toBeLessThan(3_660_000);
});

test('commands accept the names used by other stores', async () => {
  const at = await replica();
  const barista = (...words) => run([...words, '--at', at]);
  expect(await barista('set', 'k', 'v')).toEqual(done());
  expect(await barista('ls')).toEqual(done('k\n'));
  expect(await barista('del', 'k')).toEqual(done());
  expect(await barista('add-to-set', 'waiting', 'ana')).toEqual(done());
  expect(await barista('remove-from-set', 'waiting', 'ana')).toEqual(done());
  expect(await barista('store')).toEqual(done('waiting:[]\n'));
  expect(await barista('put', '--if-absent', 'k', 'first')).toEqual(done());
  expect((await barista('put', '--if-absent', 'k', 'second')).status).toBe(0);
  expect(await barista('batch', 'addToSet waiting ana', 'setAdd other ben')).toEqual(done());
  expect(await barista('store')).toEqual(done('k:first\nother:["ben"]\nwaiting:["ana"]\n'));
});
