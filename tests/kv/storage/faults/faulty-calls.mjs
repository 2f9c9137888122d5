/*
 * Runs in a process with faulty-calls.c preloaded. Repeats one workload over a data directory, failing the first system
 * call, then the second, and so on until none is left. Prints a line of JSON for each run that lost something, or that
 * neither failed cleanly nor continued normally. Arguments: the errors that the calls fail with, and the interval
 * between failing calls.
 */
import { closeSync, existsSync, openSync, readSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { FileLogDirectory } from '../../../../dist/src/disk/node/file-log-directory.js';
import { kvOperationCodec } from '../../../../dist/src/kv/machine/kv.js';
import { DurableStorage } from '../../../../dist/src/kv/storage/durable.js';
import { DataDirectory } from '../../../../dist/src/kv/storage/node/data-directory.js';
import { LmdbTable } from '../../../../dist/src/kv/storage/node/lmdb-table.js';

const [errors = '28,5,0', step = '1', only] = process.argv.slice(2);
const folder = process.env.FAULTY_FOLDER;
const control = openSync(process.env.FAULTY_CONTROL, 'r+');
const ENTRIES_MIN = 1;
const PATIENCE_MS = 120_000;
const IDENTITY = { id: 'a', cluster: 'test', tieBreak: 'higher', clock: 'logical', retryWindowMs: 600_000 };

function arm(call, error, more) {
  writeSync(control, new Uint8Array(new Int32Array([0, call, error, more, 0]).buffer), 0, 20, 0);
}

function state() {
  const numbers = new Int32Array(5);
  readSync(control, new Uint8Array(numbers.buffer), 0, 20, 0);
  return { counted: numbers[0], failed: numbers[4] };
}

const answered = (call) =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('there was no answer')), PATIENCE_MS);
    call((outcome) => {
      clearTimeout(timer);
      resolve(outcome);
    });
  });

/** Storage with checkpoints after every few writes, over the files of a data directory. */
function openSmall(path) {
  const table = new LmdbTable(join(path, 'table'), ENTRIES_MIN);
  try {
    const directory = new FileLogDirectory(join(path, 'log'));
    const checksum = (bytes) => crc32(bytes);
    const logOptions = { segmentBytesMax: 4_000 };
    const config = { directory, table, codec: kvOperationCodec, checksum, logOptions };
    return new DurableStorage({ ...config, limits: { checkpointLogBytes: 6_000, commitKeys: 12 } });
  } catch (thrown) {
    table.close(() => undefined);
    throw thrown;
  }
}

/** Opens what may be refused while a call fails; must be refused clearly then, and open when none does. */
async function opened(open) {
  for (let attempt = 0; ; attempt++) {
    const before = state().failed;
    try {
      return open();
    } catch (thrown) {
      if (thrown?.code !== 'ERR_STORAGE') throw thrown;
      if (state().failed === before && attempt > 0) throw thrown;
      refusals.add(thrown.message.replaceAll(folder, ''));
    }
  }
}

const refusals = new Set();

const FIRST = ['\0', '\x04', 'a', 'm', 'z', '\u{10ffff}'];
const keyOf = (i) => `${FIRST[i % FIRST.length]}${i % 40}`;

async function play(path) {
  const acknowledged = new Map();
  // Reading may be refused, too: the table is opened when it is first read.
  const check = (storage, when) => opened(() => checkAll(storage, when));
  const checkAll = (storage, when) => {
    for (const [key, times] of acknowledged) {
      const found = storage.history(key).map(({ acceptTime }) => acceptTime);
      if (times.some((time) => !found.includes(time)))
        throw new Error(`${when}: of ${JSON.stringify(key)} ${times} there are ${found}`);
    }
    const keys = new Set(storage.keys());
    const walked = new Set();
    storage.walk(null, true, (key) => walked.add(key).size > 0);
    for (const key of acknowledged.keys())
      if (!keys.has(key) || !walked.has(key)) throw new Error(`${when}: no ${JSON.stringify(key)} in the keys`);
  };
  let time = 0;
  for (let life = 0; life < 2; life++) {
    // The files around the storage, which a start writes too.
    const data = await opened(() => DataDirectory.open(path, IDENTITY, 7, kvOperationCodec));
    await opened(() => data.beginRun(life));
    await check(data.storage, `life ${life}`);
    await answered((done) => data.close(done));
    const storage = await opened(() => openSmall(path));
    await check(storage, `life ${life}, opened`);
    for (let i = 0; i < 60; i++) {
      time += 1;
      const key = keyOf(i);
      const operation = { kind: 'put', value: new Uint8Array(i % 7 === 0 ? 5_000 : 300).fill(time) };
      storage.insert(
        { origin: 'a#7', acceptTime: time, client: 'c', clientTime: time, key, operation },
        storage.history(key).length,
      );
      const flushed = await answered((done) => storage.flush(done, i % 2 === 0));
      if (flushed.ok) acknowledged.set(key, [...(acknowledged.get(key) ?? []), time]);
      else {
        if (flushed.error.code !== 'ERR_STORAGE') throw flushed.error;
        refusals.add(flushed.error.message.replaceAll(folder, ''));
        for (let attempt = 0; ; attempt++) {
          const before = state().failed;
          const recovered = await answered((done) => storage.recover(done));
          if (recovered.ok) break;
          if (recovered.error.code !== 'ERR_STORAGE' || (attempt > 0 && state().failed === before))
            throw recovered.error;
          refusals.add(recovered.error.message.replaceAll(folder, ''));
        }
        await check(storage, `recovered from ${flushed.error.message}`);
      }
      if (i % 20 === 0) await check(storage, `after ${i} writes`);
    }
    await check(storage, 'before closing');
    await answered((done) => storage.close(done));
  }
  const calls = state();
  arm(0, 0, 0);
  const data = DataDirectory.open(path, IDENTITY, 7, kvOperationCodec);
  await check(data.storage, 'at the end');
  await answered((done) => data.close(done));
  return calls;
}

let call = 0;
const say = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
for (const signal of ['unhandledRejection', 'uncaughtException']) {
  process.on(signal, (thrown) => say({ call, wrong: `${signal}: ${thrown?.stack ?? thrown}` }));
}
let played = 0;
let counted = 0;
for (const error of errors.split(',').map(Number)) {
  for (call = Number(only ?? 1); ; call += Number(step)) {
    const path = join(folder, `data-${error}-${call}`);
    // Every other time the next calls fail, too, as on a disk that stays full for a while.
    if (process.env.FAULTY_TRACE !== undefined) process.stderr.write(`error ${error}, call ${call}\n`);
    arm(call, error, call % 2 === 0 ? 0 : 6);
    let calls;
    try {
      calls = await play(path);
    } catch (thrown) {
      say({ error, call, wrong: thrown?.stack ?? `${thrown}` });
      calls = state();
    }
    arm(0, 0, 0);
    if (existsSync(path)) rmSync(path, { recursive: true });
    played += 1;
    counted = Math.max(counted, calls.counted);
    if (calls.failed === 0 || call + Number(step) > counted || only !== undefined) break;
  }
}
closeSync(control);
say({ played, calls: counted, refusals: [...refusals] });
process.exit(0);
