import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { Links } from './links.js';

test.runIf(Links.areThere)('a partition cuts the connection of a member whose port other sockets share', async () => {
  const links = new Links();
  const server = createServer((socket) => socket.on('error', () => undefined).resume());
  onTestFinished(() => {
    links.close();
    server.close();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address();
  links.members.set(process.pid, 'a');
  await links.lead('b', 1, port);
  const socket = connect({ host: links.hostOf(1), port }).on('error', () => undefined);
  await Promise.all([once(socket, 'connect'), once(server, 'connection')]);
  // Closed connections stay in the kernel's table, without an owner.
  for (let n = 100; n < 150; n++) {
    const other = connect({ host: '127.0.0.1', port, localAddress: `127.0.0.${n}`, localPort: socket.localPort });
    await once(other.end().resume(), 'close');
  }
  links.set('a', true);
  expect([...links.connections].map(({ from, to, isCut }) => [from, to, isCut])).toEqual([['a', 'b', true]]);
});
