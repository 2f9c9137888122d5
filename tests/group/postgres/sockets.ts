import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** Returns the two ends of a TCP connection. */
export async function socketPair() {
  const server = createServer({ allowHalfOpen: false }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const near = connect(server.address().port, '127.0.0.1');
  const [far] = await once(server, 'connection');
  server.close();
  return [near, far].map((socket) => socket.on('error', () => undefined));
}

/** Encodes a message of PostgreSQL's protocol. */
export function message(type, content = '') {
  const header = Buffer.alloc(5, type);
  header.writeUInt32BE(4 + Buffer.byteLength(content), 1);
  return Buffer.concat([header, Buffer.from(content)]);
}
