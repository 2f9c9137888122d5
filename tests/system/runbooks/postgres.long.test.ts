import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { lastRelease } from '../releases/released.js';
import { expectAll, expectWorking, filledSite, writeAll } from './kinds.js';
import { IDS } from './site.js';

/* The procedures of docs/operate/, with PostgreSQL beside the other kinds of data. */

const WORDS = ['--postgres'];
/** The SQL databases start many processes, so only the first test has them too. */
const kinds = ['keys', 'PostgreSQL'];
const CONTENTS = /^group-keys 1\n(?:database .*\n)*postgres \d+ \d{8}\n/m;

describe.skipIf(MISSING !== null)('with PostgreSQL', { timeout: 600_000 }, () => {
  test('one backup restores everything on empty machines', async () => {
    const site = await filledSite(WORDS);
    const file = join(site.folder, 'all.backup');
    // One of them is the primary, and the others reach it through its proxy.
    for (const id of IDS) {
      const { out, error } = await site.run(['backup', file], [id]);
      expect({ out, error }).toEqual({ out: expect.stringMatching(CONTENTS), error: '' });
    }
    expect(readFileSync(file).includes('"secretHolders"')).toBe(false);
    const slots = () =>
      site.postgres('a', "select slot_name from pg_replication_slots where slot_name <> 'barista_wal'");
    await expect.poll(slots, { timeout: 60_000 }).toEqual([]);
    await writeAll(site, 'lost');
    await site.lose(IDS);
    expect(await site.must(['backup', file, '--verify'])).toMatch(CONTENTS);
    const restored = await site.must(['restore', file, '--data-dir', site.dataDir('a'), '--id', 'a']);
    expect(restored).toMatch(/^next .* --sql --postgres /m);
    expect(readdirSync(join(site.dataDir('a'), 'postgres'))).toEqual(['data']);
    expect(statSync(join(site.dataDir('a'), 'postgres/data/global/pg_control')).mode & 0o077).toBe(0);
    await site.start(IDS);
    await site.found(['c', 'a', 'b']);
    await expectWorking(site, ['one']);
  });

  test('a backup without a primary is partial and restores, and one with a tablespace is complete', async () => {
    const site = await filledSite(WORDS, { kinds });
    const [[isStandby]] = await site.postgres('a', 'select pg_is_in_recovery()', 'here');
    const left = isStandby ? 'a' : 'b';
    await site.lose(IDS.filter((id) => id !== left));
    const { out, error } = await site.run(['backup', site.folder], [left]);
    expect(error).toContain('PostgreSQL, because it had no primary');
    expect(out).toMatch(CONTENTS);
    const [file] = /(?<=^file ).*\.partial\.backup$/m.exec(out);
    await site.lose([left]);
    await site.must(['restore', file, '--data-dir', site.dataDir('a'), '--id', 'a']);
    expect(existsSync(join(site.dataDir('a'), 'postgres/data/standby.signal'))).toBe(false);
    await site.start(['a']);
    await site.found(['a']);
    await expectAll(site, ['one']);

    await site.postgres('a', `create tablespace far location '${site.folderOfPostgres()}'`);
    const complete = await site.must(['backup', site.folder], ['a']);
    expect(await site.must(['backup', /(?<=^file ).*/m.exec(complete)[0], '--verify'])).toMatch(/^tablespace /m);
  });

  test('all members move to other machines', async () => {
    const site = await filledSite(WORDS, { kinds });
    await site.stop(IDS);
    await site.move(IDS);
    await site.start(IDS, { words: ['--new-incarnation'] });
    await site.found(['c', 'a', 'b']);
    await expectWorking(site, ['one']);
  });

  test('a lost member is replaced', async () => {
    const site = await filledSite(WORDS, { kinds });
    await site.lose(['b']);
    await writeAll(site, 'two');
    await site.start(['b']);
    await site.admitted('b');
    await site.must(['group', 'replace', 'b', '--by', site.at('b')], ['a', 'c']);
    await expectWorking(site, ['one', 'two']);
  });

  test('a group is rescued from the member that is left', async () => {
    const site = await filledSite(WORDS, { kinds });
    await site.lose(['a', 'b']);
    const rescue = async () => (await site.run(['group', 'rescue', '--yes'], ['c'])).error;
    await expect.poll(rescue, { timeout: 60_000 }).toBe('');
    await writeAll(site, 'two');
    await site.start(['a', 'b']);
    for (const id of ['a', 'b']) {
      await site.admitted(id);
      await site.must(['group', 'add', site.at(id)], ['c']);
    }
    await expectWorking(site, ['one', 'two']);
  });

  test('members of the last release are upgraded one at a time', async () => {
    const site = await filledSite(WORDS, { kinds, program: lastRelease() });
    const markers = ['one'];
    for (const id of IDS) {
      await site.stop([id]);
      // The two others commit alone. For the second member, they are of different versions.
      await writeAll(site, `without${id}`);
      await site.start([id]);
      await writeAll(site, `after${id}`);
      markers.push(`without${id}`, `after${id}`);
      await expectAll(site, markers);
    }
    await expectWorking(site, markers);
  });
});
