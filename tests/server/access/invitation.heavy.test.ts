import { createHash } from 'node:crypto';
import { cpSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readInvitation } from '../../../src/server/invitation/file.js';
import { openReplica } from '../../../src/server/library.js';
import { replicaHere } from '../../cli/here.js';
import { start } from '../../cli/running.js';
import { invitedShop, valueAt } from './invited.js';
import { addressOf, codeOf } from './shop.js';

function filesIn(folder) {
  const paths = readdirSync(folder, { recursive: true }).filter((name) => statSync(join(folder, name)).isFile());
  const hashOf = (name) =>
    createHash('sha256')
      .update(readFileSync(join(folder, name)))
      .digest('hex');
  return Object.fromEntries(paths.map((name) => [name, hashOf(name)]));
}

test('one file gives a server its ID, certificates, peers and the settings of the cluster', async () => {
  const settings = { tieBreak: 'lower', clock: 'logical', retryWindowMs: 1_234, history: 'whole' };
  const { path, local, depot, invite } = await invitedShop(settings);
  const file = await invite('till-7');
  expect(statSync(file).mode & 0o777).toBe(0o600);
  const { at, end } = await replicaHere(['--join', file, '--data-dir', path('till')]);
  onTestFinished(end);
  expect(at).toMatch(/^0\.0\.0\.0:/);
  // Local commands can share the server's configuration.
  writeFileSync(path('till.yaml'), `join: till-7.invite\nat: ${at.replace('0.0.0.0', '127.0.0.1')}\n`);
  expect(await local('put order/1 tea --replicated 2 --timeout 60s --config till.yaml')).toMatchObject({ status: 0 });
  expect(await valueAt(depot, 'order/1')).toBe('tea');
  expect(JSON.parse((await local('status --json --config till.yaml')).out)).toMatchObject({
    ...{ id: 'till-7', cluster: 'shop' },
    ...settings,
  });
});

test('the private key is only in the invitation, and that of the CA is not', async () => {
  const { folder, path, invite } = await invitedShop();
  const text = readFileSync(await invite('till'), 'utf8');
  const lineOf = (pem) => /PRIVATE KEY-----\n.*\n(.*)/.exec(pem)[1];
  const holders = (line) =>
    Object.keys(filesIn(folder)).filter((name) => readFileSync(path(name), 'utf8').includes(line));
  expect(holders(lineOf(text))).toEqual(['till.invite']);
  expect(holders(lineOf(readFileSync(path('certs/ca.key'), 'utf8')))).toEqual(['certs/ca.key']);
});

test('a restriction and the revocations apply before the first sync', async () => {
  const { open, depot, signed, invite, joinAs } = await invitedShop();
  const stolen = await joinAs('stolen');
  expect(await signed('limit stolen --revoke')).toMatchObject({ status: 0 });
  const till = await open({ join: await invite('till', '--to till/'), peers: [] });
  expect(await codeOf(till.session().put('price/tea', '0'))).toBe('ERR_DENIED');
  const write = await till.session().put('till/1', 'tea');
  await stolen.link('till', addressOf(till));
  const errorOf = async () => (await stolen.status()).links.find(({ peer }) => peer === 'till').lastError;
  await expect.poll(errorOf).toBe('ERR_DENIED');

  await till.link('depot', addressOf(depot));
  await write.replicated(2, { timeoutMs: 60_000 });
  expect([await valueAt(depot, 'till/1'), await valueAt(stolen, 'till/1')]).toEqual(['tea', undefined]);
  // A later change overrides the invitation.
  expect(await signed('limit till --lift')).toMatchObject({ status: 0 });
  await expect.poll(() => codeOf(till.session().put('price/tea', '2'))).toBe('done');
});

test.each([
  ['Windows line endings', (text) => text.replaceAll('\n', '\r\n')],
  ['a byte-order mark', (text) => `\ufeff${text}`],
  ['UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['indented lines inside an e-mail', (text) => `Hello,\n\n${text.replaceAll(/^/gm, '  ')}\n-- \nThe depot`],
  ['no final newline', (text) => text.trimEnd()],
])('an invitation is accepted with %s', async (_, saved) => {
  const { invite, joinAs } = await invitedShop();
  const file = await invite('till');
  writeFileSync(file, saved(readFileSync(file, 'utf8')));
  expect((await joinAs('till', { join: file })).origin).toMatch(/^till#/);
});

test('the library takes the text, and the server a pipe', async () => {
  const { invite, joinAs } = await invitedShop();
  await joinAs('till', { join: readFileSync(await invite('till'), 'utf8') });
  const server = start(['server', '--join', '-', '--in-memory', '--host', '127.0.0.1'], {
    input: readFileSync(await invite('van')),
  });
  onTestFinished(() => void server.kill('SIGKILL'));
  expect(`${await new Promise((resolve) => server.stdout.once('data', resolve))}`).toContain('"listening"');
});

test('no truncated or altered invitation is read as another one', async () => {
  const { path, invite } = await invitedShop();
  const text = readFileSync(await invite('till', '--to till/'), 'utf8');
  const whole = readInvitation(text);
  const outcomes = new Map();
  for (let at = text.indexOf('-----BEGIN') + 11; at < text.length - 1; at += 3) {
    const altered = `${text.slice(0, at)}${text[at] === 'A' ? 'B' : 'A'}${text.slice(at + 1)}`;
    for (const damaged of [text.slice(0, at), altered]) {
      let outcome = 'same';
      try {
        // Base64 ignores the spare bits before its padding.
        expect(readInvitation(damaged)).toEqual(whole);
      } catch (thrown) {
        outcome = thrown.code ?? `offset ${at}: ${thrown.message}`;
      }
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    }
  }
  expect([...outcomes.keys()].filter((outcome) => outcome !== 'same')).toEqual(['ERR_OPTION']);
  expect(outcomes.get('same') ?? 0).toBeLessThan(10);

  writeFileSync(path('half.invite'), text.slice(0, text.length / 2));
  writeFileSync(path('empty.invite'), '');
  for (const name of ['half.invite', 'empty.invite', 'missing.invite', 'certs', 'certs/ca.crt']) {
    await expect(openReplica({ join: path(name), dataDir: path('data') })).rejects.toMatchObject({
      code: 'ERR_OPTION',
      message: expect.stringContaining(name),
    });
  }
  expect(existsSync(path('data'))).toBe(false);
});

test('the directory of another replica is refused, and unchanged', async () => {
  const { path, invite, joinAs } = await invitedShop();
  await (await joinAs('till-7', { dataDir: path('data') })).close();
  const withoutLocks = () => Object.entries(filesIn(path('data'))).filter(([name]) => !/lock/.test(name));
  const before = withoutLocks();
  expect(await codeOf(openReplica({ join: await invite('till-8'), dataDir: path('data') }))).toBe('ERR_IDENTITY');
  expect(withoutLocks()).toEqual(before);

  // The next shop has chosen the same names.
  const other = await invitedShop();
  expect(await codeOf(openReplica({ join: await other.invite('till-7'), dataDir: path('data') }))).toBe('ERR_IDENTITY');
  expect(await valueAt(other.depot, 'till-7/hello')).toBe(undefined);
  await joinAs('till-7', { join: path('till-7.invite'), dataDir: path('data') });
});

test('an option that contradicts the invitation is refused', async () => {
  const { local, invite } = await invitedShop();
  const file = await invite('till');
  for (const option of ['--id other', '--cluster other', '--clock logical', '--retry-window 1s', '--tls-cert x.crt']) {
    const { status, error } = await local(`server --join till.invite ${option}`);
    expect([status, error]).toEqual([2, expect.stringContaining(option.split(' ')[0])]);
  }
  for (const options of [{ id: 'other' }, { history: 'whole' }, { tls: { cert: 'x.crt' } }, { join: 7 }]) {
    expect(await codeOf(openReplica({ join: file, ...options }))).toBe('ERR_OPTION');
  }
  expect(await codeOf(openReplica({ id: 'open', listen: 0, discover: true }))).toBe('ERR_OPTION');
});

test('a refused invitation changes nothing', async () => {
  const { folder, path, local, signed, joinAs } = await invitedShop();
  await joinAs('stolen');
  await signed('limit stolen --revoke');
  writeFileSync(path('taken'), 'a file of the user');
  const state = async () => [filesIn(folder), (await signed('user list')).out];
  const before = await state();
  const refusals = {
    'invite till --to till/ --out taken': /already exists/,
    'invite till --to till/ --out missing/till': /does not exist/,
    'invite till --to till/ --out -': /requires a file/,
    'invite stolen --to till/ --out new': /is revoked/,
    'invite depot --out new': /its own peer/,
    'invite till --days 0 --out new': /positive number/,
  };
  for (const [words, message] of Object.entries(refusals)) {
    const { status, error } = await signed(words);
    expect([status > 0, error]).toEqual([true, expect.stringMatching(message)]);
  }
  expect((await local('invite till --out new --authority certs --at 127.0.0.1:1')).status).toBe(1);
  expect(await state()).toEqual(before);
});

test('the invitation of a retired and unlinked ID gives advice that works', async () => {
  const { local, open, path, depot, signed, joinAs } = await invitedShop();
  await (await joinAs('till')).close();
  const atDepot = (words) =>
    local(`${words} --at ${addressOf(depot)} --tls-cert certs/replica-depot.crt --timeout 60s`);
  for (const words of ['retire till', 'unlink till']) expect(await atDepot(words)).toMatchObject({ status: 0 });
  expect((await signed('invite till --out next.invite')).error).toContain('barista link till=HOST:PORT');
  const till = await open({ join: path('next.invite') });
  await atDepot(`link till=${addressOf(till)}`);
  await expect.poll(() => valueAt(till, 'till/hello')).toBe('world');
});

test('an invited replica follows the rotation of the CA without a restart', async () => {
  const { path, local, depot, signed, joinAs } = await invitedShop();
  const till = await joinAs('till', { dataDir: path('till') });
  await local('certs init new --cluster shop --replicas depot --days 300');
  const [oldCa, newCa] = ['certs', 'new'].map((name) => readFileSync(path(`${name}/ca.crt`), 'utf8'));
  writeFileSync(path('both.crt'), oldCa + newCa);
  writeFileSync(path('certs/ca.crt'), oldCa + newCa);
  writeFileSync(path('till.invite'), newCa, { flag: 'a' });
  for (const name of ['replica-depot.crt', 'replica-depot.key']) cpSync(path(`new/${name}`), path(`certs/${name}`));
  writeFileSync(path('certs/ca.crt'), newCa + oldCa);
  expect(await signed('invite till --out next.invite --days 300', 'new')).toMatchObject({ status: 0 });
  cpSync(path('next.invite'), path('till.invite'));
  writeFileSync(path('certs/ca.crt'), newCa);

  await (await till.session().put('order/1', 'tea')).replicated(2, { timeoutMs: 60_000 });
  expect(await valueAt(depot, 'order/1')).toBe('tea');
  await expect.poll(async () => (await till.status()).certificatesEnd).toBeGreaterThan(Date.now() + 299 * 86_400_000);
  await depot.session().put('price/tea', '2');
  await expect.poll(() => valueAt(till, 'price/tea')).toBe('2');
  await till.close();
  await joinAs('till', { join: path('till.invite'), dataDir: path('till') });
});
