import { describe, expect, test } from 'vitest';
import { commandsOf } from '../../../master/program/dialogue.js';
import { planOf, renderPlan } from '../../../master/program/plan.js';
import { commandsOfPlan, observe, shrinkPlan } from '../../../master/program/search.js';
import { whyUnjudged } from '../../../master/program/value-judge.js';
import { seededRandom } from '../../../src/base/random.js';
import { CORRECT, FAULTY, KEY_FIRST, outputOf, WHOLE_SESSION } from './stores.mjs';

const SEEDS = Array.from({ length: 200 }, (_, i) => i + 1);

const runnerOf = (traits) => async (dialogue) => {
  for (const line of outputOf(traits, dialogue.input)) dialogue.take(line);
  return [];
};
const commandsIn = (lines) => commandsOf(lines.map((text, i) => ({ kind: 'text', number: i + 1, text })));

/** The first of the scripts that fails; null if none does. */
async function firstFailure(traits, rules, scriptOf = (seed) => commandsOfPlan(planOf(seed))) {
  for (const seed of SEEDS) {
    const observed = await observe(scriptOf(seed), runnerOf(traits), rules);
    if (observed.breach !== null) return { seed, ...observed };
  }
  return null;
}

/** As a teacher may write it: a client keeps some of its old links, and reads also while it has none. */
function looseScriptOf(seed) {
  const random = seededRandom(seed);
  const lines = renderPlan(planOf(seed)).flatMap((line) => {
    const [, client] = /^breakConnection ([5-8]) /.exec(line) ?? [];
    return client === undefined ? [line] : [[], [line], [line, `get ${client} x`]][random.below(3)];
  });
  return commandsIn(lines);
}

describe('a correct store is never accused', () => {
  test.each(Object.keys(CORRECT))('%s', async (name) => {
    expect(await firstFailure(CORRECT[name], { forbidErrDep: true })).toBeNull();
    expect(await firstFailure(CORRECT[name], { forbidErrDep: true }, looseScriptOf)).toBeNull();
  });

  test.each(Object.keys(WHOLE_SESSION))('%s, unless ERR_DEP is forbidden for unused keys', async (name) => {
    expect(await firstFailure(WHOLE_SESSION[name], {})).toBeNull();
    expect(await firstFailure(WHOLE_SESSION[name], {}, looseScriptOf)).toBeNull();
    expect((await firstFailure(WHOLE_SESSION[name], { forbidErrDep: true })).breach.rules).toEqual([
      'refused-unused-key',
    ]);
  });

  test('ERR_KEY for a known key, only if that is allowed', async () => {
    expect(await firstFailure(KEY_FIRST, { allowErrKey: true })).toBeNull();
    expect((await firstFailure(KEY_FIRST, {})).breach.reasons[0]).toMatch(/and now gets ERR_KEY/);
  });
});

describe('a faulty store is caught, and its script is shrunk', () => {
  test.each([
    ['no tie-break', 'convergence|monotonic-reads'],
    ['two rounds of stabilize', 'convergence|durability'],
    ['never relays', 'convergence|durability'],
    ['stabilize ignores partitions', 'crossed-partition'],
    ['reads are not remembered', 'monotonic-reads'],
    ['puts are not remembered', 'read-your-writes|monotonic-writes'],
    ['a move loses the session', 'read-your-writes|monotonic-'],
    ['a put ignores the session', 'monotonic-'],
    ['a kill drops replicated writes', 'convergence|durability|needless-refusal'],
    ['refuses an equal version', 'needless-refusal'],
    ['always ERR_DEP', 'needless-refusal'],
    ['compares times as text', 'monotonic-|read-your-writes'],
  ])('%s', async (name, rule) => {
    // The lenient rules must suffice.
    const rules = { allowErrKey: true };
    const found = await firstFailure(FAULTY[name], rules);
    const attempt = (plan) => observe(commandsOfPlan(plan), runnerOf(FAULTY[name]), rules);
    const { observed, repeats, failures } = await shrinkPlan(planOf(found.seed), found, attempt, () => true);
    expect(observed.breach.rules.join()).toMatch(new RegExp(rule));
    expect(observed.commands.length).toBeLessThanOrEqual(20);
    expect([failures, repeats]).toEqual([5, 5]);
  });

  test('a failure that never repeats is shown as it was observed', async () => {
    const found = await firstFailure(FAULTY['never relays'], {});
    const attempt = (plan) => observe(commandsOfPlan(plan), runnerOf({}), {});
    expect(await shrinkPlan(planOf(found.seed), found, attempt, () => true)).toEqual({
      observed: found,
      repeats: 5,
      failures: 0,
    });
  });
});

test('the scripts have partitions, chains, kills, late joins and roaming clients, and a seed repeats its script', () => {
  const scripts = SEEDS.map((seed) => renderPlan(planOf(seed)).join('\n'));
  for (const pattern of [/breakConnection [0-4]/, /killServer/, /put .*joinServer/s, /createConnection [5-8]/])
    expect(scripts.filter((it) => pattern.test(it)).length, `${pattern}`).toBeGreaterThan(20);
  expect(renderPlan(planOf(7)).join('\n')).toBe(scripts[6]);
  expect(SEEDS.map((seed) => whyUnjudged(commandsOfPlan(planOf(seed)))).filter(Boolean)).toEqual([]);
});
