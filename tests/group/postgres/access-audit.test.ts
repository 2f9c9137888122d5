import { expect, test } from 'vitest';
import { auditRules } from '../../../src/group/postgres/server/access-audit.js';

const PROXY = { isSecure: false, hasDirectClients: false };
const DIRECT = { isSecure: false, hasDirectClients: true };
const CERTIFICATES = { isSecure: true, hasDirectClients: true };
const LOOPBACK = '127.0.0.1 255.255.255.255';
const INITDB = [
  'local all all trust',
  `host all all ${LOOPBACK} trust`,
  'local replication all trust',
  `host replication all ${LOOPBACK} trust`,
];
const [LOCAL, HOST, LOCAL_COPY, HOST_COPY] = INITDB;
const BOTH = 'local all,replication all md5';

function audit(lines, exposure = PROXY) {
  const rules = lines.map((text) => {
    const [type, databases, users, ...rest] = text.split(' ');
    const method = rest.pop();
    const [address = null, netmask = null] = rest;
    return {
      text,
      type,
      databases: databases.split(','),
      users: users.split(','),
      address,
      netmask,
      method,
      options: null,
    };
  });
  return auditRules(rules, exposure);
}

test.for([
  ['no rule asks for a password', INITDB, DIRECT, []],
  ['replication is left out', ['local all all md5', ...INITDB], PROXY, [LOCAL_COPY]],
  ['the rule comes last', [...INITDB, BOTH], PROXY, [LOCAL, LOCAL_COPY]],
  ['only one role needs a password', ['local all app md5', LOCAL], PROXY, [LOCAL]],
  ['the superuser is exempt', ['local shop postgres trust', BOTH], PROXY, ['local shop postgres trust']],
  ['an ordinary role is exempt', ['local all monitor trust', BOTH], PROXY, []],
  ['no client can use the host rules', [BOTH, ...INITDB], PROXY, []],
  ['the direct port is left out', [BOTH, ...INITDB], DIRECT, [HOST, HOST_COPY]],
  ['a wider network comes first', [BOTH, 'host all all 0.0.0.0 0.0.0.0 md5', ...INITDB], DIRECT, [HOST_COPY]],
  ['another network comes first', ['host all all 10.0.0.0 255.0.0.0 md5', HOST], DIRECT, [HOST]],
  ['only TLS needs a password', ['hostssl all all all md5', HOST], DIRECT, [HOST]],
  ['certificates protect the proxy', ['local all app md5', 'host all all all md5', ...INITDB], CERTIFICATES, []],
])('the loopholes are found if %s', ([, lines, exposure, loopholes]) => {
  expect(audit(lines, exposure).loopholes.map(({ text }) => text)).toEqual(loopholes);
});

test('the order of the rules counts', () => {
  const [closed, open] = [audit([BOTH, LOCAL]), audit([LOCAL, BOTH])];
  expect([closed.isOpen, open.isOpen]).toEqual([false, true]);
  expect(closed.digest).not.toBe(open.digest);
});
