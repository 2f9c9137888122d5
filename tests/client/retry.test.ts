import { describe, expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { Backoff } from '../../src/base/retry/backoff.js';
import { Failover, UNTIMED } from '../../src/base/retry/failover.js';
import { GroupRetry } from '../../src/base/retry/group-retry.js';
import { pauseAfter } from '../../src/base/retry/repeat.js';
import { Routing } from '../../src/base/retry/routing.js';
import { retrying } from '../../src/client/session/retrying.js';

const error = (code, particulars = {}) => BaristaError.of(code, 'failed', particulars);
const systemError = (code, syscall) => error('ERR_CONN', { cause: Object.assign(new Error(), { code, syscall }) });
const NEVER_SENT = systemError('ECONNREFUSED', 'connect');

describe('failover', () => {
  test.each(['ERR_CONN', 'ERR_STORAGE'])('does not retry a write beyond the retry window after %s', (code) => {
    const failover = new Failover(undefined, 1_000);
    failover.round(['a', 'b', 'c'], UNTIMED);
    expect(failover.after(fail(error(code)), { ...UNTIMED, elapsedMs: 999 })).toEqual({ kind: 'send', to: 'b' });
    expect(failover.after(fail(error(code)), { ...UNTIMED, elapsedMs: 1_000 })).toEqual({ kind: 'exhausted' });
  });

  test('stops at an error that no replica can avoid', () => {
    const failover = new Failover();
    failover.round(['a', 'b'], UNTIMED);
    expect(failover.after(fail(error('ERR_DENIED')), UNTIMED)).toMatchObject({ kind: 'fail' });
  });
});

describe('routing', () => {
  const at = (nowMs, leftMs = 10_000 - nowMs) => ({ nowMs, leftMs, elapsedMs: nowMs });
  const endpoints = () => [9, 1].map((ms) => ({ id: `r${ms}`, roundTripMs: ms, backoff: new Backoff(() => 1) }));

  test('tries the nearest endpoint first, and doubles the backoff after each failed round', () => {
    const routing = new Routing(endpoints(), {});
    const steps = [0, 50, 150].flatMap((now) => [
      routing.round(at(now)).to.id,
      routing.after(fail(error('ERR_CONN')), at(now)).to.id,
      routing.after(fail(error('ERR_CONN')), at(now)).ms,
    ]);
    expect(steps).toEqual(['r1', 'r9', 50, 'r1', 'r9', 100, 'r1', 'r9', 200]);
  });

  test("the caller's own deadline neither penalizes an endpoint nor hides an earlier error", () => {
    const all = endpoints();
    const routing = new Routing(all, {});
    routing.round(at(0));
    routing.after(fail(error('ERR_OVERLOADED')), at(0));
    const last = routing.after(fail(error('ERR_TIMEOUT')), at(10_000));
    expect(last).toMatchObject({ kind: 'expired', cause: { code: 'ERR_OVERLOADED' } });
    expect(all[0].backoff.lastError).toBeNull();
  });
});

describe('a statement', () => {
  const statement = () => new GroupRetry('sql', { kind: 'run', clientTime: 7, isAgain: false }, { what: 'run' });

  test.each([
    ['limit-reached', { kind: 'fail', afterMs: 0, error: { code: 'ERR_OVERLOADED', reason: 'limit-reached' } }],
    [undefined, { kind: 'wait' }],
  ])('that is refused with the reason %s is retried only if that can help', (reason, step) => {
    const retry = statement();
    retry.round(10_000);
    retry.attempt(10_000);
    retry.received(fail(error('ERR_OVERLOADED')));
    retry.attempt(10_000);
    const refusal = error('ERR_OVERLOADED', { reason });
    const response = retry.received(fail(refusal));
    expect(retry.isEnough(response.value)).toBe(step.kind === 'fail');
    expect(retry.afterRound(response, { leftMs: 9_990, elapsedMs: 10 })).toMatchObject(step);
    expect(retry.isOutcomeUnknown(refusal)).toBe(false);
  });

  test('is retried under the same sequence number, and marked as a retry', () => {
    const retry = statement();
    retry.round(10_000);
    expect([retry.attempt(10_000), retry.attempt(9_000)]).toMatchObject([
      { clientTime: 7, isAgain: false },
      { clientTime: 7, isAgain: true },
    ]);
  });

  test.each([
    ['was never sent', [NEVER_SENT], 'ERR_CONN', false],
    ['lost its route after it was sent', [systemError('EHOSTUNREACH', 'read')], 'ERR_CONN', true],
    ['waited for a lock while another member was down', [NEVER_SENT, error('ERR_SQL_BUSY')], 'ERR_SQL_BUSY', false],
    ['waited for a lock after a lost response', [error('ERR_CONN'), error('ERR_SQL_BUSY')], 'ERR_OUTCOME', true],
    ['reached only a replica outside the group', [error('ERR_GROUP')], 'ERR_GROUP', false],
    ['reached such a replica after a lost response', [error('ERR_CONN'), error('ERR_GROUP')], 'ERR_GROUP', true],
    ['was shed after a lost response', [error('ERR_TIMEOUT'), error('ERR_OVERLOADED')], 'ERR_OVERLOADED', true],
    ['belongs to a lost transaction', [error('ERR_CONN'), error('ERR_TRANSACTION')], 'ERR_TRANSACTION', false],
  ])('that %s fails with the right certainty', (_, failures, code, isUnknown) => {
    const retry = statement();
    retry.round(50);
    const outcomes = failures.map((failure) => {
      retry.attempt(50);
      return retry.received(fail(failure));
    });
    const step = retry.afterRound(outcomes.at(-1), { leftMs: 10, elapsedMs: 9_990 });
    expect([step.error.code, retry.isOutcomeUnknown(step.error)]).toEqual([code, isUnknown]);
  });

  test('fails at once if it was applied and its result is lost', () => {
    const retry = statement();
    const refused = retry.received(fail(error('ERR_OUTCOME', { reason: 'result-lost' })));
    const step = retry.afterRound(refused, { leftMs: 9_000, elapsedMs: 1_000 });
    expect(step).toMatchObject({ kind: 'fail', error: { reason: 'result-lost' }, afterMs: 0 });
  });

  test('waits for a group that is not bootstrapped, but not for a replica outside any group', () => {
    const stepFor = (refusal) => statement().afterRound(succeed({ refusal }), { leftMs: 9_000, elapsedMs: 1_000 }).kind;
    expect(stepFor(error('ERR_GROUP', { reason: 'not-bootstrapped' }))).toBe('wait');
    expect(stepFor(error('ERR_GROUP'))).toBe('fail');
  });

  test('reports that a group is not bootstrapped instead of starting a round that would time out', () => {
    const refusal = error('ERR_GROUP', { reason: 'not-bootstrapped' });
    const step = statement().afterRound(succeed({ refusal }), { leftMs: 205, elapsedMs: 4_795 });
    expect(step).toMatchObject({ kind: 'fail', error: { code: 'ERR_GROUP' } });
  });
});

test('a repeated request stops at its limits, and at a permanent error', async () => {
  const attemptsFor = async (code, limits) => {
    let attempts = 0;
    const attempt = () => {
      attempts += 1;
      return Promise.reject(error(code));
    };
    await expect(retrying(attempt, { pauseMs: 0, attemptsMax: 3, ...limits })).rejects.toMatchObject({ code });
    return attempts;
  };
  expect(await attemptsFor('ERR_CONN', {})).toBe(3);
  expect(await attemptsFor('ERR_DENIED', {})).toBe(1);
  expect(await attemptsFor('ERR_CONN', { when: () => false })).toBe(1);
  const limits = { pauseMs: 5, withinMs: 100 };
  expect([100, 101].map((ms) => pauseAfter(error('ERR_CONN'), 9, ms, limits))).toEqual([5, null]);
});
