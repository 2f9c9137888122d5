// Preloaded into a server, it stands for the machine: the test sends it a clock error, free space or a disk's latency.
const fs = require('node:fs');

const GIB = 2 ** 30;
// The free space of the real disk must not decide a test.
const machine = { clockErrorMs: 0, freeBytes: 50 * GIB, syncMs: 0 };

const { now } = Date;
Date.now = () => now() + machine.clockErrorMs;

const { statfs } = fs.promises;
fs.promises.statfs = async (path) => {
  const real = await statfs(path);
  return { ...real, blocks: (100 * GIB) / real.bsize, bavail: Math.floor(machine.freeBytes / real.bsize) };
};

const { fdatasync, fdatasyncSync } = fs;
fs.fdatasync = (file, done) =>
  machine.syncMs > 0 ? setTimeout(fdatasync, machine.syncMs, file, done) : fdatasync(file, done);
fs.fdatasyncSync = (file) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, machine.syncMs);
  fdatasyncSync(file);
};

process.on('message', (changes) => process.send(Object.assign(machine, changes)));
process.channel?.unref();
