import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { hidePasswords } from '../../src/base/passwords.js';
import { grantsOf } from '../../src/cli/admin/permission-flags.js';
import { runProgram } from '../../src/cli/program.js';
import { connect } from '../../src/client/library.js';
import { openReplica } from '../../src/server/library.js';
import { runHere } from './here.js';

const AT = '--at 127.0.0.1:1';
const SIGNED = `--authority certs ${AT}`;
/** `$X` stands for a quoted variable that is not set. */
const wordsOf = (line) => line.split(' ').map((word) => (word === '$X' ? '' : word));

/** The permissions that a command line grants. */
async function grantedBy(line) {
  const asked = [];
  const client = async (request) => asked.push(request) && 0;
  await runProgram(wordsOf(line), { client }, { out: expect.unreachable, error: expect.unreachable });
  return grantsOf(asked[0].task.given.at(-1));
}

describe('an empty value', () => {
  test.each([
    'server --id a --tls-cert $X',
    'server --id a --tls-cert certs --tls-ca $X',
    'server --join $X',
    'server --id a --web 0 --web-validate $X',
    'cluster --tls-cert $X',
    `user add ann --read $X ${SIGNED}`,
    `user change ann --read order/ --write $X ${SIGNED}`,
    `user add ann --read order/ --authority $X ${AT}`,
    `limit till --to $X ${SIGNED}`,
    `invite till --out till.invite --to till/ --to $X ${SIGNED}`,
    `backup night.backup --encrypt $X ${AT}`,
    `import van.bundle --signed-by $X ${AT}`,
    'hub add shop --prefixes $X --engine postgres://127.0.0.1:1/hub',
  ])('is refused: %s', async (line) => {
    expect(await runHere(wordsOf(line))).toMatchObject({
      status: 2,
      error: expect.stringMatching(/ERR_OPTION.*empty/s),
    });
  });

  test.each(['TLS_CERT', 'JOIN', 'WEB_TLS_CERT', 'WEB_JWT_AUDIENCE', 'WEB_VALIDATE', 'POSTGRES_TLS_CERT', 'HUB_CA'])(
    'of BARISTA_%s stops a server',
    async (name) => {
      const { status, error } = await runHere(wordsOf('server --id a --print-config'), {
        env: { [`BARISTA_${name}`]: '' },
      });
      expect([status, error]).toEqual([2, expect.stringContaining(`BARISTA_${name} is empty`)]);
    },
  );

  test('of another variable counts as unset, and that of --config overrides BARISTA_CONFIG', async () => {
    const env = { BARISTA_CLUSTER: '', BARISTA_CONFIG: 'absent.yaml' };
    expect(await runHere(wordsOf('server --id a --config $X --print-config'), { env })).toMatchObject({ status: 0 });
  });

  test.each([{ cert: '' }, { cert: undefined }, { cert: 'a.crt', ca: '' }])(
    'is refused by the library: %j',
    async (tls) => {
      await expect(openReplica({ id: 'a', tls })).rejects.toMatchObject({ code: 'ERR_OPTION' });
      await expect(connect({ endpoints: ['127.0.0.1:1'], tls })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    },
  );
});

describe('a permission without a prefix', () => {
  test.each([
    ['--read --write order/', '--read-all'],
    ['--read order/ --write', '--write-all'],
    ['--read order/ --read', '--read-all'],
  ])('is refused beside a prefix: %s', async (grants, remedy) => {
    const { status, error } = await runHere(wordsOf(`user add ann ${grants} ${SIGNED}`));
    expect([status, error]).toEqual([2, expect.stringContaining(remedy)]);
  });

  test.each([
    ['--read-all --write order/', { read: [''], write: ['order/'] }],
    ['--read --write', { read: [''], write: [''] }],
  ])('covers all keys otherwise: %s', async (grants, expected) => {
    expect(await grantedBy(`user add ann ${grants} ${SIGNED}`)).toMatchObject(expected);
  });
});

describe('the password of a URL', () => {
  test.each([
    'server --id a --hub ws://ann:s3cr3t@127.0.0.1:1 --print-config',
    'server --id a --web 0 --web-jwt-jwks https://ann:s3cr3t@127.0.0.1:1/keys --print-config',
    'server --id a --peer b=wss://ann:s3cr3t@127.0.0.1:1',
    'server --id a --prox=http://ann:s3cr3t@127.0.0.1:1',
    `get k --at postgres://ann:s3cr3t${'x'.repeat(100)}@127.0.0.1:1/db`,
    'postgres://ann:a@b/s3cr3t@127.0.0.1:1/db',
    `load https://ann:s3cr3t@127.0.0.1:1/rows.csv ${AT}`,
  ])('is not printed: %s', async (line) => {
    const { out, error } = await runHere(wordsOf(line));
    expect(out + error).toContain('://ann:***@');
    expect(out + error).not.toContain('s3cr3t');
  });

  test.each([
    { hub: { workers: ['ws://ann:s3cr3t@127.0.0.1:1'], token: 't' } },
    { peers: ['wss://ann:s3cr3t@127.0.0.1:1'], listen: 0 },
    { web: { listen: 0, jwt: { jwksUrl: 'https://ann:s3cr3t@127.0.0.1:1', read: ['*'], issuer: 'i', audience: 'a' } } },
  ])('is not in an error of the library: %j', async (options) => {
    const error = await openReplica({ id: 'a', ...options }).catch((thrown) => thrown);
    expect([error.code, inspect(error).includes('s3cr3t')]).toEqual(['ERR_OPTION', false]);
  });

  test.each([
    ['postgres://db/hub?password=s3cr3t&sslmode=require', 'postgres://db/hub?password=***&sslmode=require'],
    ['wss://hub:7080/link is down; write to ops@example.com', 'wss://hub:7080/link is down; write to ops@example.com'],
    ['{"url":"http://shop:80","mail":"a@b"}', '{"url":"http://shop:80","mail":"a@b"}'],
    ['https://ann@example.com/a', 'https://ann@example.com/a'],
  ])('is all that is hidden in %s', (text, shown) => {
    expect(hidePasswords(text)).toBe(shown);
  });
});
