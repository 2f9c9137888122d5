import { readdirSync, readFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { checkHistory } from '../../../../src/lab/check/check.js';
import { formatLine } from '../../../../src/lab/check/json-lines.js';
import { DEVICE_CHECKS } from '../../../../src/lab/check/report.js';
import { generatePlan } from '../../../../src/lab/sim/generate.js';
import { writePlan } from '../../../../src/lab/sim/script.js';
import { checkPlan } from '../../../../src/lab/sim/verdict.js';
import { parseHistory } from '../../check/parse-history.js';
import { replay } from '../replay.js';

const FOLDER = new URL('scripts/', import.meta.url);

describe('a scenario with devices', () => {
  test.each(readdirSync(FOLDER))('is ok: %s', async (name) => {
    const { ok, output } = await replay(readFileSync(new URL(name, FOLDER), 'utf8'));
    expect(ok, output.join('\n')).toBe(true);
  });
});

test('a seed with devices replays from its script, and its recorded history passes the same checks', async () => {
  const plan = generatePlan(2, { replicas: 2, clients: 1, devices: 2, hours: 0.01, faults: 'all' });
  const lines = [];
  const verdict = checkPlan(plan, { checksum: (bytes) => crc32(bytes), onHistory: (it) => lines.push(formatLine(it)) });
  expect(verdict.violations).toEqual([]);
  expect((await replay(writePlan(plan).join('\n'))).output).toEqual([expect.stringContaining(`ok ${verdict.hash} `)]);

  const report = checkHistory(parseHistory(lines));
  expect(report.ok).toBe(true);
  const ofDevices = report.checks.filter(({ check }) => check.startsWith('device-'));
  expect(ofDevices.map(({ check, looked }) => [check, looked])).toEqual(
    DEVICE_CHECKS.map((check) => [check, verdict.checked[check]]),
  );
  expect(verdict.checked['device-once']).toBeGreaterThan(0);
});
