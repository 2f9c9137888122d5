import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { hasNetworks, Machine } from './network.js';

/* Discovery between real processes on separate machines. No replica has a peer, so every link comes from discovery. */

const PATIENCE = { timeout: 90_000, interval: 300 };
const ONE_SHOT = fileURLToPath(new URL('one-shot.mjs', import.meta.url));
const GOODBYE = fileURLToPath(new URL('goodbye.mjs', import.meta.url));
const STRANGER = fileURLToPath(new URL('stranger.mjs', import.meta.url));

async function network(...ids) {
  const hub = await Machine.start();
  hub.addSwitch('lan', '10.2.0.254/24');
  await hub.run(`barista certs init certs --cluster shop --replicas ${ids}`);
  const add = async (id, cidr) => {
    const machine = await Machine.start();
    hub.copyTo(machine, 'certs/ca.crt', `certs/replica-${id}.crt`, `certs/replica-${id}.key`);
    const port = cidr === null ? null : hub.plug(machine, 'lan', cidr);
    const tls = `--tls-cert certs/replica-${id}.crt`;
    const ask = (command) => machine.run(`barista ${command} --at 127.0.0.1:7070 --timeout 30s ${tls}`);
    const status = async () => JSON.parse(await ask('status --json'));
    return {
      machine,
      port,
      ask,
      status,
      links: async () => (await status()).links.map(({ id, host }) => `${id}=${host}`),
      start: (options = '--discover') =>
        machine.serve(`barista server --id ${id} --cluster shop --port 7070 --data-dir data ${tls} ${options}`),
    };
  };
  return { hub, add };
}

test.runIf(hasNetworks)('tills find each other when the network comes up late, and after a new lease', async () => {
  const { hub, add } = await network('a', 'b', 'c');
  const [a, b, c] = await Promise.all([add('a', '10.2.0.1/24'), add('b', null), add('c', '10.2.0.3/24')]);
  // Docker gives every machine the same address on its own bridge.
  for (const { machine } of [a, b]) {
    machine.addSwitch('docker0', '172.17.0.1/16');
    machine.plug(await Machine.start(), 'docker0', '172.17.0.2/16');
  }
  await Promise.all([a.start(), b.start(), c.start('--host 0.0.0.0')]);
  await a.ask('put order/1 tea');

  const port = hub.plug(b.machine, 'lan', '10.2.0.2/24');
  await expect.poll(() => b.ask('get order/1'), PATIENCE).toBe('tea');
  expect(await a.links()).toEqual(['b=10.2.0.2']);

  hub.configure(`ip link set ${port} down`);
  b.machine.setAddress('10.2.0.22/24');
  a.machine.setAddress('10.2.0.11/24');
  hub.configure(`ip link set ${port} up`);
  await b.ask('put order/2 coffee');
  await expect.poll(() => a.ask('get order/2'), PATIENCE).toBe('coffee');
  await expect.poll(a.links, PATIENCE).toEqual(['b=10.2.0.22']);
  await expect.poll(b.links, PATIENCE).toEqual(['a=10.2.0.11']);
  // Discovery is off by default.
  expect(await c.links()).toEqual([]);
});

test.runIf(hasNetworks)('an unlinked, revoked, retired or foreign replica is not linked', async () => {
  const ids = ['a', 'unlinked', 'revoked', 'retired', 'foreign', 'b'];
  const { hub, add } = await network(...ids);
  const [a, unlinked, revoked, retired, foreign, b] = await Promise.all(
    ids.map((id, at) => add(id, `10.2.0.${at + 1}/24`)),
  );
  // The next shop has the same cluster name, and its own CA.
  await foreign.machine.run('rm -r certs; barista certs init certs --cluster shop --replicas foreign');
  await b.start('--host 0.0.0.0');
  await retired.start('--host 0.0.0.0 --peer b=10.2.0.6:7070');
  await retired.ask('put order/1 tea --replicated 2');
  await retired.machine.powerOff();
  await b.ask('retire retired');
  for (const option of ['--to x/', '--revoke']) {
    await hub.run(`barista limit revoked ${option} --authority certs --at 10.2.0.6:7070 --timeout 30s`);
  }
  await b.ask('unlink retired');
  await b.machine.powerOff();

  await Promise.all([a.start(), b.start()]);
  await expect.poll(async () => (await a.status()).retired.map(({ id }) => id), PATIENCE).toEqual(['retired']);
  await a.ask('unlink unlinked');
  await b.machine.powerOff();
  const others = [unlinked, revoked, retired, foreign];
  const servers = await Promise.all(
    others.map((other) => {
      // They would link each other.
      hub.configure(`bridge link set dev ${other.port} isolated on`);
      return other.start();
    }),
  );
  const reasons = [/an operator unlinked/, /were revoked/, /was retired/, /a different CA with the same name/];
  for (const [at, reason] of reasons.entries()) await expect.poll(servers[at].log, PATIENCE).toMatch(reason);
  for (const other of others) expect(await other.links()).toEqual([]);
  expect(await a.links()).toEqual(['b=10.2.0.6']);
});

test.runIf(hasNetworks)('false announcements and malformed packets neither redirect nor block a link', async () => {
  const { add } = await network('a', 'b', 'c');
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((id, at) => add(id, `10.2.0.${at + 1}/24`)));
  await Promise.all([a.start(), c.start('--host 0.0.0.0')]);
  // It announces b at the port of c, and many other replicas.
  const stranger = c.machine.spawn(`exec node '${STRANGER}' 10.2.0.3`);
  await new Promise((resolve) => stranger.stdout.once('data', resolve));
  await b.start();
  await a.ask('put order/1 tea --replicated 2');
  expect([await a.links(), await b.links(), await c.links()]).toEqual([['b=10.2.0.2'], ['a=10.2.0.1'], []]);
  expect(stranger.nodeChildProcess.exitCode).toBe(null);
});

test.runIf(hasNetworks)(
  'the status says so while another program has the port, and discovery then recovers',
  async () => {
    const { add } = await network('a', 'b');
    const [a, b] = await Promise.all([add('a', '10.2.0.1/24'), add('b', '10.2.0.2/24')]);
    const holder = a.machine.spawn(`exec node -e "require('dgram').createSocket('udp4').bind(5353, console.log)"`);
    await new Promise((resolve) => holder.stdout.once('data', resolve));
    await Promise.all([a.start(), b.start()]);
    const notices = async () => `${(await a.status()).notices}`;
    await expect.poll(notices, PATIENCE).toMatch(/discovery does not work.*EADDRINUSE/);
    holder.kill();
    await expect.poll(a.links, PATIENCE).toEqual(['b=10.2.0.2']);
    expect(await notices()).not.toMatch(/discovery/);
  },
);

test.runIf(hasNetworks)('two programs on one machine find each other, and exit when they close', async () => {
  const { hub } = await network('a', 'b');
  const library = new URL('../../../dist/src/bin/library.js', import.meta.url);
  const program = `
    import { openReplica } from '${library}';
    const open = (id) => openReplica({ id, cluster: 'shop', listen: 0, discover: true, tls: { cert: 'certs' } });
    await (await open('a')).close();
    const [a, b] = [await open('a'), await open('b')];
    await (await a.session().put('order/1', 'tea')).replicated(2, { timeoutMs: 90_000 });
    console.log((await b.session().get('order/1')).value);
    await Promise.all([a.close(), b.close()]);`;
  expect(await hub.run('node --input-type=module -e "$PROGRAM"', { PROGRAM: program })).toBe('tea');
});

test.runIf(hasNetworks)('a one-shot query finds the type of service, and then the replica', async () => {
  const { hub, add } = await network('a');
  await (await add('a', '10.2.0.1/24')).start();
  hub.configure('ip route add 224.0.0.0/4 dev lan');
  const ask = async (name) => JSON.parse(await hub.run(`exec node '${ONE_SHOT}' ${name}`));

  const name = '_services._dns-sd._udp.local';
  expect(await ask(name)).toMatchObject({
    id: 77,
    questions: [{ name }],
    answers: [{ data: '_barista._tcp.local', ttl: 10 }],
  });
  expect((await ask('_barista._tcp.local')).additionals).toMatchObject([
    { data: { port: 7070 }, flush: false },
    { type: 'TXT' },
    { data: '10.2.0.1' },
  ]);
});

test.runIf(hasNetworks)('a replica that stops withdraws its own records', async () => {
  const { hub, add } = await network('a');
  const browser = hub.spawn(`exec timeout 90 node '${GOODBYE}' 10.2.0.254`);
  const heard = once(browser.stdout, 'data');
  const { child } = await (await add('a', '10.2.0.1/24')).start();
  await heard;

  child.kill('SIGTERM');

  expect((await child).exitCode).toBe(0);
  expect(JSON.parse((await browser).stdout.split('\n')[1] ?? '[]')).toMatchObject([
    { type: 'PTR', name: '_barista._tcp.local', ttl: 0 },
    { type: 'SRV', data: { port: 7070 }, ttl: 0 },
    { type: 'TXT', ttl: 0 },
    { type: 'A', data: '10.2.0.1', ttl: 0 },
  ]);
});

test.runIf(hasNetworks)('a copy under a new ID is not discovered until its operator names one peer', async () => {
  const { add } = await network('a', 'b', 'copy');
  const [a, b, copy] = await Promise.all(['a', 'b', 'copy'].map((id, at) => add(id, `10.2.0.${at + 1}/24`)));
  await Promise.all([a.start(), b.start()]);
  await a.ask('put order/1 tea --replicated 2');
  await a.machine.powerOff();
  await copy.machine.run(`cp -a ${a.machine.folder}/data data`);
  await a.start();

  const { log } = await copy.start('--discover --new-incarnation');
  await copy.ask('delete order/1');
  await expect.poll(log, PATIENCE).toContain('is not linked');
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  expect(await copy.links()).toEqual([]);
  expect([await a.ask('get order/1'), await b.ask('get order/1')]).toEqual(['tea', 'tea']);

  await copy.machine.powerOff();
  await copy.start('--discover --peer a=10.2.0.1:7070');
  await copy.ask('put order/2 coffee --replicated 3');
  await copy.machine.powerOff();
  await copy.start('--discover');
  await expect.poll(async () => (await copy.links()).sort(), PATIENCE).toEqual(['a=10.2.0.1', 'b=10.2.0.2']);
});
