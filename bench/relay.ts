import { connect, createServer, type Socket } from 'node:net';

/*
 * A process that only copies bytes between its clients and a local port: the minimum cost of a proxy. It takes the
 * target port as its argument, and reports its own in a message.
 */

const port = Number(process.argv[2]);

function copy(from: Socket, to: Socket): void {
  from.on('data', (chunk) => to.write(chunk)).on('error', () => undefined);
  from.on('close', () => to.destroy());
}

const server = createServer({ noDelay: true }, (socket) => {
  const there = connect({ host: '127.0.0.1', port, noDelay: true });
  copy(socket, there);
  copy(there, socket);
});
server.listen(0, '127.0.0.1', () => {
  const bound = server.address();
  process.send?.(typeof bound === 'object' ? bound?.port : null);
});
