import { beforeEach, describe, expect, test } from 'vitest';
import type { BaristaError } from '../../../src/base/errors.js';
import { type Done, type Outcome, succeed } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { CALM } from '../../../src/lab/sim/actions.js';
import type { Host } from '../../../src/lab/sim/host.js';
import { type CallTable, Network } from '../../../src/lab/sim/network.js';
import { Recorder } from '../../../src/lab/sim/recorder.js';
import { Scheduler } from '../../../src/lab/sim/scheduler.js';

/* The network and its hosts know nothing of replicas: here they carry another service, which only counts. */

interface Counter {
  add(by: number, done: Done<number>): void;
}

interface CounterConnection {
  add(by: number, done: Done<number>): void;
  close(): void;
}

const TIMEOUT_MS = 1_000;

const CALLS: CallTable<Counter, CounterConnection> = {
  names: ['add'],
  answer: (counter, _name, by, done) => counter.add(by as number, done),
  open: (channel) => ({
    add: (by, done) => channel.call('add', by, TIMEOUT_MS, done),
    close: () => channel.close(),
  }),
  bytesOf: (_name, what) => (what === 'request' ? 100 : 10),
  detailOf: () => 0,
};

type CounterHost = Host<Counter, CounterConnection>;

let scheduler: Scheduler;
let recorder: Recorder;
let network: Network<Counter, CounterConnection>;
let server: CounterHost;
let client: CounterHost;
let total: number;

function start(): void {
  server.start();
  server.serve({
    add: (by, done) => {
      total += by;
      done(succeed(total));
    },
  });
}

beforeEach(() => {
  scheduler = new Scheduler();
  recorder = new Recorder(scheduler, () => undefined);
  network = new Network(CALLS, scheduler, seededRandom(1), recorder);
  [server, client] = [network.host('server'), network.host('client')];
  total = 0;
  start();
});

/** Adds one so many times, and returns the answers: a number, or the code of an error. */
function add(times: number, connection = client.connect(server.address)): (number | string)[] {
  const answers: (number | string)[] = [];
  const note = (outcome: Outcome<number>): void => {
    answers.push(outcome.ok ? outcome.value : (outcome.error as BaristaError).code);
  };
  for (let i = 0; i < times; i++) connection.add(1, note);
  scheduler.runUntil(scheduler.now + 10 * TIMEOUT_MS);
  return answers;
}

describe('a network without faults', () => {
  test('delivers every call and its reply, in order', () => {
    expect(add(20)).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
    expect([recorder.messages, recorder.bytes, recorder.faults.size]).toEqual([40, 0, 0]);
  });

  test('counts bytes if it is told to', () => {
    network.countsBytes = true;
    add(3);
    expect(recorder.bytes).toBe(330);
  });

  test('refuses calls to a host without a process, and to an address that nobody has', () => {
    server.end();
    expect(add(1)).toEqual(['ERR_CONN']);
    expect(add(1, client.connect({ host: 'simulated', port: 9 }))).toEqual(['ERR_CONN']);
    start();
    expect(add(1)).toEqual([1]);
  });

  test('notifies callers that a process exited, unless its machine lost power', () => {
    for (const [how, code] of [
      ['kill', 'ERR_CONN'],
      ['power', 'ERR_TIMEOUT'],
    ] as const) {
      server.start();
      server.serve({ add: () => server.end(how) });
      expect(add(1), how).toEqual([code]);
    }
  });
});

describe('faults', () => {
  test('complete each call once, whatever is lost, duplicated or delayed', () => {
    network.conditions = { ...CALM, loss: 0.2, duplication: 0.3, reordering: 0.3 };
    const answers = Array.from({ length: 50 }, () => add(4)).flat();
    expect(answers).toHaveLength(200);
    expect(new Set(answers.filter((answer) => typeof answer === 'string'))).toEqual(
      new Set(['ERR_CONN', 'ERR_TIMEOUT']),
    );
    expect(total).toBeGreaterThan(answers.filter((answer) => typeof answer === 'number').length);
  });

  test('a slow link takes as long as the bytes need', () => {
    network.wire(client, server).pace = { bytesPerSecond: 1_000, delayMs: 0 };
    const begun = scheduler.now;
    let answeredAt = 0;
    client.connect(server.address).add(1, () => {
      answeredAt = scheduler.now;
    });
    scheduler.runUntil(begun + TIMEOUT_MS);
    expect(answeredAt - begun).toBeGreaterThanOrEqual(100);
    expect(answeredAt - begun).toBeLessThanOrEqual(110);
  });

  test('a host that moves is found at its new address only', () => {
    const before = client.connect(server.address);
    network.move(server);
    expect(add(1, before)).toEqual(['ERR_TIMEOUT']);
    expect(add(1)).toEqual([1]);
  });
});
