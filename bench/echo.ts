import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectSecurely } from 'node:tls';

// Runs in its own process, like a replica.
const SERVER = `
const pem = process.argv[1] === undefined ? null : JSON.parse(process.argv[1])
const answer = (socket) => socket.setNoDelay(true).on('data', (bytes) => socket.write(bytes)).on('error', () => {})
const server = pem === null ? require('node:net').createServer(answer) : require('node:tls').createServer(pem, answer)
server.listen(0, '127.0.0.1', function () { console.log(this.address().port) })
process.stdin.on('end', () => process.exit()).resume()
`;

export interface Echo {
  readonly socket: Socket;
  close(): void;
}

/**
 * Starts a raw echo server and connects to it: over TCP, or over TLS with the certificate of replica a in the directory
 * `certificates`.
 */
export async function startEcho(certificates: string | null = null): Promise<Echo> {
  const read = (name: string): string => readFileSync(join(certificates ?? '', name), 'utf8');
  const pem = certificates === null ? null : { key: read('replica-a.key'), cert: read('replica-a.crt') };
  const words = pem === null ? [] : [JSON.stringify({ ...pem, minVersion: 'TLSv1.3' })];
  const child = spawn(process.execPath, ['-e', SERVER, ...words], { stdio: ['pipe', 'pipe', 'inherit'] });
  const [printed] = (await once(child.stdout, 'data')) as [Buffer];
  const [port, host] = [Number(printed.toString()), '127.0.0.1'];
  const socket =
    pem === null
      ? connect({ port, host, noDelay: true })
      : connectSecurely({ port, host, ca: read('ca.crt'), checkServerIdentity: () => undefined }).setNoDelay(true);
  await once(socket, pem === null ? 'connect' : 'secureConnect');
  return {
    socket,
    close: () => {
      socket.destroy();
      child.stdin.end();
    },
  };
}

/** Sends `message` and waits for all of it to come back, `rounds` times, one after another. */
export async function pingPong({ socket }: Echo, message: Uint8Array, rounds: number): Promise<void> {
  await new Promise<void>((resolve) => {
    let left = rounds;
    let bytes = 0;
    const onData = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (bytes < message.length) return;
      bytes = 0;
      left -= 1;
      if (left > 0) {
        socket.write(message);
        return;
      }
      socket.off('data', onData);
      resolve();
    };
    socket.on('data', onData);
    socket.write(message);
  });
}
