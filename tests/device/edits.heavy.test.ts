import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { editOf } from '../../src/device/protocol/edits.js';
import { parseMessage } from '../../src/device/service/parse.js';
import { World } from './world.js';

const writeOf = (number, value) => {
  return { number, tag: 7 * number, made: 9 - number, at: number, after: 0, parts: [['k', { kind: 'put', value }, 0]] };
};
const parsed = (writes) => parseMessage(JSON.stringify({ type: 'push', after: [0, 0], heard: 0, writes })).writes;

test('a server restores the write that an edit describes, also within a surrogate pair', async () => {
  const text = fc.array(fc.constantFrom('a', 'b', '😀', '😁', '"')).map((all) => all.join(''));
  const restores = (before, after) => {
    const writes = [writeOf(1, before), writeOf(2, after)];
    expect(parsed([writes[0], editOf(...writes)])).toEqual(writes);
  };
  await fc.assert(fc.property(text, text, restores));
});

test.each([
  ['is first', [[1, 0, 0, 0, 0, 'a']]],
  ['follows bytes', [writeOf(1, ['AAAA']), [1, 0, 0, 0, 0, 'a']]],
  ['gives a negative time', [writeOf(1, 'a'), [1, -100, 0, 0, 0, 'a']]],
  ['leaves half a character', [writeOf(1, '😀'), [1, 0, 0, 1, 0, '']]],
  ['doubles the text each time', [writeOf(1, 'a'), ...Array(60).fill([1, 0, 0, 2 ** 40, 2 ** 40, ''])]],
])('a push is rejected if an edit %s', (_, writes) => {
  expect(() => parsed(writes)).toThrow(expect.objectContaining({ code: 'ERR_PROTOCOL' }));
});

test('2,000 characters that are typed offline upload less than 100 kB', async () => {
  const world = new World();
  const [server] = await world.cluster('a');
  server.put('note', '{}');
  const ana = await world.device([server]);
  await ana.sync();
  await ana.offline();
  const text = 'Twenty letters each.'.repeat(100);
  for (let typed = 1; typed <= text.length; typed++) {
    world.jump(200);
    await ana.collection('', json()).merge('note', { body: text.slice(0, typed) }, { create: false });
  }
  await ana.sync();
  expect(JSON.parse(server.get('note'))).toEqual({ body: text });
  expect(JSON.stringify(ana.net.sent).length).toBeLessThan(100_000);
});
