// Prints a line when it hears an announcement, and then the first response with a TTL of 0.
import multicastDns from 'multicast-dns';

const socket = multicastDns({ interface: process.argv[2], bind: '0.0.0.0' });
socket.once('response', () => console.log('heard'));
socket.on('response', ({ answers }) => {
  if (!answers.some(({ ttl }) => ttl === 0)) return;
  console.log(JSON.stringify(answers));
  socket.destroy();
});
