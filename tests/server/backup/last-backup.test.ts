import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { LastBackup } from '../../../src/server/backup/last-backup.js';

const NOW = Date.UTC(2027, 0, 1);
const HOUR_MS = 3_600_000;
const NEVER = Number.POSITIVE_INFINITY;

test('the backup that began last counts, whichever finishes last', () => {
  const last = new LastBackup(null, SILENT_LOG);
  last.record(1_000, NOW);
  last.record(HOUR_MS, NOW + 1_000);
  expect(last.ageMs(NOW + 2_000)).toBe(3_000);
});

test('a backup under a fast clock does not count once the clock is right, and the next one does', () => {
  const last = new LastBackup(null, SILENT_LOG);
  last.record(0, NOW + HOUR_MS);
  expect([last.ageMs(NOW + HOUR_MS - 500), last.ageMs(NOW)]).toEqual([0, NEVER]);
  last.record(1_000, NOW);
  expect(last.ageMs(NOW)).toBe(1_000);
});

test.each(['', 'null', '{}', '{"beganAt":"today"}'])(
  'the damaged file %j counts as no backup, with a warning',
  (text) => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-last-backup-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, 'last-backup.json'), text);
    const warn = vi.fn();
    expect(new LastBackup(folder, { ...SILENT_LOG, warn }).ageMs(NOW)).toBe(NEVER);
    expect(warn).toHaveBeenCalledOnce();
  },
);
