import { describe, expect, test } from 'vitest';
import { Session } from '../../../src/kv/core/sessions/session.js';
import { DAY, DELETE, increment, MINUTE, put, Site, Sites } from './sites.js';

/* A sync that is interrupted for good leaves no claim to a missing write, and no half of a batch. */

describe('writes whose transfer was never completed', () => {
  /** A session reads `basket`, which is then pruned. The office receives only the write after it. */
  function interrupted() {
    const sites = new Sites();
    const [office, till, b] = sites.cluster('office', 'till', 'b');
    office.write('basket', put('old'));
    sites.exchange(office, till, b);
    const session = new Session('shopper');
    const write = (key, value) => {
      const reply = till.replica.accept(session.write(key, put(value)), ++sites.now);
      return reply.stamp;
    };
    const reader = new Session('reader');
    reader.recordRead('basket', write('basket', 'tea'));
    reader.recordRead('note', write('note', 'kept'));
    write('basket', 'tea,soup');
    office.pullSome(till, 1);
    office.retire(till);
    sites.run([office, b]);
    return { sites, office, till, b, reader };
  }

  test('replicate, but a session that saw a missing one gets no older value', () => {
    const { sites, office, b, reader } = interrupted();
    b.restart();
    sites.exchange(office, b);
    for (const { replica } of [office, b]) {
      expect(replica.read(reader.read('basket'), sites.now)).toMatchObject({ kind: 'missing', lost: true });
      expect(
        replica.reader.readMany({ keys: ['basket', 'note'], needs: reader.readMany(['basket', 'note']) }, sites.now)
          .kind,
      ).toBe('missing');
      expect(replica.read(reader.read('note'), sites.now).kind).toBe('found');
    }
  });

  test('do not hold up a session that reads them later', () => {
    const { sites, office, b } = interrupted();
    const later = new Session('later');
    const { stamp, basis } = office.replica.read(later.read('note'), sites.now);
    later.recordRead('note', stamp, undefined, basis);
    const keys = ['basket', 'note'];
    expect(b.replica.reader.readMany({ keys, needs: later.readMany(keys) }, sites.now).kind).toBe('values');
  });

  test('are complete again once their replica returns', () => {
    const { sites, office, till, b, reader } = interrupted();
    sites.run([office, till, b]);
    expect([office.replica.status.gaps, b.replica.status.gaps, b.get('basket')]).toEqual([[], [], 'tea,soup']);
    expect(b.replica.read(reader.read('basket'), sites.now).kind).toBe('found');
  });
});

test('two replicas whose syncs from each other were cut beyond the horizon serve their sessions once they meet', () => {
  const sites = Object.assign(new Sites(), { horizonMs: MINUTE });
  const [till, office] = sites.cluster('till', 'office');
  for (const site of [till, office]) site.write('open', put('yes'));
  sites.exchange(till, office);
  const reader = new Session('reader');
  for (const [name, site] of Object.entries({ till, office })) {
    const writer = new Session(name);
    const write = (key, text) => site.replica.accept(writer.write(`${name}/${key}`, put(text)), ++sites.now).stamp;
    reader.recordRead(`${name}/basket`, write('basket', 'tea'));
    write('note', 'kept');
    write('basket', 'tea,soup');
  }
  office.pullSome(till, 1);
  till.pullSome(office, 1);
  for (const site of [till, office]) sites.run([site]);
  expect([till, office].map((site) => site.replica.status.gaps.length)).toEqual([1, 1]);

  sites.run([till, office]);
  const keys = ['till/basket', 'office/basket'];
  for (const site of [till, office]) {
    expect(site.replica.reader.readMany({ keys, needs: reader.readMany(keys) }, sites.now).kind).toBe('values');
    expect(keys.map((key) => site.get(key))).toEqual(['tea,soup', 'tea,soup']);
  }
});

describe('a snapshot transfer that is interrupted', () => {
  function cut(parts) {
    const sites = new Sites();
    const [office, b] = sites.cluster('office', 'b');
    office.batch({ cellar: put('100'), shelf: put('100') });
    sites.run([office, b]);
    office.retire(b);
    office.batch(parts);
    sites.run([office]);
    const fresh = new Site(sites, 'fresh');
    fresh.pullSome(office, 1);
    return { sites, office, b, fresh };
  }
  const MOVE = { cellar: increment(-30), shelf: increment(30) };

  test('shows no half of a batch once its sender is lost, and lists the part that did arrive', () => {
    const { sites, office, b, fresh } = cut(MOVE);
    sites.exchange(b, fresh);
    b.retire(office);
    sites.run([b, fresh], DAY);
    for (const site of [b, fresh]) expect([site.get('cellar'), site.get('shelf')]).toEqual(['100', '100']);
    expect([fresh.conflicts, fresh.storage.loadState().compaction.snapshots]).toEqual([['cellar inapplicable 70'], []]);
  });

  test('shows no half of a batch that deletes', () => {
    const { sites, b, fresh } = cut({ cellar: DELETE, shelf: put('200') });
    sites.run([b, fresh]);
    expect([fresh.get('cellar'), fresh.get('shelf')]).toEqual(['100', '100']);
  });

  test('resumes after a restart, and then shows all of the batch', () => {
    const { office, fresh } = cut(MOVE);
    fresh.restart();
    fresh.pull(office);
    expect([fresh.get('cellar'), fresh.get('shelf'), fresh.replica.status.counts.keys]).toEqual(['70', '130', 2]);
  });
});

test('a put that its lost replica had pruned stays, although the snapshot has no base for it', () => {
  const sites = Object.assign(new Sites(), { horizonMs: MINUTE });
  const [till, office] = sites.cluster('till', 'office');
  const session = new Session('shopper');
  const write = (key, text) => till.replica.accept(session.write(key, put(text)), ++sites.now).stamp;
  office.write('basket', put('old'));
  sites.run([till, office]);
  write('basket', 'tea');
  office.pull(till);
  write('note', 'first');
  till.compact();
  sites.now += 10 * MINUTE;
  write('basket', 'tea,soup');
  till.compact();
  expect(till.replica.status.logSize).toBe(1);
  office.pullSome(till, 100);
  office.retire(till);
  for (let round = 0; round < 2; round++) sites.run([office]);
  expect([office.get('note'), office.get('basket')]).toEqual(['first', 'tea']);
});

test('no read shows half of a batch while a complete snapshot is installed in steps', () => {
  const sites = new Sites({ basePageEntriesMax: 1 });
  const [office, b] = sites.cluster('office', 'b');
  const keys = ['a', 'b', 'c', 'd'];
  const putAll = (text) => office.batch(Object.fromEntries(keys.map((key) => [key, put(text)])));
  putAll('old');
  sites.run([office, b]);
  office.retire(b);
  office.batch({ a: DELETE, b: put('new'), c: put('new'), d: DELETE });
  sites.run([office]);
  const fresh = new Site(sites, 'fresh');
  fresh.pull(b);
  const shown = new Set();
  for (let step = 0; step < 12; step++) {
    fresh.pullSome(office, 1);
    const reply = fresh.replica.reader.readMany({ keys: ['a', 'c'], needs: null }, sites.now);
    shown.add(reply.kind === 'values' ? `${fresh.get('a')} ${fresh.get('c')}` : reply.kind);
  }
  expect([...shown].filter((it) => it.includes(' '))).toEqual(['old old', 'absent new']);
});

test('a snapshot whose sender was lost before its log reaches other replicas', () => {
  const sites = Object.assign(new Sites(), { horizonMs: MINUTE });
  const [till, office] = sites.cluster('till', 'office');
  till.write('note', put('kept'));
  sites.run([till], 5 * MINUTE);
  office.pullSome(till, 100);
  office.retire(till);
  sites.run([office]);
  const fresh = new Site(sites, 'fresh');
  for (let step = 0; step < 3; step++) fresh.pullSome(office, 100);
  expect(fresh.get('note')).toBe('kept');
});

test('a put is no conflict if its replacement is unclaimed, and a salvaged write has overwritten that', () => {
  const sites = new Sites();
  const [office, till, van] = sites.cluster('office', 'till', 'van');
  const [ana, ben] = [new Session('ana'), new Session('ben')];
  const write = (site, session, key, text) => site.replica.accept(session.write(key, put(text)), ++sites.now);
  write(till, ana, 'k', 'first');
  sites.exchange(office, till, van);
  write(till, ana, 'k', 'second');
  van.pull(till);
  write(van, ben, 'k', 'third');
  for (const site of [till, van]) site.write('other', put('unsent'));
  office.pullSome(van, 2);
  office.pullSome(till, 1);
  office.retire(van);
  sites.run([office], MINUTE);
  expect(office.get('k')).toBe('third');

  write(office, ben, 'k', '4');
  office.write('k', increment(1));
  expect(office.conflicts).toEqual([]);
});
