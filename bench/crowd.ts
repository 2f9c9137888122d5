import { fork } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Address } from '../src/base/address.js';
import { callOnce, fastClients, flood, getFrame, openCrowd, quantile } from './crowd-clients.js';
import { type Row, report } from './measure.js';
import { freshPath, killed, minded } from './scratch.js';
import { procBytes, startServer } from './servers.js';

/*
 * The latency of fast clients among 2,000 slow or idle ones, and the behaviour of a server under three times its
 * capacity. The crowd runs in its own process.
 */

const CROWD = 2_000;
const FAST = 32;
const PAUSE_MS = 20;
/** Sides alternate in rounds, so that background load affects all equally. */
const ROUNDS = 3;
const ALONE_MS = 10_000;
const CROWDED_MS = 20_000;
/** Slow readers take a gigabyte at full speed before the buffers between them and the server are full. */
const SETTLING_MS = 3_000;
const CAPACITY_MS = 3_000;
const FLOOD_MS = 10_000;

async function main(): Promise<void> {
  const server = await startServer({ id: 'a', dataDir: freshPath('a') });
  const { address } = server;
  const measure = async (durationMs: number): Promise<readonly number[]> => {
    const { times, failed } = await fastClients(address, FAST, PAUSE_MS, durationMs);
    if (failed > 0) throw new Error(`${failed} fast clients were cut off`);
    return times;
  };
  await measure(3_000);
  const [alone, crowded]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    alone.push(...(await measure(ALONE_MS)));
    const crowd = minded(fork(fileURLToPath(import.meta.url), [JSON.stringify(address)]));
    await new Promise((resolve) => crowd.once('message', resolve));
    crowded.push(...(await measure(CROWDED_MS)));
    await killed(crowd);
  }
  const megabytes = procBytes(server.pid, 'VmHWM') / 1e6;

  await flood(address, null, CAPACITY_MS);
  const calm = await flood(address, null, CAPACITY_MS);
  const pressed = await flood(address, 3 * calm.answeredPerSecond, FLOOD_MS);
  const startedAt = performance.now();
  await callOnce(address, getFrame('small'));
  const next = performance.now() - startedAt;
  await server.kill();

  const compared = (part: number, name: string): Row => {
    const [with2000, without] = [quantile(crowded, part), quantile(alone, part)];
    return {
      measure: `${name} of ${FAST} fast clients beside ${CROWD} slow and silent ones`,
      barista: `${with2000.toFixed(1)} ms`,
      beside: `alone ${without.toFixed(1)} ms`,
      ratio: (with2000 / without).toFixed(2),
    };
  };
  report('crowd', [
    compared(0.5, 'median'),
    compared(0.99, '99th percentile'),
    { measure: 'most memory of the server meanwhile', barista: `${megabytes.toFixed(0)} MB`, beside: '', ratio: '' },
    {
      measure: `answered when asked for three times as much (${pressed.refused} calls refused, the next took ${next.toFixed(0)} ms)`,
      barista: `${pressed.answeredPerSecond.toFixed(0)}/s`,
      beside: `all it can do ${calm.answeredPerSecond.toFixed(0)}/s`,
      ratio: (pressed.answeredPerSecond / calm.answeredPerSecond).toFixed(2),
    },
  ]);
}

const address = process.argv[2];
if (address?.startsWith('{') !== true) await main();
else {
  await openCrowd(JSON.parse(address) as Address, CROWD);
  await delay(SETTLING_MS);
  process.send?.('open');
}
