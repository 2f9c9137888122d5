import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { runHere } from '../../cli/here.js';
import { Daemon } from '../../hub/processes.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';
import { wrongClock } from '../../support/wrong-clock.js';
import { releaseWithSkips } from './released.js';

/* Upgrades from release 0.3.0, which restamped the writes of a wrong clock, or let the cluster's time skip ahead. */

const [HOUR, DAY] = [3_600_000, 86_400_000];
const eventually = (read) => expect.poll(read, { timeout: 40_000, interval: 200 });

let lastCommand = Promise.resolve();
/** Commands in this process share their output, so they run one at a time. */
function command(words) {
  lastCommand = lastCommand.then(() => runHere(words));
  return lastCommand;
}

/** A machine that keeps its data directory, its port and its peers. */
class Machine {
  #daemon = null;

  constructor(id, folder, port, terms) {
    Object.assign(this, { id, port, terms, dataDir: join(folder, id), at: `127.0.0.1:${port}`, peers: [] });
  }

  async start(program, errorMs = 0, options = []) {
    await this.stop();
    const peers = this.peers.flatMap(({ id, at }) => ['--peer', `${id}=${at}`]);
    const words = ['server', '--id', this.id, '--port', `${this.port}`, '--data-dir', this.dataDir, ...peers];
    const all = [...words, '--anti-entropy', '300ms', ...this.terms, ...options];
    this.#daemon = await new Daemon(all, program, wrongClock(errorMs)).start();
  }

  async stop() {
    this.#daemon?.child.kill('SIGTERM');
    await this.#daemon?.child;
    this.#daemon = null;
  }

  async run(...words) {
    const { status, out, error } = await command([...words, '--timeout', '20s', '--at', this.at]);
    expect(status, `${out}${error}`).toBe(0);
    return out.trimEnd();
  }

  shows(...lines) {
    return eventually(() => this.run('store')).toBe(lines.join('\n'));
  }
}

/** Three members of release 0.3.0. `links` are pairs of their positions. */
async function shop(links, terms = []) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-clocks-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const [old, all] = [releaseWithSkips(), []];
  for (const id of ['office', 'till', 'van']) all.push(new Machine(id, folder, await freePort(), terms));
  for (const [from, to] of links) all[from].peers.push(all[to]);
  await each(all, (machine) => machine.start(old));
  await each(all, (machine) => machine.run('increment', 'opened', '1'));
  await each(all, (machine) => machine.shows('opened:3'));
  return { old, all };
}

const each = (machines, work) => Promise.all(machines.map(work));
const MESH = [
  [0, 1],
  [1, 2],
  [2, 0],
];
const CHAIN = MESH.slice(0, 2);

/** Checks the time to live that is left of a value, to within the duration of a test. */
async function expectLeft(machine, key, ms, errorMs = 0) {
  const { until } = JSON.parse(await machine.run('get', key, '--json'));
  expect(Math.round((Date.parse(until) - Date.now() - errorMs - ms) / 600_000), `${key} at ${machine.id}`).toBeCloseTo(
    0,
  );
}

describe('writes that 0.3.0 restamped while a member with the originals was absent', () => {
  test.each([
    ['is upgraded before it returns', true, false],
    ['is upgraded, and compacts them before it returns', true, true],
    ['returns with 0.3.0', false, false],
  ])('count once, and lose to later writes, if that member %s', async (_, isUpgraded, compacts) => {
    const { old, all } = await shop(MESH, ['--retry-window', '1s']);
    const [office, till, van] = all;
    await each(all, (machine) => machine.stop());
    await each([till, van], (machine) => machine.start(old, 30 * DAY));
    await till.run('increment', 'sold', '5');
    await till.run('put', 'price', 'old');
    await till.run('put', 'cart', 'tea', '--ttl', '2h');
    await van.shows('cart:tea', 'opened:3', 'price:old', 'sold:5');
    await van.stop();
    await each([office, till], (machine) => machine.start(old));
    await office.shows('cart:tea', 'opened:3', 'price:old', 'sold:5');
    await office.run('put', 'price', 'new');

    if (compacts) {
      await each([office, till], (machine) => machine.stop());
      await van.start(CLI, 0, ['--horizon', '2s']);
      await eventually(async () => (await command(['compact', '--at', van.at])).out).toMatch(/^writes \d+ 0$/m);
    }
    await each([office, till], (machine) => machine.start(CLI));
    await van.start(isUpgraded ? CLI : old);
    await each(all, (machine) => machine.shows('cart:tea', 'opened:3', 'price:new', 'sold:5'));
    if (!isUpgraded) await van.start(CLI);
    await van.run('increment', 'sold', '1');
    await each(all, (machine) => machine.shows('cart:tea', 'opened:3', 'price:new', 'sold:6'));
    await each(all, (machine) => expectLeft(machine, 'cart', 2 * HOUR));
    expect(await office.run('verify', '--patience', '30s')).toMatch(/^equal up to /m);
  });
});

describe('after a skip of 0.3.0 that a member has missed', () => {
  test.each([
    ['a year', 'is upgraded', {}],
    ['a year', 'runs 0.3.0', { isUpgraded: false }],
    ['a year', 'has the wrong stamps too', { wasAhead: true }],
    ['an hour', 'is away for a day', { skipMs: HOUR, awayMs: DAY }],
  ])('of %s, values keep their time to live if that member %s', async (_, __, story) => {
    const { skipMs = 365 * DAY, awayMs = 0, isUpgraded = true, wasAhead = false } = story;
    const { old, all } = await shop(MESH);
    const [office, till, van] = all;
    await office.run('put', 'before', 'x', '--ttl', '100h');
    await each(all, (machine) => machine.shows('before:x', 'opened:3'));
    await each(all, (machine) => machine.stop());
    // The office cannot restamp a write of the till, so it skips.
    await each(wasAhead ? all : [office, till], (machine) => machine.start(old, skipMs));
    await till.run('put', 'during', 'x', '--ttl', '200h');
    await eventually(() => office.run('store')).toContain('during:x');
    if (wasAhead) await eventually(() => van.run('store')).toContain('during:x');
    await each([till, van], (machine) => machine.stop());
    await office.start(old);
    const { stdout } = await execa(process.execPath, [old, 'repair-clock', '--at', office.at]);
    expect(stdout).toContain('offline members');
    await till.start(old);
    await office.run('put', 'after', 'x', '--ttl', '300h');
    await till.shows('after:x', 'before:x', 'during:x', 'opened:3');
    await each(all, (machine) => machine.stop());

    await van.start(isUpgraded ? CLI : old, awayMs);
    await van.run('put', 'away', 'x', '--ttl', '400h');
    await each([office, till], (machine) => machine.start(CLI, awayMs));
    await office.run('put', 'upgraded', 'x', '--ttl', '500h');
    await each(all, (machine) => machine.shows('after:x', 'away:x', 'before:x', 'during:x', 'opened:3', 'upgraded:x'));
    await van.start(CLI, awayMs);
    for (const machine of all) {
      for (const [i, key] of ['before', 'during', 'after', 'away', 'upgraded'].entries())
        await expectLeft(machine, key, (i + 1) * 100 * HOUR, i < 3 ? 0 : awayMs);
    }
    expect(await office.run('verify', '--patience', '30s')).toMatch(/^equal up to /m);
  });
});

test.each([
  ['a mesh', MESH],
  ['a chain', CHAIN],
])('in %s of 0.3.0, the drift limit ends with the upgrade of the last member', async (_, links) => {
  const { all } = await shop(links);
  const [office, till, van] = all;
  for (const [i, machine] of [office, till].entries()) {
    await machine.start(CLI);
    await each(all, (it) => it.run('increment', 'sold', '1'));
    await each(all, (it) => it.shows('opened:3', `sold:${3 * (i + 1)}`));
  }
  // Without the till, the office has no agreed time, and follows its own clock.
  await till.stop();
  await office.start(CLI, HOUR);
  await office.run('increment', 'sold', '10');
  await till.start(CLI);
  await eventually(async () => (await command(['status', '--at', till.at])).out).toMatch(
    /^(drift|notice).*office.*ahead/m,
  );
  await van.run('increment', 'sold', '100');
  await till.shows('opened:3', 'sold:106');

  await van.start(CLI);
  await each(all, (machine) => machine.shows('opened:3', 'sold:116'));
  await van.run('put', 'cart', 'tea', '--ttl', '10m');
  await each([till, van], (machine) => machine.shows('cart:tea', 'opened:3', 'sold:116'));
  await expectLeft(till, 'cart', 600_000);
});
