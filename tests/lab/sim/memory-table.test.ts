import { expect, test } from 'vitest';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';

/** One commit that puts the key, or takes it away. */
function commit(table: MemoryTable, key: string, isThere: boolean): void {
  const entry = isThere ? { bytes: new Uint8Array([1]), start: 0, end: 1 } : null;
  table.commit({ entries: (put) => put(key, entry), runs: [], meta: new Uint8Array() }, () => undefined);
}

test('a simulated table finds the next key after any number of keys were added and removed between reads', () => {
  for (let gone = 1_000; gone < 1_050; gone++) {
    const table = new MemoryTable();
    for (let i = 0; i < gone; i++) {
      commit(table, `k${i}`, true);
      commit(table, `k${i}`, false);
    }
    commit(table, 'last', true);
    expect(table.keys().next().value, `after ${gone}`).toBe('last');
  }
});
