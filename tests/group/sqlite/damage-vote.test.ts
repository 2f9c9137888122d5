import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { DamageVote } from '../../../src/group/sqlite/damage-vote.js';

/** Member 1, which suspects its copy since entry 10. */
function suspecting({ isCertain }) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-vote-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [replace, accept] = [vi.fn(), vi.fn()];
  const parts = { name: 'shop', path: join(folder, 'shop'), host: { self: 1 }, log: SILENT_LOG, onDoubt() {} };
  const vote = new DamageVote({ ...parts, replace, accept });
  vote.suspect(10, isCertain);
  return { vote, replace, accept, reopen: () => new DamageVote(parts) };
}

test('a copy that has failed its checksums is replaced only by the winners of a vote', () => {
  const { vote, replace } = suspecting({ isCertain: true });
  vote.decide({ index: 11, copies: 4, right: [], differing: [] });
  expect(replace).not.toHaveBeenCalled();
  vote.decide({ index: 12, copies: 4, right: [2, 3, 4], differing: [] });
  expect(replace).toHaveBeenCalledWith(expect.any(String), [2, 3, 4]);
});

test('such a copy serves again if it is among the winners', () => {
  const { vote, replace, accept } = suspecting({ isCertain: true });
  vote.decide({ index: 11, copies: 3, right: [1, 2, 3], differing: [] });
  expect([vote.isInDoubt, accept.mock.calls.length, replace.mock.calls.length]).toEqual([false, 1, 0]);
});

test('a failed checksum is remembered across a restart, also if the copy was already in doubt', () => {
  const { vote, reopen } = suspecting({ isCertain: false });
  vote.suspect(11, true);
  expect(reopen().hasFailed).toBe(true);
});

test('only a check after the suspect entry clears a doubt', () => {
  const { vote } = suspecting({ isCertain: false });
  const allEqual = { copies: 3, right: [1, 2, 3], differing: [] };
  vote.decide({ index: 9, ...allEqual });
  expect(vote.isInDoubt).toBe(true);
  vote.decide({ index: 11, ...allEqual });
  expect(vote.isInDoubt).toBe(false);
});
