import { expect, test } from 'vitest';
import { csvOf, tableOf } from '../../src/cli/console/sql-table.js';

const resultOf = (...texts) => ({ columns: [{ name: 'note' }], rows: texts.map((text) => [text]) });

test('a cell shows at most 1,000 characters', async () => {
  const { table } = await tableOf('select', [resultOf('x'.repeat(1_000), 'x'.repeat(5_000))]);
  expect(table.rows.map(([{ text }]) => text.slice(999))).toEqual(['x', 'x…']);
});

test('a download has at most 64 MiB', async () => {
  const piece = resultOf('x'.repeat(2 ** 20));
  await expect(csvOf(Array(65).fill(piece))).rejects.toThrow('larger than 64 MiB');
});
