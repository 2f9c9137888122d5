import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type ClientId, type Origin, originOf } from '../../../src/base/ids.js';
import { ARCHIVE_KEYS } from '../../../src/base/limits.js';
import { promised } from '../../../src/base/outcome.js';
import { encodeToken } from '../../../src/client/session/token.js';
import { decodeStarts } from '../../../src/kv/core/model/starts.js';
import type { FlushedStorage } from '../../../src/kv/core/ports/storage.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { GUARANTEES, Session } from '../../../src/kv/core/sessions/session.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { DataDirectory } from '../../../src/kv/storage/node/data-directory.js';
import { searchLength } from '../../support/length.js';
import { exchange, fold, get, replicaOf, TERMS } from '../core/replicas.js';

/** One run of a process over its data. */
interface Run {
  readonly origin: Origin;
  readonly life: number;
  readonly storage: FlushedStorage<KvOperation>;
  close(): Promise<void>;
}

const terms = { ...TERMS, clock: 'hybrid', retryWindowMs: 1_000 } as const;

function onDisk(): (now: number) => Run {
  const folder = mkdtempSync(join(tmpdir(), 'barista-restarts-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const { protocol: _, ...identity } = { ...terms, id: 'till' };
  return (now) => {
    // As a server does, it offers the wall clock as the incarnation of new data.
    const data = DataDirectory.open(folder, identity, now, kvOperationCodec);
    const close = (): Promise<void> => promised<void>((done) => data.close(done));
    return { origin: originOf(data.id, data.incarnation), life: data.beginRun(now), storage: data.storage, close };
  };
}

function inMemory(): (now: number) => Run {
  const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  return (now) => ({ origin: 'till#1' as Origin, life: now, storage, close: async () => undefined });
}

test.each([
  [searchLength('BARISTA_RESTARTS', 20, 200), 'of a data directory', onDisk, 1],
  [searchLength('BARISTA_RESTARTS', 200, 10_000), 'with a peer', inMemory, 20],
  [searchLength('BARISTA_RESTARTS', 200, 10_000), 'while the peer is away', inMemory, Number.POSITIVE_INFINITY],
])(
  '%i restarts %s leave the vector, a token and a counter within twice their size',
  { timeout: 600_000 },
  async (restarts, _, medium, exchangesEvery) => {
    const open = medium();
    const hub = replicaOf('hub', terms);
    const session = new Session<KvOperation>('c' as ClientId, GUARANTEES);
    const sizes: number[][] = [];
    for (let start = 0, now = 1_700_000_000_000; start <= restarts; start++, now += 10_000) {
      const { origin, life, storage, close } = open(now);
      const till = new Replica({ origin, life, terms, machine: kvMachine, storage });
      const reply = till.accept(session.write('n', { kind: 'increment', by: 1 }), now);
      session.recordWrite('n', reply.kind === 'accepted' ? reply.stamp : expect.fail(JSON.stringify(reply)), false);
      const isMeasured = start === 0 || start === restarts;
      for (const at of start % exchangesEvery === 0 || isMeasured ? [now, now + 5_000] : []) {
        exchange([till, hub], at, 3);
        for (const replica of [till, hub]) fold(replica, at);
      }
      if (isMeasured) {
        expect([till.status.logSize, get(hub, 'n')]).toEqual([0, `${start + 1}`]);
        const starts = storage.base(`${ARCHIVE_KEYS}s${origin}`).summary.trail.bytes;
        expect(decodeStarts(starts)).toHaveLength(Math.min(start + 1, 1_024));
        const { summary } = storage.base('n') ?? expect.fail('the counter is not compacted');
        const texts = [`${till.seen()}`, encodeToken(session.state, terms.cluster), JSON.stringify(summary)];
        sizes.push(texts.map(({ length }) => length));
      }
      await promised<void>((done) => storage.flush(done));
      await close();
    }
    const [before = [], after = []] = sizes;
    expect(after.map((size, i) => size <= 2 * (before[i] as number))).toEqual([true, true, true]);
  },
);
