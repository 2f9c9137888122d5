import { once } from 'node:events';
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import { singleAddress } from '../../../src/cli/option-values.js';
import { CLI } from '../../support/barista.js';
import { MISSING } from './installed.js';

const barista = async (...words) => (await execa(process.execPath, [CLI, ...words])).stdout;

test.for(['standby', 'primary'])('a revoked %s receives no WAL, and can be removed', async (role, { skip }) => {
  if (MISSING !== null) skip(MISSING);
  const folder = mkdtempSync(join(tmpdir(), 'barista-revoked-'));
  // If the tests run as root, PostgreSQL runs as another user.
  chmodSync(folder, 0o755);
  const [certs, data] = [join(folder, 'certs'), join(folder, 'data')];
  await barista('certs', 'init', certs, '--users', 'root');
  const words = ['cluster', '3', '--group', '--postgres', '--tls-cert', certs, '--data-dir', data, '--json'];
  const cluster = execa(process.execPath, [CLI, ...words], { reject: false });
  onTestFinished(async () => {
    cluster.kill('SIGINT');
    await cluster;
    rmSync(folder, { recursive: true, force: true });
  });
  const [line] = await once(createInterface({ input: cluster.stdout }), 'line');
  const { replicas } = JSON.parse(line);
  const run = async ({ id, postgres }, text) => {
    const files = ['ca.crt', `replica-${id}.crt`, `replica-${id}.key`];
    const [ca, cert, key] = files.map((name) => readFileSync(join(certs, name)));
    const ssl = { ca, cert, key, checkServerIdentity: () => undefined };
    const client = new pg.Client({ ...singleAddress(postgres), user: 'postgres', ssl }).on('error', () => undefined);
    await client.connect();
    return client.query(text).finally(() => client.end());
  };
  const walHas = ({ id }, text) =>
    readdirSync(join(data, id), { recursive: true })
      .filter((name) => /pg_wal\/[0-9A-F]{24}$/.test(name))
      .some((name) => readFileSync(join(data, id, name)).includes(text));
  const at = (list) => ['--at', list.map((replica) => replica.at).join()];
  const group = (list, ...command) =>
    barista('group', ...command, '--tls-cert', join(certs, 'user-root.crt'), ...at(list));
  await barista('user', 'add', 'root', '--admin', '--authority', certs, ...at([replicas[0]]));
  let status = '';
  await expect
    .poll(async () => {
      status = await group(replicas, 'status');
      return status.match(/PostgreSQL (?:primary|standby)/g);
    })
    .toHaveLength(3);
  const stolen = replicas.find((replica) => new RegExp(`${replica.at} .*${role}`).test(status));
  const rest = replicas.filter((replica) => replica !== stolen);
  await run(rest[0], "create table secrets as select 'the old secret' as text");
  await expect.poll(() => walHas(stolen, 'the old secret')).toBe(true);

  await barista('limit', stolen.id, '--revoke', '--authority', certs, ...at([rest[0]]));
  await expect.poll(() => group(rest, 'status')).toMatch(/^(?!.*may still receive).*is revoked/s);
  for (const replica of rest) await run(replica, "insert into secrets values ('the new secret')");
  expect(await group(rest, 'remove', stolen.id)).toContain('was removed');
  expect((await run(rest[0], 'select * from secrets')).rowCount).toBe(3);
  expect([stolen, ...rest].map((replica) => walHas(replica, 'the new secret'))).toEqual([false, true, true]);
});
