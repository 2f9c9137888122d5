import { expect, test } from 'vitest';
import type { ReplicaId } from '../../../src/base/ids.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { succeed } from '../../../src/base/outcome.js';
import type { LinkConnection } from '../../../src/kv/core/ports/connections.js';
import { Link } from '../../../src/kv/driver/link/link.js';
import { type LinkSteps, NO_CONNECTION } from '../../../src/kv/driver/link/ports.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { type KvReplica, LIMITS, put, replicaOf, serve, store } from '../core/replicas.js';

/**
 * What a link does to pull five writes, two per batch. `isTaken`: false for a batch that the replica had to discard and
 * request again.
 */
function pullFive(isTaken: (batch: number) => boolean): { readonly events: readonly string[]; readonly to: KvReplica } {
  const [from, to] = [replicaOf('from'), replicaOf('to')];
  let batches = 0;
  for (let i = 1; i <= 5; i++) from.accept(put('c', i, `k${i}`, 'v'), 0);
  const events: string[] = [];
  const soon: (() => void)[] = [];
  const nothing = (): void => undefined;
  const steps: LinkSteps<KvOperation> = {
    nextPull: (peer, _manner, done) => done(succeed(to.nextPull(peer, { ...LIMITS, writesMax: 2 }))),
    bytesOf: () => 100,
    race: new Set(),
    isRestricted: () => false,
    pipelined: nothing,
    integrate: (peer, request, batch, done) => {
      const keys = batch.writes.map(({ key }) => key);
      const taken = isTaken(batches++);
      events.push(`${taken ? 'took' : 'left'} ${keys}`);
      done(succeed(taken ? to.integrate(peer, request, batch, 0) : { kind: 'integrated', more: true, fresh: false }));
    },
    interrupted: nothing,
    diskRefusal: () => null,
    push: nothing,
    copied: nothing,
    pullEnded: nothing,
    emptyNews: () => expect.unreachable(),
    needsReport: () => false,
    newsFailed: () => undefined,
    nextNews: (_peer, _known, _named, done) => done(succeed(null)),
  };
  const connection: LinkConnection<KvOperation> = {
    ...NO_CONNECTION,
    pull: (request, _timeoutMs, done) => {
      events.push('asked');
      soon.push(() => done(succeed(serve(from, request))));
    },
    news: (_news, _timeoutMs, done) => done(succeed(undefined)),
    close: nothing,
  };
  const timers = { after: () => nothing, soon: (run: () => void) => void soon.push(run) };
  const address = { host: 'nowhere', port: 1 };
  const link = new Link('from' as ReplicaId, address, connection, steps, {
    settings: DEFAULT_SETTINGS,
    timers,
    clock: { now: () => 0 },
    log: SILENT_LOG,
  });
  link.pulls.pull(() => events.push('done'));
  for (let next = soon.shift(); next !== undefined; next = soon.shift()) next();
  expect(to.seen().equals(from.seen())).toBe(true);
  return { events, to };
}

test('the next batch is requested before the previous one is integrated, and each only once', () => {
  const { events } = pullFive(() => true);
  expect(events).toEqual(['asked', 'asked', 'took k1,k2', 'asked', 'took k3,k4', 'took k5', 'done']);
});

test('a prefetched batch is discarded if the previous one was not integrated', () => {
  const { events, to } = pullFive((batch) => batch !== 1);
  expect(events.filter((event) => event !== 'asked')).toEqual([
    'took k1,k2',
    'left k3,k4',
    'took k3,k4',
    'took k5',
    'done',
  ]);
  expect(store(to)).toHaveLength(5);
});
