import { EventEmitter, once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { answerPings } from '../../src/net/pongs.js';
import { openReplica } from '../../src/server/library.js';

function socket(bufferedAmount) {
  const [pongs, written] = [[], []];
  const pong = (payload, _mask, done) => {
    pongs.push(`${payload}`);
    if (done) written.push(done);
  };
  const webSocket = Object.assign(new EventEmitter(), { readyState: 1, OPEN: 1, bufferedAmount, pong });
  answerPings(webSocket);
  return { pongs, written, ping: (payload) => webSocket.emit('ping', Buffer.from(payload)) };
}

test('each ping is answered, also an empty one, and more than 60 in one turn', () => {
  const { pongs, ping } = socket(0);
  const payloads = ['', ...Array.from({ length: 100 }, (_, i) => `${i}`)];
  for (const payload of payloads) ping(payload);
  expect(pongs).toEqual(payloads);
});

test('a side that does not read is owed one pong, and gets that of its last ping', () => {
  const { pongs, written, ping } = socket(1_000_000);
  for (let i = 0; i < 10_000; i++) ping(`${i}`);
  expect(pongs).toEqual(['0']);
  for (const done of written) done();
  expect(pongs).toEqual(['0', '9999']);
});

test('the web port keeps a device that sends 200 pings in one packet', async () => {
  await using replica = await openReplica({ id: 'office', web: { listen: 0 } });
  const socket = new WebSocket(`${replica.web.replace('http', 'ws')}/device`);
  onTestFinished(() => socket.terminate());
  const [[{ socket: raw }]] = await Promise.all([once(socket, 'upgrade'), once(socket, 'open')]);
  const pongs = [];
  socket.on('pong', (payload) => pongs.push(`${payload}`));
  raw.cork();
  for (let i = 0; i < 200; i++) socket.ping(`${i}`);
  raw.uncork();
  await expect.poll(() => pongs.at(-1)).toBe('199');
});
