import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { fail, succeed } from '../../../src/base/outcome.js';
import { CALL_NAMES } from '../../../src/kv/core/messages/calls.js';
import { CredentialFiles } from '../../../src/net/tls/credential-files.js';
import { decoded, encoded } from '../../../src/rpc/kv/bundle-codec.js';
import { methodOf } from '../../../src/rpc/services.js';
import { guardedGroup } from '../../../src/server/access/group-guard.js';
import { guarded } from '../../../src/server/access/guard.js';
import { keyOf, NO_GRANTS } from '../../../src/server/access/record.js';
import { withoutReserved } from '../../../src/server/access/reserved.js';
import { signRecord } from '../../../src/server/access/signature.js';
import { AccessControl } from '../../../src/server/access-control.js';
import { InspectionResponder } from '../../../src/server/inspection/responder.js';
import { put, Shop } from './shop.js';

/* Single permission checks in front of a service that agrees to everything. Each test has the permitted case too. */

const ALL = { read: [''], write: [''], replicate: [''], admin: [''] };
const user = (name) => ({ kind: 'user', name });
const replica = (id) => ({ kind: 'replica', id });
const [ANN, TILL, CA] = [user('ann'), replica('till'), user('authority')];
const RECORD = '\u0000access/user/ann';

/** Permissions that a test can change. */
const granting = (grants) => ({
  self: 'depot',
  grants: { ...NO_GRANTS, ...grants },
  revoked: false,
  grantsOf(who) {
    return who === CA ? null : this.grants;
  },
  isRevoked() {
    return this.revoked;
  },
  isRestricted: () => false,
});

function codeOf(service, name, request, principal) {
  let code = 'no reply';
  service[name](request, (outcome) => (code = outcome.error?.code ?? 'done'), principal);
  return code;
}

const SILENT = Object.fromEntries(CALL_NAMES.map((name) => [name, () => {}]));
const answering = (name, reply = {}) => ({ ...SILENT, [name]: (_request, done) => done(succeed(reply)) });

describe('a reply is withheld if the permission is lost while the call waits', () => {
  const request = { key: 'k', keys: ['k'], prefix: 'k', range: { from: 'k', before: 'l' }, name: { key: 'k' } };

  test.each(['conflicts', 'pull', 'scan', 'readAsOf', 'undo', 'store', 'log', 'exportBatch'])('%s', (name) => {
    const codes = [ALL, { write: ['note/'] }].map((later) => {
      const permissions = granting(ALL);
      const answer = (_request, done) => {
        permissions.grants = { ...NO_GRANTS, ...later };
        done(succeed({}));
      };
      return codeOf(guarded({ [name]: answer }, permissions), name, request, ANN);
    });
    expect(codes).toEqual(['done', 'ERR_DENIED']);
  });

  test.each(['backup', 'watchNodes'])("a group's %s", (name) => {
    const permissions = granting(ALL);
    const late = (_request, done) => {
      permissions.grants = { ...NO_GRANTS, write: ['note/'] };
      done(succeed({}));
    };
    expect(codeOf(guardedGroup(answering(name), permissions), name, { path: 'k' }, ANN)).toBe('done');
    expect(codeOf(guardedGroup({ [name]: late }, permissions), name, { path: 'k' }, ANN)).toBe('ERR_DENIED');
  });

  test('the watch of a member that is removed from the group', () => {
    const codes = [true, false].map((stays) => {
      let isMember = true;
      const watchNodes = (_request, done) => {
        isMember = stays;
        done(succeed({}));
      };
      return codeOf(guardedGroup({ watchNodes, hasMember: () => isMember }, granting({})), 'watchNodes', {}, TILL);
    });
    expect(codes).toEqual(['done', 'ERR_DENIED']);
  });
});

test.each(['pull', 'news'])('a replica sends %s only under its own ID', (name) => {
  const service = guarded(answering(name), granting({}));
  expect(['till#1', 'kiosk#1'].map((from) => codeOf(service, name, { from }, TILL))).toEqual(['done', 'ERR_DENIED']);
});

test('the call of a revoked replica does not reach the service', () => {
  const reached = [false, true].map((revoked) => {
    const news = vi.fn();
    guarded({ news }, Object.assign(granting({}), { revoked })).news({ from: 'till#1' }, () => {}, TILL);
    return news.mock.calls.length;
  });
  expect(reached).toEqual([1, 0]);
});

test("a write that looks like a retry of another user's is not acknowledged", () => {
  const accepted = { kind: 'accepted', stamp: { origin: 'depot#1', acceptTime: 1 } };
  const service = guarded(answering('write', accepted), granting(ALL));
  const codes = [ANN, ANN, user('ben')].map((who) => codeOf(service, 'write', { key: 'k', operation: put('x') }, who));
  expect(codes).toEqual(['done', 'done', 'ERR_CLIENT_TIME']);
});

test('a replica pushes its writes, but imports no bundle', () => {
  const service = guarded(answering('beginImport', { request: null }), granting({}));
  const codes = [true, false].map((live) => codeOf(service, 'beginImport', { from: 'till#1', live }, TILL));
  expect(codes).toEqual(['done', 'ERR_DENIED']);
});

test('an import stops when its user may no longer replicate', () => {
  const permissions = granting(ALL);
  const beginImport = (_request, done) => done(succeed({ number: 1, request: {} }));
  const service = guarded({ ...answering('importBatch'), beginImport }, permissions);
  codeOf(service, 'beginImport', {}, ANN);
  expect(codeOf(service, 'importBatch', { number: 1 }, ANN)).toBe('done');
  permissions.grants = { ...ALL, replicate: [] };
  expect(codeOf(service, 'importBatch', { number: 1 }, ANN)).toBe('ERR_DENIED');
});

test('a statement that writes needs the permission to read too, since it can return rows', () => {
  const writing = (grants) =>
    codeOf(guardedGroup(answering('sql'), granting(grants)), 'sql', { database: 'pay', kind: 'write' }, ANN);
  expect([writing(ALL), writing({ write: [''] })]).toEqual(['done', 'ERR_DENIED']);
});

test('only the latest 4,096 imports are remembered', () => {
  let number = 0;
  const beginImport = (_request, done) => done(succeed({ number: ++number, request: {} }));
  const service = guarded({ ...answering('importBatch'), beginImport }, granting(ALL));
  while (number <= 4_096) codeOf(service, 'beginImport', {}, ANN);
  expect([1, 2].map((number) => codeOf(service, 'importBatch', { number }, ANN))).toEqual(['ERR_DENIED', 'done']);
});

test('a user who may only write cannot compare a value with a digest', () => {
  const service = guarded(answering('write'), granting({ write: [''] }));
  const merging = (more) => codeOf(service, 'write', { key: 'k', operation: { kind: 'merge', ...more } }, ANN);
  expect([merging({}), merging({ read: 7 })]).toEqual(['done', 'ERR_DENIED']);
});

test('a reader cannot fetch an attachment as a replica does, whatever key it names', () => {
  const service = guarded(answering('readAttachment'), granting({ read: ['menu/'] }));
  const reading = (replicates) => codeOf(service, 'readAttachment', { name: { key: 'menu/1' }, replicates }, ANN);
  expect([reading(false), reading(true)]).toEqual(['done', 'ERR_DENIED']);
});

test.each([
  ['stabilize', { accept: true }],
  ['write', { key: RECORD, operation: put('x') }],
])('only the CA, and no admin of some keys, has the special form of %s', (name, request) => {
  const service = guarded(answering(name), granting({ write: ['note/'], admin: [''] }));
  expect([CA, ANN].map((who) => codeOf(service, name, request, who))).toEqual(['done', 'ERR_DENIED']);
});

test('the CA reads no ordinary key', () => {
  const service = guarded(answering('read'), granting(ALL));
  expect([ANN, CA].map((who) => codeOf(service, 'read', { key: 'k' }, who))).toEqual(['done', 'ERR_DENIED']);
});

test('the CA writes no reserved key other than a permission record', () => {
  const service = withoutReserved(answering('write'));
  const writing = (key) => codeOf(service, 'write', { client: 'c', key, operation: put('x') }, CA);
  expect([RECORD, '\u0000postgres/secret'].map(writing)).toEqual(['done', 'ERR_DENIED']);
});

test('a user who may write all keys writes no permission record', () => {
  const service = withoutReserved(answering('write'));
  expect(codeOf(service, 'write', { client: 'c', key: RECORD, operation: put('x') }, ANN)).toBe('ERR_DENIED');
});

test('a list of conflicts has no reserved key', () => {
  expect.assertions(1);
  const service = withoutReserved(answering('conflicts', { conflicts: [{ key: RECORD }, { key: 'menu/tea' }] }));
  service.conflicts({}, ({ value }) => expect(value.conflicts).toEqual([{ key: 'menu/tea' }]));
});

describe('with signed records', () => {
  const shop = new Shop();

  function signed(record, { key } = shop.authority) {
    const value = signRecord(record, key);
    return [keyOf(record, value), value];
  }

  function controlWith(records, { signer = shop.authority, ...more } = {}) {
    const walk = (_prefix, _isReverse, visit) => {
      for (const [key, value] of records.map((it) => signed(it, signer)))
        visit(key, { base: null, history: [{ operation: { kind: 'put', value } }] });
    };
    const parts = { cluster: 'shop', self: () => 'depot', storage: { walk }, clock: Date, log: SILENT_LOG, ...more };
    const control = new AccessControl(new CredentialFiles(shop.tls('replica', 'depot')), parts);
    onTestFinished(() => control.close());
    return control;
  }

  const restricted = (more) => shop.record('replica', 'till', { grants: { replicate: ['till/'] }, ...more });

  test('a restricted replica passes on no erasure, and speaks for no other member', () => {
    const control = controlWith([restricted()]);
    expect(['kiosk', 'till'].map((id) => control.refusalToEraseFor(id)?.code)).toEqual([undefined, 'ERR_DENIED']);
    expect(['kiosk', 'till'].map((id) => control.speaksFor(id, 'depot'))).toEqual([true, false]);
  });

  test('a replica whose permissions have expired is revoked', () => {
    const isRevokedIf = (expires) => controlWith([restricted({ expires })]).isRevoked('till');
    expect([isRevokedIf(Date.now() + 3_600_000), isRevokedIf(1)]).toEqual([false, true]);
  });

  test("an invitation's record counts only if the CA has signed it", () => {
    const isRevokedBy = (authority) =>
      controlWith([], { invited: new Map([signed(shop.record('replica', 'till'), authority)]) }).isRevoked('till');
    expect([shop.authority, new Shop().authority].map(isRevokedBy)).toEqual([true, false]);
  });

  test("a user's record counts only if the CA has signed it", () => {
    const record = shop.record('user', 'ann', { grants: { read: [''] } });
    const codeWith = (signer) => controlWith([record], { signer }).refusalToDrop(ANN, ['k'], false)?.code;
    expect([shop.authority, new Shop().authority].map(codeWith)).toEqual([undefined, 'ERR_DENIED']);
  });

  test('a record of more than 64 KiB grants nothing', () => {
    const readingWith = (length) => {
      const read = ['k', ...Array.from({ length }, (_, at) => `${at}`.padEnd(1_000, '-'))];
      return controlWith([shop.record('user', 'ann', { grants: { read } })]).refusalToDrop(ANN, ['k'], false)?.code;
    };
    expect([readingWith(60), readingWith(70)]).toEqual([undefined, 'ERR_DENIED']);
  });

  test('a reader may ask whether the hub has a key, but not send it again', () => {
    const control = controlWith([shop.record('user', 'ann', { grants: { read: [''] } })]);
    const codes = [false, true].map((resends) => control.refusalToDrop(ANN, ['k'], resends)?.code);
    expect(codes).toEqual([undefined, 'ERR_DENIED']);
  });

  test("only an admin sees the notices that name users' certificates", () => {
    const notices = [{ code: 'disk' }, { code: 'user-certificate' }];
    const seenWith = (grants) => controlWith([shop.record('user', 'ann', { grants })]).visibleTo(ANN, notices);
    expect([seenWith({ admin: [''] }), seenWith({ read: [''] })]).toEqual([notices, [{ code: 'disk' }]]);
  });

  test.each([
    ['kiosk', 'ERR_BEHIND'],
    ['till', 'ERR_DENIED'],
  ])('an erasure that arrives over the link with %s is answered with the error %s', (peer, code) => {
    const control = controlWith([restricted()]);
    const method = methodOf('stabilize', undefined);
    const request = encoded(method.arguments, { peers: null, budgetMs: 0, compact: true });
    const results = [];
    const call = (_name, { result }, _ms, done) =>
      result ? results.push(result) : done(succeed({ number: 1, question: { call: 'stabilize', request } }));
    new InspectionResponder({
      self: () => 'depot',
      service: { stabilize: (_request, done) => done(fail(new BaristaError('ERR_BEHIND', 'reached'))) },
      refusalToErase: (id) => control.refusalToEraseFor(id),
      reach: () => ({ call }),
    }).fetchFrom(peer);
    expect(results.map((result) => decoded(method.result, result).error?.code)).toEqual([code]);
  });
});
