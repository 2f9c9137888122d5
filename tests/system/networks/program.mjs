// The programs that run on the machines of world.ts: `node program.mjs NAME OPTIONS`, with the options in JSON.
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

const library = (name) => import(new URL(`../../../dist/src/bin/${name}.js`, import.meta.url).href);
const announce = () => console.log(JSON.stringify({ event: 'listening' }));

const programs = {
  /** Sells on a device, and prints each error of its connection. Without a photo, it ends when all sales are synced. */
  async device({ sales, photo, ...options }) {
    const { openDevice, withAttachments } = await library('device');
    const device = await openDevice({ name: 'pad', dataDir: 'pad', attachments: withAttachments(), ...options });
    device.subscribe(() => device.status.error && console.error(device.status.error.message));
    const put = (_, i) => device.collection('sale/').put(`${i}`, randomBytes(750).toString('base64'));
    await Promise.all(Array.from({ length: sales }, put));
    if (photo) await device.attachments('photo/').put('1', Buffer.from(photo));
    await device.synced({ timeoutMs: 280_000 });
    if (!photo) await device.close();
  },

  /** Downloads the sales on a device, or uploads so many photos. Prints the path of each request that is answered. */
  async transfer({ photos, ...options }) {
    subscribe('http.client.response.finish', ({ request }) => console.log(request.path));
    const { openDevice, withAttachments } = await library('device');
    const device = await openDevice({ name: 'pad', dataDir: 'pad', attachments: withAttachments(), ...options });
    for (let i = 0; i < photos; i++) await device.attachments('photo/').put(`${i}`, randomBytes(4_000_000));
  },

  /** Prints the value of a key. */
  async client({ key, ...options }) {
    const client = await (await library('client')).connect(options);
    console.log((await client.session().get(key)).value);
    await client.close();
  },

  /** A name server on 127.0.0.54 that gives `address` for every name after a delay, and a dead one on 127.0.0.53. */
  async resolver({ address, delayMs }) {
    createSocket('udp4').bind(53, '127.0.0.53');
    const socket = createSocket('udp4').bind(53, '127.0.0.54', announce);
    socket.on('message', (query, from) => {
      const typeAt = query.indexOf(0, 12) + 1;
      const isA = query.readUInt16BE(typeAt) === 1;
      const head = Buffer.from(query.subarray(0, typeAt + 4));
      head.set([0x81, 0x80, 0, 1, 0, Number(isA), 0, 0, 0, 0], 2);
      const record = isA ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, ...address.split('.').map(Number)] : [];
      setTimeout(() => socket.send(Buffer.concat([head, Buffer.from(record)]), from.port, from.address), delayMs);
    });
  },

  /** Discards what arrives at port 9000. */
  async sink() {
    createServer((socket) => socket.on('error', () => undefined).resume()).listen(9000, announce);
  },

  /** Prints the time that a connection to the sink takes. */
  async roundTrip({ host }) {
    const since = Date.now();
    const socket = connect(9000, host);
    await once(socket, 'connect');
    console.log(Date.now() - since);
    socket.destroy();
  },

  /** Puts so many bytes into the router's queue at once. */
  async burst({ host, bytes }) {
    const socket = createSocket('udp4');
    for (let left = bytes; left > 0; left -= 1_400)
      await new Promise((done) => socket.send(Buffer.alloc(1_400), 9000, host, done));
    socket.close();
  },
};

await programs[process.argv[2]](JSON.parse(process.argv[3]));
