import { spawn } from 'node:child_process';
import dns from 'node:dns';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { promised } from '../../src/base/outcome.js';
import { dial } from '../../src/net/dial.js';

/* Hosts with several addresses, all of them of this machine. */

const SERVER =
  "const s = require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => console.log(s.address().port))";

/** For tests that use 127.0.0.2, which macOS does not route to this machine. */
const onLinux = test.runIf(process.platform === 'linux');

afterEach(() => void vi.restoreAllMocks());

/** From now on every name resolves to these. */
function named(...addresses: readonly string[]): void {
  const found = addresses.map((address) => ({ address, family: 4 }));
  vi.spyOn(dns, 'lookup').mockImplementation(((_host: string, _options: object, done: (...words: unknown[]) => void) =>
    process.nextTick(done, null, found)) as never);
}

async function connected(port: number): Promise<string | undefined> {
  const socket = await promised<Socket>((done) => dial({ host: 'a-name', port }, done));
  const { remoteAddress } = socket;
  socket.destroy();
  return remoteAddress;
}

/** A port where nobody listens. */
async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as { port: number };
  await new Promise((resolve) => server.close(resolve));
  return port;
}

/** A server of 127.0.0.1 that takes no connection for a second, as over a slow link, or never. */
async function slowServer({ isHung = false } = {}): Promise<number> {
  const server = spawn(process.execPath, ['-e', SERVER], { stdio: ['ignore', 'pipe', 'inherit'] });
  const port = Number(String((await once(server.stdout, 'data'))[0]));
  server.kill('SIGSTOP');
  const fillers = Array.from({ length: 4 }, () => connect(port, '127.0.0.1').on('error', () => undefined));
  onTestFinished(() => {
    server.kill('SIGKILL');
    for (const filler of fillers) filler.destroy();
  });
  await once(fillers[0] as Socket, 'connect');
  if (!isHung) setTimeout(() => server.kill('SIGCONT'), 600);
  return port;
}

onLinux('a slow address is not abandoned for the next', async () => {
  const port = await slowServer();
  named('127.0.0.1', '127.0.0.2', '127.0.0.3');
  expect(await connected(port)).toBe('127.0.0.1');
});

onLinux('an unresponsive address does not keep others from being tried', async () => {
  const port = await slowServer({ isHung: true });
  const other = createServer((socket) => socket.resume()).listen(port, '127.0.0.2');
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  named('127.0.0.1', '127.0.0.2');
  expect(await connected(port)).toBe('127.0.0.2');
});

onLinux('a host that refuses at every address names the reasons', async () => {
  const port = await freePort();
  named('127.0.0.1', '127.0.0.2');
  await expect(connected(port)).rejects.toMatchObject({
    code: 'ERR_CONN',
    message: `cannot connect to a-name:${port}: connection refused at 127.0.0.1; connection refused at 127.0.0.2`,
  });
});

test('a cancelled attempt gets no callback', async () => {
  const port = await freePort();
  let isAnswered = false;
  dial({ host: '127.0.0.1', port }, () => {
    isAnswered = true;
  })();
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(isAnswered).toBe(false);
});
