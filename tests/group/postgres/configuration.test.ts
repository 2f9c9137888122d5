import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Configuration } from '../../../src/group/postgres/server/configuration.js';

const PINNED = { standbyNames: '', source: '', admitsStandbys: true, admitsClients: true, hostRules: [] };
const RULE = 'local all all md5\n';

function configured() {
  const data = mkdtempSync(join(tmpdir(), 'barista-configuration-'));
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(data, { recursive: true });
  });
  const path = (name) => join(data, name);
  writeFileSync(path('pg_hba.conf'), RULE);
  writeFileSync(path('postgresql.conf'), 'synchronous_commit = remote_apply\n');
  const configuration = new Configuration({ data, write: (file, text) => writeFileSync(file, text) }, true);
  configuration.pin(PINNED);
  return { configuration, path };
}

describe.each([
  ['empty', (path) => writeFileSync(path, '')],
  ['absent', (path) => rmSync(path)],
])('a file that is %s', (_, clear) => {
  test('keeps its access rules while an editor saves it, and Barista reloads', () => {
    const { configuration, path } = configured();
    clear(path('pg_hba.conf'));
    expect(configuration.pin({ ...PINNED, hostRules: ['host all all all md5'] })).toBe(true);
    expect(configuration.rules).toContain(RULE);
    writeFileSync(path('pg_hba.conf'), 'local all all reject\n');
    configuration.pin(PINNED);
    expect(configuration.rules).toMatch(/pg_hba.conf:\nlocal all all reject\n$/);
  });

  test('keeps its settings while an editor saves it', () => {
    const { configuration, path } = configured();
    clear(path('postgresql.conf'));
    expect(configuration.pin(PINNED)).toBe(false);
    expect(readFileSync(path('barista.conf'), 'utf8')).toContain('remote_apply');
  });

  test('has no rules after a second, and a reload in that time is repeated', () => {
    const { configuration, path } = configured();
    clear(path('pg_hba.conf'));
    configuration.pin(PINNED);
    vi.advanceTimersByTime(1_000);
    configuration.pin(PINNED);
    expect(configuration.rules).not.toContain(RULE);
    expect(configuration.rulesSavedAt).toBeGreaterThan(0);
  });
});

test('only the pinned settings of `alter system` are removed', () => {
  const { configuration, path } = configured();
  writeFileSync(path('postgresql.auto.conf'), "work_mem = '5MB'\nsynchronous_commit = 'off'\n");
  expect([configuration.pin(PINNED), configuration.pin(PINNED)]).toEqual([true, false]);
  expect(readFileSync(path('postgresql.auto.conf'), 'utf8')).toBe("work_mem = '5MB'\n");
});
