import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { type EmbeddedReplica, openReplica } from '../../src/server/library.js';
import { addressOf } from '../server/access/shop.js';
import { CLI } from '../support/barista.js';

/* A command that reports a file as written has flushed it, and then its directory. */

/** Lists each flush in the file TRACE: `file`, or the names in the directory. A directory fails with the code FAULT. */
const TRACER = `
  const fs = require('node:fs');
  const { fsync, fsyncSync } = fs;
  const note = (descriptor) => {
    const { ino } = fs.statSync(process.env.STICK);
    const found = fs.fstatSync(descriptor);
    if (found.isFile()) fs.appendFileSync(process.env.TRACE, 'file\\n');
    if (found.ino !== ino) return;
    if (process.env.FAULT) throw Object.assign(new Error(process.env.FAULT), { code: process.env.FAULT });
    fs.appendFileSync(process.env.TRACE, fs.readdirSync(process.env.STICK).join(' ') + '\\n');
  };
  fs.fsync = (descriptor, done) => (note(descriptor), fsync(descriptor, done));
  fs.fsyncSync = (descriptor) => (note(descriptor), fsyncSync(descriptor));
  require('node:module').syncBuiltinESMExports();`;

let top: string;
let replica: EmbeddedReplica;
beforeAll(async () => {
  top = realpathSync(mkdtempSync(join(tmpdir(), 'barista-')));
  writeFileSync(join(top, 'tracer.cjs'), TRACER);
  replica = await openReplica({ id: 'depot', listen: 0, dataDir: join(top, 'data'), group: 'shop', sql: true });
  await replica.session().attachments('').put('photo', Buffer.from('a receipt'));
  const client = await connect({ endpoints: [addressOf(replica)] });
  await client.initGroup();
  await client.close();
  await traced(['sql', 'shop', 'create table orders(what)']);
}, 120_000);
afterAll(async () => {
  await replica.close();
  rmSync(top, { recursive: true });
});

async function traced(words, FAULT = '') {
  const cwd = mkdtempSync(join(top, 'run-'));
  const env = { FAULT, STICK: join(cwd, 'stick'), TRACE: join(cwd, 'trace'), BARISTA_AT: addressOf(replica) };
  mkdirSync(env.STICK);
  writeFileSync(env.TRACE, '');
  const flags = ['--require', join(top, 'tracer.cjs')];
  const { exitCode, stderr } = await execa(process.execPath, [...flags, CLI, ...words], { cwd, env, reject: false });
  return { exitCode, stderr, flushes: readFileSync(env.TRACE, 'utf8').trim().split('\n') };
}

test.each([
  [['backup', 'stick/out'], 'out'],
  [['export', 'stick/out'], 'out'],
  [['dump', 'stick/out'], 'out'],
  [['sql', 'shop', '-c', '.backup stick/out'], 'out'],
  [['attachment', 'get', 'photo', 'stick/out'], 'out'],
  [['playground', '--out', 'stick/out'], 'out'],
  [['certs', 'init', 'stick', '--replicas', 'depot'], 'replica-depot.key'],
])('barista %j', { timeout: 60_000 }, async (words, name) => {
  const { exitCode, stderr, flushes } = await traced(words);
  expect(exitCode, stderr).toBe(0);
  const named = flushes.findIndex((line) => line.split(' ').includes(name));
  expect(named).toBeGreaterThan(0);
  expect(flushes.slice(0, named)).toContain('file');
});

test.each([
  ['EINVAL', 0],
  ['EIO', 1],
])(
  'if the flush of the directory fails with %s, an export exits with %i',
  { timeout: 60_000 },
  async (code, status) => {
    expect((await traced(['export', 'stick/out'], code)).exitCode).toBe(status);
  },
);
