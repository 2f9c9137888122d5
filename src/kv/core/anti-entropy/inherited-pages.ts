import { decodeVector } from '../bases/archive-format.js';
import { decodeWrites, NO_REFERENCE } from '../keys/write-codec.js';
import type { WriteLog } from '../log/write-log.js';
import { VersionVector } from '../model/version-vector.js';
import type { InheritedPages } from '../ports/stored-state.js';
import type { Staging } from './staging.js';

/**
 * Converts the records of releases 0.3.0 to 0.6.0 into staged transfers. Those merged a page as it arrived, and stored only
 * its tombstones and parts of batches until the last page. An incomplete snapshot begins again.
 */
export function stageInherited<Op, Value>(
  log: WriteLog<Op, Value>,
  staging: Staging<Op, Value>,
  snapshots: readonly InheritedPages[],
): void {
  const { archive, rules, baseTime: time } = log;
  const none = new VersionVector();
  const standing = { base: time, admitsAfter: 0, clock: 0, members: 0 };
  for (const { from, target, vector, first, end, isComplete } of snapshots.filter((it) => it.first < it.end)) {
    let transfer = staging.begin(from, none, null, { phase: isComplete ? 'whole' : 'closed', reach: vector });
    for (let number = first; number < end; number++) {
      const [writes, theirs] = (['pages', 'pageVectors'] as const).map((kind) => {
        const bytes = archive.record(kind, `${number}`);
        archive.setRecord(kind, `${number}`, null);
        return bytes;
      });
      const entries = writes ? decodeWrites(writes, rules.machine.bytes, NO_REFERENCE) : [];
      const store = { time, vector, after: null, entries, upTo: null, forgotten: none };
      const seen = theirs ? decodeVector(theirs) : target;
      const batch = { from, resumed: false, writes: [], seen, more: true, standing, store, left: null, report: null };
      transfer = staging.store(transfer, { batch, base: none });
    }
  }
}
