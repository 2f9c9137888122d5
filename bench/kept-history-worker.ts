import { readFileSync } from 'node:fs';
import { type EmbeddedReplica, json, openReplica } from '../src/server/library.js';
import { serveWorker } from './worker.js';

export type Task =
  | { readonly kind: 'write'; readonly dataDir: string; readonly writes: number; readonly isKept: boolean }
  | { readonly kind: 'join'; readonly dataDir: string; readonly port: number }
  | { readonly kind: 'plan' | 'close' };

export interface Measured {
  readonly cpuMs: number;
  /** Without the mapped files. */
  readonly memoryMb: number;
  readonly port: number;
}

const RECORDS = 10_000;
const IN_FLIGHT = 250;
/** Compaction then runs during the measurement, as it does in a long run. */
const OPTIONS = { listen: 0, retryWindowMs: 1_000 };

let replica: EmbeddedReplica;
let seed = 1;

function word(): string {
  seed = (seed * 48_271) % 2_147_483_647;
  return seed.toString(36);
}

async function write(count: number): Promise<void> {
  for (let at = 0; at < count; at += IN_FLIGHT) {
    const reports = replica.session({ user: `user${at % 7}` }).collection('report/', json());
    const put = (n: number) => {
      const note = Array.from({ length: 20 }, word).join(' ');
      return reports.put(`${n % RECORDS}`, {
        ship: word(),
        state: 'open',
        crew: n % 50,
        port: word(),
        by: word(),
        note,
      });
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, (_, i) => put(at + i)));
  }
}

async function perform(task: Task): Promise<void> {
  switch (task.kind) {
    case 'write':
      replica = await openReplica({ id: 'office', dataDir: task.dataDir, ...OPTIONS });
      if (task.isKept) await replica.keepHistory('report/', 30 * 86_400_000);
      return write(task.writes);
    case 'join':
      replica = await openReplica({ id: 'new', dataDir: task.dataDir, peers: [`127.0.0.1:${task.port}`], ...OPTIONS });
      return replica.waitForFirstSync();
    case 'plan': {
      const [kept] = await replica.keepHistory('report/');
      return void (await replica.undo({ prefix: 'report/', since: kept?.sinceMs ?? 0, dryRun: true }));
    }
    case 'close':
      return replica.close();
  }
}

serveWorker<Task, Measured>(async (task) => {
  const before = process.cpuUsage();
  await perform(task);
  const { user, system } = process.cpuUsage(before);
  const memoryKb = Number(/RssAnon:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]);
  return { cpuMs: (user + system) / 1_000, memoryMb: memoryKb / 1_024, port: replica.address?.port ?? 0 };
});
