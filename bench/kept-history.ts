import { fileURLToPath } from 'node:url';
import type { Measured, Task } from './kept-history-worker.js';
import { report } from './measure.js';
import { bytesOnDisk, freshPath } from './scratch.js';
import { startWorker } from './worker.js';

/* The cost of kept history: puts of 230 bytes to 10,000 records, and the first sync of a new replica. */

const WORKER = fileURLToPath(new URL('./kept-history-worker.js', import.meta.url));

async function measure(writes: number, isKept: boolean): Promise<Record<string, string>> {
  const [dataDir, copyDir] = [freshPath('office'), freshPath('new')];
  const [office, joining] = [startWorker<Task, Measured>(WORKER), startWorker<Task, Measured>(WORKER)];
  const written = await office.ask({ kind: 'write', dataDir, writes, isKept });
  const synced = await joining.ask({ kind: 'join', dataDir: copyDir, port: written.port });
  const undone = isKept ? await office.ask({ kind: 'plan' }) : null;
  for (const worker of [office, joining]) {
    await worker.ask({ kind: 'close' });
    worker.end();
  }
  return {
    'Disk, bytes a write': (bytesOnDisk(dataDir) / writes).toFixed(0),
    'Memory, MB': written.memoryMb.toFixed(0),
    'CPU, µs a write': ((written.cpuMs * 1_000) / writes).toFixed(0),
    'First sync, CPU s': (synced.cpuMs / 1_000).toFixed(1),
    'Its disk, bytes a write': (bytesOnDisk(copyDir) / writes).toFixed(0),
    'Dry run of an undo, CPU s': undone === null ? '' : (undone.cpuMs / 1_000).toFixed(1),
  };
}

const rows = [];
for (const writes of [30_000, 300_000]) {
  for (const isKept of [false, true]) {
    const name = `${writes.toLocaleString('en')} writes, ${isKept ? 'kept' : 'not kept'}`;
    rows.push({ measure: name, cells: await measure(writes, isKept) });
  }
}
report('kept-history', rows);
