import { expect, test } from 'vitest';
import { unwrap } from '../../../src/base/outcome.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { Hosts } from './hosts.js';

const PART = { database: 'shop', isFirst: false, isLast: false, outcomes: [], changes: new Uint8Array(1_000) };

/** A single member, whose databases flush when the test says so. */
function member() {
  const flushes = [];
  const nothing = () => undefined;
  const databases = { restore: nothing, lead: nothing, apply: nothing, flush: (_, __, done) => flushes.push(done) };
  const hosts = new Hosts(1, 1, { databases, limits: { ...GROUP_LIMITS, bytesKept: 20_000 } });
  hosts.pass(5_000);
  const [host] = hosts.up();
  const commit = (parts) => {
    for (let i = 0; i < parts; i++) unwrap(hosts.wait((done) => host.commit(PART, done)));
  };
  const flush = () => {
    hosts.pass(10);
    flushes.shift()();
  };
  return { host, commit, flush };
}

test('the rest of a large change is not written again after a snapshot that began inside it', () => {
  const { host, commit, flush } = member();
  commit(100);
  flush();
  expect(host.records.snapshot.index).toBe(0);
  flush();
  expect(host.records).toMatchObject({ snapshot: { index: host.applied }, entries: [] });
});

test('the log is compacted under a continuous stream of large changes', () => {
  const { host, commit, flush } = member();
  commit(100);
  const { applied } = host;
  flush();
  commit(100);
  flush();
  expect(host.records.snapshot.index).toBe(applied);
});

test('the log is compacted when deletes have halved the data', () => {
  const hosts = new Hosts(1, 1, { limits: { ...GROUP_LIMITS, bytesKept: 80_000 } });
  hosts.pass(5_000);
  const [host] = hosts.up();
  let clientTime = 0;
  const change = (kind, from, to) => {
    for (let n = from; n < to; n++) {
      const changes = [{ kind, path: `k${n}`, value: new Uint8Array(5_000), version: null }];
      const action = { kind: 'change', space: 'keys', changes };
      const command = encodeCommand({ client: 'c', clientTime: ++clientTime, answered: clientTime, action });
      unwrap(hosts.wait((done) => host.propose(command, 1_000, done)));
    }
    hosts.pass(100);
  };
  change('put', 0, 10);
  change('remove', 0, 4);
  expect(host.records.snapshot.index).toBe(0);
  change('remove', 4, 10);
  expect(host.records.snapshot.index).toBeGreaterThan(10);
  expect(host.records.data.length).toBeLessThan(11_000);
});
