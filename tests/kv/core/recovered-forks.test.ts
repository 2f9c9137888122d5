import { expect, test } from 'vitest';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { increment, put, Sites } from './sites.js';

/* Writes that were recovered from a hub are in no vector. A replica on the other branch must still find the fork. */

const KEYS = ['sold', 'order/1', 'order/2'];

/** Gives a replica the states of another's keys, as a hub does. */
function recover(to, from) {
  const [{ exchange, origin }, own] = [from.replica, to.replica.exchange];
  const states = KEYS.flatMap((key) => exchange.fold(key, exchange.claimedOn(key), 1_000) ?? []);
  const timelines = new Map([[origin, exchange.timelines.timelineOf(origin)]]);
  own.expect(timelines);
  own.merge(states, from.replica.seen());
  own.publish(timelines, to.now);
}

test.each([
  ['before', 'directly'],
  ['before', 'through a peer'],
  ['after', 'directly'],
  ['after', 'through a peer'],
])('a copy receives recovered writes from %s its own, %s', (when, how) => {
  const sites = new Sites();
  const [office, a, b] = sites.cluster('office', 'a', 'b');
  office.write('sold', increment(10));
  sites.run([office, a, b]);
  const copy = office.clone();
  const sell = (site, key, count) => [site.write('sold', increment(count)), site.write(key, put('tea'))][1];
  if (when === 'after') sell(copy, 'order/2', 1);
  const lost = sell(office, 'order/1', 5);
  if (when === 'before') sell(copy, 'order/2', 1);
  recover(a, office);
  b.pull(a);

  copy.pull(how === 'directly' ? a : b);
  expect(copy.replica.status.forks).toHaveLength(1);
  sites.run([copy, a, b]);
  for (const site of [copy, a, b]) {
    expect(KEYS.map((key) => site.get(key))).toEqual(['16', 'tea', 'tea']);
    const needs = new VersionVector([[lost.origin, lost.acceptTime]]);
    expect(site.replica.read({ key: 'order/1', needs }, site.now)).toMatchObject({ kind: 'found', stamp: lost });
  }
});

test('a reverted replica that has not written yet takes a new incarnation', () => {
  const sites = new Sites();
  const [office, a] = sites.cluster('office', 'a');
  office.write('sold', increment(10));
  sites.run([office, a]);
  const snapshot = office.snapshot();
  office.write('sold', increment(5));
  recover(a, office);
  office.revert(snapshot);
  office.pull(a);
  expect(office.replica.origin).toBe('office#2');
  office.write('sold', increment(1));
  sites.run([office, a]);
  expect([office.get('sold'), a.get('sold')]).toEqual(['16', '16']);
});
