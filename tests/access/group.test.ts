import { expect, test } from 'vitest';
import { guardedGroup } from '../../src/access/guard.js';
import { succeed } from '../../src/base/outcome.js';
import { NO_GROUP } from '../../src/group/calls.js';

const ALL = Object.fromEntries(Object.keys(NO_GROUP).map((name) => [name, (_, done) => done(succeed(name))]));
const GRANTS = { read: [''], write: ['/config'], replicate: [], admin: [] };
const guarded = guardedGroup(ALL, {
  self: 'hub',
  grantsOf: ({ name }) => (name === 'ann' ? GRANTS : null),
  isRevoked: (replica) => replica === 'stolen',
});

const change = (path) => ({ action: { kind: 'change', space: 'tree', changes: [{ kind: 'set', path }] } });
const user = (name) => ({ kind: 'user', name });
const replica = (id) => ({ kind: 'replica', id });

test.each([
  ['a user with the right', 'agree', change('/config/color'), user('ann'), true],
  ['a user without it there', 'agree', change('/other'), user('ann'), false],
  ['a user who is no admin', 'changeMembers', [], user('ann'), false],
  ['a user who is no admin', 'found', {}, user('ann'), false],
  ['a user who is no admin', 'controlPostgres', { action: 'pause' }, user('ann'), false],
  ['another member', 'controlPostgres', { action: 'adopt', member: 1 }, replica('till'), false],
  ['a user who takes the part of a member', 'tell', {}, user('ann'), false],
  ['a user without rights', 'readNode', { path: '/' }, user('ben'), false],
  ['nobody', 'groupState', undefined, { kind: 'nobody' }, false],
  ['anybody, where there are no certificates', 'changeMembers', [], { kind: 'anybody' }, true],
  ['another member', 'tell', {}, replica('till'), true],
  ['another member that passes on a change', 'agree', change('/config'), replica('till'), true],
  ['another member that changes the members', 'changeMembers', [], replica('till'), false],
  ['a replica whose rights were revoked', 'tell', {}, replica('stolen'), false],
])('%s calls %s', (_, name, request, principal, isAnswered) => {
  let outcome = null;
  guarded[name](
    request,
    (answered) => {
      outcome = answered;
    },
    principal,
  );
  expect(outcome).toMatchObject(isAnswered ? { ok: true, value: name } : { ok: false, error: { code: 'ERR_DENIED' } });
});
