import { describe, expect, test } from 'vitest';
import { EDITION, EDITION_MIN } from '../../../src/base/release.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { exchange, get, homeOf, introduce, LIMITS, openOver, put, remove, tryPull } from './replicas.js';

/* In these tests a delete stands for a form of write that only this release can read. */
const machine = { ...kvMachine, editionOf: ({ kind }) => (kind === 'delete' ? EDITION : EDITION_MIN) };

/** A replica that reports an edition of the test's choice. */
function member(id, edition = EDITION, peers = []) {
  const { storage } = homeOf(id);
  const self = {
    edition,
    restart() {
      const replica = openOver(storage, id, {}, { machine, peers });
      const [nextPull, serve] = [replica.nextPull.bind(replica), replica.serve.bind(replica)];
      const attested = (one) => (one.origin === replica.origin ? { ...one, edition: self.edition } : one);
      replica.nextPull = (...words) => ({ ...nextPull(...words), edition: self.edition });
      replica.serve = (...words) => {
        const batch = serve(...words);
        if ('kind' in batch) return batch;
        const report = batch.report && { ...batch.report, attestations: batch.report.attestations.map(attested) };
        return { ...batch, edition: self.edition, report };
      };
      self.replica = replica;
    },
    time: 0,
    put: (key) => self.replica.accept(put(id, ++self.time, key, 'v'), 0),
    writeNewForm: () => self.replica.accept(remove(id, ++self.time, 'k'), 0),
    pull: (from) => tryPull(self.replica, from.replica),
    notice: (isLinked = () => true) => self.replica.gate.notice(isLinked),
  };
  self.restart();
  return self;
}

function cluster(editions) {
  const members = Object.entries(editions).map(([id, edition]) => member(id, edition));
  introduce(members.map(({ replica }) => replica));
  return members;
}

const sync = (...members) => exchange(members.map(({ replica }) => replica));
const waitsFor = (ids) => ({ code: 'ERR_VERSION_MISMATCH', message: `this write waits until ${ids} can read it` });
const ACCEPTED = { kind: 'accepted' };

describe('a replica of a release before 0.8.0', () => {
  test.each([undefined, 3, 6])('of edition %s is refused in both directions, and delivers after its upgrade', (old) => {
    const [office, van] = cluster({ office: EDITION, van: EDITION });
    van.edition = old;
    van.put('sale');
    office.put('price');
    const refusal = {
      code: 'ERR_VERSION_MISMATCH',
      message: expect.stringMatching(/^replica van .* 0\.8\.0: upgrade it/),
    };
    expect([office.pull(van), van.pull(office)]).toMatchObject([refusal, refusal]);
    expect([get(office.replica, 'sale'), get(van.replica, 'price')]).toEqual(['absent', 'absent']);
    expect(office.replica.gate.refusals).toEqual([['van', refusal.message]]);

    van.edition = EDITION;
    sync(office, van);
    expect([get(office.replica, 'sale'), get(van.replica, 'price')]).toEqual(['v', 'v']);
    expect(office.replica.gate.refusals).toEqual([]);
  });

  test('is asked for one write only, and its notices cause no pull', () => {
    const [office, van] = cluster({ office: EDITION, van: 6 });
    for (const key of ['a', 'b', 'c']) van.put(key);
    const notice = { terms: office.replica.terms, from: van.replica.origin, to: 'office', fresh: van.replica.seen() };
    const sent = () => van.replica.serve(office.replica.nextPull('van', LIMITS), 0).writes.length;
    office.pull(van);
    expect([sent(), office.replica.refusalOf(notice)?.code]).toEqual([1, 'ERR_VERSION_MISMATCH']);

    van.edition = EDITION_MIN;
    van.pull(office);
    expect([sent(), office.replica.refusalOf(notice)]).toEqual([3, null]);
  });

  test('is spared one attempt after each of its own, so that its upgrade is found even if it stops calling', () => {
    const [office, van] = cluster({ office: EDITION, van: 6 });
    const attempts = () => [1, 2].map(() => office.replica.gate.takeRefusedCall('van')?.code ?? 'asks');
    office.pull(van);
    expect(attempts()).toEqual(['asks', 'asks']);
    van.pull(office);
    expect(attempts()).toEqual(['ERR_VERSION_MISMATCH', 'asks']);
  });

  test('is named also if it is no member, and has only called', () => {
    const [office, stranger] = [member('office'), member('stranger', 6)];
    stranger.pull(office);
    expect(office.replica.gate.refusals.map(([id]) => id)).toEqual(['stranger']);
    expect(office.replica.status.members).toEqual([office.replica.origin]);
  });

  test('is not named once it is retired', () => {
    const [office, van] = cluster({ office: EDITION, van: 6 });
    van.pull(office);
    office.replica.retire(van.replica.id);
    expect(office.replica.gate.refusals).toEqual([]);
  });

  test('may have written a bundle, which is taken', () => {
    const [office, van] = cluster({ office: EDITION, van: 6 });
    van.put('sale');
    const request = office.replica.nextPull('van', LIMITS);
    office.replica.integrate('van', request, van.replica.serve(request, 0), 0, null);
    expect(get(office.replica, 'sale')).toBe('v');
  });
});

describe('a new form of write', () => {
  test('waits for a member of 0.8.0, while other writes sync', () => {
    const [office, van] = cluster({ office: EDITION, van: EDITION_MIN });
    expect(office.put('price')).toMatchObject(ACCEPTED);
    sync(office, van);
    expect(get(van.replica, 'price')).toBe('v');
    expect(office.notice()).toMatch(/until replica van can/);
    expect(office.writeNewForm()).toMatchObject(waitsFor('replica van'));

    van.edition = EDITION;
    van.pull(office);
    expect([office.writeNewForm().kind, office.notice()]).toEqual(['accepted', null]);
  });

  test('waits for a distant member, which the status names from then on, until a report shows its upgrade', () => {
    const [office, depot, van] = cluster({ office: EDITION, depot: EDITION, van: EDITION_MIN });
    const relay = () => [depot.pull(van), office.pull(depot)];
    const isLinked = (id) => id === 'depot';
    relay();
    expect([office.notice(isLinked), office.replica.gate.takeReportTurn()]).toEqual([null, false]);
    expect(office.writeNewForm()).toMatchObject(waitsFor('replica van'));
    expect(office.notice(isLinked)).toMatch(/until replica van can/);
    expect([office.replica.gate.takeReportTurn(), office.replica.gate.takeReportTurn()]).toEqual([true, false]);

    van.edition = EDITION;
    van.put('sale');
    relay();
    expect([office.notice(isLinked), office.writeNewForm().kind]).toEqual([null, 'accepted']);
  });

  test('waits for a member that has not reported, and for a peer that was never met', () => {
    const [office] = cluster({ office: EDITION, van: EDITION });
    expect(office.notice()).toBeNull();
    expect(office.writeNewForm()).toMatchObject(waitsFor('replica van'));
    expect(member('shop', EDITION, ['depot']).writeNewForm()).toMatchObject(waitsFor('replica depot'));
  });

  test('does not wait for a retired member, or at a replica that is alone', () => {
    const [office, van] = cluster({ office: EDITION, van: EDITION_MIN });
    sync(office, van);
    office.replica.retire(van.replica.id);
    expect([office.writeNewForm(), member('alone').writeNewForm()]).toMatchObject([ACCEPTED, ACCEPTED]);
  });

  test('does not wait after a restart for an absent member that had reported', () => {
    const [office, van] = cluster({ office: EDITION, van: EDITION });
    sync(office, van);
    office.replica.compact(0);
    office.restart();
    expect(office.writeNewForm()).toMatchObject(ACCEPTED);
  });

  test('locks 0.8.0 out only once it was written: at each replica that may hold it, also after a restart', () => {
    const [office, depot] = cluster({ office: EDITION, depot: EDITION });
    sync(office, depot);
    const [early, late] = [member('early', EDITION_MIN), member('late', EDITION_MIN)];
    expect(early.pull(office).kind).toBe('integrated');
    expect(office.writeNewForm()).toMatchObject(waitsFor('replica early'));
    office.replica.retire(early.replica.id);
    expect(office.writeNewForm()).toMatchObject(ACCEPTED);

    depot.pull(office);
    for (const one of [office, depot]) {
      one.restart();
      expect(late.pull(one)).toMatchObject({ message: expect.stringMatching(/^replica late cannot read/) });
    }
    expect(late.pull(office).code).toBe('ERR_VERSION_MISMATCH');
    // A newcomer that has yet to report does not close the gate again.
    office.replica.meet(member('new').replica.origin);
    expect(office.writeNewForm()).toMatchObject(ACCEPTED);
  });

  test('from a restricted peer waits too, instead of locking a member out', () => {
    const [office, van] = cluster({ office: EDITION, van: EDITION_MIN });
    sync(office, van);
    expect(office.replica.gate.follow(EDITION, false)).toMatchObject(waitsFor('replica van'));
    expect(van.pull(office).kind).toBe('integrated');
  });

  test('of a later release is not taken, not even from a bundle', () => {
    const [office, van] = cluster({ office: EDITION, van: EDITION + 1 });
    van.put('sale');
    const request = office.replica.nextPull('van', LIMITS);
    const batch = van.replica.serve(request, 0);
    const later = { ...batch, standing: { ...batch.standing, requiredEdition: EDITION + 1 } };
    expect(office.replica.integrate('van', request, later, 0, null)).toMatchObject({
      message: expect.stringMatching(/^replica office cannot read/),
    });
    expect(get(office.replica, 'sale')).toBe('absent');
    expect(office.pull(van).kind).toBe('integrated');
  });
});
