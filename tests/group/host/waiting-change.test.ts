import { expect, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { openGroup } from '../../../src/client/group/group-session.js';

test('a waiting change does not block the thousands after it', async () => {
  const asked = [];
  let answerFirst = () => undefined;
  const connection = {
    call: (_name, { client, clientTime }, _timeoutMs, done) => {
      asked.push(`${client} ${clientTime}`);
      const answer = () => done(succeed({ index: 1, result: { kind: 'changed', nodes: [{ path: 'k', version: 1 }] } }));
      if (asked.length === 1) answerFirst = answer;
      else answer();
    },
  };
  const { keys } = openGroup({ ask: (ask) => promised((done) => ask(connection, 1_000, done)) });
  const first = keys.put('k', 'first');
  for (let i = 0; i < 2_500; i++) await keys.put('k', `${i}`);
  answerFirst();
  expect((await first).version).toBe(1);
  expect(new Set(asked).size).toBe(2_501);
});
