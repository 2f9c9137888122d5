import { describe, expect, test } from 'vitest';
import type { GuaranteeName, LoggedWrite, Stamp } from '../../../src/lab/check/history.js';
import { A1, A2, logged, type Story, story } from './story.js';

/** Of `write`, which has a time to live of 5 and the stamp A1: it is there up to 5, and gone from 6 on. */
const TTL = { ttl: 5 } as const;
const END = { expires: 6 } as const;
const LOGGED: LoggedWrite = { ...logged(A1, 'c:1', 'k', 'x'), ...TTL, ...END };

const at = (time: number) => ({ asOf: [time, time] }) as const;

function written(...guarantees: readonly GuaranteeName[]): Story {
  return story(...guarantees).write('c', 'k', 'x', A1, TTL);
}

describe('a value with a time to live', () => {
  test('is present until it expires, and absent afterwards', () => {
    const read = (time: number, isThere: boolean): Story =>
      isThere
        ? written('read-your-writes').read('c', 'k', 'x', A1, [A1], { ...END, ...at(time) })
        : written('read-your-writes').read('c', 'k', null, null, [A1], at(time));
    expect([read(5, true).broken(), read(6, true).broken()]).toEqual([[], ['expiry']]);
    expect([read(6, false).broken(), read(5, false).broken()]).toEqual([[], ['oracle', 'read-your-writes']]);
  });

  test('may be gone or not where the observer cannot tell when it was read', () => {
    const unsure = { asOf: [3, 9] } as const;
    expect(
      written()
        .read('d', 'k', 'x', A1, [A1], { ...END, ...unsure })
        .broken(),
    ).toEqual([]);
    expect(written().read('d', 'k', null, null, [A1], unsure).broken()).toEqual([]);
    expect(written().read('d', 'k', null, null, [A1]).broken()).toEqual([]);
  });

  test('expires by its first stamp, and at no other time', () => {
    expect(written().read('d', 'k', 'x', A1, [A1], at(2)).broken()).toEqual(['expiry']);
    expect(
      written()
        .read('d', 'k', 'x', A1, [A1], { expires: 7, ...at(2) })
        .broken(),
    ).toEqual(['expiry']);
    const anew = (expires: number): Story => {
      const again: Stamp = [4, 'a', 2];
      const log = [{ ...LOGGED, stamp: again, expires, resubmitted: true as const }];
      const store = [['k', 'x', again, expires]] as const;
      return written().state({ incarnation: 2, seen: [A1, again], log, store, ...at(4) });
    };
    expect([anew(6).broken(), anew(10).broken()]).toEqual([[], ['expiry']]);
  });

  test('does not uncover what it overwrote when it expires, and stays absent', () => {
    const hidden = (): Story => story('monotonic-reads').write('d', 'k', 'old', A1).write('c', 'k', 'x', A2, TTL);
    const gone = hidden().read('d', 'k', 'old', A1).read('d', 'k', null, null, [A2], at(7));
    expect(gone.broken()).toEqual([]);
    expect(hidden().read('d', 'k', 'old', A1, [A2], at(7)).broken()).toEqual(['oracle']);
  });

  test('is not a lost write at the end, unless it was lost before it expired', () => {
    const final = (time: number): Story =>
      written().state({ replica: 'b', seen: [A1], base: 2, stable: 2, final: true, ...at(time) });
    expect([final(6).broken(), final(5).broken()]).toEqual([[], ['oracle']]);
  });

  test('stays in the log until it is compacted, even if the store no longer shows it', () => {
    const shown = (time: number): Story => written().state({ seen: [A1], log: [LOGGED], ...at(time) });
    expect([shown(6).broken(), shown(5).broken()]).toEqual([[], ['store', 'oracle']]);
  });

  test('makes states differ only by what has not expired at the later of them', () => {
    const both = (first: number, second: number): Story =>
      written()
        .state({ seen: [A1], base: 2, store: [['k', 'x', A1, 6]], ...at(first) })
        .state({ replica: 'b', seen: [A1], base: 2, ...at(second) });
    expect([both(5, 6).broken(), both(3, 4).broken()]).toEqual([[], ['oracle', 'convergence']]);
  });

  test('that has expired in one state does not hide a difference between two others', () => {
    const states = written()
      .state({ replica: 'c', seen: [A1], base: 2, ...at(9) })
      .state({ seen: [A1], base: 2, store: [['k', 'x', A1, 6]], ...at(3) })
      .state({ replica: 'b', seen: [A1], base: 2, ...at(4) });
    expect(states.broken()).toEqual(['oracle', 'convergence']);
  });

  test('is absent for writes after its expiry, and keeps its expiry when earlier writes change it', () => {
    const add = { change: 'increment' } as const;
    const counted = (stamp: Stamp, shown: string, time: number, expires?: number): Story => {
      const entry = ['n', shown, stamp] as const;
      const store = [expires === undefined ? entry : ([...entry, expires] as const)];
      const played = story().write('c', 'n', '5', A1, TTL).write('d', 'n', '2', stamp, add);
      return played.state({ seen: [stamp], base: 9, store, ...at(time) });
    };
    const late: Stamp = [8, 'a', 1];
    expect([counted(late, '2', 9).broken(), counted(late, '7', 9).broken()]).toEqual([[], ['changes']]);
    expect([counted(A2, '7', 5, 6).broken(), counted(A2, '2', 5, 6).broken()]).toEqual([[], ['changes']]);
    expect(counted(A2, '7', 9).broken()).toEqual(['changes']);
  });

  test('does not reappear for a session that saw it expire', () => {
    const told = (asked: readonly GuaranteeName[], expires: number): Story =>
      written(...asked).read('c', 'l', null, null, [A1], { expires, ...at(9) });
    const back = (asked: readonly GuaranteeName[], expires: number): Story =>
      told(asked, expires).read('c', 'k', 'x', A1, [A1], { ...END, ...at(3) });
    expect(back(['monotonic-reads'], 6).broken()).toEqual(['monotonic-reads']);
    expect(back(['monotonic-reads'], 5).broken()).toEqual([]);
    expect(back(['read-your-writes'], 6).broken()).toEqual([]);
  });

  test('may leave a tombstone, which an earlier release resubmits under its name', () => {
    const again: Stamp = [7, 'a', 2];
    const log = [logged(again, 'c:1', 'k', null, true)];
    const state = { incarnation: 2, seen: [A1, again], log, ...at(8) };
    expect(written().state(state).broken()).toEqual([]);
    expect(story().write('c', 'k', 'x', A1).state(state).broken()).toContain('operations');
  });

  test('differs from the same operation without a time to live', () => {
    const state = { seen: [A1], log: [logged(A1, 'c:1', 'k', 'x')], store: [['k', 'x', A1]] as const };
    expect(written().state(state).broken()).toContain('operations');
  });
});
