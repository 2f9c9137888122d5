// Sends the PTR query for a name as an ordinary resolver does, from a port of its own, and prints the reply.
import multicastDns from 'multicast-dns';

const socket = multicastDns({ port: 0, multicast: false });
const query = { id: 77, questions: [{ name: process.argv[2], type: 'PTR' }] };
const timer = setInterval(() => socket.query(query, { address: '224.0.0.251', port: 5353 }), 300);
socket.once('response', (reply) => {
  console.log(JSON.stringify(reply));
  clearInterval(timer);
  socket.destroy();
});
