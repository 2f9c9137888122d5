import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { ReplicaStatus } from '../../src/kv/core/replica/status.js';
import { initFolder } from '../../src/net/tls/authority.js';
import { openReplica } from '../../src/server/library.js';
import { runHere } from './here.js';

/* `barista backup` of a replica in this process, and `barista restore` to a data directory. */

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-backup-'));
  return () => rmSync(folder, { recursive: true, force: true });
});

async function open(id, options = {}) {
  const replica = await openReplica({ id, cluster: 'shop', listen: 0, antiEntropyMs: 100, ...options });
  onTestFinished(() => replica.close());
  return { replica, at: `127.0.0.1:${replica.address.port}`, session: replica.session() };
}

const printed = (out) =>
  Object.fromEntries(
    out
      .trimEnd()
      .split('\n')
      .map((line) => line.split(/ (.*)/)),
  );

test('a replica that is restored is a new incarnation, and catches up with its peers', async () => {
  const hub = await open('hub');
  const till = await open('till', { peers: [hub.at] });
  await hub.session.put('old', 'kept');
  await hub.session.put('changed', 'before');
  const backup = join(folder, 'hub.backup');
  const made = await runHere(['backup', backup, '--at', hub.at]);
  expect(made).toMatchObject({ status: 0, error: '' });
  expect(printed(made.out)).toMatchObject({ file: backup, from: hub.replica.origin, entries: '2' });
  expect(readdirSync(folder)).toEqual(['hub.backup']);
  await hub.replica.close();
  await till.session.put('changed', 'after');
  await till.session.put('new', 'there');

  const dataDir = join(folder, 'data');
  const restored = await runHere(['restore', backup, '--data-dir', dataDir]);
  expect(restored).toMatchObject({ status: 0, error: '' });
  const { replica: origin, cluster } = printed(restored.out);
  expect([origin.split('#')[0], cluster]).toEqual(['hub', 'shop']);
  expect(Number(origin.split('#')[1])).toBeGreaterThan(Number(hub.replica.origin.split('#')[1]));

  const again = await open('hub', { dataDir, peers: [till.at] });
  expect(again.replica.origin).toBe(origin);
  const has = async ({ session }, key, value) =>
    expect.poll(async () => (await session.get(key)).value, { timeout: 60_000 }).toBe(value);
  await has(again, 'old', 'kept');
  await has(again, 'changed', 'after');
  await has(again, 'new', 'there');
  await again.session.put('by', 'hub');
  await has(till, 'by', 'hub');
});

test('the backup of a replica that is catching up warns, and displaces no complete one', async () => {
  const hub = await open('hub');
  const words = ['backup', folder, '--keep', '1', '--at', hub.at];
  expect(await runHere(words)).toMatchObject({ status: 0, error: '' });
  const behind = vi.spyOn(ReplicaStatus.prototype, 'awaitedSource', 'get').mockReturnValue('lost#1');
  const isBehind = vi.spyOn(ReplicaStatus.prototype, 'isBehind', 'get').mockReturnValue(true);
  for (const spy of [behind, isBehind]) onTestFinished(() => spy.mockRestore());
  const { out, error } = await runHere(words);
  expect(error).toMatch(/warning: .* the replica was catching up/);
  expect(printed(out).file).toMatch(/\.partial\.backup$/);
  expect(readdirSync(folder)).toHaveLength(2);
});

test('a backup can be restored under another id', async () => {
  const hub = await open('hub');
  await hub.session.put('k', 'v');
  await runHere(['backup', join(folder, 'b'), '--at', hub.at]);
  const dataDir = join(folder, 'data');
  const { out } = await runHere(['restore', join(folder, 'b'), '--data-dir', dataDir, '--id', 'hub-2']);
  expect(out).toMatch(/^replica hub-2#/);
  expect((await (await open('hub-2', { dataDir })).session.get('k')).value).toBe('v');
});

test('a signed backup is restored where that signature is demanded, and another is not', async () => {
  const hub = await open('hub');
  await hub.session.put('k', 'v');
  const certs = join(folder, 'certs');
  initFolder(certs, 'shop', [{ kind: 'replica', name: 'hub' }], 1);
  const backup = join(folder, 'b');
  await runHere(['backup', backup, '--sign', join(certs, 'replica-hub.crt'), '--at', hub.at]);
  const words = ['restore', backup, '--data-dir', join(folder, 'data'), '--signed-ca', join(certs, 'ca.crt')];
  expect(await runHere([...words, '--signed-by', 'user-ann'])).toMatchObject({
    status: 1,
    error: expect.stringMatching(/signed by replica-hub, not by user-ann\n.*Nothing was imported/),
  });
  expect(readdirSync(folder).sort()).toEqual(['b', 'certs']);
  const { out, status } = await runHere([...words, '--signed-by', 'user-ann', '--signed-by', 'replica-hub']);
  expect([status, out]).toEqual([0, expect.stringMatching(/\nsigned-by replica-hub\n/)]);
});

test('in a folder, backups get a name each, and old ones of the same replica are removed', async () => {
  const hub = await open('a/b ü');
  const others = ['notes', 'shop-a_2Fb_20_C3_BC-x-20200101T000000Z.backup', 'shop-other-20200101T000000Z.backup'];
  const old = ['20200101T000000Z', '20200102T000000Z'].map((time) => `shop-a_2Fb_20_C3_BC-${time}.backup`);
  for (const name of others) writeFileSync(join(folder, name), '');
  for (const name of old) await runHere(['backup', join(folder, name), '--at', hub.at]);
  const left = join(folder, 'x.backup.12.unfinished');
  writeFileSync(left, '');
  utimesSync(left, 1_000, 1_000);
  writeFileSync(join(folder, 'y.backup.12.unfinished'), '');
  const { status, out } = await runHere(['backup', folder, '--keep', '2', '--at', hub.at]);
  expect(status).toBe(0);
  const { file, removed } = printed(out);
  expect(removed).toBe(join(folder, old[0]));
  expect(
    readdirSync(folder)
      .map((name) => join(folder, name))
      .sort(),
  ).toEqual(
    [...others, old[1], 'y.backup.12.unfinished']
      .map((name) => join(folder, name))
      .concat(file)
      .sort(),
  );
});

test('a restore that is refused changes nothing', async () => {
  const hub = await open('hub');
  await hub.session.put('k', 'v');
  const whole = join(folder, 'whole');
  await runHere(['backup', whole, '--at', hub.at]);
  const bytes = readFileSync(whole);
  writeFileSync(join(folder, 'cut'), bytes.subarray(0, -9));
  writeFileSync(join(folder, 'text'), 'key,value\n');
  await hub.session.put('l', 'w');
  await runHere(['export', join(folder, 'part'), '--since', whole, '--at', hub.at]);
  const used = join(folder, 'used');
  mkdirSync(used);
  writeFileSync(join(used, 'notes'), 'mine');
  const data = join(folder, 'data');
  for (const [words, said] of [
    [['cut', '--data-dir', data], /^barista: ERR_BUNDLE: .*cut: .*truncated/],
    [['text', '--data-dir', data], /^barista: ERR_BUNDLE: .*not a bundle/],
    [['part', '--data-dir', data], /^barista: ERR_BUNDLE_GAP: .*part is incremental/],
    [['missing', '--data-dir', data], /^barista: ERR_BUNDLE: cannot read .*no such file or directory/],
    [['whole', '--data-dir', used], /^barista: ERR_OPTION: .*used is not empty: it contains notes/],
    [['whole'], /^barista: ERR_OPTION: restore requires TIME@ID#INCARNATION/],
  ]) {
    const [name, ...rest] = words;
    const { status, error } = await runHere(['restore', join(folder, name), ...rest]);
    expect([status > 0, error]).toEqual([true, expect.stringMatching(said)]);
    expect(readdirSync(folder)).not.toContain('data');
  }
  expect(readdirSync(used)).toEqual(['notes']);
});

test('a partly restored directory does not open as a replica, and can be restored into again', async () => {
  const hub = await open('hub');
  await hub.session.put('k', 'v');
  const backup = join(folder, 'b');
  await runHere(['backup', backup, '--at', hub.at]);
  const dataDir = join(folder, 'data');
  await runHere(['restore', backup, '--data-dir', dataDir]);
  writeFileSync(join(dataDir, 'restoring'), '');
  await expect(open('hub', { dataDir })).rejects.toMatchObject({
    code: 'ERR_CORRUPT',
    advice: expect.stringContaining('barista restore'),
  });
  expect(await runHere(['restore', backup, '--data-dir', dataDir])).toMatchObject({ status: 0 });
  expect((await (await open('hub', { dataDir })).session.get('k')).value).toBe('v');
});

test('an encrypted backup is restored with its passphrase', async () => {
  const hub = await open('hub');
  await hub.session.put('k', 'plain text');
  const [backup, secret, dataDir] = ['b', 'passphrase', 'data'].map((name) => join(folder, name));
  writeFileSync(secret, 'correct horse battery staple\n', { mode: 0o600 });
  expect(await runHere(['backup', backup, '--encrypt', secret, '--at', hub.at])).toMatchObject({ status: 0 });
  const bare = await runHere(['restore', backup, '--data-dir', dataDir]);
  expect(bare).toMatchObject({ status: 1, error: expect.stringContaining('encrypted') });
  const restored = await runHere(['restore', backup, '--data-dir', dataDir, '--decrypt', secret]);
  expect(restored).toMatchObject({ status: 0, error: '' });
  expect((await (await open('hub', { dataDir })).session.get('k')).value).toBe('plain text');
});
