import { rmSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { initFolder } from '../../src/net/tls/authority.js';
import { openReplica } from '../../src/server/library.js';
import { freshFolder } from '../net/tls/certificates.js';
import { freePort } from '../support/ports.js';
import { runHere } from './here.js';

/* Restrictions and revocations across the loss of machines, with the commands that an operator runs. */

const PATIENCE = { timeout: 40_000, interval: 200 };

/** Replicas with certificates and data directories. Each keeps its port. */
async function shop(links: Record<string, string[]>, options = {}) {
  const folder = freshFolder();
  const ids = Object.keys(links);
  initFolder(
    `${folder}/c`,
    'default',
    ids.map((name) => ({ kind: 'replica', name })),
    100,
  );
  const [ports, running] = [{}, new Map()];
  for (const id of ids) ports[id] = await freePort();
  const at = (id) => `127.0.0.1:${ports[id]}`;
  const cert = (id) => `${folder}/c/replica-${id}.crt`;
  const site = {
    file: (name) => `${folder}/${name}`,
    async start(id) {
      const own = { id, listen: ports[id], dataDir: site.file(id), tls: { cert: cert(id) }, antiEntropyMs: 50 };
      running.set(id, await openReplica({ ...own, peers: links[id].map(at), ...options }));
    },
    stop: (id) => running.get(id).close(),
    async lose(id) {
      await site.stop(id);
      rmSync(site.file(id), { recursive: true });
    },
    /** Runs a command with the replica's own certificate, the CA's key, or a token. */
    own: (id, words) => runHere([...words.split(' '), '--at', at(id), '--tls-cert', cert(id)]),
    ca: (id, words) => runHere([...words.split(' '), '--at', at(id), '--authority', `${folder}/c`]),
    async admits(id, { out: token }) {
      const words = ['status', '--at', at(id), '--tls-ca', `${folder}/c/ca.crt`];
      return (await runHere(words, { env: { BARISTA_TOKEN: token.trim() } })).status === 0;
    },
    get: async (id, key) => (await site.own(id, `get ${key}`)).out.trim(),
    notices: async (id) => (await site.own(id, 'status')).out.match(/^notice .*/gm)?.join('\n') ?? '',
  };
  onTestFinished(() => Promise.all([...running.values()].map((replica) => replica.close())));
  for (const id of ids) await site.start(id);
  await must(site.own(ids[0], `put hello 1 --replicated ${ids.length}`));
  return site;
}

async function must(running) {
  const result = await running;
  expect(result.status, result.error).toBe(0);
  return result;
}

async function limited(options?) {
  const site = await shop({ depot: [], till: ['depot'] }, options);
  await must(site.ca('depot', 'limit till --to till/ --wait'));
  return site;
}

describe('with a restricted till', { timeout: 120_000 }, () => {
  test('a replaced depot gets its writes back once the CA accepts them, and the till stays restricted', async () => {
    const site = await limited();
    const ann = await must(site.ca('depot', 'user add ann --read --admin --wait'));
    await must(site.own('depot', 'put order/1 tea --replicated 2'));
    await site.lose('depot');
    await site.start('depot');
    const command = '`barista limit till --accept --authority DIR';
    for (const id of ['depot', 'till']) {
      await expect.poll(() => site.notices(id), PATIENCE).toContain(command);
      expect(await site.notices(id)).toContain('4 writes are stranded');
    }
    await expect.poll(() => site.admits('depot', ann), PATIENCE).toBe(true);
    expect([await site.get('depot', 'order/1'), await site.get('till', 'order/1')]).toEqual(['', 'tea']);
    const backup = await site.own('depot', `backup ${site.file('early')}`);
    expect([backup.status, backup.out]).toEqual([3, expect.stringMatching(/^stale .* stranded/m)]);
    await must(site.ca('depot', 'limit till --accept'));
    expect(await site.get('depot', 'order/1')).toBe('tea');
    for (const id of ['depot', 'till']) await expect.poll(() => site.notices(id), PATIENCE).toBe('');
    expect((await site.own('till', 'put order/2 tea')).error).toContain('ERR_DENIED');
  });

  test.each(['depot', 'till'])('a depot that is restored from a backup of the %s gets all sales', async (source) => {
    const site = await limited({ retryWindowMs: 200 });
    await must(site.own(source, `backup ${site.file('nightly')}`));
    await must(site.own('till', 'put till/1 tea --replicated 2'));
    const compacted = async () => {
      for (const id of ['depot', 'till']) await site.own(id, 'compact');
      return (await site.own('till', 'status')).out;
    };
    await expect.poll(compacted, PATIENCE).toMatch(/^writes 0$/m);
    await site.lose('depot');
    await must(runHere(['restore', site.file('nightly'), '--data-dir', site.file('depot'), '--id', 'depot']));
    await site.start('depot');
    await must(site.own('till', 'put till/2 tea --replicated 2'));
    expect([await site.get('depot', 'till/1'), await site.notices('depot')]).toEqual(['tea', '']);
  });

  test('the till cannot retire the depot, and nothing else than a restricted replica is accepted', async () => {
    const site = await limited();
    expect((await site.own('till', 'retire depot')).error).toContain('against an unrestricted replica');
    expect((await site.ca('depot', 'limit tull --accept')).error).toContain('knows of no limits on replica tull');
    await must(site.ca('depot', 'limit till --revoke --wait'));
    expect((await site.ca('depot', 'limit till --accept')).error).toContain('Nothing was accepted');
  });

  test('a replaced depot does not report that all replicas have a change, if the till knows of more', async () => {
    const site = await shop({ depot: [], till: ['depot'], van: ['depot'] });
    await must(site.ca('depot', 'limit till --to till/ --wait'));
    await site.stop('van');
    await site.lose('depot');
    await site.start('depot');
    await expect.poll(() => site.notices('depot'), PATIENCE).toContain('stranded');
    const { error } = await site.ca('depot', 'user add ann --read --wait --replication-timeout 1s');
    expect(error).toMatch(/have not confirmed the change: .*van/);
  });

  test("a removal reaches a restored depot in the till's bundle", async () => {
    const site = await limited();
    const ann = await must(site.ca('depot', 'user add ann --read --wait'));
    await must(site.own('depot', `backup ${site.file('nightly')}`));
    await must(site.ca('depot', 'user remove ann --wait'));
    await must(site.own('till', `export ${site.file('bundle')}`));
    await site.stop('till');
    await site.lose('depot');
    await must(runHere(['restore', site.file('nightly'), '--data-dir', site.file('depot')]));
    await site.start('depot');
    expect((await site.own('depot', `import ${site.file('bundle')}`)).error).toContain('limit till --accept');
    expect(await site.admits('depot', ann)).toBe(false);
  });

  test('a kiosk behind it gets removals, and the operator hears that it is cut off', async () => {
    const site = await shop({ depot: [], till: ['depot'], kiosk: ['till'] });
    const bob = await must(site.ca('depot', 'user add bob --read --wait'));
    const { error } = await must(site.ca('depot', 'limit till --to till/'));
    expect(error).toContain('writes no longer pass between depot and kiosk');
    await expect.poll(async () => (await site.ca('kiosk', 'user list')).out, PATIENCE).toContain('replica till');
    await must(site.ca('depot', 'user remove bob'));
    await expect.poll(() => site.admits('kiosk', bob), PATIENCE).toBe(false);
    await expect.poll(() => site.notices('kiosk'), PATIENCE).toContain('writes of depot do not reach this replica');
  });
});

test('changes at a replica that has missed revocations undo none', { timeout: 120_000 }, async () => {
  const site = await shop({ a: [], b: ['a'] });
  const [ann, bob] = [
    await site.ca('a', 'user add ann --read x --for 1d'),
    await site.ca('a', 'user add bob --read x'),
  ];
  await must(site.ca('a', 'limit van --to van/ --wait'));
  await site.stop('b');
  const renewed = await must(site.ca('a', 'user change ann --new-token'));
  await must(site.ca('a', 'limit van --revoke'));
  expect(await site.ca('a', 'user remove bob --wait --replication-timeout 200ms')).toMatchObject({
    status: 1,
    error: expect.stringContaining('these replicas have not confirmed the change: b'),
  });
  await site.stop('a');
  await site.start('b');
  for (const words of ['user change ann --note desk --read y', 'user change bob --read y', 'limit van --lift'])
    await must(site.ca('b', words));
  await site.start('a');
  for (const id of ['a', 'b']) await must(site.own(id, 'put synced 1 --replicated 2'));
  for (const id of ['a', 'b']) {
    const admitted = [await site.admits(id, ann), await site.admits(id, bob), await site.admits(id, renewed)];
    expect(admitted).toEqual([false, false, true]);
    expect((await site.ca(id, 'user list')).out).toMatch(
      /^replica van: nothing\nuser ann: read "y", until .* \(desk\)\nuser bob: nothing\n$/,
    );
  }
  const again = await must(site.ca('b', 'user add bob --read z --wait'));
  await must(site.ca('b', 'user change ann --for never'));
  expect([await site.admits('a', again), await site.admits('a', bob)]).toEqual([true, false]);
  expect((await site.ca('b', 'user list ann')).out).toBe('user ann: read "y" (desk)\n');
});
