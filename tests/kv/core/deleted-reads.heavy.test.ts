import { describe, expect, test } from 'vitest';
import { bytesOf, textOf } from '../../../src/base/byte-codec.js';
import type { ClientId } from '../../../src/base/ids.js';
import { decodeToken, encodeToken } from '../../../src/client/session/token.js';
import type { KeyRange } from '../../../src/kv/core/messages/read.js';
import { START } from '../../../src/kv/core/messages/watch.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { GUARANTEES, type Guarantee, Session } from '../../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { searchLength } from '../../support/length.js';
import { NOTHING_HEARD } from './replicas.js';
import { DAY, DELETE, increment, lasting, put, type Site, Sites, setRemove } from './sites.js';

/* A session that has found a key deleted depends on that delete. */

type Reader = Session<KvOperation>;

const sessionOf = (guarantees?: readonly Guarantee[]): Reader => new Session('reader' as ClientId, guarantees);
const ALL = { from: null, before: null };

function get(session: Reader, site: Site, key = 'k'): string | null {
  const reply = site.replica.read(session.read(key), site.now);
  if (reply.kind === 'absent') session.recordAbsence(key, reply);
  if (reply.kind !== 'found') return reply.kind;
  session.recordRead(key, reply.stamp, undefined, reply.basis);
  return textOf(reply.value);
}

function page(session: Reader, site: Site, range: KeyRange = ALL, more = {}) {
  const isIn = (key: string): boolean => key >= (range.from ?? '') && key < (range.before ?? '~');
  const position = { range, reverse: false, after: null, entriesMax: 100, hold: false, snapshot: null, ...more };
  const reply = site.replica.reader.scan({ ...position, needs: session.readRange(isIn) }, site.now);
  if (reply.kind !== 'page') return expect.fail(reply.kind);
  session.recordOmissions(reply, isIn);
  return reply;
}

const READS: Record<string, (session: Reader, site: Site) => void> = {
  get: (session, site) => expect(get(session, site)).toBe('absent'),
  'several keys': (session, { replica, now }) => {
    const reply = replica.reader.readMany({ keys: ['j', 'k'], needs: null }, now);
    expect(reply).toMatchObject({ values: [null, null] });
    session.recordOmissions(reply, (key) => key === 'j' || key === 'k');
  },
  'a scan': (session, site) => page(session, site),
  'a scan from that key': (session, site) => page(session, site, { from: 'k', before: 'l' }),
  'a reverse scan': (session, site) => page(session, site, ALL, { reverse: true }),
  'a watch from the start': (session, { replica, now }) => {
    for (let [cursor, more] = [START, true]; more;) {
      const request = { prefix: '', needs: null, changesMax: 10, budgetMs: 0, name: null };
      const reply = replica.reader.watch({ ...request, from: { kind: 'cursor', cursor } }, now);
      session.recordOmissions(reply, () => true);
      for (const { key, standing, basis } of reply.changes)
        session.recordRead(key, standing, new VersionVector(), basis);
      ({ cursor, more } = reply);
    }
  },
  'its history': (session, { replica, now }) => {
    const request = { key: 'k', after: null, only: null, writesMax: 1, needs: null };
    session.recordAbsence('k', replica.reader.history(request, NOTHING_HEARD, now));
  },
};

/** Three replicas that have `k`. The last will miss its removal. */
function shop(limits = {}, terms = {}) {
  const sites = new Sites(limits, terms);
  const [a, b, away] = sites.cluster('a', 'b', 'away');
  b.write('k', put('7'));
  sites.exchange(a, b, away);
  return { sites, a, b, away, compact: () => sites.run([a, b], 40 * DAY) };
}

type Shop = ReturnType<typeof shop>;

const REMOVALS: Record<string, [remove: (shop: Shop) => void, limits?: object]> = {
  'a delete in the log': [({ a }) => a.write('k', DELETE)],
  'a delete in a batch': [({ a }) => a.batch({ k: DELETE, other: put('x') })],
  'a delete before an operation without effect': [
    ({ a, b }) => {
      a.write('k', DELETE);
      b.write('k', setRemove('x'));
      a.pull(b);
    },
  ],
  'a compacted delete, after a restart': [
    ({ a, compact }) => {
      a.write('k', DELETE);
      compact();
      a.restart();
      expect([a.replica.status.logSize, a.storage.base('k')]).toEqual([0, null]);
    },
  ],
  'a delete among more than a reply names': [
    ({ a, compact }) => {
      for (const key of ['j', 'k', 'l']) a.write(key, DELETE);
      compact();
    },
    { absentKeysMax: 0 },
  ],
  'a delete whose tombstone was dropped': [
    ({ a, compact }) => {
      const stamp = a.write('k', DELETE);
      compact();
      expect(a.replica.reader.claimed.forgotten.includes(stamp)).toBe(true);
    },
    { tombstonesMax: 0 },
  ],
  'a put that has expired and was dropped': [
    ({ a, compact }) => {
      a.write('k', lasting('brief', 10));
      compact();
    },
  ],
};

describe.each(Object.entries(REMOVALS))('after %s', (_, [remove, limits]) => {
  test.each(Object.entries(READS))('a session that read %s does not get the value again', (_, read) => {
    const all = shop(limits);
    const { sites, a, b, away } = all;
    remove(all);
    const session = sessionOf();
    read(session, a);
    const resumed = Session.resume<KvOperation>('next' as ClientId, decodeToken(encodeToken(session.state, ''), ''));
    expect([away.get('k'), get(session, away), get(resumed, away)]).toEqual(['7', 'missing', 'missing']);
    expect(get(session, a)).toBe('absent');
    sites.exchange(a, b, away);
    expect([get(session, away), get(resumed, away)]).toEqual(['absent', 'absent']);
  });
});

test('a key that was never written adds no dependency, and a delete adds none to other keys', () => {
  const { a, away, compact } = shop();
  a.write('z', DELETE);
  a.write('q', put('x'));
  a.write('set', setRemove('x'));
  const session = sessionOf(GUARANTEES);
  expect([get(session, a, 'never'), get(session, a, 'set')]).toEqual(['absent', 'absent']);
  compact();
  page(session, a, { from: 'l', before: 'p' });
  page(session, a, { from: null, before: 'z' }, { entriesMax: 1 });
  expect(session.state).toEqual(sessionOf(GUARANTEES).state);
  const other = sessionOf();
  page(other, a);
  expect([get(other, away, 'z'), get(other, away), get(other, away, 'never')]).toEqual(['missing', '7', 'absent']);
});

test('a later page depends on the deletes of its snapshot, although the key was put since', () => {
  const { a, b, away } = shop();
  b.write('j', put('first'));
  a.pull(b);
  a.write('k', DELETE);
  const session = sessionOf();
  const { upTo: after, snapshot } = page(session, a, ALL, { entriesMax: 1, hold: true });
  expect(get(session, away, 'other')).toBe('absent');
  a.write('k', put('again'));
  expect(page(session, a, ALL, { after, snapshot, hold: true }).entries).toEqual([]);
  expect(get(session, away)).toBe('missing');
});

test('a delete of an unfinished transfer counts for reads once it is claimed', () => {
  const { sites, a, b, away } = shop();
  b.batch({ k: DELETE, l: DELETE });
  b.write('m', put('x'));
  a.pullSome(b, 1);
  const [single, together] = [sessionOf(), sessionOf()];
  expect([get(single, a), get(single, away)]).toEqual(['7', '7']);
  expect(page(together, a).entries.map(({ key }) => key)).toEqual(['k']);
  expect(together.state.highest).toBe(0);
  sites.exchange(a, b);
  expect([get(single, a), get(single, away)]).toEqual(['absent', 'missing']);
});

test('a replica that has lost a received delete in a crash does not show the value to a session that read it', () => {
  const { a, b } = shop();
  const durable = b.snapshot();
  a.write('k', DELETE);
  b.pull(a);
  const session = sessionOf();
  expect(get(session, b)).toBe('absent');
  b.revert(durable);
  expect([b.get('k'), get(session, b)]).toEqual(['7', 'missing']);
  b.pull(a);
  expect(get(session, b)).toBe('absent');
});

test('a delete that a restricted replica accepted is awaited from that replica', () => {
  const sites = new Sites();
  sites.restricted.add('till');
  const [a, b, till] = sites.cluster('a', 'b', 'till');
  a.write('k', put('7'));
  sites.exchange(a, b, till);
  till.write('k', DELETE);
  const session = sessionOf();
  expect([get(session, till), get(session, b)]).toEqual(['absent', 'missing']);
  a.pull(till);
  b.pull(a);
  expect(get(session, b)).toBe('absent');
});

test('a recreated counter does not include its deleted value again', () => {
  const { a, away, compact } = shop();
  a.write('k', DELETE);
  compact();
  away.write('k', increment(1));
  a.pull(away);
  const session = sessionOf();
  expect([get(session, a), away.get('k'), get(session, away)]).toEqual(['1', '8', 'missing']);
});

test.each([
  ['if-there@1', 'absent', 'booked'],
  ['unless-there@1', 'booked', 'absent'],
])('the result of %s depends on the delete of the key that it read', (procedure, after, before) => {
  const { a, b, away } = shop({}, { history: 'whole' });
  a.write('k', DELETE);
  b.write('seat', { kind: 'merge', procedure, value: bytesOf('booked'), expects: null, reads: ['k'] });
  for (const site of [a, away]) site.pull(b);
  const session = sessionOf();
  expect([get(session, a, 'seat'), away.get('seat'), get(session, away, 'seat')]).toEqual([after, before, 'missing']);
});

test('a write follows the delete that its session read, and with writes-follow-reads depends on it', () => {
  const { a, away } = shop();
  a.skewMs = 5_000;
  const deleted = a.write('k', DELETE);
  const [plain, following] = [sessionOf([]), sessionOf(['writes-follow-reads'])];
  for (const session of [plain, following]) get(session, a);
  expect(away.replica.accept(following.write('log', put('k is gone')), away.now).kind).toBe('missing');
  expect([get(plain, away), get(following, away)]).toEqual(['7', '7']);
  expect(away.replica.accept(plain.write('k', put('8')), away.now).stamp.acceptTime).toBeGreaterThan(
    deleted.acceptTime,
  );
});

test('a token stays short however many deleted keys its session reads, and depends on the first', () => {
  const count = searchLength('BARISTA_DELETED_KEYS', 10_000, 1_000_000);
  const session = sessionOf();
  const [first, later] = [new VersionVector([['a#1', 5]]), new VersionVector([['b#1', 1]])];
  session.recordAbsence('first', { basis: first });
  for (let i = 1; i <= count; i++) {
    later.raise('b#1', i);
    session.recordAbsence(`order/${i}`, { basis: later });
  }
  const token = encodeToken(session.state, '');
  expect([session.state.keyNeeds.length <= 1_024, token.length < 1_500]).toEqual([true, true]);
  const resumed = Session.resume('next' as ClientId, decodeToken(token, ''));
  expect([resumed.needsOf('first')?.dominates(first), resumed.needsOf(`order/${count}`)?.get('b#1')]).toEqual([
    true,
    count,
  ]);
});
