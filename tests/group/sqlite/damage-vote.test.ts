import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DamageVote } from '../../../src/group/sqlite/damage-vote.js';

/** Member 1, which suspects its copy since entry 10. */
function suspecting({ isCertain }) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-vote-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const replace = vi.fn();
  const path = join(folder, 'shop');
  const vote = new DamageVote({ name: 'shop', path, host: { self: 1 }, log: { warn() {} }, onDoubt() {}, replace });
  vote.suspect(10, isCertain);
  return { vote, replace };
}

test('a damaged copy does not count towards the majority that replaces it', () => {
  const { vote, replace } = suspecting({ isCertain: true });
  vote.decide({ index: 11, copies: 4, majority: [1, 2, 3], differing: [] });
  expect(replace).not.toHaveBeenCalled();
  vote.decide({ index: 12, copies: 4, majority: [1, 2, 3, 4], differing: [] });
  expect(replace).toHaveBeenCalledWith(expect.any(String), [2, 3, 4]);
});

test('only a check after the suspect entry clears a doubt', () => {
  const { vote } = suspecting({ isCertain: false });
  const allEqual = { copies: 3, majority: [1, 2, 3], differing: [] };
  vote.decide({ index: 9, ...allEqual });
  expect(vote.isInDoubt).toBe(true);
  vote.decide({ index: 11, ...allEqual });
  expect(vote.isInDoubt).toBe(false);
});
