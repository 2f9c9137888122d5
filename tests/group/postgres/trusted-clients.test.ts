import { expect, test } from 'vitest';
import { trustedNetwork } from '../../../src/cli/postgres/postgres-options.js';
import { isTrustedClient } from '../../../src/group/postgres/proxy/trusted-clients.js';

test.each([
  ['127.0.0.1', '127.0.0.2', [], true],
  ['::ffff:127.0.0.1', '::ffff:10.0.0.1', [], true],
  ['::1', '::1', [], true],
  ['10.0.0.1', '10.0.0.1', [], true],
  ['10.0.0.2', '10.0.0.1', [], false],
  ['127.0.0.6', '10.0.0.1', [], false],
  [undefined, undefined, ['0.0.0.0/0'], false],
  ['10.0.0.2', '10.0.0.1', ['10.0.0.0/24'], true],
  ['::ffff:10.0.0.2', '::ffff:10.0.0.1', ['fd00::/8', '10.0.0.2'], true],
  ['10.0.0.3', '10.0.0.1', ['10.0.0.2'], false],
  ['10.0.1.2', '10.0.0.1', ['10.0.0.0/24'], false],
  ['fe80::2%eth0', 'fe80::1%eth0', ['fe80::/64'], true],
  ['fd00::2', 'fd00::1', ['fd00::3'], false],
])(
  'a client at %s of %s, with --postgres-trust %j, needs no password: %s',
  (remoteAddress, localAddress, texts, is) => {
    const networks = texts.reduce((earlier, text) => trustedNetwork(text, earlier), []);
    expect(isTrustedClient({ remoteAddress, localAddress }, networks)).toBe(is);
  },
);

test.each(['', '/24', '10.0.0.0/', '10.0.0.0/33', '10.0.0/8', '::/129', 'all', 'db1'])(
  '%j is not a network',
  (text) => {
    expect(() => trustedNetwork(text, [])).toThrow('such as 10.0.0.0/24');
  },
);
