import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';

test('a replica keeps running when the reader of its log is gone', async ({ onTestFinished }) => {
  const server = spawn(process.execPath, [CLI, 'server', '--id', 'a', '--in-memory', '--port', '0', '--json'], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  onTestFinished(() => void server.kill());
  const [line] = await once(server.stdout, 'data');
  const { port } = JSON.parse(`${line}`);
  server.stderr.destroy();
  for (let i = 0; i < 3; i++) {
    // A message that breaks the protocol is logged.
    const client = connect(port, '127.0.0.1', () => client.write(Buffer.alloc(8, 0xff)));
    client.on('error', () => undefined).resume();
    await once(client, 'close');
    await delay(50);
  }
  expect(server.exitCode).toBeNull();
});
