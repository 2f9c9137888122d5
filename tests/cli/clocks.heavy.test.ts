import { expect, onTestFinished, test, vi } from 'vitest';
import { formatChangeJson } from '../../src/cli/kv/client-format.js';
import { binary, connect, dateOf, millisecondsOf } from '../../src/client/library.js';
import { encodeToken } from '../../src/client/session/token.js';
import { Skips } from '../../src/kv/core/editions/skips.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { Replica } from '../../src/kv/core/replica/replica.js';
import { HYBRID_TICKS_PER_MS } from '../../src/kv/core/time/clock.js';
import { openReplica } from '../../src/server/library.js';
import { caller, running } from '../console/running.js';
import { jsonIn, run, start } from './running.js';

/* How the commands, the library, the metrics and the console show clocks and the dates of writes. */

const HOUR = 3_600_000;

async function open(id, options = {}) {
  const replica = await openReplica({ id, listen: 0, antiEntropyMs: 50, ...options });
  onTestFinished(() => replica.close());
  return { id, replica, at: `127.0.0.1:${replica.address.port}` };
}

/** The environment of a process whose clock is off by `skewMs`. */
function withClock(skewMs) {
  const script = `const now = Date.now; Date.now = () => now() + ${skewMs};`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(script)}` };
}

/** A server in its own process. */
async function skewed(id, skewMs) {
  const env = withClock(skewMs);
  const { first } = await running(['server', '--id', id, '--anti-entropy', '50ms', '--metrics-port', '0'], env);
  const metric = async (name) => {
    const text = await (await fetch(`http://127.0.0.1:${first.metricsPort}/metrics`)).text();
    return Number(new RegExp(`^${name}\\S* (.*)$`, 'm').exec(text)?.[1]);
  };
  return { id, at: `127.0.0.1:${first.port}`, metric };
}

const link = (one, other) => run(['link', `${other.id}=${other.at}`, '--at', one.at]);
const linesOf = async (...words) => (await run(words)).out.trimEnd().split('\n');
const isNow = (time) => Math.abs(new Date(time).getTime() - Date.now()) < 60_000;
const consoleAt = async ({ at }) => caller((await running(['console', '--at', at])).first.console);

/** Pulls the accept time of a replica 20 hours ahead. */
async function pullAhead(sessions) {
  const needs = { writeNeeds: new VersionVector(), otherNeeds: new VersionVector(), keyNeeds: [] };
  const highest = (Date.now() + 20 * HOUR) * HYBRID_TICKS_PER_MS;
  return sessions.session({ token: encodeToken({ guarantees: [], highest, ...needs }, 'default') }).put('ahead', '');
}

test.each([2 * HOUR, -2 * HOUR])(
  'a load keeps the expiry of values on a machine that is off by %i ms',
  async (skewMs) => {
    const [office, ...others] = [await open('office'), await open('depot'), await open('till')];
    for (const other of others) await link(office, other);
    const agreed = async () => JSON.parse((await run(['status', '--json', '--at', office.at])).out).clocks.agreed;
    await expect.poll(agreed).not.toBeNull();
    const lineOf = (key, inMs) => JSON.stringify({ key, value: 'tea', until: new Date(Date.now() + inMs) });
    const input = `${lineOf('live', HOUR)}\n${lineOf('over', -HOUR)}\n`;
    const { stdout } = await start(['load', '-', '--at', office.at], { input, env: withClock(skewMs) });
    expect(Buffer.from(stdout).toString()).toBe('entries 2\nexpired 1\n');
    const [{ key, until }] = jsonIn((await run(['dump', '--at', office.at])).out);
    expect([key, isNow(Date.parse(until) - HOUR)]).toEqual(['live', true]);
  },
);

test('a wrong clock is shown beside the only peer, and then beside the agreed time', async () => {
  const [till, office, depot] = [await skewed('till', -HOUR), await open('office'), await open('depot')];
  expect(await till.metric('barista_clock_error_seconds')).toBeNaN();
  await link(till, office);
  await expect.poll(() => till.metric('barista_clock_error_seconds')).toBeCloseTo(-3_600, -1);
  expect(await linesOf('status', '--at', till.at)).toContainEqual(
    expect.stringMatching(/^notice +the clocks of replicas till and office differ by 60 min/),
  );

  await link(till, depot);
  const clocksAt = async ({ at }) => JSON.parse((await run(['status', '--json', '--at', at])).out).clocks;
  await expect.poll(async () => (await clocksAt(till)).agreed).not.toBeNull();
  const { own, agreed, peers } = await clocksAt(till);
  expect([own + HOUR, agreed, ...peers.map(({ time }) => time)].map(isNow)).toEqual([true, true, true, true]);
  expect(peers.map(({ id }) => id).sort()).toEqual(['depot', 'office']);
  expect(await till.metric('barista_clock_error_seconds')).toBeCloseTo(-3_600, -1);
  expect(await linesOf('status', '--at', till.at)).toContainEqual(
    expect.stringMatching(/^notice +the clock of replica till \(this machine\) is 60 min slow/),
  );

  const call = await consoleAt(till);
  const errors = async () =>
    Object.fromEntries((await call('cluster')).replicas.map(({ id, facts }) => [id, facts?.clockAheadMs / HOUR]));
  const right = expect.closeTo(0);
  await expect.poll(errors, { timeout: 20_000 }).toEqual({ till: expect.closeTo(-1), office: right, depot: right });
});

test('accept times that are far ahead are no fault of any clock', async () => {
  const [till, office] = [await skewed('till', 0), await open('office')];
  await link(till, office);
  await (await pullAhead(office.replica)).replicated(2);
  expect(await till.metric('barista_clock_ahead_seconds')).toBe(0);
  expect(await till.metric('barista_clock_error_seconds')).toBeCloseTo(0, 0);
  expect((await run(['status', '--at', till.at])).out).not.toMatch(/notice|drift/);
  expect((await linesOf('verify', '--at', till.at)).at(-1)).toMatch(/^equal up to \d+$/);
});

test('history, conflicts, watches, the log and the console give the date of a write', async () => {
  const [till, office] = [await open('till'), await open('office')];
  const client = await connect({ endpoints: [office.at] });
  onTestFinished(() => client.close());
  await client.session().put('plain', '');
  const [plain] = (await client.session().history('plain')).writes;
  expect([plain.date, isNow(dateOf(plain))]).toEqual([undefined, true]);
  expect((await run(['history', 'plain', '--at', office.at])).out).not.toContain('written');

  const watch = client.watch('price', { codec: binary });
  await watch.begun();
  for (const { id, replica } of [till, office]) {
    await pullAhead(replica);
    await replica.session().put('price', id);
  }
  await link(till, office);
  await expect.poll(() => client.conflicts({ prefix: 'price' }).toArray()).toHaveLength(1);
  const [{ lost, winner }] = await client.conflicts({ prefix: 'price' }).toArray();
  const { writes } = await client.session().history('price');
  const { value: change } = await watch[Symbol.asyncIterator]().next();
  for (const write of [lost, winner, ...writes, writes[0].fate.by, change]) {
    expect([isNow(dateOf(write)), isNow(millisecondsOf(write.stamp.acceptTime))]).toEqual([true, false]);
  }

  const [first, second] = [lost, winner].map((write) => dateOf(write).toISOString());
  const at = ['--at', office.at];
  expect((await run(['conflicts', 'price', ...at])).out).toContain(`; written ${first}; winner written ${second}\n`);
  for (const words of [['history', 'price'], ['log']])
    expect((await run([...words, ...at])).out).toContain(`; written ${first}\n`);
  const jsonOf = async (command) => jsonIn((await run([command, 'price', '--json', ...at])).out)[0];
  expect(await jsonOf('conflicts')).toMatchObject({ date: first, winner: { date: second } });
  expect(await jsonOf('history')).toMatchObject({ date: first, to: { date: second } });
  expect(JSON.parse(formatChangeJson(change, null)).date).toBe(first);

  const call = await consoleAt(office);
  const [row] = (await call('conflicts', { at: 'office', prefix: 'price', from: '' })).rows;
  const [listed] = (await call('keys', { at: 'office', prefix: 'price', from: '', folders: false })).rows;
  const times = [row.loser, row.winner, row.current, listed.stored].map(({ time }) => new Date(time).toISOString());
  expect(times).toEqual([first, second, second, second]);
  const errors = (await call('cluster')).replicas.map(({ facts }) => Math.abs(facts?.clockAheadMs ?? 0));
  expect(Math.max(...errors)).toBeLessThan(1_000);
});

test('a client orders its sessions after what it has heard, also while all accept times are ahead', async () => {
  const office = await open('office');
  const { stamp } = await pullAhead(office.replica);
  const client = await connect({ endpoints: [office.at] });
  onTestFinished(() => client.close());
  const accept = vi.spyOn(Replica.prototype, 'accept');
  onTestFinished(() => accept.mockRestore());
  await client.session().put('k', 'v');
  expect(accept.mock.calls[0][0].after).toBeGreaterThanOrEqual(stamp.acceptTime);
});

test('a date is in UTC also after a skip of 0.3.0', () => {
  const skips = new Skips(null, { offsetMs: 1, from: 10, until: 5_000 });
  expect([skips.dateOf(9), skips.dateOf(6_000), skips.dateOf(9_000, 6_000)]).toEqual([undefined, 3_952, 3_952]);
});
