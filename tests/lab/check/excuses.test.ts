import { describe, expect, test } from 'vitest';
import type { DevicePart } from '../../../src/lab/check/device/events.js';
import type { ChangeName, Header, Stamp, StateEvent, Vector } from '../../../src/lab/check/history.js';
import { A1, A2, A3, B2, B3, logged, Story, story } from './story.js';

/*
 * Each wrong history here passes if its observer saw nothing inside the replicas (`broken`), because one retirement,
 * absence or move then excuses it. As a complete history (`judged`) it passes only with an event that touched its writes.
 */

function compacted(seen: Vector, ...store: StateEvent['store']) {
  return { seen, store, base: Math.max(...seen.map(([time]) => time)), final: true };
}

function compaction(seen: Vector, base: number, stable: number) {
  return { type: 'compaction', replica: 'a', seen, base, stable } as const;
}

function accepted(stamp: Stamp, name: string, key: string, value: string, change?: ChangeName) {
  const write = logged(stamp, name, key, value);
  return { type: 'accept', stamp, writes: [change === undefined ? write : { ...write, change }] } as const;
}

function loss(replica: string, cause: 'lost' | 'retired', ...kept: readonly Vector[]) {
  return { type: 'loss', replica, incarnation: 1, cause, kept } as const;
}

describe('an operation that is applied out of order', () => {
  const written = (first: ChangeName = 'append', second = first): Story =>
    story()
      .write('c', 'k', '1', B2, { change: first })
      .life('absent', 'b')
      .write('d', 'k', '2', A3, { change: second });
  const wrong = compacted([A3, B2], ['k', '21', A3]);

  test('is not excused by an absence alone', () => {
    const history = written().state(wrong);
    expect([history.broken(), history.judged()]).toEqual([[], ['changes']]);
  });

  test('is excused if a replica took the later one for stable without it', () => {
    const history = written().inner(compaction([A3], 3, 3));
    expect(history.state(wrong).judged()).toEqual(['excused: late-write']);
  });

  test('must be listed as a conflict', () => {
    const judged = (...conflicts: readonly string[]) =>
      written()
        .inner(compaction([A3], 3, 3))
        .state({ ...wrong, conflicts })
        .judged();
    expect([judged('k'), judged('other')]).toEqual([['excused: late-write'], ['changes']]);
  });

  test('is not excused by a compaction that included it, or that stopped before the later one', () => {
    for (const event of [compaction([A3, B2], 3, 3), compaction([A3], 2, 3)])
      expect(written().inner(event).state(wrong).judged()).toEqual(['changes']);
  });

  test('is excused by a compaction at the horizon only if the trail is too short', () => {
    const history = written().inner(compaction([A3], 3, 0));
    history.state(wrong);
    expect([history.judged(), history.judged({ trailBytesMax: 1 })]).toEqual([['changes'], ['excused: late-write']]);
  });

  test('is excused by a short trail only if the later one has left it, in a base without the earlier', () => {
    const judged = (fold: object, trailBytesMax = 1) =>
      written()
        .inner(compaction([A3], 3, 0))
        .inner({ type: 'fold', replica: 'a', key: 'k', compacted: [A3], ...fold })
        .state(wrong)
        .judged({ bases: true, trailBytesMax });
    expect(judged({})).toEqual(['excused: late-write']);
    for (const fold of [{ trail: A3 }, { key: 'other' }, { compacted: [A3, B2] }])
      expect(judged(fold)).toEqual(['changes']);
    expect(judged({}, 1_000_000)).toEqual(['changes']);
  });

  test('is not excused among set operations', () => {
    const history = story()
      .write('c', 'k', 'card', B2, { change: 'setRemove' })
      .life('retired', 'b')
      .write('d', 'k', 'card', A3, { change: 'setAdd' })
      .inner(compaction([A3], 3, 3))
      .state(compacted([A3, B2], ['k', '[]', A3]));
    expect([history.broken(), history.judged()]).toEqual([[], ['changes']]);
  });

  test('excuses nothing once a put has replaced the value', () => {
    const put: Stamp = [4, 'a', 1];
    const append: Stamp = [5, 'a', 1];
    const history = written()
      .inner(compaction([A3], 3, 3))
      .write('d', 'k', 'x', put)
      .write('d', 'k', 'y', append, { change: 'append' })
      .state(compacted([append, B2], ['k', 'xyy', append]));
    expect([history.broken(), history.judged()]).toEqual([[], ['changes']]);
  });
});

describe('an inexact value', () => {
  const at = (time: number): Stamp => [time, 'a', 1];
  const append = { change: 'append' } as const;
  const verdicts = (history: () => Story, last: Stamp, values: readonly string[], limits: Partial<Header> = {}) =>
    values.map((value) =>
      history()
        .state(compacted([last, B2], ['k', value, last]))
        .judged(limits)
        .join(),
    );

  describe('after a late write', () => {
    const history = (): Story =>
      story()
        .write('d', 'k', '1', A1, append)
        .write('c', 'k', 'L', B2, append)
        .write('d', 'k', '3', A3, append)
        .inner(compaction([A3], 3, 3))
        .write('d', 'k', '4', at(4), append);

    test('may have that write after those that were compacted without it, or lack it', () => {
      expect(new Set(verdicts(history, at(4), ['13L4', '134']))).toEqual(new Set(['excused: late-write']));
    });

    test('has each other write, in order', () => {
      expect(new Set(verdicts(history, at(4), ['3L4', '1L4', '13L', '31L4']))).toEqual(new Set(['changes']));
    });

    test('has that write at most once, and at no other position', () => {
      expect(verdicts(history, at(4), ['1L3L4', 'L134', '134L'])).toEqual(['changes', 'changes', 'changes']);
    });
  });

  test('lacks an operation that was folded without effect, and no other', () => {
    const history = (): Story =>
      story()
        .write('d', 'k', 'text', A1)
        .write('c', 'k', '10', B2)
        .write('d', 'k', '1', A3, { change: 'increment' })
        .inner(compaction([A3], 3, 3))
        .write('d', 'k', '!', at(4), append);
    expect(verdicts(history, at(4), ['10!', 'text!', '10'])).toEqual([
      'excused: late-write',
      'excused: late-write',
      'changes',
    ]);
  });

  test('repeats only the retry that was folded without its first copy', () => {
    const history = (): Story =>
      story()
        .inner(accepted(B2, 'c:1', 'k', 'R', 'append'))
        .write('c', 'k', 'R', A3, { ...append, repeated: true })
        .inner(compaction([A3], 3, 3))
        .write('d', 'k', '4', at(4), append);
    expect(verdicts(history, at(4), ['RR4', 'RR', 'R44'])).toEqual(['excused: late-write', 'changes', 'changes']);
  });

  test('outlives a delete only if that very tombstone was dropped without it', () => {
    const judged = (drop: object) => {
      const history = (): Story =>
        story()
          .write('c', 'k', 'old', B2)
          .write('d', 'k', null, A3)
          .inner(compaction([A3], 3, 3))
          .inner({ type: 'drop', replica: 'a', key: 'k', upTo: 3, seen: [A3], ...drop })
          .write('d', 'k', '!', at(4), append);
      return verdicts(history, at(4), ['old!'], { bases: true, tombstonesMax: 0 });
    };
    expect(judged({})).toEqual(['excused: dropped-tombstone']);
    for (const drop of [{ key: 'other' }, { upTo: 2 }, { seen: [A3, B2] }]) expect(judged(drop)).toEqual(['changes']);
  });

  test('keeps the writes that follow a dropped tombstone', () => {
    const history = (): Story =>
      story()
        .write('c', 'k', 'old', B2)
        .write('d', 'k', null, A3)
        .inner(compaction([A3], 3, 3))
        .write('d', 'k', '!', at(4), append);
    expect(verdicts(history, at(4), ['old!', '!!'], { tombstonesMax: 0 })).toEqual([
      'excused: dropped-tombstone',
      'changes',
    ]);
  });

  test('keeps the writes of a key whose merge has missed a write on another key', () => {
    const merge = JSON.stringify({ procedure: 'unless-there@1', value: 'm', reads: ['j'] });
    const judged = (k: string, j: string) =>
      story()
        .write('c', 'j', 'x', B2)
        .write('d', 'k', merge, A3, { change: 'merge' })
        .inner(compaction([A3], 3, 3))
        .write('d', 'k', '!', at(4), append)
        .write('d', 'j', '?', at(5), append)
        .state(compacted([at(5), B2], ['j', j, at(5)], ['k', k, at(4)]))
        .judged();
    expect(judged('!', 'x?')).toEqual([]);
    expect(judged('m!', 'x?')).toEqual(['excused: late-write']);
    expect([judged('m', 'x?'), judged('!', '?')]).toEqual([['changes'], ['changes']]);
  });

  test('lets a merge miss only that write, and not a put that every replica had', () => {
    const merge = JSON.stringify({ procedure: 'unless-there@1', value: 'm', reads: ['j'] });
    const history = story()
      .write('d', 'j', 'first', A1)
      .write('c', 'j', 'x', B2)
      .write('d', 'k', merge, A3, { change: 'merge' })
      .inner(compaction([A3], 3, 3))
      .write('d', 'k', '!', at(4), append)
      .state(compacted([at(4), B2], ['j', 'x', B2], ['k', 'm!', at(4)]));
    expect(history.judged()).toEqual(['changes']);
  });
});

describe('a retried operation', () => {
  const retried = (change: ChangeName): Story =>
    story()
      .life('absent', 'b')
      .inner(accepted(B2, 'c:1', 'k', '5', change))
      .write('c', 'k', '5', A3, { change, repeated: true });
  const shows = (value: string) => compacted([A3, B2], ['k', value, B2]);

  test.each([
    ['append', '5', '55'],
    ['increment', '5', '10'],
  ] as const)('is applied once: %s', (change, once, twice) => {
    const history = retried(change).state(shows(twice));
    expect([history.broken(), history.judged()]).toEqual([[], ['changes']]);
    expect(retried(change).state(shows(once)).judged()).toEqual([]);
  });

  test('excuses its own amount if one copy was folded without the other, and no other', () => {
    const judged = (sum: string) =>
      retried('increment')
        .inner(compaction([A3], 3, 3))
        .state(shows(sum))
        .judged();
    expect(['10', '7', '0'].map(judged)).toEqual([['excused: late-retry'], ['changes'], ['changes']]);
  });

  test('is a put that no older value may hide', () => {
    const history = story()
      .write('d', 'k', 'old', A1)
      .write('c', 'k', 'new', A3, { repeated: true })
      .state(compacted([A3], ['k', 'old', A1]));
    expect([history.broken(), history.judged()]).toEqual([[], ['oracle']]);
  });
});

describe('a covered put that is missing', () => {
  const pruned = (): Story => story().life('absent', 'b').write('c', 'k', 'x', B2).write('c', 'k', 'y', B3);
  const gap = (after: number, upTo: Stamp) => ({ type: 'gap', replica: 'a', after, upTo }) as const;

  test('is excused only within a recorded gap', () => {
    const history = pruned().state({ seen: [B2] });
    expect([history.broken(), history.judged()]).toEqual([[], ['prefix', 'oracle']]);
    const judged = (event: ReturnType<typeof gap>) =>
      pruned()
        .inner(event)
        .state({ seen: [B2] })
        .judged();
    expect([gap(0, B2), gap(2, B3)].map(judged)).toEqual([['excused: gap'], ['prefix', 'oracle']]);
  });

  test('does not excuse a session that reads an older value', () => {
    const history = story('monotonic-reads')
      .write('c', 'k', 'old', A1)
      .write('c', 'k', 'x', B2)
      .read('d', 'k', 'x', B2)
      .write('c', 'k', 'y', B3)
      .inner(gap(0, B2))
      .read('d', 'k', 'old', A1, [A1, B2]);
    expect(history.judged()).toEqual(['monotonic-reads', 'excused: gap']);
  });
});

test("a session is served with a lost sender's pages only where and when they are shown", () => {
  const pages = { type: 'gap', replica: 'a', after: 0, upTo: B2, unclaimed: true } as const;
  const written = (): Story => story('read-your-writes').write('c', 'k', 'x', B2);
  const read = (history: Story, replica: string): Story => history.read('c', 'k', 'x', B2, [], { replica });
  expect(read(written().inner(pages), 'a').judged()).toEqual(['excused: gap']);
  expect(read(written().inner(pages), 'z').judged()).toEqual(['read-your-writes-set']);
  expect(read(written(), 'a').inner(pages).judged()).toEqual(['read-your-writes-set']);
});

test("the causal past of a lost sender's pages may be missing only where they are shown", () => {
  const pages = { type: 'gap', replica: 'a', after: 0, upTo: B3, unclaimed: true } as const;
  const judgedAt = (replica: string) =>
    new Story()
      .write('d', 'photo', 'x', B2)
      .write('d', 'album', 'y', B3)
      .inner(pages)
      .read('c', 'album', 'y', B3, null, { replica: 'a' })
      .read('c', 'photo', null, null, null, { replica })
      .judged();
  expect([judgedAt('a'), judgedAt('z')]).toEqual([['excused: gap'], ['causal']]);
});

describe('a replica that has moved writes', () => {
  const APART: Stamp = [3, 'b~0', 77];
  const moved = (): Story => story().write('c', 'j', 'x', B2).write('c', 'k', 'y', B3);
  const move = { type: 'move', after: 2, upTo: B3, writes: [logged(APART, 'c:2', 'k', 'y')] } as const;

  test('excuses a smaller vector only within the moved range', () => {
    const shrunk = (to: Vector): Story =>
      moved()
        .state({
          seen: [B3],
          base: 3,
          store: [
            ['j', 'x', B2],
            ['k', 'y', B3],
          ],
        })
        .inner(move)
        .state({
          seen: [...to, APART],
          base: 3,
          store: [
            ['j', 'x', B2],
            ['k', 'y', APART],
          ],
        });
    expect(shrunk([B2]).judged()).toEqual(['excused: copied-replica']);
    expect([shrunk([]).broken(), shrunk([]).judged()]).toEqual([[], ['vectors']]);
  });

  test('excuses a stale read only there, or where a copy has issued the same stamp', () => {
    const judged = (replica: string, seen: Vector) =>
      story('read-your-writes')
        .write('c', 'k', 'old', B2)
        .write('c', 'k', 'y', B3)
        .inner(move)
        .read('c', 'k', 'old', B2, seen, { replica })
        .judged();
    expect(judged('b', [B2])).toEqual(['excused: copied-replica']);
    expect(judged('a', [B2])).toContain('read-your-writes');
  });

  test('excuses no session that then writes an earlier stamp', () => {
    const history = story()
      .write('c', 'k', 'old', B3)
      .inner({ ...move, writes: [logged(APART, 'c:1', 'k', 'old')] })
      .write('c', 'k', 'new', A2);
    expect(history.judged()).toContain('order');
  });

  test('must not lose one while another disk had it', () => {
    const lost = (...kept: readonly Vector[]): Story =>
      moved()
        .inner(move)
        .life('lost', 'b')
        .inner(loss('b', 'lost', ...kept))
        .state(compacted([B2, [0, 'b~0', 77]], ['j', 'x', B2]));
    expect([lost([APART]).broken(), lost([APART]).judged()]).toEqual([[], ['durability']]);
    expect(lost([B2]).judged()).toEqual(['excused: lost-disk']);
  });
});

describe('a dated history', () => {
  const MINUTE = 60_000 * 2_048;
  const lasting = (date: number, expires: number) => {
    const write = { ...logged(A1, 'c:1', 'k', '5'), ttl: 10, date, expires };
    return story('monotonic-reads')
      .inner({ type: 'accept', stamp: A1, writes: [write] })
      .write('c', 'k', '5', A1, { ttl: 10 });
  };

  test('lets an operation find a value expired by its date, not by its stamp', () => {
    const judged = (date: number, ...store: StateEvent['store']) => {
      const increment = { ...logged(A3, 'd:1', 'k', '1'), change: 'increment', date } as const;
      return lasting(100, 110)
        .inner({ type: 'accept', stamp: A3, writes: [increment] })
        .write('d', 'k', '1', A3, { change: 'increment' })
        .state({ ...compacted([A3], ...store), asOf: [105, 105] })
        .judged({ dated: true });
    };
    expect([judged(109, ['k', '6', A3, 110]), judged(110, ['k', '1', A3])]).toEqual([[], []]);
    expect([judged(110, ['k', '6', A3, 110]), judged(109, ['k', '1', A3])]).toEqual([['changes'], ['changes']]);
  });

  test('lets no write change its date or its expiry, and no life be short', () => {
    const judged = (date: number, expires: number) =>
      lasting(100, 110)
        .state({ seen: [A1], log: [{ ...logged(A1, 'c:1', 'k', '5'), ttl: 10, date, expires }], asOf: [200, 200] })
        .judged({ dated: true });
    expect([judged(100, 110), judged(99, 110), judged(100, 111)]).toEqual([[], ['expiry'], ['expiry']]);
    const short = lasting(100, 109).read('d', 'k', '5', A1, undefined, { expires: 109, asOf: [101, 101] });
    expect(short.judged({ dated: true })).toEqual(['expiry']);
  });

  test('lets a value reappear only where the time is more than a minute before its expiry', () => {
    const judged = (asOf: number) =>
      lasting(100, 2 * MINUTE)
        .read('d', 'k', null, null, undefined, { expires: 2 * MINUTE, asOf: [3 * MINUTE, 3 * MINUTE] })
        .read('d', 'k', '5', A1, undefined, { expires: 2 * MINUTE, asOf: [asOf, asOf] })
        .judged({ dated: true });
    expect([judged(MINUTE - 1), judged(MINUTE)]).toEqual([['excused: hidden-early'], ['monotonic-reads']]);
  });
});

describe('a disk that goes back in place', () => {
  const add = { change: 'increment' } as const;
  const BRANCH: Stamp = [3, 'a~0', 77];
  /** Replica `a` accepts 1 and 2, forgets the second, and accepts 4. */
  const reverted = (...kept: readonly Vector[]): Story =>
    story()
      .write('c', 'n', '1', A1, add)
      .write('c', 'n', '2', A2, add)
      .inner(accepted(A1, 'c:1', 'n', '1', 'increment'), accepted(A2, 'c:2', 'n', '2', 'increment'))
      .life('lost', 'a')
      .inner(loss('a', 'lost', ...kept), { type: 'revert', last: A1 }, accepted(A3, 'd:1', 'n', '4', 'increment'))
      .write('d', 'n', '4', A3, add);

  test('covers only the writes of its own branch', () => {
    const judged = (sum: string) =>
      reverted([A1])
        .state(compacted([A3], ['n', sum, A3]))
        .judged();
    expect(['5', '7'].map(judged)).toEqual([['excused: lost-disk'], ['changes', 'excused: lost-disk']]);
  });

  test('must not erase a write that a peer had', () => {
    expect(
      reverted([A2])
        .state(compacted([A3], ['n', '5', A3]))
        .judged(),
    ).toEqual(['durability']);
  });

  test('ends with both branches once, after the later one is renamed', () => {
    const judged = (sum: string) =>
      reverted([A2])
        .inner({ type: 'fork', from: A3, to: BRANCH })
        .state(compacted([A2, BRANCH], ['n', sum, BRANCH]))
        .judged();
    expect(['5', '7', '11'].map(judged)).toEqual([['changes'], [], ['changes']]);
  });
});

describe('a device', () => {
  const view = (...changes: readonly (readonly [string, string | null, boolean])[]) =>
    ({ type: 'deviceView', device: 'd1', tab: 'd1.1', loaded: ['d/'], changes }) as const;
  const written = (...parts: readonly DevicePart[]): Story =>
    story()
      .life('absent', 'b')
      .device({ type: 'deviceWrite', write: 'w1', by: 'b', parts })
      .inner({ type: 'accept', stamp: B2, writes: [], write: 'w1' })
      .device({ type: 'deviceResult', write: 'w1', outcome: 'resolved' });
  const counted = (): Story => written(['d/n', 'increment', '1']).device(view(['d/n', '1', false]));

  test('goes back only by writes that no remaining replica had', () => {
    const gone = view(['d/n', null, false]);
    const history = counted().device(gone);
    expect([history.broken(), history.judged()]).toEqual([[], ['device-monotonic']]);
    const events = [loss('b', 'lost', [B2]), loss('b', 'lost', []), loss('b', 'retired', [])];
    expect(events.map((event) => counted().inner(event).device(gone).judged())).toEqual([
      ['device-monotonic'],
      ['excused: lost-disk'],
      ['excused: given-up'],
    ]);
  });

  test('shows no batch without its append, despite an absence', () => {
    const history = written(['d/n', 'increment', '1'], ['d/l', 'append', 'w1;']).device(view(['d/n', '1', false]));
    expect([history.broken(), history.judged()]).toEqual([[], ['device-batches']]);
  });

  test('loses content with its storage, unless the backup has its write', () => {
    const life = (event: 'backup' | 'restore') => ({ type: 'deviceLife', device: 'd1', event }) as const;
    const entries = [['d/r', 'w1']] as const;
    const judged = (isInBackup: boolean) =>
      story()
        .device(life('backup'))
        .device({ type: 'deviceContent', by: 'd1', state: 'stored', key: 'd/r', write: 'w1' })
        .device({ type: 'deviceWrite', write: 'w1', by: 'd1', tab: 'd1.1', parts: [['d/r', 'put', 'w1']] })
        .device({ type: 'deviceResult', write: 'w1', outcome: 'resolved' })
        .device({ type: 'deviceMessage', device: 'd1', replica: 'a', allowed: [''], writes: ['w1'] })
        .device(...(isInBackup ? [life('backup')] : []), life('restore'))
        .device({ type: 'deviceStore', replica: 'a', entries, conflicts: null, clockErrorMs: 0 })
        .judged();
    expect([judged(false), judged(true)]).toEqual([['excused: lost-disk'], ['device-content']]);
  });

  test('must list the content that was erased before its write', () => {
    const content = (state) => ({ type: 'deviceContent', by: 'd1', state, key: 'd/r', write: 'w1' }) as const;
    const judged = (...last) =>
      story()
        .device(content('stored'))
        .device({ type: 'deviceLife', device: 'd1', event: 'erase' })
        .device({ type: 'deviceWrite', write: 'w1', by: 'd1', tab: 'd1.1', parts: [['d/r', 'put', 'w1']] })
        .device({ type: 'deviceResult', write: 'w1', outcome: 'resolved' })
        .device({ type: 'deviceMessage', device: 'd1', replica: 'a', allowed: [''], writes: ['w1'] })
        .device({ type: 'deviceStore', replica: 'a', entries: [['d/r', 'w1']], conflicts: null, clockErrorMs: 0 })
        .device(...last)
        .judged();
    expect([judged(content('listed')), judged()]).toEqual([['excused: lost-disk'], ['device-content']]);
  });

  test('loses no append, despite an absence', () => {
    const store = { type: 'deviceStore', replica: 'a', entries: [], conflicts: null, clockErrorMs: 0 } as const;
    const history = written(['d/l', 'append', 'w1;']).device(store);
    expect([history.broken(), history.judged()]).toEqual([[], ['device-once']]);
  });
});
