import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { runHere } from '../../cli/here.js';
import { Daemon } from '../../hub/processes.js';
import { CLI } from '../../support/barista.js';
import { releaseWithFormat5 } from './released.js';

/* Release 0.4.0 stores the history of a key in one record. This version cuts a long one into pages. */

const ROUNDS = 150;

async function stop({ child }) {
  child.kill('SIGTERM');
  expect((await child).exitCode).toBe(0);
}

async function barista({ at }, ...words) {
  const { status, out, error } = await runHere([...words, '--timeout', '1m', '--at', at]);
  expect(status, error).toBe(0);
  return out;
}

/** Each write has its own session, so that all stay in the histories. */
async function write({ at }, from) {
  await using client = await connect({ endpoints: [at], timeoutMs: 60_000 });
  const round = (i) => [
    client.session().increment('sold', 1),
    client.session().sets('').addToSet('guests', `${i}`),
    client.session().merge('form', `{"${i}":1}`, 'json-merge-patch@1'),
    client.session().put('note', `${i}`.padEnd(300, '.')),
  ];
  for (let i = from; i < from + ROUNDS; i++) await Promise.all(round(i));
}

async function expectRounds(server, count) {
  const numbers = Array.from({ length: count }, (_, i) => `${i}`);
  const get = async (key) => (await barista(server, 'get', key)).trim();
  expect(await get('sold')).toBe(`${count}`);
  expect(JSON.parse(await get('guests'))).toEqual(numbers.toSorted());
  expect(Object.keys(JSON.parse(await get('form')))).toEqual(numbers);
  expect(await get('note')).toBe(`${count - 1}`.padEnd(300, '.'));
}

test('a directory and a backup of 0.4.0 open whole, and its replicas sync with upgraded ones', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-histories-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const released = releaseWithFormat5();
  const start = (id, program, dataDir = join(folder, id)) =>
    new Daemon(['server', '--id', id, '--port', '0', '--data-dir', dataDir], program).start();
  const formatOf = (id) => JSON.parse(readFileSync(join(folder, id, 'replica.json'), 'utf8')).format;
  // The value of an overwritten put may be dropped at any time.
  const shown = async (server) => [
    (await barista(server, 'log')).replaceAll(/ put note.*/g, ''),
    await barista(server, 'conflicts', '--count'),
  ];

  // A stop leaves the writes in the table, and a kill in the write-ahead log.
  let office = await start('office', released);
  await write(office, 0);
  await stop(office);
  office = await start('office', released);
  await write(office, ROUNDS);
  await barista(office, 'put-if-absent', 'note', 'too late');
  await barista(office, 'backup', join(folder, 'backup'));
  const before = await shown(office);
  expect([before[0].trim().split('\n').length, before[1]]).toEqual([8 * ROUNDS + 1, '1\n']);
  await office.kill();
  expect(formatOf('office')).toBe(5);

  office = await start('office', CLI);
  expect(await shown(office)).toEqual(before);
  await expectRounds(office, 2 * ROUNDS);
  await write(office, 2 * ROUNDS);
  await stop(office);
  expect(formatOf('office')).toBe(7);
  await expect(start('office', released)).rejects.toThrow('format 7');

  office = await start('office', CLI);
  const till = await start('till', released);
  await barista(office, 'link', `till=${till.at}`);
  await barista(office, 'put', 'linked', 'yes', '--stable');
  await expectRounds(till, 3 * ROUNDS);
  await write(till, 3 * ROUNDS);
  await barista(till, 'put', 'written', 'yes', '--stable');
  await expectRounds(office, 4 * ROUNDS);
  for (const server of [office, till]) await server.kill();

  const restored = await runHere(['restore', join(folder, 'backup'), '--data-dir', join(folder, 'restored')]);
  expect(restored.status, restored.error).toBe(0);
  office = await start('office', CLI, join(folder, 'restored'));
  await expectRounds(office, 2 * ROUNDS);
  expect(await barista(office, 'conflicts', '--count')).toBe('1\n');
});
