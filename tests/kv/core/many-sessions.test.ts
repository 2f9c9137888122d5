import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { ClientTable } from '../../../src/kv/core/keys/client-table.js';
import { Counted } from './counted.js';
import { conflictsOf, get, introduce, pull } from './replicas.js';
import { put } from './sites.js';

test('a put costs the same among 64 and 640 lasting sessions, and the log keeps one write of each', () => {
  const workOf = (sessions) => {
    const [a, b] = [new Counted('a'), new Counted('b')];
    introduce([a.replica, b.replica]);
    let clientTime = 0;
    const write = () => {
      clientTime += 1;
      const client = `session ${clientTime % sessions}`;
      a.replica.accept({ client, clientTime, key: 'k', operation: put(`${clientTime}`), after: 0, needs: null }, 0);
    };
    while (clientTime < sessions) write();
    pull(b.replica, a.replica);

    const work = { accepting: 0, receiving: 0 };
    for (let i = 0; i < 200; i++) {
      work.accepting += a.workOf(write);
      work.receiving += b.workOf(() => pull(b.replica, a.replica));
    }
    for (const { replica } of [a, b]) {
      expect(get(replica, 'k')).toBe(`${clientTime}`);
      expect(replica.status.logSize).toBe(sessions);
      expect(conflictsOf(replica)).toEqual([]);
    }
    return work;
  };

  const [few, many] = [workOf(64), workOf(640)];
  expect(many.accepting).toBeLessThan(1.2 * few.accepting);
  expect(many.receiving).toBeLessThan(1.2 * few.receiving);
});

test('the table of clients takes less than 27 bytes for a session with one write', () => {
  const table = new ClientTable();
  for (let i = 1; i <= 10_000; i++) table.add({ client: `session ${i}`, clientTime: 1, acceptTime: i });
  expect(table.bytes).toBeLessThan(27 * 10_000);
});

test("the table of clients counts and bounds each client's writes while they come and go", () => {
  const random = seededRandom(1);
  const table = new ClientTable();
  const writes = [];
  for (let step = 1; step <= 3_000; step++) {
    // The table grows and shrinks in turn.
    const removes = random.below(10) < (step % 500 < 250 ? 2 : 8);
    if (removes && writes.length > 0) table.remove(writes.splice(random.below(writes.length), 1)[0]);
    else {
      writes.push({ client: `${random.below(100)}`, clientTime: random.below(70), acceptTime: 2 ** 52 + step });
      table.add(writes.at(-1));
    }

    const client = `${random.below(100)}`;
    const own = writes.filter((write) => write.client === client);
    const { count, highest, last, isInOrder } = table.get(client);
    expect(count).toBe(own.length);
    expect(own.filter((it) => it.clientTime > highest || it.acceptTime > last)).toEqual([]);
    if (own.some((it, at) => at > 0 && it.clientTime <= own[at - 1].clientTime)) expect(isInOrder).toBe(false);
  }
});
