import { expect, test } from 'vitest';
import { LinkedCluster } from '../../master/cluster/linked-cluster.js';
import { Runner } from '../../master/runner.js';
import { SimulatedWorld } from '../../master/worlds/simulated-world.js';
import { pickOf, seededRandom } from '../../src/base/random.js';
import { PROTOCOL_VERSION } from '../../src/kv/core/messages/messages.js';
import { DEFAULT_SETTINGS } from '../../src/kv/driver/settings.js';
import { isLong } from '../support/length.js';

/* Elections are random, but a script's output must not be: random scripts print the same with any seed. */

const SCRIPTS = isLong ? 300 : 12;
const LINES = 40;

const SPEC = {
  terms: {
    protocol: PROTOCOL_VERSION,
    cluster: 'simulated',
    tieBreak: 'higher',
    clock: 'logical',
    retryWindowMs: 600_000,
  },
  maxDriftMs: null,
  settings: { ...DEFAULT_SETTINGS, antiEntropyMs: null, compactMs: null },
};

/** Draws a script about a group, with partitions, kills and pauses. */
function drawScript(seed) {
  const random = seededRandom(seed);
  const servers = ['a', 'b', 'c', 'd', 'e'].slice(0, 3 + random.below(3));
  const server = () => pickOf(servers, random);
  const client = () => `c${server()}`;
  const path = () => `/${pickOf(['x', 'y'], random)}`;
  const lines = [
    ...servers.map((id) => `joinServer ${id}`),
    ...servers.map((id) => `joinClient c${id} ${id}`),
    `initGroup ${servers.join(' ')}`,
  ];
  const forms = [
    () => `breakConnection ${server()} ${server()}`,
    () => `breakConnection ${server()} ${server()}`,
    () => `createConnection ${server()} ${server()}`,
    () => `createConnection ${server()} ${server()}`,
    () => `killServer ${server()}`,
    () => `restartServer ${server()}`,
    () => `restartServer ${server()}`,
    () => `pause ${server()}`,
    () => `resume ${server()}`,
    () => `resume ${server()}`,
    () => `createConnection ${client()} ${server()}`,
    (i) => `createNode ${client()} ${path()} ${i}`,
    (i) => `setNode ${client()} ${path()} ${i}`,
    () => `removeNode ${client()} ${path()}`,
    () => `getNode ${client()} ${path()}`,
    (i) => `putAgreed ${client()} k ${i}`,
    () => `printLeader ${server()}`,
    () => `printTree ${server()}`,
    () => `printCommitted ${server()}`,
  ];
  for (let i = 0; i < LINES; i++) lines.push(pickOf(forms, random)(i));
  return lines;
}

/** Runs a script in a world with this seed. Returns all its output. */
async function play(lines, seed) {
  const said = [];
  const output = { print: (line) => said.push(line), drained: () => undefined, flush: () => undefined };
  const options = { guarantees: [], timeoutMs: 2_000, clock: 'logical', antiEntropyMs: null };
  const cluster = new LinkedCluster(new SimulatedWorld(SPEC, { dataDir: null, durable: true, seed }), options);
  const report = (line, { code, message }) => {
    expect(message).not.toContain('did not converge');
    said.push(`${line}: ${code}`);
  };
  const runner = new Runner(cluster, output, report, (line, text) => said.push(`${line}: ${text}`));
  for (const [i, line] of lines.entries()) {
    said.push(`> ${line}`);
    await runner.run(i, line);
    await runner.settle();
  }
  await cluster.close();
  return said;
}

test('a script about a group prints the same whoever was elected', async () => {
  for (let seed = 1; seed <= SCRIPTS; seed++) {
    const lines = drawScript(seed);
    const first = await play(lines, 1);
    for (const chance of [2, 3]) expect(await play(lines, chance), `script ${seed}`).toEqual(first);
  }
});
