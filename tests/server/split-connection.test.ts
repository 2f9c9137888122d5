import { expect, test } from 'vitest';
import { succeed } from '../../src/base/outcome.js';
import { SplitConnection } from '../../src/server/assembly/link-connection.js';

/** A link whose connections hold every call. `calls` names each with the number of its connection. */
function link() {
  const state = { bytes: 1, now: 0, calls: [], answers: [], timers: new Set(), opened: 0 };
  const connect = () => {
    const number = ++state.opened;
    const hold = (name) => (_request, _timeoutMs, done) => {
      state.calls.push(`${name} ${number}`);
      state.answers.push(() => done(succeed(number)));
    };
    return { pull: hold('pull'), news: hold('news'), beginImport: hold('offer'), close: () => undefined };
  };
  const after = (ms, run) => {
    const timer = { at: state.now + ms, run };
    state.timers.add(timer);
    return () => state.timers.delete(timer);
  };
  const pass = (seconds, bytesPerSecond) => {
    for (let i = 0; i < seconds; i++) {
      state.now += 1_000;
      state.bytes += bytesPerSecond;
      for (const timer of [...state.timers]) if (timer.at <= state.now && state.timers.delete(timer)) timer.run();
    }
  };
  const parts = { connect, limit: () => undefined, receivedBytes: () => state.bytes, timers: { after } };
  return { ...state, pass, connection: new SplitConnection(parts) };
}

test('a sale and a notice pass the download of a large value, and each is answered once', () => {
  const { connection, calls, answers, pass } = link();
  const replies = [];
  connection.pull({}, 1_000, () => undefined);
  connection.beginImport({}, 1_000, ({ value }) => replies.push(`offer ${value}`));
  pass(2, 16_000);
  connection.news({}, 1_000, ({ value }) => replies.push(`news ${value}`));
  for (const answer of answers) answer();
  connection.beginImport({}, 1_000, () => undefined);
  expect(calls).toEqual(['pull 1', 'offer 1', 'offer 2', 'news 2', 'offer 1']);
  expect(replies).toEqual(['offer 2', 'news 2']);
});

test('a long round trip opens no second connection', () => {
  const { connection, calls, pass } = link();
  connection.pull({}, 1_000, () => undefined);
  connection.beginImport({}, 1_000, () => undefined);
  pass(6, 2_000);
  connection.news({}, 1_000, () => undefined);
  expect(calls).toEqual(['pull 1', 'offer 1', 'news 1']);
});
