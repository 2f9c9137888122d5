import { expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { DiskFiles } from '../../../src/server/attachments/files.js';
import { run } from '../../cli/running.js';
import { at, folder, noise, photos, replica, sharedLink, until } from './support.js';

const NAT = { advertise: '127.0.0.1:1' };
const unsentAt = async (it) => (await it.status()).unsent ?? 0;
const hasDiskNotice = async (it) => (await it.status()).noticeCodes?.includes('disk') ?? false;

/** The disks of replicas with a data directory have no room for content until the result is called. */
function fillDisks() {
  const spy = vi.spyOn(DiskFiles.prototype, 'checkRoom').mockRejectedValue(new BaristaError('ERR_NO_ROOM', 'full'));
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

test.each([
  ['behind NAT', NAT],
  ['that can be reached', {}],
])('the photo of a van %s is unsent until the office has it, and costs little meanwhile', async (_, options) => {
  const office = await replica('office', { dataDir: folder() });
  const link = await sharedLink(() => office);
  const van = await replica('van', { ...options, peers: [at(link)], antiEntropyMs: 1_000 });
  const free = fillDisks();
  await photos(van).put('1', noise(300_000));
  await until(async () => (await office.status()).awaitsContentOf?.includes('van') && (await unsentAt(van)) === 1);

  expect(await run(['retire', 'van', '--at', at(office)])).toMatchObject({
    status: 1,
    error: expect.stringContaining('ERR_UNSENT'),
  });
  const trafficOf = async () => (await van.status()).links[0].traffic.sentBytes;
  expect(await trafficOf()).toBeLessThan(100_000);

  free();
  await until(async () => (await unsentAt(van)) === 0);
  expect((await (await photos(office).get('1')).bytes({ timeoutMs: 1_000 })).length).toBe(300_000);
  await van.close();
  expect(await run(['retire', 'van', '--at', at(office)])).toMatchObject({ status: 0 });
});

test.each([
  ['behind NAT', NAT],
  ['that can be reached', {}],
])('an office has a notice while its disk has no room for the photo of a van %s', async (_, options) => {
  const office = await replica('office', { dataDir: folder() });
  const van = await replica('van', { ...options, peers: [at(office)] });
  const free = fillDisks();
  expect(await hasDiskNotice(office)).toBe(false);
  await photos(van).put('1', noise(1_000));
  await until(() => hasDiskNotice(office));
  expect((await office.status()).notices).toContainEqual(expect.stringMatching(/no room for .* 1 attachment\b/));
  expect(await hasDiskNotice(van)).toBe(false);

  free();
  await until(async () => (await unsentAt(van)) === 0);
  expect(await hasDiskNotice(office)).toBe(false);
});

test('an unsent photo outlasts a restart', async () => {
  const office = await replica('office');
  const dataDir = folder();
  const van = await replica('van', { dataDir, peers: [at(office)] });
  await van.session().put('opened', 'yes');
  await until(async () => (await office.session().get('opened')).kind === 'found' && (await unsentAt(van)) === 0);
  await office.close();
  for (const name of ['1', '2']) await photos(van).put(name, noise(1_000, Number(name)));
  // Two references and two contents.
  expect(await unsentAt(van)).toBe(4);
  await van.close();
  const again = await replica('van', { dataDir });
  expect(await unsentAt(again)).toBe(4);
});

test('the photo of an office stops being unsent once a van behind NAT has fetched it', async () => {
  const office = await replica('office');
  const van = await replica('van', { ...NAT, peers: [at(office)] });
  await until(async () => (await office.status()).links.length === 1);
  await photos(office).put('1', noise(100_000));
  await until(async () => (await unsentAt(office)) === 0);
  expect((await (await photos(van).get('1')).bytes({ timeoutMs: 1_000 })).length).toBe(100_000);
});
