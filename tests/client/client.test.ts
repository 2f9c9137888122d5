import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { BaristaError, ERROR_CODES, type ErrorCode } from '../../src/base/errors.js';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../src/base/ids.js';
import { type Done, fail, type Outcome, promised, succeed } from '../../src/base/outcome.js';
import { classifyFailure } from '../../src/base/retry/failures.js';
import { Client, type RetryLimit } from '../../src/client/client.js';
import { isBatch, type Submission } from '../../src/kv/core/messages/calls.js';
import type { ReadReply, ReadRequest, WriteReply } from '../../src/kv/core/messages/messages.js';
import type { ReadManyReply, ReadManyRequest } from '../../src/kv/core/messages/read.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import type { ClientConnection } from '../../src/kv/core/ports/connections.js';
import { Session } from '../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';

const A: Origin = originOf('a' as ReplicaId, 1);

/** A replica with scripted replies, which records its requests. */
class Replica implements ClientConnection<KvOperation, Uint8Array> {
  readonly asked: string[] = [];
  readonly #answer: ErrorCode | 'missing' | 'ok';
  closed = false;

  constructor(answer: ErrorCode | 'missing' | 'ok') {
    this.#answer = answer;
  }

  write(request: Submission<KvOperation>, _timeoutMs: number, done: Done<WriteReply>): void {
    this.asked.push(`${isBatch(request) ? 'batch' : 'write'} ${request.clientTime}`);
    done(this.#outcome<WriteReply>({ kind: 'accepted', stamp: { origin: A, acceptTime: 1 } }));
  }

  read(request: ReadRequest, _timeoutMs: number, done: Done<ReadReply<Uint8Array>>): void {
    this.asked.push(`read ${request.key}`);
    done(this.#outcome<ReadReply<Uint8Array>>({ kind: 'absent' }));
  }

  readMany({ keys }: ReadManyRequest, _timeoutMs: number, done: Done<ReadManyReply<Uint8Array>>): void {
    this.asked.push(`readMany ${keys}`);
    done(this.#outcome<ReadManyReply<Uint8Array>>({ kind: 'values', values: keys.map(() => null) }));
  }

  close(): void {
    this.closed = true;
  }

  #outcome<T>(good: T): Outcome<T> {
    if (this.#answer === 'ok') return succeed(good);
    if (this.#answer === 'missing') return succeed({ kind: 'missing', missing: new VersionVector([[A, 9]]) } as T);
    return fail(new BaristaError(this.#answer, 'as told'));
  }
}

function clientOf(answers: readonly (ErrorCode | 'missing' | 'ok')[], limit?: RetryLimit) {
  const client = new Client(new Session<KvOperation>('c' as ClientId), 100, limit);
  const replicas = answers.map((answer) => new Replica(answer));
  // Attached last first: the order of the ids is what counts.
  for (const [i, replica] of [...replicas.entries()].reverse()) client.attach(`${i}` as ReplicaId, replica);
  return { client, asked: () => replicas.map(({ asked }) => asked), replicas };
}

describe('a client', () => {
  test('takes the first reply that satisfies its session, in id order', async () => {
    const { client, asked } = clientOf(['ERR_CONN', 'missing', 'ok', 'ok']);
    expect(await client.get('k')).toEqual({ kind: 'absent' });
    expect(asked()).toEqual([['read k'], ['read k'], ['read k'], []]);
  });

  test.each(['ERR_CORRUPT', 'ERR_COPIED', 'ERR_CLOCK_DRIFT', 'ERR_UNKNOWN_METHOD', 'ERR_STORAGE'] as const)(
    'fails over after %s, and reports it if no other replica serves',
    async (code) => {
      expect(await clientOf([code, 'ok']).client.get('k')).toEqual({ kind: 'absent' });
      await expect(clientOf([code, 'ERR_CONN']).client.get('k')).rejects.toMatchObject({ code });
    },
  );

  test('retries a write elsewhere, but not beyond the retry window, as after a suspend', async () => {
    for (const [passedMs, isTried] of [
      [599_999, true],
      [600_000, false],
    ] as const) {
      const limit = { retryWindowMs: 600_000, startStopwatch: () => () => passedMs };
      for (const [code, isSent] of [
        ['ERR_CONN', isTried],
        ['ERR_OVERLOADED', true],
      ] as const) {
        const { client, replicas } = clientOf([code, 'ok'], limit);
        const outcome = await client.increment('k', 1).catch((error: BaristaError) => error.code);
        expect(replicas[1]?.asked.length).toBe(isSent ? 1 : 0);
        if (!isSent) expect(outcome).toBe(code);
      }
    }
  });

  test('has the retry policy that the Python client has', () => {
    const source = readFileSync(new URL('../../clients/python/barista_client/errors.py', import.meta.url), 'utf8');
    const listed = (name: string): readonly string[] =>
      (new RegExp(`^${name} = frozenset\\(([^)]*)\\)`, 'mu').exec(source)?.[1] ?? '').match(/ERR_\w+/gu) ?? [];
    const codes = (...courses: readonly (string | null)[]) =>
      ERROR_CODES.filter((code) => courses.includes(classifyFailure(code))).toSorted();
    expect(listed('REFUSALS').toSorted()).toEqual(codes('refused', 'unable'));
    expect(listed('TRY_NEXT').toSorted()).toEqual(codes('unreached'));
  });

  test('writes and reads several keys atomically, skips replicas without a consistent state, and validates its input', async () => {
    const { client, asked } = clientOf(['ERR_BEHIND', 'ok']);
    const readMany = (...keys: readonly string[]) =>
      promised<ReadManyReply<Uint8Array>>((done) => client.readMany(keys, done));
    const batch = (...keys: readonly string[]) => {
      const parts = keys.map((key) => ({ key, operation: { kind: 'delete' } as const }));
      return promised<WriteReply>((done) => client.batch(parts, done));
    };
    expect(await readMany('k', 'l')).toEqual({ kind: 'values', values: [null, null] });
    expect(await batch('k', 'l')).toMatchObject({ kind: 'accepted' });
    expect([client.session.needsOf('k'), client.session.needsOf('l')].map(String)).toEqual(['a#1:1', 'a#1:1']);
    expect(asked()).toEqual([
      ['readMany k,l', 'batch 1'],
      ['readMany k,l', 'batch 1'],
    ]);
    await expect(batch('k', 'k')).rejects.toMatchObject({ code: 'ERR_BATCH' });
    await expect(batch('k', '')).rejects.toMatchObject({ code: 'ERR_INVALID_KEY' });
    await expect(readMany('k', '')).rejects.toMatchObject({ code: 'ERR_INVALID_KEY' });
    const behind = clientOf(['ERR_BEHIND', 'ERR_CONN']);
    await expect(
      promised<ReadManyReply<Uint8Array>>((done) => behind.client.readMany(['k', 'l'], done)),
    ).rejects.toMatchObject({ code: 'ERR_BEHIND' });
  });

  test('retries a write elsewhere with the same client time, and gives the next write a new one', async () => {
    const { client, asked } = clientOf(['ERR_TIMEOUT', 'ok']);
    await client.put('k', new Uint8Array());
    await client.delete('k');
    expect(asked()).toEqual([
      ['write 1', 'write 2'],
      ['write 1', 'write 2'],
    ]);
  });

  test('returns ERR_DEP only if a replica replied and none could serve', async () => {
    expect(await clientOf(['ERR_CONN', 'missing']).client.get('k')).toMatchObject({ kind: 'missing' });
    await expect(clientOf(['ERR_CONN', 'ERR_TIMEOUT']).client.get('k')).rejects.toMatchObject({ code: 'ERR_CONN' });
    await expect(clientOf([]).client.get('k')).rejects.toMatchObject({ code: 'ERR_CONN' });
  });

  test('reports why a reachable replica refuses', async () => {
    for (const code of ['ERR_STORAGE', 'ERR_OVERLOADED'] as const) {
      const { client } = clientOf([code, 'ERR_CONN']);
      await expect(client.put('k', new Uint8Array())).rejects.toMatchObject({ code });
    }
  });

  test('does not fail over when the request itself is invalid', async () => {
    const { client, asked } = clientOf(['ERR_CLIENT_TIME', 'ok']);
    await expect(client.put('k', new Uint8Array())).rejects.toMatchObject({ code: 'ERR_CLIENT_TIME' });
    expect(asked()[1]).toEqual([]);
  });

  test('rejects invalid keys and values before sending a request', async () => {
    const { client, asked } = clientOf(['ok']);
    await expect(client.get('')).rejects.toMatchObject({ code: 'ERR_INVALID_KEY' });
    await expect(client.put('k', new Uint8Array(2 ** 20 + 1))).rejects.toMatchObject({ code: 'ERR_INVALID_VALUE' });
    expect(asked()).toEqual([[]]);
  });

  test('closes a connection that is broken or replaced', () => {
    const { client, replicas } = clientOf(['ok', 'ok']);
    client.detach('0' as ReplicaId);
    client.detach('0' as ReplicaId);
    client.attach('1' as ReplicaId, new Replica('ok'));
    expect(replicas.map(({ closed }) => closed)).toEqual([true, true]);
  });
});
