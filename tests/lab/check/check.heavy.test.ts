import { describe, expect, test } from 'vitest';
import { checkHistory } from '../../../src/lab/check/check.js';
import type { Stamp, WriteEvent } from '../../../src/lab/check/history.js';
import { CHECKS, type CheckName } from '../../../src/lab/check/report.js';
import { searchLength } from '../../support/length.js';
import { playHistory } from './played-history.js';
import { A1, A2, A3, ALL, B2, B3, logged, MERGES, Story, story } from './story.js';

const PLAYED = searchLength('BARISTA_HISTORIES', 16, 60);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

describe('a valid history passes', () => {
  test('of real replicas, also when members come and go', { timeout: 600_000 }, () => {
    const looked = new Set<CheckName>();
    for (let seed = FIRST_SEED; seed < FIRST_SEED + PLAYED; seed++) {
      const what = {
        keys: 1 + (seed % 3),
        membersChange: seed % 2 === 0,
        changes: seed % 4 < 2,
        across: seed % 8 === 1 || seed % 8 === 4,
        batches: seed % 3 > 0,
        lasting: seed % 8 > 3,
      };
      const spec = { seed, steps: 200, clients: 3, ...what };
      const report = checkHistory(playHistory(spec), MERGES);
      expect(report.violations, `seed ${seed}`).toEqual([]);
      for (const { check, looked: count } of report.checks) if (count > 0) looked.add(check);
    }
    // Replicas alone are not a group: group.test.ts and transactions.test.ts have group histories.
    expect(CHECKS.filter((check) => !looked.has(check))).toEqual(['linearizable', 'serializable']);
  });

  test('when it is empty, with no check examining anything', () => {
    const { ok, checks } = checkHistory({
      header: { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 0 },
      events: [],
    });
    expect(ok).toBe(true);
    expect(checks.map(({ looked }) => looked)).toEqual(CHECKS.map(() => 0));
  });

  test('in which a batch is overwritten in part, and two reads of one key each come before and after it', () => {
    const seen = story()
      .write('d', 'order', 'x', A1)
      .batch('d', ['order', 'stock'], 'y', A2)
      .read('c', 'order', 'x', A1)
      .read('c', 'stock', 'y', A2)
      .write('d', 'stock', 'z', A3);
    seen.together('c', [
      ['stock', 'z', A3],
      ['order', 'y', A2],
    ]);
    expect(seen.broken()).toEqual([]);
  });

  test('in which a repeat has two stamps, and took effect at the lower, which nobody saw', () => {
    const repeated = { repeated: true } as const;
    const told = story('read-your-writes').write('d', 'k', 'y', A2).write('c', 'k', 'x', B3, repeated);
    expect(told.read('c', 'k', 'y', A2).broken()).toEqual([]);
    const once = story('read-your-writes').write('d', 'k', 'y', A2).write('c', 'k', 'x', B3);
    expect(once.read('c', 'k', 'y', A2).broken()).toEqual(['read-your-writes']);
  });

  test('in which what only a lost disk held is gone', () => {
    const gone = (): Story => new Story().write('c', 'k', 'x', A1);
    const final = { replica: 'b', seen: [], final: true };
    expect(
      gone()
        .life('lost')
        .state(final)
        .state({ ...final, replica: 'a', incarnation: 2 })
        .broken(),
    ).toEqual([]);
    expect(
      gone()
        .state(final)
        .state({ ...final, replica: 'a' })
        .broken(),
    ).toEqual(['vectors', 'durability']);
  });

  test('in which the disk was lost while the acknowledgement was in transit', () => {
    const lost = new Story().write('c', 'k', 'x', A1, { end: 3 }).life('lost').life('start', 'a', 2);
    expect(lost.state({ incarnation: 2, seen: [], final: true, at: 9 }).broken()).toEqual([]);
  });

  test("in which a retry was compacted before an absent replica's first copy arrived", () => {
    const retried = (): Story =>
      story()
        .write('c', 'k', 'x', B2, { repeated: true })
        .state({ seen: [A1], log: [logged(A1, 'c:1', 'k', 'x')], store: [['k', 'x', A1]] });
    const compacted = { replica: 'b', seen: [A1, B2], base: 2, store: [['k', 'x', B2]] as const };
    expect(retried().life('absent').state(compacted).broken()).toEqual([]);
    expect(retried().state(compacted).broken()).toEqual(['at-most-once']);
  });

  test('in which an interrupted transfer from an absent replica was claimed without a pruned write', () => {
    const written = (): Story => story().write('c', 'k', 'x', A1).write('d', 'l', 'y', A2);
    const claimed = { replica: 'b', seen: [A2], log: [logged(A2, 'd:1', 'l', 'y')], store: [['l', 'y', A2]] as const };
    expect(written().write('c', 'k', 'z', A3).life('absent').state(claimed).broken()).toEqual([]);
    expect(written().write('c', 'k', 'z', A3).state(claimed).broken()).toEqual(['prefix', 'oracle']);
    expect(written().life('absent').state(claimed).broken()).toEqual(['prefix', 'oracle']);
  });

  test('in which a replica was started on other data, answered a read, and came back to its own', () => {
    const between = (story: Story): Story => story.read('d', 'k', null, null, []).state({ seen: [A1] });
    const begun = (): Story => new Story().write('c', 'k', 'x', A1).state({ seen: [A1] });
    expect(between(begun().life('start', 'a', 2)).broken()).not.toContain('vectors');
    expect(between(begun().life('start')).broken()).toContain('vectors');
  });

  test('in which an earlier release gave a write a new stamp, and no other write stands between the two', () => {
    const anew: Stamp = [9, 'a', 2];
    const log = [logged(anew, 'c:1', 'k', 'x', true)];
    const state = { incarnation: 2, seen: [A1, anew], log, store: [['k', 'x', anew]] as const };
    expect(new Story().write('c', 'k', 'x', A1).state(state).broken()).toEqual([]);
  });

  test("in which a log has a write's ID before its client does", () => {
    const log = [{ ...logged(A1, 'c:1', 'k', null), replaced: true } as const, logged(B3, 'd:1', 'k', 'y')];
    const state = { seen: [A1, B3], log, store: [['k', 'y', B3]] as const };
    const told = (value: string): Story => story().write('d', 'k', 'y', B3).state(state).write('c', 'k', value, A1);
    expect(told('x').broken()).toEqual([]);
    expect(told('x').read('e', 'k', 'z', A1, [A1]).broken()).toContain('stamps');
    expect(story().write('d', 'k', 'y', B3).state(state).broken()).toEqual(['operations']);
  });

  test('in which ties break the other way', () => {
    const tied = (): Story => new Story().write('c', 'k', 'x', A2).write('d', 'k', 'y', B2);
    const seen = [A2, B2];
    expect(tied().read('c', 'k', 'y', B2, seen).broken(1_000, 'higher')).toEqual([]);
    expect(tied().read('d', 'k', 'x', A2, seen).broken(1_000, 'lower')).toEqual([]);
    expect(tied().read('d', 'k', 'x', A2, seen).broken(1_000, 'higher')).toContain('oracle');
  });
});

/** Each breaks one guarantee, and no other. */
const PLANTED: readonly (readonly [name: string, check: CheckName, story: Story, retryWindow?: number])[] = [
  ['a value that nobody wrote', 'operations', story().write('c', 'k', 'x', A1).read('d', 'k', 'z', A2)],
  [
    'a write that was refused, and is there',
    'operations',
    story()
      .write('c', 'k', 'x', null, { outcome: 'failed' })
      .state({ seen: [A1], log: [logged(A1, 'c:1', 'k', 'x')], store: [['k', 'x', A1]] }),
  ],
  [
    'a write that nobody sent',
    'operations',
    story().state({ seen: [A1], log: [logged(A1, 'c:1', 'k', 'x')], store: [['k', 'x', A1]] }),
  ],
  [
    'a client whose counter began anew',
    'operations',
    story().write('c', 'k', 'x', A1).write('c', 'k', 'y', A2, { clientTime: 1 }),
  ],
  ['a stamp given twice', 'stamps', story().write('c', 'k', 'x', A1).write('d', 'k', 'y', A1)],
  [
    'a write that stands before what its client had read',
    'order',
    story().write('d', 'k', 'x', A2).read('c', 'k', 'x', A2).write('c', 'l', 'y', A1),
  ],
  [
    'a log out of order',
    'order',
    story()
      .write('c', 'k', 'x', A1)
      .write('d', 'l', 'y', A2)
      .state({
        seen: [A2],
        log: [logged(A2, 'd:1', 'l', 'y'), logged(A1, 'c:1', 'k', 'x')],
        store: [
          ['k', 'x', A1],
          ['l', 'y', A2],
        ],
      }),
  ],
  [
    'a vector that goes back',
    'vectors',
    story()
      .state({ seen: [B3] })
      .state({ seen: [B2] }),
  ],
  [
    'a read from behind a state',
    'vectors',
    story()
      .state({ seen: [B3] })
      .read('c', 'k', null, null, [B2])
      .state({ seen: [B3] }),
  ],
  ['an own write acknowledged, and not claimed', 'vectors', story().write('c', 'k', 'x', A1).state({ seen: [] })],
  [
    'a write covered and absent',
    'prefix',
    story()
      .write('c', 'k', 'x', B2)
      .write('d', 'k', 'y', B3)
      .state({ seen: [B3], log: [logged(B3, 'd:1', 'k', 'y')], store: [['k', 'y', B3]] }),
  ],
  [
    'a write that left the log too early',
    'prefix',
    story()
      .write('c', 'k', 'x', B2)
      .write('d', 'k', 'y', B3)
      .state({ seen: [B3], log: [logged(B2, 'c:1', 'k', 'x'), logged(B3, 'd:1', 'k', 'y')], store: [['k', 'y', B3]] })
      .state({ seen: [B3], log: [logged(B3, 'd:1', 'k', 'y')], store: [['k', 'y', B3]] }),
  ],
  [
    'a write replaced by what is not there',
    'prefix',
    story()
      .write('c', 'k', 'x', A1)
      .write('c', 'k', 'y', B2)
      .write('d', 'k', 'z', A3)
      .state({ seen: [A3], log: [logged(A3, 'd:1', 'k', 'z')], store: [['k', 'z', A3]] }),
  ],
  [
    'a store that is not the fold of its log',
    'store',
    story()
      .write('c', 'k', 'x', A1)
      .write('d', 'k', 'y', B2)
      .state({ seen: [A1], log: [logged(A1, 'c:1', 'k', 'x'), logged(B2, 'd:1', 'k', 'y')], store: [['k', 'x', A1]] }),
  ],
  [
    'a read older than what the replica claims',
    'oracle',
    story().write('c', 'k', 'x', A1).write('c', 'k', 'y', A2).read('d', 'k', 'x', A1, [A2]),
  ],
  [
    'nothing, where the replica claims a put that nobody deleted',
    'oracle',
    story().write('c', 'k', 'x', A1).read('d', 'k', null, null, [A1]),
  ],
  [
    'a folded store that lost a write',
    'oracle',
    story()
      .write('c', 'k', 'x', A1)
      .write('d', 'k', 'y', A2)
      .state({ seen: [A2], base: 5, store: [['k', 'x', A1]] }),
  ],
  [
    'a repeat that took effect again',
    'at-most-once',
    story()
      .write('c', 'k', 'x', A1, { repeated: true })
      .write('d', 'k', 'y', A2)
      .state({ replica: 'b', seen: [B3], log: [logged(B3, 'c:1', 'k', 'x')], store: [['k', 'x', B3]] })
      .read('d', 'k', 'x', B3, [A2, B3]),
  ],
  [
    'a deleted value that comes back',
    'deletes',
    story().write('c', 'k', 'x', A1).write('c', 'k', null, A2).read('d', 'k', 'x', A1, [A2]),
  ],
  [
    'a tombstone that is never freed',
    'deletes',
    story()
      .write('c', 'k', null, A1)
      .state({ seen: [A1, [0, 'b', 1]], stable: 100, log: [logged(A1, 'c:1', 'k', null)], final: true }),
    10,
  ],
  [
    'final states that differ in what they claim',
    'convergence',
    story()
      .state({ seen: [B2], final: true })
      .state({ replica: 'e', seen: [B3], final: true }),
  ],
  [
    'the same writes, other values',
    'convergence',
    story()
      .write('c', 'k', 'x', null, { repeated: true })
      .state({ seen: [A1, B2], base: 5, store: [['k', 'x', A1]] })
      .state({ replica: 'b', seen: [A1, B2], base: 5, store: [['k', 'x', B2]] }),
    1,
  ],
  [
    'a client that does not see its own write',
    'read-your-writes',
    story('read-your-writes').write('d', 'k', 'x', A1).write('c', 'k', 'y', B2).read('c', 'k', 'x', A1),
  ],
  [
    'a client that sees nothing of its own write',
    'read-your-writes',
    story('read-your-writes').write('c', 'k', 'y', B2).read('c', 'k', null, null),
  ],
  [
    'an answer by who does not claim the client’s write',
    'read-your-writes-set',
    story('read-your-writes').write('d', 'k', 'x', A3).write('c', 'k', 'y', B2).read('c', 'k', 'x', A3, [A3]),
  ],
  [
    'a client that reads backwards',
    'monotonic-reads',
    story('monotonic-reads')
      .write('d', 'k', 'x', A1)
      .write('d', 'k', 'y', A2)
      .read('c', 'k', 'y', A2)
      .read('c', 'k', 'x', A1),
  ],
  [
    'a client for whom a value vanishes',
    'monotonic-reads',
    story('monotonic-reads').write('d', 'k', 'x', A1).read('c', 'k', 'x', A1).read('c', 'k', null, null),
  ],
  [
    'a value that returns after its client found it deleted',
    'monotonic-reads',
    story('monotonic-reads')
      .write('d', 'k', 'x', A1)
      .read('c', 'k', 'x', A1)
      .write('d', 'k', null, A2)
      .read('c', 'k', null, null)
      .read('c', 'k', 'x', A1),
  ],
  [
    'a value from before a delete that the replica of an earlier read claimed',
    'monotonic-reads',
    story('monotonic-reads')
      .write('d', 'k', 'x', A1)
      .write('d', 'k', null, A2)
      .read('c', 'k', null, null, [A2])
      .read('c', 'k', 'x', A1),
  ],
  [
    'an answer by a replica that does not claim the delete that the client read',
    'monotonic-reads-set',
    story('monotonic-reads').write('d', 'k', null, B2).read('c', 'k', null, null, [B2]).read('c', 'k', null, null, []),
  ],
  [
    'a write before a delete that its client had read',
    'writes-follow-reads',
    story('writes-follow-reads').write('d', 'k', null, B2).read('c', 'k', null, null, [B2]).write('c', 'l', 'y', A1),
  ],
  [
    'a write held without the delete that its client had read',
    'writes-follow-reads-set',
    story('writes-follow-reads')
      .write('d', 'k', null, B2)
      .read('c', 'k', null, null, [B2])
      .write('c', 'l', 'y', A3)
      .state({ seen: [A3], log: [logged(A3, 'c:1', 'l', 'y')], store: [['l', 'y', A3]] }),
  ],
  [
    'a delete seen without its cause',
    'causal',
    new Story()
      .write('d', 'copy', 'x', A1)
      .write('d', 'k', null, B2)
      .read('c', 'k', null, null, [B2])
      .read('c', 'copy', null, null),
  ],
  [
    'an answer by who does not claim what the client read',
    'monotonic-reads-set',
    story('monotonic-reads').write('d', 'k', 'x', B2).read('c', 'k', 'x', B2).read('c', 'k', 'x', B2, [A1]),
  ],
  [
    'a write held without what its client had read',
    'writes-follow-reads-set',
    story('writes-follow-reads')
      .write('d', 'k', 'x', B2)
      .read('c', 'k', 'x', B2)
      .write('c', 'l', 'y', A3)
      .state({ seen: [A3], log: [logged(A3, 'c:1', 'l', 'y')], store: [['l', 'y', A3]] }),
  ],
  [
    'a write held without the one before it',
    'monotonic-writes-set',
    story('monotonic-writes')
      .write('c', 'k', 'x', B2)
      .write('c', 'l', 'y', A3)
      .state({ seen: [A3], log: [logged(A3, 'c:2', 'l', 'y')], store: [['l', 'y', A3]] }),
  ],
  [
    'an effect seen without its cause',
    'causal',
    new Story()
      .write('d', 'photo', 'x', A1)
      .write('d', 'album', 'y', A2)
      .read('c', 'album', 'y', A2)
      .read('c', 'photo', null, null),
  ],
  ...[
    ['a batch in halves', 'x', A1],
    ['a batch of which a part is not there', null, null],
  ].map(([name, value, stamp]): (typeof PLANTED)[number] => [
    name as string,
    'atomicity',
    new Story([])
      .write('d', 'order', 'x', A1)
      .batch('d', ['order', 'stock'], 'y', A2)
      .together('c', [
        ['order', value as string | null, stamp as Stamp | null],
        ['stock', 'y', A2],
      ]),
  ]),
  [
    'an effect seen without its cause, through a third',
    'causal',
    new Story(ALL, ['c', 'd', 'e'])
      .write('d', 'photo', 'x', A1)
      .read('e', 'photo', 'x', A1)
      .write('e', 'album', 'y', B2)
      .read('c', 'album', 'y', B2)
      .read('c', 'photo', null, null),
  ],
];

describe('the checkers, given a planted fault:', () => {
  for (const [name, check, planted, retryWindow] of PLANTED) {
    test(name, () => expect(planted.broken(retryWindow)).toEqual([check]));
  }

  test('a tombstone at a replica without peers, once its log is full', () => {
    const isOk = (base: number, aloneWritesMax: number): boolean => {
      const { events } = story()
        .write('c', 'k', null, A2)
        .state({ seen: [A2], base, stable: 100, log: [logged(A2, 'c:1', 'k', null)], final: true });
      const header = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 10, aloneWritesMax } as const;
      return checkHistory({ header, events }).ok;
    };
    expect([isOk(0, 1), isOk(1, 1), isOk(0, 0)]).toEqual([true, true, false]);
  });

  test('an increment that counts twice, or not at all', () => {
    const add = { change: 'increment' } as const;
    const counted = (shown: string): Story =>
      story()
        .write('c', 'n', '5', A1, add)
        .write('d', 'n', '2', A2, add)
        .state({ seen: [A2], base: 2, store: [['n', shown, A2]] });
    expect(['7', '12', '5', '2'].map((shown) => counted(shown).broken())).toEqual([
      [],
      ['changes'],
      ['changes'],
      ['changes'],
    ]);
    // An unacknowledged one may or may not have counted.
    const unsure = (shown: string): Story =>
      story()
        .write('c', 'n', '5', A1, add)
        .write('d', 'n', '2', null, add)
        .state({ seen: [A2], base: 2, store: [['n', shown, A1]] });
    expect(['7', '5', '4', '9'].map((shown) => unsure(shown).broken())).toEqual([[], [], ['changes'], ['changes']]);
  });

  test('a log that folds to another value than the one shown', () => {
    const logOf = (shown: string): Story =>
      story()
        .write('c', 'k', 'a', A1)
        .write('c', 'k', 'b', A2, { change: 'append' })
        .write('d', 'k', '1', A3, { change: 'increment' })
        .state({
          seen: [A3],
          log: [
            logged(A1, 'c:1', 'k', 'a'),
            { ...logged(A2, 'c:2', 'k', 'b'), change: 'append' },
            { ...logged(A3, 'd:1', 'k', '1'), change: 'increment' },
          ],
          store: [['k', shown, A2]],
        });
    expect(logOf('ab').broken()).toEqual([]);
    expect(logOf('ab1').broken()).toEqual(['store', 'changes']);
  });

  test('a merge with a wrong result, unless its procedure is unknown', () => {
    const of = (procedure: string, expects?: string | null) =>
      JSON.stringify({ procedure, value: '7', ...(expects === undefined ? {} : { expects }) });
    const merged = (carried: string, shown: string): Story =>
      story()
        .write('c', 'k', '9', A1)
        .write('d', 'k', carried, A2, { change: 'merge' })
        .state({
          seen: [A2],
          log: [logged(A1, 'c:1', 'k', '9'), { ...logged(A2, 'd:1', 'k', carried), change: 'merge' }],
          store: [['k', shown, A2]],
        });
    expect(merged(of('highest@1'), '9').broken()).toEqual([]);
    expect(merged(of('lowest@1'), '7').broken()).toEqual([]);
    expect(merged(of('lowest@1'), '9').broken()).toEqual(['store', 'changes']);
    expect(merged(of('highest@1', '9'), '7').broken()).toEqual([]);
    expect(merged(of('highest@1', '9'), '9').broken()).toEqual(['store', 'changes']);
    expect(merged(of('highest@1', null), '7').broken()).toEqual(['store', 'changes']);
    expect(merged(of('guess@1'), 'anything').broken()).toEqual([]);
  });

  test('a merge with a wrong result for what it read of another key', () => {
    const carried = JSON.stringify({ procedure: 'if-there@1', value: '7', reads: ['table'] });
    const shown = (table: string | null, store: [string, string, Stamp][]): Story =>
      story()
        .write('c', 'table', table, A1)
        .write('d', 'k', carried, A2, { change: 'merge' })
        .state({
          seen: [A2],
          log: [logged(A1, 'c:1', 'table', table), { ...logged(A2, 'd:1', 'k', carried), change: 'merge' }],
          store,
        });
    expect(
      shown('4', [
        ['k', '7', A2],
        ['table', '4', A1],
      ]).broken(),
    ).toEqual([]);
    expect(shown('4', [['table', '4', A1]]).broken()).toEqual(['changes']);
    expect(shown(null, []).broken()).toEqual([]);
    expect(shown(null, [['k', '7', A2]]).broken()).toEqual(['changes']);
  });

  test('a session that does not read its own increment', () => {
    const add = { change: 'increment' } as const;
    const lacks = story('read-your-writes').write('d', 'n', '2', B2, add).write('c', 'n', '5', A1, add);
    expect(lacks.read('c', 'n', '2', B2, [B2]).broken()).toEqual(['read-your-writes-set']);
    // An unacknowledged put accounts for everything before it; a value that can only be another increment does not.
    const later = (more: Partial<WriteEvent>): Story =>
      story('read-your-writes', 'monotonic-reads')
        .write('c', 'n', '1', A1, add)
        .write('d', 'n', '5', null, more)
        .read('c', 'n', '5', B2)
        .read('c', 'n', '5', B2, [B2]);
    expect(later({}).broken()).toEqual([]);
    expect(later(add).broken()).toContain('read-your-writes-set');
  });

  test('an acknowledgement without a write, even if its replica was since retired', () => {
    const wrote = story('read-your-writes').write('d', 'k', 'y', A3).write('c', 'k', 'x', B2).life('retired', 'b');
    expect(wrote.read('c', 'k', 'y', A3, [A3]).broken()).toEqual(['read-your-writes-set']);
  });

  test('an absent key shows no delete if its replica may have had no write of it', () => {
    const deleted = story().write('d', 'k', 'x', A1).write('d', 'k', null, A2);
    expect(deleted.read('c', 'k', null, null).read('c', 'k', null, null, []).read('c', 'k', 'x', A1).broken()).toEqual(
      [],
    );
  });

  test('an acknowledged write that is nowhere', () => {
    const there = story().write('c', 'k', 'x', B2);
    const gone = there.state({ seen: [], final: true }).state({ replica: 'b', seen: [], final: true });
    expect(gone.broken()).toEqual(['vectors', 'durability']);
  });

  test('a write lost with one disk, though another held it', () => {
    const held = { replica: 'e', seen: [B2], store: [['k', 'x', B2]] as const };
    const lost = story()
      .write('c', 'k', 'x', B2)
      .state({ ...held, log: [logged(B2, 'c:1', 'k', 'x')] })
      .life('lost', 'b')
      .state({ seen: [], final: true })
      .state({ ...held, base: 4, final: true });
    expect(lost.broken()).toEqual(['durability', 'convergence']);
  });

  test('a write that a retired replica had, unless the disk was lost on which it returned', () => {
    const returned = (): Story => story().write('c', 'k', 'x', B2).life('retired', 'b').life('start', 'b', 2);
    const final = { replica: 'b', incarnation: 2, seen: [], final: true };
    expect(returned().state(final).broken()).toEqual(['durability']);
    expect(returned().life('lost', 'b', 2).state(final).broken()).toEqual([]);
    const other = returned().life('start', 'b', 3, 'other').life('lost', 'b', 3, 'other');
    expect(other.state(final).broken()).toEqual(['durability']);
  });

  test("a read of a write that yields to its client's next put, unless that client was acknowledged", () => {
    const of = (answered: Stamp | null): Story =>
      story('monotonic-reads')
        .write('d', 'k', 'x', answered)
        .read('c', 'k', 'x', B2)
        .write('d', 'k', 'y', A1)
        .read('c', 'k', 'y', A1);
    expect(of(null).broken()).toEqual([]);
    expect(of(B2).broken()).toEqual(['order', 'monotonic-reads']);
    // What was read before that still counts.
    const before = story('monotonic-reads').write('c', 'k', 'w', A2).read('c', 'k', 'w', A2).write('d', 'k', 'x', null);
    expect(before.read('c', 'k', 'x', A3).write('d', 'k', 'y', A1).read('c', 'k', 'y', A1).broken()).toEqual([
      'monotonic-reads',
    ]);
  });

  test('a write out of its session’s order breaks the guarantee that was asked for, too', () => {
    const follow = story('writes-follow-reads').write('d', 'k', 'x', A2).read('c', 'k', 'x', A2);
    expect(follow.write('c', 'l', 'y', A1).broken()).toEqual(['order', 'writes-follow-reads']);
    const writes = story('monotonic-writes').write('c', 'k', 'x', A2).write('c', 'l', 'y', A1);
    expect(writes.broken()).toEqual(['order', 'monotonic-writes']);
  });

  test('a session that asked for no guarantees is not held to them', () => {
    const backwards = (it: Story): Story =>
      it.write('d', 'k', 'x', A1).write('c', 'k', 'y', A2).read('c', 'k', 'y', A2).read('c', 'k', 'x', A1);
    expect(backwards(story()).broken()).toEqual([]);
    expect(backwards(story('read-your-writes', 'monotonic-reads')).broken()).toEqual([
      'read-your-writes',
      'monotonic-reads',
    ]);
  });

  test('a violation names what it concerns', () => {
    const events = story('read-your-writes').write('c', 'k', 'y', B2).read('c', 'k', null, null).events;
    const header = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 0 } as const;
    expect(checkHistory({ header, events }).violations).toEqual([
      {
        check: 'read-your-writes',
        message:
          'the read of k by c, 2 to 2 ms, at a, which returned nothing: its client had written the put of k = "y" (c:1, stamped 2@b#1)',
        request: { begin: 2, replica: 'a' },
      },
    ]);
  });
});
