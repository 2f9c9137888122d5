import { expect, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { askFleet } from '../../../src/client/ask-fleet.js';
import { encodeMessages } from '../../../src/group/raft/message-codec.js';
import { codeOf, Shop } from './shop.js';

const ask = (connection, name, request) => promised((done) => connection.call(name, request, 60_000, done));

test('a member sends messages of Raft only under its own number', async () => {
  const shop = new Shop();
  const { members } = await shop.group(['a', 'b', 'c']);
  const connection = shop.connect(members[0], ['replica', 'b']);
  const state = await ask(connection, 'groupState', undefined);
  const numberOf = (id) => state.members.find(({ replica }) => replica === id).number;
  const telling = (id) => {
    const request = { id: state.id, sender: numberOf(id), receiver: numberOf('a'), messages: encodeMessages([]) };
    return codeOf(ask(connection, 'tell', request));
  };
  expect([await telling('b'), await telling('c')]).toEqual(['done', 'ERR_DENIED']);
});

test("a user opens no session under another's client ID that leaves no room for an alias", async () => {
  const shop = new Shop();
  const [a] = (await shop.group(['a'])).members;
  const opening = async (user) => {
    await shop.grant(a, 'user', user, { grants: { write: [''] } });
    const action = { kind: 'open', timeoutMs: 60_000 };
    const request = { client: 'c'.repeat(256), clientTime: 1, answered: 0, action, budgetMs: 60_000 };
    return codeOf(ask(shop.connect(a, ['user', user]), 'agree', request));
  };
  expect([await opening('ann'), await opening('ben')]).toEqual(['done', 'ERR_INVALID_ID']);
});

test("the list of the fleet names users' certificates only to an admin", async () => {
  const shop = new Shop();
  const depot = await shop.open('depot');
  await shop.grant(depot, 'user', 'ann', { grants: { admin: [''] } });
  await shop.grant(depot, 'user', 'ben', { grants: { read: [''] } });
  const codesFor = async (user) =>
    (await askFleet(shop.connect(depot, ['user', user]), 60_000)).flatMap(({ notices }) =>
      notices.map((it) => it.code),
    );
  await expect.poll(() => codesFor('ann')).toContain('user-certificate');
  expect(await codesFor('ben')).not.toContain('user-certificate');
});
