import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SqlProcess } from '../../../src/group/sqlite/process/process-handle.js';

const CALLS = 200;

test.runIf(process.platform === 'linux')('a database process releases the files of closed connections', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-open-files-'));
  const children = () => readFileSync(`/proc/self/task/${process.pid}/children`, 'utf8').trim().split(' ');
  const others = children();
  let waiting = null;
  const report = () => new Promise((resolve, reject) => (waiting = { resolve, reject }));
  const database = new SqlProcess(join(folder, 'shop'), 'writer', {
    onReport: (it) => waiting.resolve(it),
    onEnd: (why) => waiting.reject(new Error(why)),
  });
  onTestFinished(() => {
    database.kill();
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  });
  const pid = children().find((it) => !others.includes(it));
  await report();

  const options = { isScript: true, parameters: new Uint8Array(), foreignKeys: true, looseQuotes: false };
  const files = [];
  for (let id = 1; id <= CALLS; id++) {
    // A connection with a temporary table is closed after its call.
    database.send({ kind: 'run', id, text: 'create temp table t(x)', ...options });
    await report();
    files.push(readdirSync(`/proc/${pid}/fd`).length);
  }
  expect(Math.max(...files) - files[0]).toBeLessThan(CALLS / 2);
});
