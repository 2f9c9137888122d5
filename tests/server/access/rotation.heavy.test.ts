import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { initFolder } from '../../../src/net/tls/authority.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { openReplica } from '../../../src/server/library.js';
import { runHere } from '../../cli/here.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { addressOf, codeOf, eventually, read } from './shop.js';

const DENIED = 'ERR_DENIED';

/** A hub under the CA `old`, with user ann, a removed user ben, a restricted till and a revoked replica. */
async function cluster() {
  const folder = freshFolder();
  const path = (name) => join(folder, name);
  const replicas = ['hub', 'till', 'lost'].map((name) => ({ kind: 'replica', name }));
  for (const name of ['old', 'new']) initFolder(path(name), 'default', replicas, 1);
  mkdirSync(path('live'));
  const bundle = (file, names) =>
    writeFileSync(path(file), names.map((name) => readFileSync(path(`${name}/ca.crt`))).join(''));
  const trust = (...names) => bundle('live/ca.crt', names);
  const install = (from) => {
    for (const ending of ['crt', 'key'])
      copyFileSync(path(`${from}/replica-hub.${ending}`), path(`live/hub.${ending}`));
  };
  bundle('both.crt', ['old', 'new']);
  trust('old');
  install('old');
  const audits = [];
  const note = (fields) => fields.audit !== undefined && audits.push(fields);
  const open = async (options) => {
    const replica = await openReplica({ listen: 0, antiEntropyMs: 30, ...options });
    onTestFinished(() => replica.close());
    return replica;
  };
  const openHub = () =>
    open({ id: 'hub', dataDir: path('hub'), tls: { cert: path('live/hub.crt') }, log: { info: note, warn: note } });
  let hub = await openHub();
  const barista = (words) => runHere([...words.split(' '), '--at', addressOf(hub)], { cwd: folder });
  const connect = (tls) => {
    const connection = new ReplicaConnection({
      address: hub.address,
      secure: secureDialer({ ca: path('both.crt'), ...tls }),
    });
    onTestFinished(() => connection.close());
    return connection;
  };
  const tokens = {};
  for (const name of ['ann', 'ben'])
    tokens[name] = (await barista(`user add ${name} --read --authority old`)).out.trim();
  for (const words of ['user remove ben', 'limit till --to till/', 'limit lost --to x', 'limit lost --revoke']) {
    expect((await barista(`${words} --authority old`)).status).toBe(0);
  }
  expect(audits.map(({ name }) => name)).toEqual(['ann', 'ben', 'ben', 'till', 'lost', 'lost']);
  audits.length = 0;
  return {
    ...{ path, trust, install, audits, barista, connect },
    reads: (name) => codeOf(read(connect({ token: tokens[name] }), 'k')),
    restart: async (meanwhile) => {
      await hub.close();
      meanwhile();
      hub = await openHub();
    },
    /** Checks the limits at the hub, and at a till that has never seen the old CA. */
    expectLimits: async () => {
      const lost = connect({ cert: path('new/replica-lost.crt') });
      expect(await codeOf(promised((done) => lost.status(5_000, done)))).toBe(DENIED);
      await hub.session().put('ready', 'yes');
      const till = await open({ id: 'till', peers: [addressOf(hub)], tls: { cert: path('new/replica-till.crt') } });
      await eventually(
        () => till.session().get('ready'),
        ({ kind }) => kind === 'found',
      );
      expect([await codeOf(till.session().put('price', '0')), await codeOf(till.session().put('till/1', '0'))]).toEqual(
        [DENIED, 'done'],
      );
    },
  };
}

test('rotating the CA keeps users, tokens and limits, and is audited', async () => {
  const { path, trust, install, audits, barista, connect, reads, expectLimits } = await cluster();
  const listed = (await barista('user list --authority old')).out;
  const old = connect({ cert: path('old/replica-till.crt') });
  const status = () => codeOf(promised((done) => old.status(5_000, done)));
  trust('old', 'new');
  expect([await reads('ann'), await status()]).toEqual(['done', 'done']);
  install('new');
  expect(await reads('ann')).toBe('done');
  expect((await barista('user reissue --authority new')).error).toContain('ERR_OPTION');
  for (const count of [4, 0]) {
    expect(await barista('user reissue --authority new --tls-ca both.crt')).toMatchObject({
      status: 0,
      error: expect.stringContaining(`${count} of 4`),
    });
  }
  trust('new');
  expect([await reads('ann'), await reads('ben')]).toEqual(['done', DENIED]);
  expect((await barista('user list --authority new')).out).toBe(listed);
  await expectLimits();
  const changes = audits.filter(({ audit }) => audit !== 'denied');
  expect(changes.map(({ audit, change, name }) => `${audit} ${change ?? name}`)).toEqual([
    'authority added',
    ...['lost', 'till', 'ann', 'ben'].map((name) => `rights ${name}`),
    'authority removed',
  ]);
  // The connection that was opened under the old CA is closed too.
  expect(await eventually(status, (code) => code === 'ERR_TLS')).toBe('ERR_TLS');
});

test.each(['while it runs', 'while it is stopped'])('replacing the CA of a replica %s lifts no limit', async (when) => {
  const { trust, install, audits, barista, reads, restart, expectLimits } = await cluster();
  const replace = () => [trust('new'), install('new')];
  if (when === 'while it runs') replace();
  else await restart(replace);
  expect(await reads('ann')).toBe(DENIED);
  await expectLimits();
  expect(audits.filter(({ signer }) => signer === 'untrusted').map(({ name }) => name)).toEqual([
    'lost',
    'till',
    'ann',
  ]);
  expect((await barista('status --tls-cert live/hub.crt')).out).toContain('barista user reissue');
  expect(JSON.parse((await barista('user list ann --json --authority new')).out)).toMatchObject({ trusted: false });
  expect((await barista('user reissue --authority new --tls-ca both.crt')).status).toBe(0);
  expect([await reads('ann'), await reads('ben')]).toEqual(['done', DENIED]);
  expect((await barista('status --tls-cert live/hub.crt')).out).not.toContain('reissue');
});
