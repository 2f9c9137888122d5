import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { PROTOCOL_VERSION } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DataDirectory } from '../../../src/kv/storage/node/data-directory.js';
import { restoreData } from '../../../src/server/backup/restore.js';
import { sourceOf } from '../../client/bundle/bare-replica.js';
import { made } from '../../client/bundle/memory.js';
import { skip } from '../core/earlier-repairs.js';
import { EAGER } from '../core/replicas.js';
import { DAY, HOUR, increment, lasting, MINUTE, put, Site, Sites, setAdd, setRemove, YEAR } from '../core/sites.js';

/* What a replica knows of reverted disks, late writes, interrupted syncs and wrong clocks outlasts its process. */

const IDENTITY = { cluster: 'test', tieBreak: 'higher', clock: 'hybrid', retryWindowMs: 1_000 } as const;

let folder: string;
let sites: Sites;
/** The directory of the one site that is on disk. */
let data: DataDirectory<unknown>;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-state-'));
  sites = new Sites(EAGER, { protocol: PROTOCOL_VERSION });
  // A restore reads the system clock.
  sites.now = Date.now();
});
afterEach(async () => {
  await close();
  rmSync(folder, { recursive: true, force: true });
});

function open(name, id, isCopy = false) {
  data = DataDirectory.open(join(folder, name), { ...IDENTITY, id }, 1, kvOperationCodec, undefined, isCopy);
  return data.storage;
}

const close = () => promised((done) => data.close(done));
const onDisk = (id, skewMs = 0) => new Site(sites, id, open('data', id), skewMs);
const needsOf = ({ origin, acceptTime }) => new VersionVector([[origin, acceptTime]]);

/** Starts replicas that know each other. The first is on disk. */
function cluster(first, ...others) {
  const all = [onDisk(first), ...others.map((id) => new Site(sites, id))];
  for (const site of all) site.replica.setHorizon(MINUTE, 2);
  sites.run(all);
  return all;
}

async function shutDown(site) {
  await close();
  site.storage = open('data', site.replica.id);
  site.restart();
}

/** Continues from the files as they are after a flush, without the checkpoint of a shutdown. */
async function crash(site) {
  await promised((done) => data.storage.flush(done));
  cpSync(join(folder, 'data'), join(folder, 'crashed'), { recursive: true });
  await close();
  site.storage = open('crashed', site.replica.id, true);
  site.restart();
}

async function restore(site) {
  const path = join(folder, 'backup');
  const source = sourceOf(
    () => site.replica,
    () => site.now,
  );
  writeFileSync(path, made(source).bytes);
  await close();
  const ignore = () => undefined;
  await restoreData({
    path,
    dataDir: join(folder, 'restored'),
    id: null,
    reading: {},
    isStoreOnly: true,
    log: { info: ignore, warn: ignore },
    onBegin: ignore,
    onProgress: ignore,
  });
  site.revert({ storage: open('restored', site.replica.id), incarnation: data.incarnation });
}

describe.each([
  ['a shutdown', shutDown],
  ['a crash', crash],
  ['a restore', restore],
])('after %s', (_, reopen) => {
  /** The office sells 5 that reach only A, goes back, and sells 3 that reach B and C. */
  function reverted() {
    const [b, a, c, office] = cluster('b', 'a', 'c', 'office');
    office.write('sold', increment(10));
    sites.exchange(office, a, b, c);
    const snapshot = office.snapshot();
    const lost = office.write('sold', increment(5));
    a.pull(office);
    office.revert(snapshot);
    const later = office.write('sold', increment(3));
    for (const site of [b, c]) site.pull(office);
    return { a, b, c, lost, later };
  }

  test('the starts still reveal a disk that went back', async () => {
    const { a, b, lost } = reverted();
    await reopen(b);
    expect(b.replica.read({ key: 'sold', needs: needsOf(lost) }, b.now).kind).toBe('missing');
    sites.exchange(a, b);
    expect([a.get('sold'), b.get('sold')]).toEqual(['18', '18']);
  });

  test('a fork is still known', async () => {
    const { a, b, c, later } = reverted();
    sites.exchange(a, b);
    await reopen(b);
    expect(b.replica.read({ key: 'sold', needs: needsOf(later) }, b.now).kind).toBe('found');
    c.pull(b);
    expect([b.get('sold'), c.get('sold')]).toEqual(['18', '18']);
  });

  test('a gap still hides no write from a session', async () => {
    const [office, till] = cluster('office', 'till');
    office.write('basket', put('old'));
    const write = (clientTime, key, text) =>
      till.replica.accept({ client: 'app', clientTime, key, operation: put(text), after: 0, needs: null }, ++sites.now);
    sites.exchange(office, till);
    const needs = needsOf(write(1, 'basket', 'tea').stamp);
    write(2, 'note', 'kept');
    write(3, 'basket', 'tea,soup');
    office.pullSome(till, 1);
    office.retire(till);
    sites.run([office]);
    await reopen(office);
    expect([office.get('note'), office.replica.read({ key: 'basket', needs }, office.now).kind]).toEqual([
      'kept',
      'missing',
    ]);
  });

  test('a batch in an interrupted snapshot is shown whole or not at all', async () => {
    const [office] = sites.cluster('office');
    office.batch({ cellar: put('70'), shelf: put('130') });
    sites.run([office]);
    const [other] = sites.cluster('other');
    const fresh = onDisk('fresh');
    fresh.pullSome(office, 1);
    // A replica serves a backup only once it has completed a sync.
    if (reopen === restore) fresh.pull(other);
    await reopen(fresh);
    expect([fresh.get('cellar'), fresh.get('shelf')]).not.toContain('70');
    fresh.pull(office);
    expect([fresh.get('cellar'), fresh.get('shelf')]).toEqual(['70', '130']);
  });

  test('the trails still place late writes', async () => {
    const [office, ship] = cluster('office', 'ship');
    office.write('stock', put('100'));
    office.write('blocked', setAdd('card'));
    sites.run([office, ship]);
    office.write('stock', increment(-2));
    ship.write('stock', put('50'));
    ship.write('blocked', setRemove('card'));
    office.write('stock', increment(-3));
    office.write('blocked', setAdd('card'));
    sites.run([office], 5 * MINUTE);
    expect(office.replica.status.logSize).toBe(0);
    await reopen(office);
    office.pull(ship);
    expect([office.get('stock'), office.get('blocked')]).toEqual(['47', '["card"]']);
    for (let round = 0; round < 3; round++) sites.run([office, ship]);
    expect([office.get('stock'), office.storage.base('stock').summary.trail]).toEqual(['47', undefined]);
  });

  test('the time of the cluster stays skipped', async () => {
    const till = onDisk('till', YEAR);
    till.write('voucher', lasting('20.00', 30 * DAY));
    sites.run([till]);
    skip(till);
    await reopen(till);
    expect(Math.round(till.minutesLeft('voucher') / 60 / 24)).toBe(30);
  });

  test('writes keep their dates, in the log and in a trail', async () => {
    const [office, ship] = cluster('office', 'ship');
    office.skewMs = 30 * DAY;
    office.write('ahead', put('v'));
    office.skewMs = 0;
    office.write('compacted', lasting('1', HOUR));
    ship.pull(office);
    ship.write('compacted', increment(10));
    office.write('compacted', increment(1));
    sites.run([office], 5 * MINUTE);
    office.write('logged', lasting('1', HOUR));
    office.write('logged', increment(1));
    expect([office.replica.status.logSize, office.leadHours]).toEqual([2, 720]);
    await reopen(office);
    // A replay of the trail judges each operation by its date again.
    office.pull(ship);
    expect([office.get('logged'), office.get('compacted')]).toEqual(['2', '12']);
  });
});

test.each([
  ['a shutdown', shutDown],
  ['a crash', crash],
])('a jump of the clock still drops no value after %s', async (_, reopen) => {
  const [till] = cluster('till');
  till.write('voucher', lasting('20.00', 30 * DAY));
  till.skewMs = YEAR;
  sites.run([till]);
  await reopen(till);
  sites.run([till]);
  till.skewMs = 0;
  for (let round = 0; round < 2; round++) sites.run([till]);
  expect(till.get('voucher')).toBe('20.00');
});
