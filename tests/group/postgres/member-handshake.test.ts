import { expect, test } from 'vitest';
import { readOpening } from '../../../src/group/postgres/proxy/first-message.js';
import {
  answerMember,
  authenticateMember,
  requestAsMember,
} from '../../../src/group/postgres/proxy/member-handshake.js';
import { socketPair } from './sockets.js';

/** Returns whether the member, and whether the primary, accepts the other side. */
async function handshake(memberSecret, primarySecret) {
  const [member, primary] = await socketPair();
  const request = requestAsMember(member, { wants: 'wal', epoch: 3, member: 2 }, memberSecret);
  const response = readOpening(primary).then(async ({ first }) => {
    const isMember = await authenticateMember(primary, first.request, primarySecret);
    answerMember(primary, isMember);
    return isMember;
  });
  return Promise.all([request.finally(() => member.destroy()), response]);
}

test.for([
  ['the same secret', 'one', 'one', true],
  ['different secrets', 'one', 'other', false],
  ['no secret at the member', undefined, 'one', false],
  ['no secret yet in the group', undefined, undefined, false],
])('a handshake with %s', async ([, memberSecret, primarySecret, isAccepted]) => {
  expect(await handshake(memberSecret, primarySecret)).toEqual([isAccepted, isAccepted]);
});

test('a member does not stream from a server that does not know the secret', async () => {
  expect((await handshake('one', undefined))[0]).toBe(false);
});
