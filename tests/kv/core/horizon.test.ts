import { expect, test } from 'vitest';
import { bytesOf } from '../../../src/base/byte-codec.js';
import { PATCH_EXISTING } from '../../../src/kv/machine/kv-conflicts.js';
import { openOver } from './replicas.js';
import { append, DAY, increment, MINUTE, put, Site, Sites } from './sites.js';

test('an absent member delays compaction for 30 days, and returns under its incarnation', () => {
  const sites = new Sites();
  const [a, b, away] = sites.cluster('a', 'b', 'away');
  away.write('n', increment(1));
  a.write('n', increment(20));
  sites.run([a, b], 29 * DAY);
  expect([a.replica.status.logSize, b.replica.status.logSize]).toEqual([1, 1]);
  sites.run([a, b], 3 * DAY);
  expect([a.replica.status.logSize, b.replica.status.logSize]).toEqual([0, 0]);
  sites.run([a, b, away]);
  expect([a.get('n'), b.get('n'), away.get('n'), away.replica.origin]).toEqual(['21', '21', '21', 'away#1']);
});

test("a returning member's put of a record that was replaced does not hinder a save of the new one", () => {
  const sites = new Sites();
  const [a, away] = sites.cluster('a', 'away');
  away.write('room', put('{"guest":"Kim"}'));
  sites.run([a], MINUTE);
  a.write('room', { kind: 'delete' });
  a.write('room', put('{"guest":"Lou"}'));
  sites.run([a], 40 * DAY);
  sites.exchange(a, away);
  a.write('room', { kind: 'merge', procedure: PATCH_EXISTING, value: bytesOf('{"paid":true}'), expects: null });
  sites.run([a, away]);
  for (const site of [a, away]) expect(site.get('room')).toBe('{"guest":"Lou","paid":true}');
});

test('with the horizon "never" an append is applied at its place after years', () => {
  const sites = new Sites();
  const [a, b, away] = sites.cluster('a', 'b', 'away');
  a.replica.setHorizon(null, a.now);
  away.write('k', append('1'));
  a.write('k', append('2'));
  sites.run([a, b], 1_000 * DAY);
  expect([a.replica.status.logSize, b.replica.status.logSize]).toEqual([1, 1]);
  sites.run([a, b, away]);
  for (const site of [a, b, away]) expect([site.get('k'), site.conflicts]).toEqual(['12', []]);
});

test('the horizon that was set last reaches every member, and survives a restart', () => {
  const sites = new Sites();
  const [a, b] = sites.cluster('a', 'b');
  a.replica.setHorizon(null, a.now);
  b.replica.setHorizon(DAY, b.now + 1);
  sites.exchange(a, b);
  a.restart();
  expect([a.replica.status.horizon.ms, b.replica.status.horizon.ms]).toEqual([DAY, DAY]);
});

test('data of an earlier edition has no horizon, and a new member inherits that', () => {
  const sites = new Sites();
  const [old] = sites.cluster('old');
  old.write('k', put('v'));
  const { compaction: _, ...earlier } = old.storage.loadState() ?? expect.fail('no state');
  old.storage.saveState(earlier);
  old.restart();
  const added = new Site(sites, 'added');
  expect(added.replica.status.horizon.ms).toBe(30 * DAY);
  sites.exchange(old, added);
  expect([old.replica.status.horizon.ms, added.replica.status.horizon.ms]).toEqual([null, null]);
  expect(openOver(added.storage, 'added').status.horizon.ms).toBeNull();
});

test('the horizon counts uptime, over restarts, and not the time for which a replica was off', () => {
  const sites = new Sites();
  const [a] = sites.cluster('a', 'away');
  a.write('k', put('v'));
  sites.run([a], 20 * DAY);
  a.restart(100 * DAY);
  sites.run([a]);
  expect(a.replica.status.logSize).toBe(1);
  sites.run([a], 12 * DAY);
  expect(a.replica.status.logSize).toBe(0);
});

test('a minority compacts increments and appends after the horizon, and they still merge exactly', () => {
  const sites = new Sites({ aloneWritesMax: 100 });
  const [a, b, away] = sites.cluster('a', 'b', 'away');
  for (const site of [a, away]) site.write('n', increment(1));
  for (const [site, text] of [
    [a, 'x'],
    [away, 'y'],
    [a, 'z'],
  ])
    site.write('k', append(text));
  sites.run([away], 32 * DAY);
  sites.run([a, b], 32 * DAY);
  expect([a.replica.status.logSize, away.replica.status.logSize]).toEqual([0, 0]);
  sites.run([a, b, away]);
  expect([away.get('n'), away.get('k'), a.get('k')]).toEqual(['2', 'xyz', 'xyz']);
});

test('a write stays in the log for two retry windows after it arrived, however old its stamp is', () => {
  const sites = new Sites();
  const [a, b] = sites.cluster('a', 'b');
  b.write('k', put('v'));
  sites.now += 60 * MINUTE;
  sites.exchange(a, b);
  sites.now += 1_900;
  a.compact();
  expect(a.replica.status.logSize).toBe(1);
  sites.now += 300;
  a.compact();
  expect(a.replica.status.logSize).toBe(0);
});
