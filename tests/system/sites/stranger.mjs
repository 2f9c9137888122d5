// Sends false announcements and malformed packets for at most five minutes: `node stranger.mjs OWN_ADDRESS`.
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import multicastDns from 'multicast-dns';

const [host] = process.argv.slice(2);
const socket = createSocket({ type: 'udp4', reuseAddr: true });
const sender = multicastDns({ socket, interface: host, bind: '0.0.0.0' });

function announce(id, port) {
  const name = 'false._barista._tcp.local';
  sender.respond([
    { type: 'SRV', name, ttl: 120, data: { target: 'false.local', port } },
    { type: 'TXT', name, ttl: 120, data: ['cluster=shop', `id=${id}`] },
  ]);
}

sender.on('ready', () => {
  let count = 0;
  setInterval(() => {
    announce('b', 7070);
    announce(`ghost-${count}`, 7070);
    announce('\u001b[2J', 0);
    socket.send(randomBytes(count % 200), 5353, '224.0.0.251');
    if (++count === 50) console.log('sending');
    if (count === 15_000) process.exit(1);
  }, 20);
});
