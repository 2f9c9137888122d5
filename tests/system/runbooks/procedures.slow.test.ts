import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { describeLong, onlyLong } from '../../support/length.js';
import { expectWorking, filledSite, writeAll } from './kinds.js';
import { IDS } from './site.js';

/* The procedures of docs/operate/, each with every kind of data. */

const AS_COPY = { words: ['--new-incarnation'] };

async function backUpAndRestore(site) {
  const file = join(site.folder, 'all.backup');
  const contents =
    /^permissions 2\ngroup shop\ntree-nodes 1\ngroup-keys 1\ndatabase Audit\.2 8192\ndatabase shop 8192\n/m;
  expect(await site.must(['backup', file], ['b'])).toMatch(contents);
  await writeAll(site, 'lost');
  await site.lose(IDS);
  expect(await site.must(['backup', file, '--verify'])).toMatch(contents);
  expect(await site.must(['restore', file, '--data-dir', site.dataDir('a'), '--id', 'a'])).toMatch(contents);
  await site.start(IDS);
  await site.found(['c', 'a', 'b']);
  await expectWorking(site, ['one']);
}

async function moveAll(site) {
  await site.stop(IDS);
  await site.move(IDS);
  await site.start(IDS, AS_COPY);
  await site.found(IDS);
  await expectWorking(site, ['one']);
  // The members kept their data, so none had to set it aside.
  for (const id of IDS) expect(readdirSync(site.dataDir(id))).not.toContain('group-before');
}

test('one backup restores everything on empty machines', async () => backUpAndRestore(await filledSite()));

onlyLong('all members move to other machines', async () => moveAll(await filledSite()));

describeLong('in the long run', () => {
  test.each(['vr', 'paxos'])('a group with the election policy %s is restored and moved', async (order) => {
    for (const procedure of [backUpAndRestore, moveAll]) {
      const site = await filledSite(['--order', order]);
      site.words = [];
      await procedure(site);
      expect(await site.must(['group', 'status'], IDS)).toContain(`order ${order}`);
      await site.stop(IDS);
    }
  });

  test('a former member that returns after a restore is fenced, also after a crash, and joins again', async () => {
    const site = await filledSite();
    const file = join(site.folder, 'all.backup');
    await site.must(['backup', file], ['a']);
    await site.stop(['c']);
    await site.lose(['a', 'b']);
    await site.must(['restore', file, '--data-dir', site.dataDir('a'), '--id', 'a']);
    await site.start(IDS);
    await site.found(['a', 'b']);
    // Its own probes must pass the permission checks of the restored members.
    await expect.poll(() => site.running.get('c').log).toContain('is fenced');
    expect(await site.must(['group', 'status'], IDS)).toContain(`${site.at('c')} belongs to the group from before`);
    await site.stop(IDS, 'SIGKILL');
    await site.start(['c']);
    expect(await site.must(['status'], ['c'])).toContain('is fenced');
    await site.start(['a', 'b']);
    await site.must(['group', 'add', site.at('c')], ['a']);
    await expectWorking(site, ['one']);
  });

  test('a watch that is open across a restore returns to the restored values', async () => {
    const site = await filledSite();
    const file = join(site.folder, 'all.backup');
    await site.withClient(['a'], async ({ group: { keys } }) => {
      for (const key of ['w/changed', 'w/deleted']) await keys.put(key, 'backed up');
      await site.must(['backup', file], ['a']);
      for (const key of ['w/changed', 'w/new']) await keys.put(key, 'later');
      const copy = new Map();
      const watch = keys.watch('w/', { recursive: true, from: 'start', timeoutMs: 120_000 });
      const loop = (async () => {
        for await (const { path, value } of watch) value === undefined ? copy.delete(path) : copy.set(path, value);
      })();
      await expect.poll(() => copy.size).toBe(3);
      await keys.delete('w/deleted');
      await expect.poll(() => copy.size).toBe(2);
      await site.stop(IDS);
      rmSync(site.dataDir('a'), { recursive: true });
      await site.must(['restore', file, '--data-dir', site.dataDir('a'), '--id', 'a']);
      await site.start(['a']);
      await site.found(['a']);
      const restored = { 'w/changed': 'backed up', 'w/deleted': 'backed up' };
      await expect.poll(() => Object.fromEntries(copy), { timeout: 60_000 }).toEqual(restored);
      watch.close();
      await loop;
    });
  });

  test('members move whose links name their former addresses', async () => {
    const site = await filledSite();
    for (const [from, to] of ['ab', 'ac', 'ba', 'bc', 'ca', 'cb'])
      await site.must(['link', `${to}=${site.at(to)}`], [from]);
    await site.stop(IDS);
    await site.move(IDS);
    await site.start(IDS, { ...AS_COPY, hasPeers: false });
    await site.found(IDS);
    await site.stop(['a'], 'SIGKILL');
    await site.withClient(['b'], ({ group }) => group.keys.put('after', 'move', { timeoutMs: 60_000 }));
  });

  test('the same backup is restored on every machine', async () => {
    const site = await filledSite();
    const file = join(site.folder, 'all.backup');
    await site.must(['backup', file], ['a']);
    await site.lose(IDS);
    for (const id of IDS) await site.must(['restore', file, '--data-dir', site.dataDir(id), '--id', id]);
    await site.start(IDS);
    await site.found(IDS);
    await expectWorking(site, ['one']);
  });

  test('members are restored from snapshots of different ages', async () => {
    const site = await filledSite();
    await site.stop(['a', 'b']);
    const putBack = [site.snapshot('a'), site.snapshot('b')];
    await site.start(['a', 'b']);
    await writeAll(site, 'two');
    await site.stop(IDS);
    for (const put of putBack) put();
    await site.start(IDS, AS_COPY);
    await site.found(IDS);
    await expectWorking(site, ['one', 'two']);
  });

  test('one member moves while the others run, and its old data is set aside', async () => {
    const site = await filledSite();
    await site.stop(['c']);
    await site.move(['c']);
    await writeAll(site, 'two');
    await site.start(['c'], AS_COPY);
    for (const words of [['init'], ['rescue', '--yes']]) {
      expect(await site.run(['group', ...words], ['c'])).toMatchObject({ error: expect.stringContaining('ERR_GROUP') });
    }
    await site.must(['group', 'replace', 'c', '--by', site.at('c')], ['a', 'b']);
    const aside = join(site.dataDir('c'), 'group-before');
    expect(site.running.get('c').log).toContain(aside);
    expect(existsSync(join(aside, 'sql/shop'))).toBe(true);
    await expectWorking(site, ['one', 'two']);
  });

  test('a lost member is replaced, also by a machine that was restored from a backup', async () => {
    const site = await filledSite();
    const file = join(site.folder, 'all.backup');
    await site.must(['backup', file], ['a']);
    await site.lose(['b']);
    await writeAll(site, 'two');
    await site.must(['restore', file, '--data-dir', site.dataDir('b'), '--id', 'b']);
    await site.start(['b']);
    expect(await site.run(['group', 'init'], IDS)).toMatchObject({ error: expect.stringContaining('ERR_GROUP') });
    await site.must(['group', 'replace', 'b', '--by', site.at('b')], ['a', 'c']);
    await expectWorking(site, ['one', 'two']);
  });

  test.each([
    ['the member that is left', false],
    ['a copy of one member', true],
  ])('a group is rescued from %s', async (_, isCopy) => {
    const site = await filledSite();
    await site.lose(['b', 'c']);
    if (isCopy) {
      await site.stop(['a']);
      await site.move(['a']);
      await site.start(['a'], AS_COPY);
    }
    const rescue = async () => (await site.run(['group', 'rescue', '--yes'], ['a'])).error;
    await expect.poll(rescue, { timeout: 60_000 }).toBe('');
    await site.start(['b', 'c']);
    for (const id of ['b', 'c']) await site.admitted(id);
    // Two empty replicas would outvote the one that has the data.
    expect(await site.run(['group', 'init'], IDS)).toMatchObject({ error: expect.stringContaining('ERR_GROUP') });
    for (const id of ['b', 'c']) await site.must(['group', 'add', site.at(id)], ['a']);
    await expectWorking(site, ['one']);
  });
});
