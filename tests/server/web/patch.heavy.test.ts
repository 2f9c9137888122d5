import { expect, test } from 'vitest';
import { json } from '../../../src/client/session/json-codec.js';
import { call, deviceAt, JWT, scratch, tokenOf, webReplica } from './site.js';

const TYPE = 'application/merge-patch+json';
const ISSUE = '{"id":9007199254740993,"title":"Leak","place":{"floor":1,"room":2}}';

const patch = (replica, path, body, { headers, ...more } = {}) =>
  call(replica.web, path, { method: 'PATCH', body, headers: { 'content-type': TYPE, ...headers }, ...more });

async function tracker(web, more) {
  const replica = await webReplica(web, more);
  await replica.session().put('issue/1', ISSUE);
  return replica;
}

test.each([TYPE, `${TYPE}; charset=UTF-8`, 'Application/Merge-Patch+JSON;charset="utf-8"'])(
  'a patch of the type %s sets and removes fields, and keeps the others exactly',
  async (type) => {
    const replica = await tracker();
    const body = '\ufeff{"title":"Lück","place":{"room":null}}\r\n';
    expect((await patch(replica, '/keys/issue/1', body, { headers: { 'content-type': type } })).status).toBe(204);
    expect(await replica.stored('issue/1')).toBe('{"id":9007199254740993,"title":"Lück","place":{"floor":1}}');
  },
);

test('a patch creates its key, unless create is false', async () => {
  const replica = await tracker();
  expect((await patch(replica, '/keys/issue/2?create=false', '{"a":1}')).status).toBe(404);
  expect(await replica.stored('issue/2')).toBeUndefined();
  expect((await patch(replica, '/keys?key=issue/2', '{"a":1,"b":null}')).status).toBe(204);
  expect((await patch(replica, '/keys/issue/2?create=false', '{"c":3}')).status).toBe(204);
  expect(await replica.stored('issue/2')).toBe('{"a":1,"c":3}');
});

test("a patch and an offline device's edit compete only for the fields that both set", async () => {
  const replica = await webReplica();
  await patch(replica, '/keys/issue/1', '{"title":"Leak","state":"open"}');
  const device = await deviceAt(replica.web);
  await device.synced();
  device.pause();
  const issues = device.collection('issue/', json());
  await issues.merge('1', { title: 'Drip', state: 'done' });
  // The device's estimate of the server's clock is off by up to a round trip.
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  await patch(replica, '/keys/issue/1', '{"title":"Flood","owner":"bo"}');
  device.resume();
  await device.synced();
  // Of two patches, the one that was made later wins.
  expect(await issues.get('1')).toEqual({ title: 'Flood', state: 'done', owner: 'bo' });
  expect(await issues.conflicts()).toMatchObject([{ fields: ['/title'], operation: { value: { title: 'Drip' } } }]);
});

test('a patch that is invalid or cannot apply is refused, and writes nothing', async () => {
  const replica = await tracker();
  const large = JSON.stringify({ text: 'x'.repeat(600_000) });
  await replica.session().put('note', 'plain text');
  await replica.session().put('large', large);
  const { writes } = await replica.status();
  for (const [status, path, body, headers] of [
    [415, '/keys/issue/1', '{}', { 'content-type': 'application/json' }],
    [415, '/keys/issue/1', '[]', { 'content-type': 'application/json-patch+json' }],
    [415, '/keys/issue/1', '{}', { 'content-type': `${TYPE}; charset=latin1` }],
    [400, '/keys/issue/1', ''],
    [400, '/keys/issue/1', '{"title":'],
    [400, '/keys/issue/1', Buffer.from('{"title":"é"}', 'latin1')],
    [400, '/keys/issue/1', `${'{"a":'.repeat(101)}1${'}'.repeat(101)}`],
    [400, '/keys/issue/1?ttlMs=5', '{}'],
    [400, '/keys/issue/1?create=no', '{}'],
    [405, '/keys', '{}'],
    [409, '/keys/note', '{"a":1}'],
    [409, '/keys/large', large.replace('text', 'more')],
    [413, '/keys/new', JSON.stringify('x'.repeat(1024 * 1024 - 2))],
  ]) {
    const reply = await patch(replica, path, body, { headers });
    const accepted = status === 415 ? TYPE : undefined;
    expect([reply.status, reply.headers['accept-patch']], `${path} ${body.slice(0, 20)}`).toEqual([status, accepted]);
  }
  expect((await replica.status()).writes).toBe(writes);
});

test.each([
  { 'content-range': 'bytes 0-1/80' },
  { range: 'bytes=0-1' },
  { 'if-unmodified-since': 'Sat, 01 Jan 2000 00:00:00 GMT' },
  { 'if-range': '"1"' },
  { if: '(["1"])' },
  { 'content-encoding': 'gzip' },
  { 'transfer-encoding': 'gzip, chunked' },
])('a write with %j is refused', async (header) => {
  const replica = await tracker();
  const [name] = Object.keys(header);
  for (const [method, path] of [
    ['PUT', '/keys/issue/1'],
    ['PATCH', '/keys/issue/1'],
    ['DELETE', '/keys/issue/1'],
    ['PUT', '/attachments/issue/1'],
    ['PATCH', `/attachments/issue/1?hash=${'0'.repeat(64)}&size=2`],
  ]) {
    const body = method === 'DELETE' ? undefined : '{"a":1}';
    const reply = await patch(replica, path, body, { method, headers: { 'upload-offset': '0', ...header } });
    expect([reply.status, reply.error.message], `${method} ${path}`).toEqual([400, expect.stringContaining(name)]);
  }
  expect(await replica.stored('issue/1')).toBe(ISSUE);
});

test('a patch needs the permission to write', async () => {
  const replica = await webReplica({ jwt: JWT });
  const token = await tokenOf({ sub: 'ana' });
  const statusOf = async (key, more) => (await patch(replica, `/keys/${key}`, '{"a":1}', more)).status;
  expect(await statusOf('user/ana/1')).toBe(401);
  for (const key of ['menu/1', 'user/bo/1']) expect(await statusOf(key, { token })).toBe(403);
  expect(await statusOf('user/ana/1', { token })).toBe(204);
});

test('the hook sees a patch of a backend like that of a device, with its result', async () => {
  const seen = [];
  const validate = ({ changes: [{ kind, procedure, value, current, result }] }) => {
    seen.push([kind, procedure, value.text, current.text, result.text]);
    return result.json.title !== undefined || 'an issue needs a title';
  };
  const replica = await tracker({ validate });
  const issues = (await deviceAt(replica.web)).collection('issue/', json());
  const refusal = { message: 'an issue needs a title' };
  expect(await patch(replica, '/keys/issue/1', '{"title":null}')).toMatchObject({ status: 403, error: refusal });
  await expect((await issues.merge('1', { title: null })).accepted()).rejects.toMatchObject(refusal);
  const change = ['merge', 'json-merge-patch@1', '{"title":null}', ISSUE, ISSUE.replace('"title":"Leak",', '')];
  // A device sends a refused write once more, with a new token.
  expect(seen.slice(0, 2)).toEqual([change, change]);
  expect(await replica.stored('issue/1')).toBe(ISSUE);
});

test('the result that the hook sees is the value that each kind of write then stores', async () => {
  const results = [];
  const shout = { name: 'shout', version: 1, merge: ({ current, value }) => `${current}${value}!` };
  const replica = await webReplica(
    { validate: ({ changes: [{ result }] }) => void results.push(result?.text) },
    { procedures: [shout] },
  );
  const device = await deviceAt(replica.web);
  const [texts, counters, sets] = [device.collection(''), device.counters(''), device.sets('')];
  for (const [write, expected] of [
    [() => texts.put('k', '5'), '5'],
    [() => texts.putIfAbsent('k', '6'), '5'],
    [() => counters.increment('k', 2), '7'],
    [() => texts.merge('k', '9', 'highest@1'), '9'],
    [() => texts.merge('k', 'a', 'shout@1'), '9a!'],
    [() => counters.increment('k'), '9a!'],
    [() => texts.delete('k'), undefined],
    [() => texts.merge('k', '{}', 'json-merge-patch-existing@1'), undefined],
    [() => sets.addToSet('k', 'tea'), '["tea"]'],
  ]) {
    await (await write()).accepted();
    expect([results.at(-1), await replica.stored('k')], `${write}`).toEqual([expected, expected]);
  }
});

test('concurrent patches are each checked against the result of the others', async () => {
  const validate = ({ changes: [{ result }] }) => Object.keys(result.json).length <= 5;
  const replica = await webReplica({ validate }, { dataDir: scratch() });
  // With open connections the patches arrive together, and their reads wait for the same flush.
  await Promise.all(Array.from({ length: 30 }, (_, i) => patch(replica, `/keys/other-${i}`, '{}')));
  const replies = await Promise.all(
    Array.from({ length: 30 }, (_, i) => patch(replica, '/keys/crew', `{"${i}":true}`)),
  );
  expect(replies.filter(({ status }) => status === 204)).toHaveLength(5);
  expect(Object.keys(JSON.parse(await replica.stored('crew')))).toHaveLength(5);
});
