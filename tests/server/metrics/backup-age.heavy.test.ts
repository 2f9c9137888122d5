import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { valuesOf, type Watched, watching } from './alerts/watched.js';

const NEVER = Number.POSITIVE_INFINITY;
const DAY_SECONDS = 86_400;

async function ageAt(cluster: Watched): Promise<number> {
  return valuesOf(await cluster.scrape(), 'a', 'barista_backup_age_seconds')[0];
}

const daysAt = async (cluster: Watched): Promise<number> => Math.round((await ageAt(cluster)) / DAY_SECONDS);

describe.concurrent('the age of the last backup', () => {
  test('counts from a complete backup, also after a kill', () =>
    watching(async (cluster) => {
      await cluster.start('a');
      expect(await ageAt(cluster)).toBe(NEVER);
      // The replica's own clock measures the age, so its error cancels out.
      await cluster.change('a', { clockErrorMs: -3 * DAY_SECONDS * 1_000 });
      expect((await cluster.run('backup', '.', '--keep', '1', ...cluster.at('a'))).stderr).toBe('');
      expect(await daysAt(cluster)).toBe(0);
      await cluster.stop('a');
      await cluster.start('a');
      expect(await daysAt(cluster)).toBe(3);
    }));

  test('ignores an export, a stream, a failed backup and partial backups', () =>
    watching(async (cluster) => {
      // A replica that waits for its group to be initialized cannot back it up.
      await cluster.start('a', ['--group', 'shop']);
      await cluster.put('a', 'k');
      const at = cluster.at('a');
      await expect(cluster.run('backup', 'partial', ...at)).rejects.toMatchObject({ exitCode: 3 });
      await cluster.run('group', 'init', ...at);
      await cluster.run('backup', 'store', '--store-only', ...at);
      await cluster.run('export', 'bundle', ...at);
      await cluster.run('backup', '-', ...at);
      await expect(cluster.run('backup', 'absent/file', ...at)).rejects.toMatchObject({ exitCode: 1 });
      expect(await ageAt(cluster)).toBe(NEVER);
      await cluster.run('backup', 'complete', ...at);
      expect(await daysAt(cluster)).toBe(0);
    }));

  test('ignores a backup that is killed, or fails, just before it gets its name', () =>
    watching(async (cluster) => {
      await cluster.start('a');
      const preload = join(cluster.folder, 'rename.cjs');
      for (const [instead, ending] of [
        ["process.kill(process.pid, 'SIGKILL')", { signal: 'SIGKILL' }],
        ["Promise.reject(Object.assign(new Error('I/O error'), { code: 'EIO' }))", { exitCode: 1 }],
      ]) {
        writeFileSync(preload, `require('node:fs').promises.rename = () => ${instead};`);
        await expect(
          cluster.runWith(['--require', preload], 'backup', 'file', ...cluster.at('a')),
        ).rejects.toMatchObject(ending);
      }
      expect(existsSync(join(cluster.folder, 'file'))).toBe(false);
      expect(await ageAt(cluster)).toBe(NEVER);
    }));

  test('does not fail a backup if the replica cannot store it', () =>
    watching(async (cluster) => {
      await cluster.start('a');
      mkdirSync(join(cluster.dataDir('a'), 'last-backup.json'));
      const { stderr } = await cluster.run('backup', 'file', ...cluster.at('a'));
      expect(stderr).toContain('warning: the backup is complete');
      expect(await daysAt(cluster)).toBe(0);
    }));
});
