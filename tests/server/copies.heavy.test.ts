import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { promised } from '../../src/base/outcome.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import { openReplica } from '../../src/server/library.js';
import { replicaHere, runHere } from '../cli/here.js';
import { freshFolder } from '../net/tls/certificates.js';

/* A copy under a new ID syncs only with the peers that an operator names. */

const at = (replica) => `127.0.0.1:${replica.address.port}`;
const orderAt = async (replica, key = 'order/1') => (await replica.session().get(key)).value;
const linksOf = async (replica) => (await replica.status()).links.map(({ peer }) => peer);

async function open(id, options) {
  const replica = await openReplica({ id, listen: 0, antiEntropyMs: 50, ...options });
  onTestFinished(() => replica.close());
  return replica;
}

/** A till that has its depot's address, but not its ID. The depot is stopped, and `start` opens a copy of its data. */
async function shop(how, id = 'rehearsal', log = undefined) {
  const cwd = freshFolder();
  const must = async (line) => expect(await runHere(line.split(' '), { cwd })).toMatchObject({ status: 0 });
  const [original, dataDir] = [join(cwd, 'depot'), join(cwd, 'copy')];
  const depot = await open('depot', { dataDir: original });
  const address = at(depot);
  const till = await open('till', { peers: [address], ...(log && { log }) });
  await (await till.session().put('order/1', 'tea')).replicated(2);
  await must(`backup saved --at ${address}`);
  await depot.close();
  if (how === 'directory') cpSync(original, dataDir, { recursive: true });
  else await must(`restore saved --data-dir copy --id ${id}`);
  let newIncarnation = how === 'directory';
  const start = async (options) => {
    const copy = await open(id, { dataDir, newIncarnation, ...options });
    newIncarnation = false;
    return copy;
  };
  return { till, address, original, dataDir, start };
}

describe.each(['directory', 'backup'])('a copy of a %s', (how) => {
  test('refuses a peer that still dials its address, also after a restart', async () => {
    const codes = [];
    const log = { info() {}, warn: ({ code }, text) => codes.push(`${code} ${text}`) };
    const { till, address, original, start } = await shop(how, 'rehearsal', log);
    const first = await start();
    await first.session().delete('order/1');
    await first.link('elsewhere', '127.0.0.1:1');
    await first.close();
    // The till first finds nobody at the address.
    await pause(6_000);

    const copy = await start({ listen: address });
    expect((await runHere(['status', '--at', address])).out).toMatch(/^copy /m);
    await till.session().put('order/2', 'coffee');
    await expect.poll(async () => `${(await till.status()).notices} ${codes}`).toContain('is a copy');
    await pause(1_000);
    expect([await linksOf(till), await linksOf(copy)]).toEqual([['depot'], ['elsewhere']]);
    expect([await orderAt(till), await orderAt(copy, 'order/2')]).toEqual(['tea', undefined]);
    // Release 0.8.0 links whichever replica it finds, and asks for a link back.
    const older = new ReplicaConnection({ address: copy.address });
    onTestFinished(() => older.close());
    const back = { peer: 'till', address: till.address, incarnation: null, by: 'peer' };
    await expect(promised((done) => older.link(back, 60_000, done))).rejects.toMatchObject({ code: 'ERR_NOT_LINKED' });

    await copy.close();
    const depot = await open('depot', { dataDir: original, listen: address });
    await expect.poll(() => orderAt(depot, 'order/2')).toBe('coffee');
    expect((await till.status()).unmet).toEqual([]);
  });

  test('syncs with a peer that it names, and then with members that have only its address', async () => {
    const { till, start } = await shop(how);
    const copy = await start({ peers: [at(till)] });
    await copy.session().delete('order/1');
    await expect.poll(() => orderAt(till)).toBeUndefined();
    const van = await open('van', { peers: [at(till), at(copy)] });
    await expect.poll(() => linksOf(copy)).toContain('van');
    expect(await linksOf(van)).toContain('rehearsal');
  });

  test('syncs with a peer that names it by its new ID', async () => {
    const { till, start } = await shop(how);
    const copy = await start();
    await copy.session().delete('order/1');
    await till.link('rehearsal', at(copy));
    await expect.poll(() => orderAt(till)).toBeUndefined();

    const kiosk = await replicaHere(['--id', 'kiosk', '--peer', `rehearsal=${at(copy)}`]);
    onTestFinished(kiosk.end);
    await expect.poll(() => linksOf(copy)).toContain('kiosk');
  });

  test('is an ordinary replica once its links.json is deleted', async () => {
    const { till, address, dataDir, start } = await shop(how);
    await (await start()).close();
    rmSync(join(dataDir, 'links.json'));
    await (await start({ listen: address })).session().delete('order/1');
    await expect.poll(() => orderAt(till)).toBeUndefined();
  });
});

test('a replica that moves to another port under its own ID keeps its links', async () => {
  const { till, start } = await shop('directory', 'depot');
  await (await start()).session().delete('order/1');
  await expect.poll(() => orderAt(till)).toBeUndefined();
});

test('a backup that is restored under its own ID accepts the peers that dial it', async () => {
  const { till, address, start } = await shop('backup', 'depot');
  await (await start({ listen: address })).session().delete('order/1');
  await expect.poll(() => orderAt(till)).toBeUndefined();
});
