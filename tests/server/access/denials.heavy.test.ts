import { expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { DenialLog } from '../../../src/server/access/denial-log.js';
import { codeOf, read, Shop, write } from './shop.js';

const user = (name) => ({ kind: 'user', name });
const because = (message) => new BaristaError('ERR_DENIED', message);

function recording() {
  const lines = [];
  const warn = (fields, message) => fields.audit === 'denied' && lines.push({ ...fields, message });
  return { lines, log: { info: () => undefined, warn } };
}

function denialLog() {
  const { lines, log } = recording();
  const due = [];
  const after = (_ms, run) => {
    due.push(run);
    return () => due.pop();
  };
  return { lines, due, denials: new DenialLog(log, { after }) };
}

test('denials in the store and the group are logged with the caller, and without the value', async () => {
  const shop = new Shop();
  const { lines, log } = recording();
  const { members } = await shop.group(['hub'], { log });
  await shop.grant(members[0], 'user', 'ann', { grants: { read: [''] } });
  await shop.grant(members[0], 'replica', 'lost');
  const ann = await shop.client(members, 'user', 'ann');
  await ann.session().get('price');
  await codeOf(ann.session().put('price\n\u009b', 'hush'));
  await codeOf(ann.group.keys.put('price', 'hush'));
  await codeOf(write(shop.connect(members[0], ['replica', 'lost']), 'price'));
  await codeOf(read(shop.connect(members[0], {}), 'price'));
  expect(lines).toMatchObject([
    { user: 'ann', call: 'write', message: expect.stringContaining('user ann may not write "price\\n\\u009b"') },
    { user: 'ann', call: 'agree' },
    { peer: 'lost', call: 'write' },
    { call: 'read', message: expect.stringContaining('an anonymous caller') },
  ]);
  expect(JSON.stringify(lines)).not.toContain('hush');
});

test.each([
  ['a wrong secret', 'ann:hush', 'ann'],
  ['an expired token', `ben:${'hush'.repeat(8)}`, 'ben'],
  ['a password', 'hush:hush', undefined],
  ['a token with something appended', `ann:${'hush'.repeat(8)}:${'hush'.repeat(8)}`, undefined],
  ['a secret without a name', 'hush', undefined],
])('%s is logged without the secret', async (_, token, name) => {
  const shop = new Shop();
  const { lines, log } = recording();
  const hub = await shop.open('hub', [], { log });
  await shop.grant(hub, 'user', 'ann', { grants: { read: [''] }, token: 'ann:right' });
  await shop.grant(hub, 'user', 'ben', { grants: { read: [''] }, token, expires: 1 });
  expect(await codeOf(read(shop.connect(hub, { token }), 'price'))).toBe('ERR_DENIED');
  expect([lines[0].call, lines[0].user]).toEqual(['authenticate', name]);
  expect(JSON.stringify(lines)).not.toContain('hush');
});

test('a caller gets ten different lines a minute, and the rest is counted', () => {
  const { lines, due, denials } = denialLog();
  for (let i = 0; i < 1_000; i++) denials.denied(user('ann'), 'read', because(`key ${i}`));
  for (let i = 0; i < 3; i++) denials.denied(user('ben'), 'read', because('the same key'));
  expect(lines.splice(0).map((line) => line.user)).toEqual([...Array(10).fill('ann'), 'ben']);
  due.pop()();
  expect(lines.splice(0)).toMatchObject([
    { user: 'ann', suppressed: 990 },
    { user: 'ben', suppressed: 2 },
  ]);
  denials.denied(user('ann'), 'read', because('key 0'));
  expect(lines).toMatchObject([{ user: 'ann', call: 'read' }]);
});

test('invented names fill a bounded table, and hide no authenticated user', () => {
  const { lines, due, denials } = denialLog();
  for (let i = 0; i < 5_000; i++) denials.invalidToken(`u${i}`, because('invalid'));
  denials.denied(user('ann'), 'read', because('x'.repeat(100_000)));
  denials.close();
  expect(lines).toHaveLength(102);
  expect(lines.slice(-2)).toMatchObject([{ user: 'ann' }, { suppressed: 4_900 }]);
  expect(lines[100].message.length).toBeLessThan(500);
  expect(due).toEqual([]);
});
