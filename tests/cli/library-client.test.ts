import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { libraryClient } from '../../src/cli/kv/library-client.js';
import { replica } from './running.js';

const address = (text) => ({ host: text.split(':')[0], port: Number(text.split(':')[1]) });

test('an unresponsive replica does not keep a command from exiting', async () => {
  const server = createServer();
  const connected = once(server, 'connection');
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close());
  const at = [{ host: '127.0.0.1', port: server.address().port }, address(await replica())];
  await using client = await libraryClient({ at, timeoutMs: 600_000, tls: null });
  const [socket] = await connected;
  socket.resume();
  await once(socket, 'close');
  expect(client.group).toBeDefined();
});
