import { describe, expect, test } from 'vitest';
import { originOf, replicaIdOf } from '../../../src/base/ids.js';
import { promised, succeed } from '../../../src/base/outcome.js';
import { reversePull } from '../../../src/kv/core/anti-entropy/reverse-pull.js';
import { PROTOCOL_VERSION } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { keyOf } from '../../../src/server/access/record.js';
import { signRecord } from '../../../src/server/access/signature.js';
import { codeOf, eventually, put, read, Shop, write } from './shop.js';

const DENIED = { code: 'ERR_DENIED' };

/** A replica that ignores permissions: a thief with its certificate can run any code. */
function stolen(id: string) {
  const terms = {
    protocol: PROTOCOL_VERSION,
    cluster: 'shop',
    tieBreak: 'higher',
    clock: 'hybrid',
    retryWindowMs: 600_000,
  };
  const core = new Replica({
    origin: originOf(id as never, Date.now()),
    terms: terms as never,
    machine: kvMachine,
    storage: new MemoryStorage(kvOperationCodec),
  });
  let time = 0;
  return {
    core,
    write: (key: string, operation = put('stolen')) => {
      time += 1;
      const request = { client: 'thief', clientTime: time, key, operation, after: 0, needs: null };
      expect(core.accept(request as never, Date.now()).kind).toBe('accepted');
    },
    /** Pushes what it holds, as replicas do whose peers cannot reach them. */
    bring: (connection, from = core.origin) => {
      const offer = { terms: core.terms, from, since: new VersionVector(), seen: core.seen(), live: true };
      const pull = (request, _ms, done) => done(succeed(core.serve(request, Date.now())));
      return promised((done) => reversePull(connection, offer, { pull } as never, 5_000, done));
    },
  };
}

describe('a replica', () => {
  test('whose certificate was stolen writes nothing beyond its limits', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'replica', 'till', { grants: { replicate: ['till/'] } });
    const connection = shop.connect(hub, ['replica', 'till']);
    const own = shop.connect(hub, ['replica', 'hub']);
    const thief = stolen('till');
    await promised((done) =>
      connection.link(
        { peer: replicaIdOf(thief.core.origin), address: { host: '127.0.0.1', port: 1 }, incarnation: null },
        5_000,
        done,
      ),
    );
    thief.write('till/1');
    await thief.bring(connection);
    expect(await read(own, 'till/1')).toBe('stolen');
    thief.write('till/2');
    thief.write('plan');
    thief.write('till/3');
    await expect(thief.bring(connection)).rejects.toMatchObject({
      ...DENIED,
      message: expect.stringContaining('"plan"'),
    });
    // The transfer stops at the forbidden write, so the one before it is stored, but hidden.
    for (const key of ['till/2', 'plan', 'till/3']) expect(await read(own, key)).toBe('absent');
    const { entries } = await promised((done) => own.log({ after: null, writesMax: 100 }, 5_000, done));
    expect(entries.map(({ key }) => key).filter((key) => /^(till|plan)/.test(key))).toEqual(['till/1', 'till/2']);
    // The next writes of the legitimate holder still count.
    await write(own, 'plan', put('ours'));
    expect(await read(own, 'plan')).toBe('ours');
  });

  test('with limits cannot deliver untrusted limits of itself or of others', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'replica', 'till', { grants: { replicate: ['till/'] } });
    const till = stolen('till');
    const submit = (record, { key }) => {
      const value = signRecord(record, key);
      till.write(keyOf(record, value), { kind: 'put', value });
    };
    submit(shop.record('replica', 'hub'), new Shop().authority);
    submit(shop.record('replica', 'lost'), shop.authority);
    till.write('till/1');
    await till.bring(shop.connect(hub, ['replica', 'till']));
    const own = shop.connect(hub, ['replica', 'hub']);
    expect(await read(own, 'till/1')).toBe('stolen');
    expect(await codeOf(write(own, 'plan'))).toBe('done');
    const lost = shop.connect(hub, ['replica', 'lost']);
    expect(await codeOf(promised((done) => lost.status(5_000, done)))).toBe('ERR_DENIED');
  });

  test('cannot impersonate another, or call methods that are for users', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    const connection = shop.connect(hub, ['replica', 'till']);
    const other = stolen('office');
    other.write('plan');
    await expect(other.bring(connection)).rejects.toMatchObject(DENIED);
    const offer = {
      terms: other.core.terms,
      from: other.core.origin,
      since: new VersionVector(),
      seen: other.core.seen(),
      live: true,
    };
    const office = shop.connect(hub, ['replica', 'office']);
    const begun = await promised((done) => office.beginImport(offer as never, 5_000, done));
    const batch = succeed(other.core.serve((begun as never)['request'], Date.now()));
    const part = { number: (begun as never)['number'], batch };
    await expect(promised((done) => connection.importBatch(part as never, 5_000, done))).rejects.toMatchObject(DENIED);
    const calls = [
      write(connection, 'plan'),
      read(connection, 'plan'),
      promised((done) => connection.retire({ id: 'office' } as never, 5_000, done)),
      promised((done) => connection.unlink({ peer: 'office' } as never, 5_000, done)),
      promised((done) => connection.shutdown(5_000, done)),
      promised((done) =>
        connection.link(
          { peer: 'office', address: { host: '127.0.0.1', port: 1 }, incarnation: null } as never,
          5_000,
          done,
        ),
      ),
    ];
    for (const call of calls) expect(await codeOf(call)).toBe('ERR_DENIED');
  });

  test('that was revoked is refused immediately, even where the revocation arrives later', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    const till = await shop.open('till', [hub]);
    const seen = (replica, text) =>
      eventually(
        async () => `${(await replica.status()).seen}`,
        (found) => found.includes(text),
      );
    expect(await seen(hub, 'till')).toContain('till');
    const lost = shop.connect(hub, ['replica', 'lost']);
    expect(await codeOf(promised((done) => lost.status(5_000, done)))).toBe('done');
    await shop.grant(hub, 'replica', 'lost', { note: 'stolen' });
    expect(await codeOf(promised((done) => lost.status(5_000, done)))).toBe('ERR_DENIED');
    const there = (): Promise<string> => {
      const connection = shop.connect(till, ['replica', 'lost']);
      return codeOf(promised((done) => connection.status(5_000, done)));
    };
    expect(await eventually(there, (found) => found === 'ERR_DENIED')).toBe('ERR_DENIED');
  });

  test('with limits accepts only writes that it may replicate', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    const till = await shop.open('till', [hub]);
    await hub.session().put('plan', 'one');
    await shop.grant(hub, 'replica', 'till', { grants: { replicate: ['till/'] } });
    const session = till.session();
    expect(
      await eventually(
        () => codeOf(session.put('plan', 'two')),
        (found) => found !== 'done',
      ),
    ).toBe('ERR_DENIED');
    await session.put('till/1', 'x');
    const atHub = () => hub.session().get('till/1');
    expect(await eventually(atHub, ({ kind }) => kind === 'found')).toMatchObject({ kind: 'found', value: 'x' });
    await shop.grant(hub, 'replica', 'till', { grants: { replicate: [''] } });
    expect(
      await eventually(
        () => codeOf(session.put('plan', 'two')),
        (found) => found === 'done',
      ),
    ).toBe('done');
  });
});
