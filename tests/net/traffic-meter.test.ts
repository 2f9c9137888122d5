import { once } from 'node:events';
import { connect, createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { TrafficMeter } from '../../src/net/traffic-meter.js';
import { slowLink } from '../rpc/slow-link.js';
import { TestAuthority } from './tls/certificates.js';

test('the traffic of a TLS connection includes its handshake', async () => {
  const server = createServer(new TestAuthority('default').options('replica', 'depot'), (socket) =>
    socket.on('error', () => undefined).write('hello'),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const link = await slowLink({ host: '127.0.0.1', port: server.address().port }, { bytesPerMs: 1e9 });
  const socket = connect({ ...link.address, rejectUnauthorized: false });
  onTestFinished(() => void socket.destroy());
  await once(socket, 'secureConnect');
  const meter = new TrafficMeter();
  meter.watch(socket);
  await once(socket, 'data');
  expect(meter.traffic.sentBytes).toBeGreaterThanOrEqual(link.carried.to);
  expect(meter.traffic.receivedBytes).toBeGreaterThanOrEqual(link.carried.from);
});
