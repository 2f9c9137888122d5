import type { BytesPart } from '../../../src/base/byte-codec.js';
import type { Done } from '../../../src/base/outcome.js';
import type { TableChanges } from '../../../src/kv/storage/table.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';

/** Counts the bytes of the entries and pages that are committed. */
export class CountingTable extends MemoryTable {
  bytesWritten = 0;

  override commit(changes: TableChanges, done: Done<void>): void {
    const count = (_name: unknown, part: BytesPart | null): void => {
      this.bytesWritten += part === null ? 0 : part.end - part.start;
    };
    changes.entries(count);
    for (const [id, page] of changes.pages ?? []) count(id, page);
    super.commit(changes, done);
  }
}
