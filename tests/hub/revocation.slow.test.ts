import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { HubLink } from '../../src/hub/site/link.js';
import { initFolder } from '../../src/net/tls/authority.js';
import { CredentialFiles } from '../../src/net/tls/credential-files.js';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { Chain, untilHas } from './chain.js';
import { serverForAll } from './postgres-server.js';
import { hub } from './processes.js';
import { until } from './until.js';

const REVOKE = ['limit', 'till', '--revoke'];
const REPLACE = ['invite', 'till', '--replace', '--out', 'till.invite'];
const WAYS = [
  ['its CA', 'ID', REVOKE],
  ['its CA', 'key', REPLACE],
  ['a token', 'ID', REVOKE],
  ['a token', 'key', REPLACE],
];

describe.skipIf(MISSING !== null)('a revoked till', { timeout: 300_000 }, () => {
  const server = serverForAll();

  /** A depot and a till, which have synced one price. Each has a link of its own to the hub. */
  async function newShop(proof) {
    const chain = await Chain.start(await server().newDatabase());
    const path = (name) => join(chain.folder, name);
    const text = (name) => readFileSync(path(name), 'utf8');
    for (const [name, ids] of [
      ['shop', ['depot', 'till', 'office']],
      ['hub', ['worker']],
    ])
      initFolder(
        path(name),
        name,
        ids.map((id) => ({ kind: 'replica', name: id })),
        365,
      );
    const isByCa = proof === 'its CA';
    if (isByCa)
      chain.worker = await chain.startWorker({
        certificate: { cert: text('hub/replica-worker.crt'), key: text('hub/replica-worker.key') },
      });
    await chain.add('shop', isByCa ? { authority: text('shop/ca.crt') } : {});

    const links = { depot: await chain.link(), till: await chain.link(), office: await chain.link() };
    const start = (id, options = {}) =>
      chain.replica('shop', id, {
        dataDir: path(id),
        tls: { cert: path(`shop/replica-${id}.crt`) },
        hub: { ...links[id].hub, ...(isByCa && { ca: path('hub/ca.crt') }) },
        ...options,
      });
    const depot = await start('depot');
    const till = await start('till', { peers: [depot] });
    await till.session.put('price', '2.40');
    await untilHas(depot, { price: '2.40' });
    await chain.untilHubHas('shop', { price: '2.40' });
    await chain.untilStatus('shop', { replicas: [{ replica: 'depot' }, { replica: 'till' }] });

    const run = (words, { listener }) =>
      execa(process.execPath, [CLI, ...words, '--authority', 'shop', '--at', `127.0.0.1:${listener.address.port}`], {
        cwd: chain.folder,
      });
    return { chain, path, links, start, run, depot, till };
  }

  describe.each(['its CA', 'a token'])('once it is only restricted, at a hub that knows the shop by %s', (proof) => {
    async function restrictedShop() {
      const shop = await newShop(proof);
      await shop.run(['limit', 'till', '--to', 'till/'], shop.depot);
      await until('the hub knows', async () => (await shop.chain.engine.site('shop')).revocations?.records.length > 0);
      return shop;
    }

    test('it sends its own keys, and relays those of the depot', async () => {
      const { chain, links, depot, till } = await restrictedShop();
      links.depot.cut();
      await depot.session.put('menu', 'tea');
      await depot.session.delete('price');
      await till.session.put('till/1', 'sold');
      await chain.untilHubHas('shop', { menu: 'tea', 'till/1': 'sold' });
    });

    test('the hub refuses its other writes, until the restriction is lifted', async () => {
      const { chain, path, links, run, depot, till } = await restrictedShop();
      const { origin } = till.driver.feeds.core;
      await till.stop();
      links.depot.cut();
      const options = { ...links.till.hub, token: chain.tokens.get('shop') ?? undefined };
      const link = new HubLink(
        'shop',
        { ...options, ...(proof === 'its CA' && { ca: path('hub/ca.crt') }) },
        new CredentialFiles({ cert: path('shop/replica-till.crt') }),
      );
      onTestFinished(() => link.close());
      const commit = async (row, moved = {}) => {
        const { position } = await chain.engine.site('shop');
        const report = { replica: 'till', backlog: 0, applied: [], problem: null };
        const request = { call: 'commit', follows: position.page, position: { ...position, ...moved }, report };
        const rows = [{ value: Buffer.from('0'), stamp: `${2 ** 52}@${origin}`, expires: null, ...row }];
        // The worker closes the connection after a refusal.
        await until('the link works', () => link.call({ call: 'state', report: null, wantsPeers: false }));
        return link.call(request, rows).then(
          ({ head }) => head.isCommitted,
          ({ code }) => code,
        );
      };

      for (const row of [{}, { value: null }, { value: null, stamp: '' }])
        await until('it is refused', async () => expect(await commit({ key: 'price', ...row })).toBe('ERR_DENIED'));
      await until('it is refused', async () => expect(await commit({ key: 'till/1' }, { copy: 9 })).toBe('ERR_DENIED'));
      expect(await chain.content('shop')).toEqual({ price: '2.40' });

      links.depot.isDown = false;
      await run(['limit', 'till', '--lift'], depot);
      await until('it is accepted', async () => expect(await commit({ key: 'price' })).toBe(true));
    });
  });

  const untilRefused = ({ uplink }) =>
    until('the hub refuses the till', () => uplink.state.error?.code === 'ERR_DENIED');
  const UNACCEPTED = { problem: expect.stringContaining('revoked replica till') };

  test.each(WAYS)(
    'is refused by a hub that knows the shop by %s, once the depot has revoked its %s',
    async (proof, _, words) => {
      const { chain, run, depot, till } = await newShop(proof);
      await run(words, depot);
      await untilRefused(till);
      await till.session.put('price', '0.01');
      await depot.session.put('sale', 'tea');
      expect(await chain.untilSent(depot)).toEqual({ price: '2.40', sale: 'tea' });
      await chain.untilStatus('shop', { problem: null, replicas: [{ replica: 'depot' }] });
    },
  );

  test.each(WAYS)(
    'cannot write into a shop with %s before the hub knows that its %s is revoked',
    async (proof, _, words) => {
      const { chain, path, links, start, run, depot, till } = await newShop(proof);
      links.depot.cut();
      await run(words, depot);
      await till.stop();
      const stolen = await start('till');
      await stolen.session.put('price', '0.01');
      await stolen.session.put('forged', 'x');
      await chain.untilHubHas('shop', { price: '0.01', forged: 'x' });
      await stolen.stop();

      links.depot.isDown = false;
      await chain.untilStatus('shop', UNACCEPTED);
      expect((await hub(chain.url, ['forget', 'shop', 'till'])).exitCode).toBe(0);
      // The depot has a reason to recover: the office has sent a sale, and then lost its disk.
      const office = await start('office', { peers: [depot] });
      await untilHas(office, { price: '2.40' });
      await depot.stop();
      await office.session.put('sale', 'tea');
      await until('the hub has the sale', async () => (await chain.content('shop')).sale === 'tea');
      await office.stop();
      await hub(chain.url, ['forget', 'shop', 'office']);
      const again = await start('depot');
      await untilHas(again, { price: '2.40', sale: 'tea' });
      await again.stop();
      expect((await hub(chain.url, ['restore', 'shop', '--id', 'copy', '--data-dir', path('copy')])).exitCode).toBe(0);
      const copy = await chain.replica('shop', 'copy', { dataDir: path('copy'), hub: null });
      expect(await copy.content()).toEqual({ price: '2.40', sale: 'tea' });

      const last = await start('depot');
      expect((await hub(chain.url, ['reset', 'shop', '--yes'])).exitCode).toBe(0);
      expect(await chain.untilSent(last)).toEqual({ price: '2.40', sale: 'tea' });
      await chain.untilStatus('shop', { problem: null });
    },
  );

  test.each(WAYS)(
    'stays out of a restored shop with %s after its %s was revoked, which gets the accepted writes back',
    async (proof, _, words) => {
      const { chain, path, links, start, run, ...first } = await newShop(proof);
      await Promise.all([first.depot.stop(), first.till.stop()]);
      cpSync(path('depot'), path('backup'), { recursive: true });
      const depot = await start('depot');
      const till = await start('till', { peers: [depot] });
      await till.session.put('synced', '1');
      await untilHas(depot, { price: '2.40', synced: '1' });
      await depot.stop();
      await till.session.put('recovered', '2');
      await chain.untilSent(till);
      await till.stop();
      const later = await start('depot');
      const accepted = { price: '2.40', synced: '1', recovered: '2' };
      await untilHas(later, accepted);

      links.depot.cut();
      await run(words, later);
      const stolen = await start('till');
      await stolen.session.put('forged', 'x');
      await chain.untilSent(stolen);
      links.depot.isDown = false;
      await chain.untilStatus('shop', UNACCEPTED);
      await Promise.all([later.stop(), stolen.stop()]);

      const restored = await start('depot', { dataDir: path('backup'), newIncarnation: true });
      await untilHas(restored, accepted);
      const returned = await start('till', { peers: [restored] });
      await untilRefused(returned);
      await until('the depot refuses the till', () =>
        returned.warnings.some((text) => /revoked/.test(text) && !/site shop/.test(text)),
      );
      expect(await restored.content()).toEqual(accepted);
    },
  );

  test('is admitted again when the revocation is lifted, and refused after another', async () => {
    const { chain, run, depot, till } = await newShop('its CA');
    await run(REVOKE, depot);
    await untilRefused(till);
    await till.session.put('sale', 'tea');
    await run(['limit', 'till', '--lift'], depot);
    await until('the hub admits the till', () => till.uplink.state.error === null);
    await chain.untilHubHas('shop', { price: '2.40', sale: 'tea' });
    await run(REVOKE, depot);
    await untilRefused(till);
  });

  test('has a replacement whose writes are recovered', async () => {
    const { chain, path, start, run, depot, till } = await newShop('its CA');
    await till.stop();
    await run(REPLACE, depot);
    const successor = await start('till', { dataDir: path('new'), tls: { cert: path('till.invite') }, peers: [depot] });
    await untilHas(successor, { price: '2.40' });
    await depot.stop();
    await successor.session.put('sale', 'tea');
    await chain.untilSent(successor);
    await successor.stop();
    await untilHas(await start('depot'), { price: '2.40', sale: 'tea' });
    await chain.untilStatus('shop', { problem: null });
  });

  test('is not revoked by the record of another CA, except at a hub without one until the token is replaced', async () => {
    const other = await newShop('its CA');
    await other.run(REVOKE, other.depot);
    await untilRefused(other.till);
    const offer = {
      call: 'revocations',
      records: (await other.chain.engine.site('shop')).revocations.records,
      held: [],
    };

    for (const [proof, taken] of [
      ['its CA', 0],
      ['a token', 1],
    ]) {
      const { chain, depot } = await newShop(proof);
      const link = depot.openHubLink();
      expect((await link.call(offer).finally(() => link.close())).head.records).toHaveLength(taken);
      await chain.add('shop', { isTokenNew: true });
      expect((await chain.engine.site('shop')).revocations.records).toEqual([]);
    }
  });
});
