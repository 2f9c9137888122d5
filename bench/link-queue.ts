import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { QueueAsk, Sender } from './link-queue-worker.js';
import { type CaseRow, isSelected, report } from './measure.js';
import { freshPath } from './scratch.js';
import { startWorker, type Worker } from './worker.js';

/*
 * A shop uploads a backlog through a modem with a deep queue, while another program measures its round trip. Shops, modem
 * and office are network namespaces, so this needs Linux and root. docs/PERFORMANCE.md has the method.
 */

const RATES = { '1 Mbit/s': 125_000, '64 kbit/s': 8_000 };
const SENDERS: readonly Sender[] = [
  'plain TCP',
  'replica',
  'replica behind NAT',
  'device',
  'site',
  'replica beside plain TCP',
];
const QUEUE_SECONDS = 2;
const [WARM_UP_SECONDS, MEASURED_SECONDS] = [15, 40];
const POLL_MS = 400;
const WORKER = fileURLToPath(new URL('link-queue-worker.js', import.meta.url));

const spaces: string[] = [];
const ip = (line: string): unknown => execFileSync('ip', line.split(' '), { stdio: 'pipe' });
process.once('exit', () => spaces.map((space) => ip(`netns del ${space}`)));

function addSpace(name: string): string {
  const space = `barista-${process.pid}-${name}`;
  ip(`netns add ${space}`);
  spaces.push(space);
  ip(`-n ${space} link set lo up`);
  return space;
}

/** Connects a namespace to the modem. It gets the address `subnet`.2, and reaches `to` through it. */
function connect(modem: string, space: string, device: string, subnet: string, to: string): void {
  ip(`-n ${modem} link add ${device} type veth peer name ${device} netns ${space}`);
  ip(`-n ${modem} addr add ${subnet}.1/24 dev ${device}`);
  ip(`-n ${modem} link set ${device} up`);
  ip(`-n ${space} addr add ${subnet}.2/24 dev ${device}`);
  ip(`-n ${space} link set ${device} gso_max_segs 1 up`);
  ip(`-n ${space} route add ${to} via ${subnet}.1 congctl cubic`);
}

function workerIn(space: string): Worker<QueueAsk, number | string> {
  return startWorker(WORKER, ['netns', 'exec', space, process.execPath], 'ip');
}

async function measure(): Promise<readonly CaseRow[]> {
  const [modem, officeSpace] = [addSpace('modem'), addSpace('office')];
  ip(`netns exec ${modem} sysctl -qw net.ipv4.ip_forward=1`);
  const office = workerIn(officeSpace);
  const cases = Object.entries(RATES)
    .flatMap(([rate, bytesPerSecond]) =>
      SENDERS.map((sender) => ({ name: `${rate}, ${sender}`, sender, bytesPerSecond })),
    )
    .filter(({ name }) => isSelected(name));
  const shops = [];
  for (const [number, { name, sender, bytesPerSecond }] of cases.entries()) {
    const space = addSpace(`${number}`);
    connect(modem, space, `lan${number}`, `10.77.${number}`, 'default');
    connect(modem, officeSpace, `wan${number}`, `10.78.${number}`, `10.77.${number}.0/24`);
    const queue = `rate ${8 * bytesPerSecond}bit burst 1600 limit ${QUEUE_SECONDS * bytesPerSecond}`;
    ip(`netns exec ${modem} tc qdisc add dev wan${number} root tbf ${queue}`);
    const token = `${await office.ask({ kind: 'serve', number, sender })}`;
    const shop = workerIn(space);
    const bytes = 1.5 * (WARM_UP_SECONDS + MEASURED_SECONDS) * bytesPerSecond;
    await shop.ask({ kind: 'fill', number, sender, token, bytes, dataDir: freshPath('shop') });
    shops.push({ name, number, bytesPerSecond, shop });
  }

  await Promise.all(shops.map(({ shop }) => shop.ask({ kind: 'send' })));
  await sleep(1_000 * WARM_UP_SECONDS);
  // Keys arrive in steps, so a rate is measured from the first step to the last.
  const steps = cases.map((): { readonly at: number; readonly bytes: number }[] => []);
  const pinged = Promise.all(shops.map(({ shop }) => shop.ask({ kind: 'ping', seconds: MEASURED_SECONDS })));
  for (const endAt = performance.now() + 1_000 * MEASURED_SECONDS; performance.now() < endAt; await sleep(POLL_MS)) {
    for (const [number, seen] of steps.entries()) {
      const bytes = Number(await office.ask({ kind: 'count', number }));
      if (bytes !== seen.at(-1)?.bytes) seen.push({ at: performance.now(), bytes });
    }
  }
  const delays = await pinged;
  const rates = steps.map(([, first, ...later]) => {
    const last = later.at(-1);
    return first === undefined || last === undefined ? 0 : (1_000 * (last.bytes - first.bytes)) / (last.at - first.at);
  });
  for (const { shop } of shops) shop.end();
  await office.ask({ kind: 'close' });
  return shops.map(({ name, number, bytesPerSecond }) => ({
    measure: name,
    cells: {
      "Other program's round trip": `${Math.round(Number(delays[number])).toLocaleString('en')} ms`,
      'Share of the link': ((rates[number] ?? 0) / bytesPerSecond).toFixed(2),
    },
  }));
}

if (process.platform === 'linux' && process.getuid?.() === 0) report('link-queue', await measure());
else console.error('link-queue needs Linux and root, for network namespaces.');
