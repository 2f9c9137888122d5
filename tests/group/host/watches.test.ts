import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { unwrap } from '../../../src/base/outcome.js';
import { EVENTS_KEPT, EventHistory } from '../../../src/group/host/events.js';
import { WatchRegistry } from '../../../src/group/host/watch-registry.js';
import { cases } from '../../support/length.js';

const QUIET = { space: 'keys', path: 'quiet', isDeep: false };
const ALL = { space: 'keys', path: '', isDeep: true };
const eventsOf = (index, count, name = 'busy') =>
  Array.from({ length: count }, (_, i) => ({ space: 'keys', path: `${name}${i}`, version: 1, index }));
const quiet = (index) => [{ space: 'keys', path: 'quiet', version: 1, index }];

function registry() {
  const clock = { time: 0, now: () => clock.time };
  const watches = new WatchRegistry(0, clock);
  const ask = (after, watched, skip = 0) => {
    const request = { reply: null };
    request.cancel = watches.watch(after, skip, watched, (outcome) => {
      request.reply = unwrap(outcome);
    });
    return request;
  };
  return { watches, clock, ask };
}

test('a change does not look at watches of other keys', () => {
  const { watches, ask } = registry();
  const count = { get: vi.fn((target, name) => target[name]) };
  for (let i = 0; i < 200; i++) ask(0, new Proxy({ space: 'keys', path: `quiet/${i}`, isDeep: i % 2 === 0 }, count));
  count.get.mockClear();
  for (let index = 1; index <= 1_000; index++) watches.applied(index, eventsOf(index, 1));
  expect(count.get).not.toHaveBeenCalled();
});

test('an idle watch does not expire, even if the history turns over between two of its requests', () => {
  const { watches, ask } = registry();
  const first = ask(0, QUIET);
  watches.applied(1, eventsOf(1, EVENTS_KEPT));
  expect(first.reply).toEqual({ kind: 'events', events: [], upTo: 1 });
  for (const index of [2, 3, 4]) watches.applied(index, eventsOf(index, EVENTS_KEPT));
  watches.applied(5, quiet(5));
  expect(ask(1, ALL).reply.kind).toBe('missed');
  expect(ask(1, QUIET).reply).toEqual({ kind: 'events', events: [{ path: 'quiet', version: 1, index: 5 }], upTo: 5 });
});

test('a watch is notified that it missed a change of its own key that is no longer kept', () => {
  const { watches, ask } = registry();
  ask(0, QUIET).cancel();
  watches.applied(1, quiet(1));
  for (const index of [2, 3]) watches.applied(index, eventsOf(index, EVENTS_KEPT));
  expect(ask(0, QUIET).reply.kind).toBe('missed');
});

test('a subscription is dropped a minute after its last request', () => {
  const { watches, clock, ask } = registry();
  ask(0, QUIET).cancel();
  expect(watches.hasWaiters).toBe(false);
  clock.time = 61_000;
  watches.sweep();
  for (const index of [1, 2, 3]) watches.applied(index, eventsOf(index, EVENTS_KEPT));
  expect(ask(0, QUIET).reply.kind).toBe('missed');
});

test('a client that cannot page gets an entry whole, or must read again if it fits no reply', () => {
  const history = new EventHistory(0);
  history.applied(1, eventsOf(1, 5_000));
  history.applied(2, quiet(2));
  history.applied(3, eventsOf(3, 70_000));
  expect(history.after(0, ALL).events).toHaveLength(5_000);
  expect(history.after(1, ALL)).toMatchObject({ events: [{ path: 'quiet' }], upTo: 2 });
  expect(history.after(2, ALL)).toEqual({ kind: 'missed', upTo: 3 });
});

test('watches that page, time out and resume in any order get each of their events once', async () => {
  const watched = [ALL, QUIET, { ...ALL, path: 'a' }, { ...ALL, path: 'a' }, { ...ALL, path: 'a1' }];
  const step = fc.oneof(
    fc.record({ name: fc.constantFrom('a', 'b', 'quiet'), count: fc.constantFrom(0, 1, 20, 2_500) }),
    fc.record({ client: fc.nat(watched.length - 1) }),
  );
  const check = (steps) => {
    const { watches, ask } = registry();
    const log = [];
    const clients = watched.map((nodes) => ({ nodes, after: 0, skip: 0, got: [], request: null }));
    let index = 0;
    const poll = (client) => {
      const { request } = client;
      request?.cancel();
      if (request !== null) {
        const { events, upTo, skip = 0 } = request.reply ?? { events: [], upTo: index };
        Object.assign(client, { after: upTo, skip, got: client.got.concat(events) });
      }
      client.request = ask(client.after, client.nodes, client.skip);
    };
    for (const { client, name, count } of steps) {
      if (client !== undefined) poll(clients[client]);
      else {
        index += 1;
        log.push(name === 'quiet' ? quiet(index) : eventsOf(index, count, name));
        watches.applied(index, log.at(-1));
      }
    }
    const names = (events) => events.map(({ path, index }) => `${index} ${path}`).join();
    for (const client of clients) {
      do poll(client);
      while (client.request.reply !== null);
      const { path, isDeep } = client.nodes;
      const expected = log.flat().filter((event) => (isDeep ? event.path.startsWith(path) : event.path === path));
      expect(names(client.got)).toBe(names(expected));
    }
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 30, size: 'max' }), check), cases(500));
});
