import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { connect } from '../../../src/client/library.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { type Conflict, type EmbeddedReplica, type OpenOptions, openReplica } from '../../../src/server/library.js';
import { errorOf, eventually } from './world.js';

/* A replica in the process of its program. */

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-embedded-'));
});
const opened: EmbeddedReplica[] = [];
afterEach(async () => {
  await Promise.all(opened.splice(0).map((replica) => replica.close()));
  rmSync(folder, { recursive: true, force: true });
});

/** A replica that is closed with the test. */
async function open(options: OpenOptions): Promise<EmbeddedReplica> {
  const replica = await openReplica(options);
  opened.push(replica);
  return replica;
}

const nameOf = ({ address }: EmbeddedReplica): string => `${address?.host}:${address?.port}`;

async function valueAt(replica: EmbeddedReplica, key: string): Promise<string | null> {
  const read = await replica.session().get(key);
  return read.kind === 'found' ? read.value : null;
}

describe('a data directory', () => {
  test('that is removed while the replica runs fails writes, but not reads', async () => {
    const dataDir = join(folder, 'till');
    const replica = await open({ id: 'till', dataDir });
    const session = replica.session();
    await session.put('k', 'v');
    expect((await replica.status()).notices).toEqual([]);
    rmSync(dataDir, { recursive: true });
    const refusal = () =>
      session.put('lost', 'v').then(
        () => null,
        ({ code }) => code,
      );
    await expect.poll(refusal, { timeout: 20_000 }).toBe('ERR_STORAGE');
    expect(await valueAt(replica, 'k')).toBe('v');
    expect((await replica.status()).notices).toEqual([expect.stringContaining('was removed or moved')]);
  });

  test('with a relative path is unaffected by a change of working directory', async () => {
    const before = process.cwd();
    process.chdir(folder);
    const replica = await open({ id: 'till', dataDir: 'till' });
    process.chdir(before);
    // It looks for the directory every second.
    for (let i = 0; i < 3; i++) {
      await delay(500);
      await replica.session().put('k', `v${i}`);
    }
    expect((await replica.status()).notices).toEqual([]);
  });

  test('keeps its writes and its incarnation when it is reopened', async () => {
    const dataDir = join(folder, 'till');
    const first = await open({ id: 'till', dataDir });
    await first.session().put('k', 'v');
    await first.close();
    const second = await open({ id: 'till', dataDir });
    expect(second.origin).toBe(first.origin);
    expect(await valueAt(second, 'k')).toBe('v');
  });

  test('is used by one process at a time, and by one replica', async () => {
    const dataDir = join(folder, 'till');
    const first = await open({ id: 'till', dataDir });
    expect(await errorOf(openReplica({ id: 'till', dataDir }))).toMatchObject({ code: 'ERR_LOCKED' });
    await first.close();
    expect(await errorOf(openReplica({ id: 'other', dataDir }))).toMatchObject({ code: 'ERR_IDENTITY' });
    expect(await errorOf(openReplica({ id: 'till', dataDir, cluster: 'c' }))).toMatchObject({
      code: 'ERR_CLUSTER_MISMATCH',
    });
    await (await open({ id: 'till', dataDir })).close();
  });

  test('is released when the port is in use', async () => {
    const other = await open({ id: 'other', listen: 0 });
    const dataDir = join(folder, 'till');
    expect(await errorOf(openReplica({ id: 'till', dataDir, listen: nameOf(other) }))).toMatchObject({
      code: 'ERR_PORT_IN_USE',
    });
    await open({ id: 'till', dataDir });
  });
});

test('an undefined data directory, as from a missing setting, causes a warning', async () => {
  const warnings = [];
  const listen = ({ message }) => warnings.push(message);
  process.on('warning', listen);
  await open({ id: 'till', dataDir: undefined });
  await open({ id: 'van' });
  await delay(1);
  process.off('warning', listen);
  expect(warnings).toEqual([expect.stringMatching(/^dataDir is undefined/)]);
});

describe('a replica with peers', () => {
  const hubAndTill = async (): Promise<readonly [EmbeddedReplica, EmbeddedReplica]> => {
    const hub = await open({ id: 'hub', listen: 0 });
    const till = await open({ id: 'till', listen: 0, peers: [nameOf(hub)] });
    return [hub, till];
  };

  test('replicates both ways, given only their addresses', async () => {
    const [hub, till] = await hubAndTill();
    const write = await till.session().put('sold', '1');
    await hub.session().put('price', '2.40');
    expect((await write.replicated(2)).holders).toHaveLength(2);
    await eventually('the till has the price', async () => (await valueAt(till, 'price')) === '2.40');
    expect(await valueAt(hub, 'sold')).toBe('1');
  });

  test('links with a peer that starts later, even on another port of this machine', async () => {
    const hub = await open({ id: 'hub', listen: 0 });
    const where = nameOf(hub);
    await hub.close();
    const till = await open({ id: 'till', listen: '0.0.0.0:0', insecure: true, peers: [where] });
    await till.session().put('sold', '1');
    const late = await open({ id: 'hub', listen: where });
    await eventually('the hub has it', async () => (await valueAt(late, 'sold')) === '1');
  });

  test('relinks with a peer that restarted without its links', async () => {
    const hub = await open({ id: 'hub', dataDir: join(folder, 'hub'), listen: 0 });
    const where = nameOf(hub);
    const till = await open({ id: 'till', listen: 0, peers: [where] });
    await (await till.session().put('first', '1')).replicated(2);
    await hub.close();
    await till.session().put('second', '2');
    const back = await open({ id: 'hub', dataDir: join(folder, 'hub'), listen: where });
    await eventually('the hub has it', async () => (await valueAt(back, 'second')) === '2');
    await back.session().put('third', '3');
    await eventually('the till has it', async () => (await valueAt(till, 'third')) === '3');
  });

  test('skips a peer that is of another cluster or is itself, and says why', async () => {
    const said: string[] = [];
    const log = { info: () => undefined, warn: ({ code }: { code?: unknown }) => said.push(`${code}`) };
    const other = await open({ id: 'hub', listen: 0, cluster: 'elsewhere' });
    const till = await open({ id: 'till', listen: 0, peers: [nameOf(other)], log });
    await eventually('it says so', () => said.includes('ERR_CLUSTER_MISMATCH'));
    expect((await till.status()).links).toEqual([]);
    const twin = await open({ id: 'till', listen: 0, peers: [nameOf(till)], log });
    await eventually('it says so', () => said.includes('ERR_IDENTITY'));
    expect((await twin.status()).links).toEqual([]);
  });

  test('can be opened after an attempt with any invalid option', async () => {
    const options = { id: 'till', dataDir: join(folder, 'mistaken'), listen: 0 };
    await (await openReplica(options)).close();
    const wrong = [{ id: '' }, { cluster: 'b' }, { group: '' }, { history: 'whole' }, { peers: ['x'] }, { listen: -1 }];
    for (const mistake of wrong) {
      await expect(openReplica({ ...options, ...mistake } as never), JSON.stringify(mistake)).rejects.toThrow();
      await (await openReplica(options)).close();
    }
  });

  test('accepts its port as a string, as from the environment', async () => {
    expect((await open({ id: 'till', listen: '0' })).address).toMatchObject({ host: '127.0.0.1' });
  });

  test('must listen', async () => {
    expect(await errorOf(openReplica({ id: 'till', peers: ['127.0.0.1:7070'] }))).toMatchObject({ code: 'ERR_OPTION' });
    const peers = [{ host: '127.0.0.1', port: 7070 }];
    expect(await errorOf(openReplica({ id: 'till', listen: 0, peers }))).toMatchObject({ code: 'ERR_OPTION' });
  });
});

describe('link and unlink', () => {
  const peersOf = async (replica: EmbeddedReplica) => (await replica.status()).links.map(({ peer }) => peer);

  test('start and stop the sync in both directions, and outlast a restart', async () => {
    const options = { id: 'till', listen: 0, dataDir: join(folder, 'till') };
    const hub = await open({ id: 'hub', listen: 0, dataDir: join(folder, 'hub') });
    const linked = await open(options);
    await linked.link('hub', nameOf(hub));
    await (await hub.session().put('price', '2.40')).replicated(2);
    await linked.close();

    const restarted = await open(options);
    await (await restarted.session().put('sold', '1')).replicated(2);
    await restarted.unlink('hub');
    await restarted.unlink('nobody');
    const writes = [await restarted.session().put('sold', '2'), await hub.session().put('price', '2.60')];
    const waits = writes.map((write) => errorOf(write.replicated(2, { timeoutMs: 300 })));
    expect(await Promise.all(waits)).toMatchObject([{ code: 'ERR_TIMEOUT' }, { code: 'ERR_TIMEOUT' }]);
    await restarted.close();

    const till = await open(options);
    expect([await peersOf(till), await valueAt(till, 'price')]).toEqual([[], '2.40']);
    await till.link('hub', nameOf(hub));
    await eventually('the till has the price', async () => (await valueAt(till, 'price')) === '2.60');
    await eventually('the hub has the sale', async () => (await valueAt(hub, 'sold')) === '2');
  });

  test('refuse invalid arguments, another replica, and a closed one', async () => {
    const [hub, till] = [await open({ id: 'hub', listen: 0 }), await open({ id: 'till', listen: 0 })];
    const [other, deaf] = [await open({ id: 'x', listen: 0, cluster: 'other' }), await open({ id: 'deaf' })];
    for (const [call, code] of [
      [() => till.link('depot', nameOf(hub)), 'ERR_IDENTITY'],
      [() => till.link('till', nameOf(till)), 'ERR_IDENTITY'],
      [() => till.link('x', nameOf(other)), 'ERR_CLUSTER_MISMATCH'],
      [() => till.link('hub', 'nowhere'), 'ERR_OPTION'],
      [() => till.link('', nameOf(hub)), 'ERR_INVALID_ID'],
      [() => till.unlink(hub as never), 'ERR_INVALID_ID'],
      [() => deaf.link('hub', nameOf(hub)), 'ERR_OPTION'],
    ] as const)
      await expect(call()).rejects.toMatchObject({ code });
    expect(await peersOf(till)).toEqual([]);
    await Promise.all([till.link('hub', nameOf(hub)), till.close()]);
    await expect(till.unlink('hub')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });
});

test('is reachable by clients at its listen address', async () => {
  const replica = await open({ id: 'hub', listen: 0 });
  await using client = await connect({ endpoints: [nameOf(replica)] });
  await client.session().put('k', 'v');
  expect(await valueAt(replica, 'k')).toBe('v');
  // A session from one world continues in the other.
  const session = client.session();
  await session.put('k', 'w');
  expect(await replica.session({ token: session.token() }).get('k')).toMatchObject({ value: 'w' });
});

test('closes when an operator shuts it down remotely', async () => {
  const replica = await open({ id: 'hub', listen: 0 });
  const operator = new ReplicaConnection({ address: replica.address as NonNullable<typeof replica.address> });
  await promised<void>((done) => operator.shutdown(5_000, done));
  operator.close();
  expect(await errorOf(replica.session().get('k'))).toMatchObject({ code: 'ERR_CLOSED' });
});

test.each([
  { listen: 'hub.example' },
  { listen: 70_000 },
  { listen: '127.0.0.1:70000' },
  { listen: 0, peers: ['hub'] },
  { listen: 0, peers: ['hub:0'] },
  { listen: 0, advertise: 'here' },
  { tieBreak: 'neither' },
  { clock: 'sundial' },
  { retryWindowMs: -1 },
  { antiEntropyMs: 0 },
  { maxDriftMs: 1.5 },
  { horizonMs: 0 },
  { horizonMs: '30d' },
  // Misspelt: its data would be gone with the process.
  { datadir: '/tmp/till' },
  { procedures: {} },
  { log: {} },
  { log: () => undefined },
  // As from an unset variable: its data would land in the working directory.
  { dataDir: '' },
])('%j is refused', async (options) => {
  expect(await errorOf(openReplica({ id: 'till', ...options } as OpenOptions))).toMatchObject({ code: 'ERR_OPTION' });
});

test('an invalid id is refused', async () => {
  for (const options of [{ id: '' }, { id: 'a\nb' }, { id: 'a', cluster: '' }, {}, { id: 5 }]) {
    expect(await errorOf(openReplica(options as OpenOptions))).toMatchObject({ code: 'ERR_INVALID_ID' });
  }
});

describe('a merge procedure', () => {
  const longest = {
    name: 'longest',
    version: 1,
    merge: ({ value, current = '' }: Conflict<string>) => (value.length > current.length ? value : undefined),
  };

  test('can be registered at run time, which unblocks the writes that waited for it', async () => {
    const dataDir = join(folder, 'till');
    const first = await open({ id: 'till', dataDir, procedures: [longest] });
    await first.session().merge('k', 'aa', 'longest@1');
    await first.session().merge('k', 'b', 'longest@1');
    await first.close();
    const second = await open({ id: 'till', dataDir });
    expect(await errorOf(second.session().get('k'))).toMatchObject({ code: 'ERR_PROCEDURE' });
    const watch = second.watch('', { from: 'start' });
    expect(await errorOf(watch.begun().then(() => watch[Symbol.asyncIterator]().next()))).toMatchObject({
      code: 'ERR_PROCEDURE',
    });
    expect((await second.status()).lacks).toEqual(['longest@1']);
    second.procedures.register(longest);
    expect(second.procedures.names()).toContain('longest@1');
    expect(await valueAt(second, 'k')).toBe('aa');
    expect((await second.status()).lacks).toEqual([]);
  });

  test('that throws or returns an invalid value has no effect, and is logged once without the value', async () => {
    const said: unknown[] = [];
    const log = { info: () => undefined, warn: (fields: object) => said.push(fields) };
    const replica = await open({ id: 'till', log });
    replica.procedures.register({
      name: 'broken',
      version: 1,
      merge: ({ value }) => {
        if (value === 'throws') throw new Error(`no idea of ${value}`);
        return (value === 'number' ? 12 : 'x'.repeat(2 ** 20 + 1)) as string;
      },
    });
    const session = replica.session();
    await session.put('k', 'v');
    for (const value of ['throws', 'number', 'long']) await session.merge('k', value, 'broken@1');
    expect(await valueAt(replica, 'k')).toBe('v');
    const error = expect.stringMatching(/^Error at .*embedded\.heavy\.test\.ts:\d+:\d+/);
    expect(said).toEqual([{ procedure: 'broken@1', error }]);
  });

  test('whose codec gives text instead of bytes takes no effect', async () => {
    const codec = { name: 'own', encode: JSON.stringify as never, decode: (bytes: Uint8Array) => `${bytes}` };
    const replica = await open({ id: 'till', procedures: [{ ...longest, codec }] });
    await replica.session().put('k', 'v');
    await replica.session().merge('k', 'longer', 'longest@1');
    expect(await valueAt(replica, 'k')).toBe('v');
  });

  test('is immutable: a name and version can be registered only once', async () => {
    const replica = await open({ id: 'till', procedures: [longest] });
    for (const wrong of [
      longest,
      { ...longest, name: 'keep-both' },
      { ...longest, name: 'Longest' },
      { ...longest, version: 0 },
      { ...longest, version: 1.5 },
      { name: 'other', version: 1 },
      // It would leave every key as it is, since a promise is no value.
      { ...longest, name: 'asynchronous', merge: async () => 'x' },
      null,
    ]) {
      expect(() => replica.procedures.register(wrong as never)).toThrow(
        expect.objectContaining({ code: 'ERR_OPTION' }),
      );
    }
    replica.procedures.register({ ...longest, version: 2 });
    expect(await errorOf(openReplica({ id: 'other', procedures: [longest, longest] }))).toMatchObject({
      code: 'ERR_OPTION',
    });
  });
});

describe('after close', () => {
  test('in-flight and later calls fail, and a second close does nothing', async () => {
    const replica = await open({ id: 'till', dataDir: join(folder, 'till') });
    const session = replica.session();
    const write = await session.put('k', 'v');
    const waiting = [errorOf(write.replicated(2)), errorOf(write.replicated(3))];
    await replica.close();
    await replica.close();
    for (const error of await Promise.all(waiting)) expect(error).toMatchObject({ code: 'ERR_CLOSED' });
    expect(await errorOf(session.get('k'))).toMatchObject({ code: 'ERR_CLOSED' });
    expect(await errorOf(session.put('k', 'w'))).toMatchObject({ code: 'ERR_CLOSED' });
    expect(await errorOf(replica.status())).toMatchObject({ code: 'ERR_CLOSED' });
  });

  test('in-flight writes have been reported, and are present after reopening', async () => {
    const options = { id: 'till', dataDir: join(folder, 'hurried') };
    const replica = await open(options);
    const sold = replica.session().counters('sold/');
    const begun = Promise.all([sold.increment('tea'), sold.increment('tea', 2), sold.put('milk', 4)]);
    await replica.close();
    expect(await begun).toMatchObject([{ kind: 'accepted' }, { kind: 'accepted' }, { kind: 'accepted' }]);
    const again = (await open(options)).session().counters('sold/');
    expect([await again.get('tea'), await again.get('milk')]).toEqual([3, 4]);
  });

  test('the replica is closed even if its directory is gone', async () => {
    const dataDir = join(folder, 'till');
    const replica = await open({ id: 'till', dataDir });
    rmSync(dataDir, { recursive: true });
    await replica.close();
  });

  test('no timer or handle keeps the process alive', async () => {
    const program = fileURLToPath(new URL('./fixtures/leaves-nothing.mjs', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [program, folder], { timeout: 50_000 });
    expect(JSON.parse(stdout)).toEqual({ left: [], rejections: [] });
  });
});
