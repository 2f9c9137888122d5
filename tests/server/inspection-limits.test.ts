import { expect, test } from 'vitest';
import { promised } from '../../src/base/outcome.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import { FleetRecords } from '../../src/server/fleet/records.js';
import { InspectionRelay } from '../../src/server/inspection/relay.js';
import { codeOf } from './access/shop.js';
import { webReplica } from './web/site.js';

const DAY_MS = 86_400_000;

/** A relay to a peer that never answers. `waits` has the durations of its timers. */
function silentRelay() {
  const waits = [];
  const after = (ms) => {
    waits.push(ms);
    return () => {};
  };
  const contactOf = () => ({ wasAsked: () => true, heartbeat: { signal() {} } });
  const relay = new InspectionRelay({ contactOf, timers: { after }, firstNumber: 0 });
  const inspect = (bytes = 0) => {
    let code = 'waits';
    const request = { peer: 'till', question: { request: new Uint8Array(bytes) }, budgetMs: DAY_MS };
    relay.inspect(request, ({ error }) => (code = error.code));
    return code;
  };
  return { relay, inspect, waits };
}

test('an inspection waits for at most 15 minutes, and a poll for 10 seconds', () => {
  const [asking, polling] = [silentRelay(), silentRelay()];
  asking.inspect();
  polling.relay.next({ from: 'till', budgetMs: DAY_MS }, () => {});
  expect([asking.waits[0], polling.waits[0]]).toEqual([15 * 60_000, 10_000]);
});

test('an inspection has at most 4 MiB', () => {
  expect([4 * 2 ** 20, 4 * 2 ** 20 + 1].map(silentRelay().inspect)).toEqual(['waits', 'ERR_FRAME_TOO_LARGE']);
});

test('at most 16 inspections wait for a peer', () => {
  const { inspect } = silentRelay();
  expect(Array.from({ length: 17 }, () => inspect()).slice(15)).toEqual(['waits', 'ERR_OVERLOADED']);
});

test('a search for the remains of erased keys names at most 250', async () => {
  const { address } = await webReplica(null, { listen: 0 });
  using connection = new ReplicaConnection({ address });
  const searching = (length) => {
    const request = { keys: Array.from({ length }, (_, at) => `k${at}`), prefix: null, after: null };
    return codeOf(promised((done) => connection.call('remains', { ...request, removesContent: false }, 60_000, done)));
  };
  expect([await searching(250), await searching(251)]).toEqual(['done', 'ERR_PROTOCOL']);
});

test('a fleet keeps at most 4,096 records about strangers', () => {
  const fleet = new FleetRecords(1, [], { isRestricted: () => false, speaksFor: () => true, isKnown: () => false });
  const records = Array.from({ length: 5_000 }, (_, at) => ({ author: 'a', subject: `s${at}`, version: 1 }));
  fleet.take('a', { upTo: 1, received: 0, records });
  expect([...fleet.all()]).toHaveLength(4_096);
});
