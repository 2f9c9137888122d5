import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { nameOf, rotate } from '../../../src/server/backup/folder.js';

const PREFIX = 'shop-depot-';
const START = Date.now();
const onDay = (day) => nameOf(PREFIX, new Date(START + day * 86_400_000), false);

test.each([
  ['the oldest', [-3, -2, -1], [-2, -1]],
  ['one that a fast clock has named, before any other', [-2, -1, 365], [-2, -1]],
  ['the oldest, if this clock is behind them all', [100, 101, 102], [101, 102]],
])('rotation removes %s', (_, days, kept) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const day of [...days, 0]) writeFileSync(join(folder, onDay(day)), '');
  rotate(join(folder, onDay(0)), PREFIX, 3);
  expect(readdirSync(folder).sort()).toEqual([...kept, 0].map(onDay).sort());
});
