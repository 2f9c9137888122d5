import dns from 'node:dns';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { forgetLookup, lookUp } from '../../src/net/lookup.js';
import { serverNameOf } from '../../src/net/server-name.js';

let count = 0;
let host: string;

beforeEach(() => {
  host = `depot-${++count}.test`;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
});

afterEach(() => {
  forgetLookup(host);
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function resolverThatTakes(ms: number) {
  const answer = (_host, _options, done) => setTimeout(done, ms, null, [{ address: '192.0.2.1', family: 4 }]);
  return vi.spyOn(dns, 'lookup').mockImplementation(answer as never);
}

/** Looks the host up, and lets so much time pass. Returns the address, the error, or undefined if it still waits. */
async function lookedUp(withinMs: number) {
  let result: string | undefined;
  lookUp(host, (error, [address]) => {
    result = error?.message ?? address;
  });
  await vi.advanceTimersByTimeAsync(withinMs);
  return result;
}

test('a lookup has its own limit, and its late answer serves the next attempt', async () => {
  const resolver = resolverThatTakes(45_000);
  expect(await lookedUp(30_000)).toBe('no answer within 30 s');
  await vi.advanceTimersByTimeAsync(40_000);
  expect(await lookedUp(0)).toBe('192.0.2.1');
  expect(resolver).toHaveBeenCalledOnce();
});

test('an attempt joins the lookup that is running', async () => {
  const resolver = resolverThatTakes(8_000);
  expect(await lookedUp(6_000)).toBeUndefined();
  expect(await lookedUp(2_000)).toBe('192.0.2.1');
  expect(resolver).toHaveBeenCalledOnce();
});

test.each([
  ['a quick answer at once', 10, 0],
  ['a slow answer after a minute', 5_000, 60_000],
])('a host that moves is found, because %s is asked for again', async (_, tookMs, laterMs) => {
  const resolver = resolverThatTakes(tookMs);
  await lookedUp(tookMs + laterMs);
  await lookedUp(tookMs);
  expect(resolver).toHaveBeenCalledTimes(2);
});

test.each([
  ['depot.example.com', 'depot.example.com'],
  ['Depot.Example.com.', 'depot.example.com'],
  ['café.example', 'xn--caf-dma.example'],
  ['192.0.2.1', ''],
  ['127.1', ''],
  ['2001:db8::1', ''],
  ['fe80::1%eth0', ''],
])('TLS sends %s as "%s"', (name, sent) => {
  expect(serverNameOf(name)).toBe(sent);
});
