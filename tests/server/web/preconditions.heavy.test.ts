import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { call, webReplica } from './site.js';

async function resource(path = '/keys/k', web = {}) {
  const replica = await webReplica(web);
  return (method, headers = {}, body = method[0] === 'P' ? '{}' : undefined) =>
    call(replica.web, path, { method, body, headers: { 'content-type': 'application/merge-patch+json', ...headers } });
}

test.each([
  ['PUT', '/keys/k', {}],
  ['PUT', '/keys/k', { validate: () => sleep(50) }],
  ['PATCH', '/keys/k', { validate: () => sleep(50) }],
])('of fifty conditional writes, one succeeds: %s %s %o', async (method, path, web) => {
  const ask = await resource(path, web);
  let n = 0;
  const race = async (headers) => {
    const bodies = Array.from({ length: 50 }, () => `{"n":${n++}}`);
    const replies = await Promise.all(bodies.map((body) => ask(method, headers, body)));
    return replies.map(({ status }, at) => [status, bodies[at]]).filter(([status]) => status !== 412);
  };
  expect(await race({ 'if-none-match': '*' })).toEqual([[201, (await ask('GET')).text]]);
  expect(await race({ 'if-match': (await ask('GET')).headers.etag })).toEqual([[204, (await ask('GET')).text]]);
  expect((await race({ 'if-match': '*' })).map(([status]) => status)).toEqual(Array(50).fill(204));
});

test('preconditions follow RFC 9110', async () => {
  const ask = await resource();
  const created = await ask('PUT');
  const { etag } = created.headers;
  const date = new Date(0).toUTCString();
  expect([created.status, (await ask('HEAD')).headers.etag]).toEqual([204, etag]);
  for (const [status, method, headers] of [
    [304, 'GET', { 'if-none-match': `"a,b", W/${etag}` }],
    [200, 'GET', { 'if-none-match': '"a,*,b"' }],
    [412, 'GET', { 'if-match': '"other"', 'if-none-match': etag }],
    [412, 'PUT', { 'if-match': `W/${etag}` }],
    [412, 'PUT', { 'if-match': etag.replace(/"$/, '-gzip"') }],
    [412, 'PUT', { 'if-match': '' }],
    [412, 'PUT', { 'if-match': etag, 'if-none-match': '*' }],
    [400, 'PUT', { 'if-match': etag.slice(1, -1) }],
    [204, 'PUT', { 'if-match': `"other", ${etag}`, 'if-unmodified-since': date, 'transfer-encoding': 'chunked' }],
    [204, 'PATCH', { 'if-modified-since': date }],
    [412, 'DELETE', { 'if-match': '"other"' }],
    [204, 'DELETE', { 'if-match': etag }],
    [412, 'PUT', { 'if-match': '*' }],
    [404, 'GET', { 'if-match': etag }],
  ])
    expect((await ask(method, headers)).status, `${method} ${JSON.stringify(headers)}`).toBe(status);
  expect((await ask('OPTIONS')).headers).toMatchObject({
    allow: 'GET, HEAD, PUT, PATCH, DELETE',
    'accept-patch': 'application/merge-patch+json',
  });
});

test.each([
  ['/keys/k', 204],
  ['/attachments/k', 200],
])('a mebibyte at %s is replaced conditionally', async (path, replaced) => {
  const ask = await resource(path);
  const put = (headers, fill) => ask('PUT', headers, Buffer.alloc(1 << 20, fill));
  const first = await put({ 'if-none-match': '*' }, 1);
  const unchanged = { 'if-match': first.headers.etag };
  const replies = [first, await put({ 'if-none-match': '*' }, 2), await put(unchanged, 3), await put(unchanged, 4)];
  expect(replies.map(({ status }) => status)).toEqual([201, 412, replaced, 412]);
  expect((await ask('GET')).bytes[0]).toBe(3);
});
