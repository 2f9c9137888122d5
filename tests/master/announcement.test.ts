import { PassThrough } from 'node:stream';
import { finished } from 'node:stream/promises';
import { expect, test } from 'vitest';
import { readAnnouncement } from '../../master/worlds/processes/announcement.js';

const LISTENING = '{"event":"listening","host":"127.0.0.1","port":7070,"pid":77}\n';

async function read(chunks) {
  const stdout = new PassThrough();
  let other = '';
  const announced = readAnnouncement(stdout, (text) => {
    other += text;
  });
  for (const chunk of chunks) stdout.write(chunk);
  await finished(stdout.end());
  return { announcement: await announced, other };
}

test.each([
  ['nothing', ''],
  ['lines', 'tracing has started\n\n'],
  ['a line without its end', 'tracing has started'],
  ['the start of an event', '{"event":"'],
  ['events of its own', '{"event":"listening","host":"::","port":9464}\n{"event":"failed","code":"E","message":""}\n'],
  ['a very long line', 'x'.repeat(100_000)],
])('the announcement is found after a preload has printed %s', async (_, before) => {
  const whole = `${before}${LISTENING}later\n`;
  for (const chunks of [[whole], whole.match(before.length > 1_000 ? /.{1,4099}/gs : /./gs)]) {
    const { announcement, other } = await read(chunks);
    expect(announcement).toMatchObject({ event: 'listening', port: 7070 });
    expect(other.replaceAll('\n', '')).toBe(`${before}later`.replaceAll('\n', ''));
  }
});

test('output without an announcement is passed on', async () => {
  expect(await read(['hello\nwor', 'ld'])).toEqual({ announcement: { event: 'silence' }, other: 'hello\nworld' });
});
