import { existsSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { isExposed } from '../../src/net/exposure.js';
import { openReplica } from '../../src/server/library.js';
import { replicaHere, runHere } from '../cli/here.js';
import { freshFolder } from '../net/tls/certificates.js';

/* What a replica without certificates may serve. tests/system/sites/exposure.slow.test.ts tries it from another machine. */

async function open(options) {
  const replica = await openReplica({ id: 'depot', ...options });
  onTestFinished(() => replica.close());
  return replica;
}

const REFUSED = { code: 'ERR_OPTION', advice: expect.stringContaining('--insecure') };

test.each(['0.0.0.0', '::', '', '0', '::ffff:0.0.0.0', '::ffff:10.0.0.1', '0:0:0:0:0:0:0:0', '10.0.0.1', 'fe80::1%lo'])(
  'other machines can reach the host %j',
  async (host) => expect(await isExposed({ host, port: 0 })).toBe(true),
);

test.each([
  '127.0.0.1',
  '127.0.1.1',
  '127.1',
  'localhost',
  '::1',
  '0:0:0:0:0:0:0:1',
  '::ffff:127.0.0.1',
  '::ffff:7f00:1',
])('only this machine can reach the host %j', async (host) => expect(await isExposed({ host, port: 0 })).toBe(false));

test.each(['0.0.0.0:0', '[::]:0', '0:0'])(
  'a replica at %s is refused before it creates its directory',
  async (listen) => {
    const dataDir = join(freshFolder(), 'data');
    const refusal = await open({ listen, dataDir }).catch((thrown) => thrown);
    expect(refusal).toMatchObject(REFUSED);
    expect(refusal.advice).toContain('barista certs init');
    expect(existsSync(dataDir)).toBe(false);
  },
);

test('a replica on loopback needs no option, and only true means insecure', async () => {
  expect((await (await open({ listen: 'localhost:0' })).status()).open).toBeUndefined();
  await expect(open({ listen: '0.0.0.0:0', insecure: false })).rejects.toMatchObject(REFUSED);
  await expect(open({ listen: '0.0.0.0:0', insecure: 'false' })).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test('an open web port needs the option beyond loopback, and the option alone opens none', async () => {
  await expect(open({ web: { listen: '0.0.0.0:0', open: true } })).rejects.toMatchObject(REFUSED);
  await expect(open({ web: '0.0.0.0:0', insecure: true })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await open({ web: { listen: 0, open: true } });
});

/** Returns a directory, and a backup of it, after a server with certificates has run a command. */
async function securedData(command) {
  const cwd = freshFolder();
  const must = async (line) => expect(await runHere(line.split(' '), { cwd })).toMatchObject({ status: 0 });
  const [dataDir, cert] = [join(cwd, 'data'), join(cwd, 'certs/replica-depot.crt')];
  await must('certs init certs --replicas depot,till');
  const { at, end } = await replicaHere(['--id', 'depot', '--data-dir', dataDir, '--tls-cert', cert]);
  onTestFinished(end);
  await must(`put card 4111 --at ${at} --tls-cert ${cert}`);
  if (command !== null) await must(`${command} --authority certs --at ${at}`);
  await must(`backup saved --at ${at} --tls-cert ${cert}`);
  await end();
  await must('restore saved --data-dir restored');
  return { dataDir, restored: join(cwd, 'restored'), cert };
}

test.each(['user add ann --read order/', 'limit till --to till/'])(
  'after `%s`, the data and its backup need certificates or the option, on loopback too',
  async (command) => {
    const { dataDir, restored, cert } = await securedData(command);
    for (const directory of [dataDir, restored]) {
      await expect(open({ dataDir: directory, listen: 0 })).rejects.toMatchObject(REFUSED);
      await expect(open({ dataDir: directory, web: 0 })).rejects.toMatchObject(REFUSED);
      const embedded = await open({ dataDir: directory });
      await expect(embedded.serveDevices(createServer())).rejects.toMatchObject(REFUSED);
      await embedded.close();

      for (const allowed of [{ tls: { cert } }, { insecure: true }]) {
        const replica = await open({ dataDir: directory, listen: 0, ...allowed });
        expect(await replica.session().get('card')).toMatchObject({ value: '4111' });
        await replica.close();
      }
    }
  },
);

test('data that was served with certificates, but has no permissions, opens on loopback without them', async () => {
  const { dataDir } = await securedData(null);
  expect(await (await open({ dataDir, listen: 0 })).session().get('card')).toMatchObject({ value: '4111' });
});
