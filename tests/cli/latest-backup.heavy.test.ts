import { copyFileSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';
import { runHere } from './here.js';

/* The backup that `restore` and `backup --verify` choose, and the time that they print. */

let top: string;
let began: number;
let ended: number;

beforeAll(async () => {
  top = mkdtempSync(join(tmpdir(), 'barista-latest-'));
  const replica = await openReplica({ id: 'depot', listen: 0 });
  const at = `127.0.0.1:${replica.address.port}`;
  await replica.session().put('k', 'v');
  began = Date.now();
  await runHere(['backup', join(top, 'backup'), '--at', at]);
  ended = Date.now();
  // Like a backup of release 0.3.0, a bundle records no time.
  await runHere(['export', join(top, 'bundle'), '--at', at]);
  await replica.close();
  return () => rmSync(top, { recursive: true, force: true });
});

const day = (n, kind = '', prefix = 'shop-depot') => `${prefix}-2020010${n}T030000Z${kind}.backup`;

/** Creates a directory whose `backups` has these files. Their modification times are in reverse order. */
function siteWith(names, source = 'backup') {
  const cwd = mkdtempSync(join(top, 'site-'));
  mkdirSync(join(cwd, 'backups'));
  for (const [index, name] of names.entries()) {
    copyFileSync(join(top, source), join(cwd, 'backups', name));
    utimesSync(join(cwd, 'backups', name), 1_000 - index, 1_000 - index);
  }
  return cwd;
}

const verify = (cwd, paths = ['backups']) => runHere(['backup', ...paths, '--verify'], { cwd });
const restore = (cwd, paths = ['backups']) => runHere(['restore', ...paths, '--data-dir', 'data'], { cwd });

test.each([
  ['the latest', [day(1), day(2), `${day(3)}.7.1.unfinished`, `._${day(3)}`, 'notes'], day(2), /^$/],
  ['a complete one', [day(1), day(2), day(3, '.partial')], day(2), /03T030000Z.partial.backup is newer, but partial/],
  ['a complete one after a partial one', [day(1, '.partial'), day(2)], day(2), /^$/],
  ['the latest of partial ones', [day(1, '.partial'), day(2, '.partial')], day(2, '.partial'), /^$/],
  ['the only one', ['monday.backup'], 'monday.backup', /^$/],
  ['one with a time', [day(1), 'monday.backup'], day(1), /ignored .*monday.backup/],
])('of a directory, %s is verified', async (_, names, chosen, warning) => {
  const { status, out, error } = await verify(siteWith(names));
  expect([status, error]).toEqual([0, expect.stringMatching(warning)]);
  expect(out).toContain(`verified ${join('backups', chosen)}`);
});

test.each([
  ['a directory', ['backups']],
  ['several files', [day(1), day(3), day(2)].map((name) => join('backups', name))],
])('of %s, the latest backup is verified and restored', async (_, paths) => {
  const cwd = siteWith([day(1), day(2), day(3)]);
  expect((await verify(cwd, paths)).out).toContain(`verified ${join('backups', day(3))}\n`);
  const { status, out } = await restore(cwd, paths);
  expect([status, out]).toEqual([0, expect.stringContaining(`\nfile ${join('backups', day(3))}\n`)]);
});

test.each([
  ['no backup', ['notes'], 1, /backups has no file named \*\.backup/],
  ['two replicas', [day(1), day(2), day(3, '', 'shop-till')], 2, /several replicas.*shop-till-.*depot-20200102/s],
  ['two clusters', [day(1), day(2, '', 'test-depot')], 2, /several replicas or clusters/],
  ['one from the future', [day(1), day(2), 'shop-depot-29990101T000000Z.backup'], 2, /2999.* in the future.*20200102/s],
  ['names without a time', ['monday.backup', 'tuesday.backup'], 2, /no time: .*monday.*tuesday/],
])('a directory with %s is refused', async (_, names, status, message) => {
  const cwd = siteWith(names);
  for (const run of [verify, restore]) {
    expect(await run(cwd)).toMatchObject({ status, out: '', error: expect.stringMatching(message) });
  }
});

test('a corrupt latest backup is reported, not skipped', async () => {
  const cwd = siteWith([day(1)]);
  writeFileSync(join(cwd, 'backups', day(2)), '');
  for (const run of [verify, restore]) {
    expect(await run(cwd)).toMatchObject({ status: 1, error: expect.stringContaining(day(2)) });
  }
});

test('other forms of the commands still refuse further arguments', async () => {
  for (const [words, message] of [
    [['backup', 'a', 'b'], /takes 1 argument/],
    [['restore', 'key', '1@a#1', 'b'], /takes 2 arguments/],
    [['restore', 'key', 'b'], /Expected a write ID/],
    [['restore', 'key', '1@a#1', '--data-dir', 'data'], /not both/],
    [['restore', day(1), 'b', '--data-dir', 'data'], /no time: b/],
  ]) {
    expect(await runHere(words, { cwd: top })).toMatchObject({ status: 2, error: expect.stringMatching(message) });
  }
});

test('restore says which time the permissions are from, whatever the name of the file', async () => {
  const { out } = await restore(siteWith([day(1)]));
  const [, taken] = /^taken (.*)$/m.exec(out);
  expect(Date.parse(taken)).toBeGreaterThan(began - 1_000);
  expect(Date.parse(taken)).toBeLessThanOrEqual(ended);
  expect(out).toContain(`note the permissions are from ${taken}; repeat later revocations before the replica serves`);
});

test('restore says that links and throttles are not restored, and how to start with a limit', async () => {
  const { out } = await restore(siteWith([day(1)]));
  expect(out).toMatch(/^note a backup has no links or throttles;.* --throttle or --hub-throttle$/m);
});

test.each([
  [day(1), /^taken 2020-01-01T03:00:00Z$.*from 2020-01-01T03:00:00Z;/ms],
  ['monday.backup', /^taken unknown$.*from the time of the backup;/ms],
])('a backup that records no time is dated by its name: %s', async (name, printed) => {
  expect((await restore(siteWith([name], 'bundle'))).out).toMatch(printed);
});
