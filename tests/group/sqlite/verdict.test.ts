import { expect, test } from 'vitest';
import { decodeDigest, encodeDigest, encodeTables, NO_COPY } from '../../../src/group/sqlite/process/table-digests.js';
import { verdictOf } from '../../../src/group/sqlite/verdict.js';

const CONDITIONS = { s: 'sound', u: 'unverified', d: 'damaged' };

/** `s1` is a sound copy with the content 1, and `u1'` an unverified one whose free pages differ. `-`: no copy. `?`: no reply. */
function digestOf(word) {
  if (word === '?' || word === '-') return word === '?' ? null : NO_COPY;
  const content = Number(word[1]);
  return { tables: new Map([['orders', content]]), rest: 10 * content + word.length, condition: CONDITIONS[word[0]] };
}

const verdictFor = (words) =>
  verdictOf(
    7,
    words.map((word, at) => ({ member: at + 1, digest: digestOf(word) })),
  );

test.for([
  ['two sound copies outvote a third', 's1 s1 s2', [1, 2]],
  ['two sound copies that differ decide nothing', 's1 s2 ?', []],
  ['equal damage has no vote', 's1 d2 d2', [1]],
  ['nor has it after the log has rewritten the page', 's1 u2 u2', [1]],
  ['nor does it support a copy that was taken from it', 's1 u2 s2', []],
  ['one of two copies is damaged', 'd2 s1', [2]],
  ['a member that does not reply may contradict the only sound copy', 's1 d2 ?', []],
  ['damaged copies wait for a member that may have a better one', 'd2 d2 ?', []],
  ['another program has checkpointed every copy', 'u1 u1 u1', [1, 2, 3]],
  ['and one member stays away', 'u1 u1 ?', [1, 2]],
  ["and the leader's had an uncommitted change", 'd2 u1 u1', [2, 3]],
  ['it has checkpointed one copy', 'u1 s1 ?', [1, 2]],
  ['equal tables do not clear damage elsewhere in the file', "u1' s1 s1", [2, 3]],
  ['the only copy does not wait for members that wait for it', 'u1 - -', [1]],
  ['copies with different damage decide nothing', 'd1 d2 -', []],
])('%s: %s', ([, copies, right]) => {
  expect(verdictFor(copies.split(' '))).toMatchObject({ right, isDamaged: false });
});

test('damaged copies do not win even if there is no other, and the verdict says so', () => {
  for (const words of [['d1'], ['d1', '-'], ['d1', 'd1', 'd1']])
    expect(verdictFor(words)).toMatchObject({ right: [], isDamaged: true });
});

test('among up to four members, a failing copy never replaces a sound one, and equal copies never wait', () => {
  const words = ['s1', 's2', 'u1', "u1'", 'u2', 'd1', 'd2', '-', '?'];
  let groups = [[]];
  for (let size = 1; size <= 4; size++) {
    groups = groups.flatMap((group) => words.map((word) => [...group, word]));
    for (const group of groups) {
      const winners = verdictFor(group).right.map((member) => group[member - 1]);
      const count = (word) => group.filter((other) => other === word).length;
      const [content] = winners.map((word) => word[1]);
      const losers = content === undefined ? 0 : count(content === '1' ? 's2' : 's1');
      if (losers > 0) expect(count(`s${content}`), group.join()).toBeGreaterThan(losers + count('?'));

      const contents = new Set(group.filter((word) => word !== '-').map((word) => word[1]));
      const hasUndamaged = group.some((word) => /^[su]/.test(word));
      if (contents.size === 1 && count('?') === 0) expect(winners.length > 0, group.join()).toBe(hasUndamaged);
    }
  }
});

test('a digest of an earlier release counts as sound, and clears no copy that has failed its checksums', () => {
  const old = decodeDigest(encodeTables(digestOf('s1')));
  const digests = [old, old, decodeDigest(encodeDigest(digestOf('u1')))];
  const ballots = digests.map((digest, at) => ({ member: at + 1, digest }));
  expect(verdictOf(7, ballots)).toMatchObject({ right: [1, 2], differing: [] });
});
