import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { authorityIn, initFolder } from '../../src/net/tls/authority.js';
import { certify } from '../../src/net/tls/issue.js';
import { CLI } from '../support/barista.js';
import { Chain, untilHas } from './chain.js';
import type { HeadOffice } from './head-office.js';
import { hub } from './processes.js';
import { until } from './until.js';

const cents = (amount: number): string => `{"cents":${amount}}`;
const REVOKE = ['limit', 'till', '--revoke'];
const REPLACE = ['invite', 'till', '--replace', '--out', 'till.invite', '--peer', 'next=127.0.0.1:1'];
const TUESDAY = { 'sale/1': cents(100), stock: '70', price: '2.40' };
const UNDECIDED = { problem: expect.stringContaining('barista hub review') };

/** A kiosk's only till is stolen in the evening, and the hub has all that it sold. */
export function runTheftStories(office: HeadOffice): void {
  async function newKiosk(proof = 'its CA', archive: object = { archive: ['sale/'] }) {
    const chain = await Chain.start(await office.create());
    const path = (name: string): string => join(chain.folder, name);
    const text = (name: string): string => readFileSync(path(name), 'utf8');
    const members = (...ids: string[]) => ids.map((name) => ({ kind: 'replica', name }));
    initFolder(path('shop'), 'shop', members('till', 'next'), 365);
    initFolder(path('hub'), 'hub', members('worker'), 365);
    const isByCa = proof === 'its CA';
    const certificate = { cert: text('hub/replica-worker.crt'), key: text('hub/replica-worker.key') };
    if (isByCa) chain.worker = await chain.startWorker({ certificate });
    await chain.add('shop', { ...archive, ...(isByCa && { authority: text('shop/ca.crt') }) });

    const start = (id: string, options = {}) =>
      chain.replica('shop', id, {
        dataDir: path(id),
        tls: { cert: path(`shop/replica-${id}.crt`) },
        hub: isByCa ? { ca: path('hub/ca.crt') } : {},
        ...options,
      });
    const cli = (...words: string[]) => execa(process.execPath, [CLI, ...words], { cwd: chain.folder });
    const atOf = ({ listener }): string[] => ['--at', `127.0.0.1:${listener.address.port}`, '--timeout', '60s'];
    const signed = (words: string[], replica) => cli(...words, '--authority', 'shop', ...atOf(replica));

    const till = await start('till');
    await till.session.increment('stock', 100);
    await cli('backup', 'night.backup', '--tls-cert', 'shop/replica-till.crt', ...atOf(till));
    await till.session.put('sale/1', cents(100));
    await till.session.put('price', '2.40');
    await till.session.increment('stock', -30);
    await chain.untilSent(till);
    await chain.untilCaughtUp('shop');

    /** Restores the night's backup on the next till, and revokes the stolen one there before it connects. */
    const revoke = async (words = REVOKE): Promise<void> => {
      await cli('restore', 'night.backup', '--data-dir', 'next', '--id', 'next');
      const alone = await start('next', { hub: null });
      await signed(words, alone);
      await alone.stop();
    };
    const review = (...words: string[]) => hub(chain.url, ['review', 'shop', ...words]);
    const listed = async () =>
      (await review('--json')).stdout
        .split('\n')
        .filter(Boolean)
        .map((line) => JSON.parse(line));
    return { chain, url: chain.url, path, text, start, cli, atOf, signed, till, revoke, review, listed };
  }

  /** The thief uses the till after the revocation, and before the hub knows of it. */
  async function robbedKiosk() {
    const kiosk = await newKiosk();
    const { chain, start, till, revoke } = kiosk;
    await till.stop();
    await revoke();
    const stolen = await start('till');
    await stolen.session.increment('stock', -5);
    await stolen.session.put('sale/2', cents(7));
    await stolen.session.put('sale/3', cents(9_000));
    await stolen.session.put('note', 'forged');
    await chain.untilSent(stolen);
    await stolen.stop();

    const next = await start('next');
    await untilHas(next, TUESDAY);
    await chain.untilStatus('shop', UNDECIDED);
    await next.session.increment('stock', -1);
    await next.session.put('note', 'genuine');
    await until('the hub has the note', async () => (await chain.content('shop')).note === 'genuine');
    return { ...kiosk, next, own: { ...TUESDAY, stock: '69', note: 'genuine' } };
  }

  test.each([
    ['its CA', 'ID', 'off', REVOKE],
    ['its CA', 'key', 'off', REPLACE],
    ['a token', 'ID', 'off', REVOKE],
    ['its CA', 'ID', 'running', REVOKE],
  ])(
    'a kiosk with %s recovers its last day, if the %s of a till that is %s is revoked',
    async (proof, _, state, words) => {
      const { chain, url, start, till, revoke, review } = await newKiosk(proof);
      if (state === 'off') await till.stop();
      await revoke(words);

      const next = await start('next');
      await untilHas(next, TUESDAY);
      await till.stop();
      await next.session.increment('stock', -1);
      expect(await chain.untilSent(next)).toEqual({ ...TUESDAY, stock: '69' });
      await chain.untilStatus('shop', { problem: null, replicas: [{ replica: 'next' }] });
      expect(await office.takings(url)).toBe(100);
      expect(await review()).toMatchObject({ exitCode: 0, stdout: '' });
    },
  );

  test('later writes stay out of the site and at the hub, until the operator accepts them', async () => {
    const { chain, next, own, review, listed } = await robbedKiosk();
    expect(await next.content()).toEqual(own);
    expect((await chain.status('shop')).problem).not.toContain('reset');
    const writes = await listed();
    const values = writes.map(({ key, value }) => `${key} ${value}`).sort();
    expect(values).toEqual(['note forged', `sale/2 ${cents(7)}`, `sale/3 ${cents(9_000)}`, 'stock 65']);
    expect((await review()).stdout.match(/undecided "[^"]*"/g)).toEqual(
      ['stock', 'sale/2', 'sale/3', 'note'].map((key) => `undecided "${key}"`),
    );
    for (const wrong of ['tlil', 'next', '1@till#1']) expect((await review('--accept', wrong)).exitCode).toBe(1);

    expect((await review('--accept', writes.find(({ key }) => key === 'sale/2').stamp)).exitCode).toBe(0);
    const partly = { ...own, stock: '64', 'sale/2': cents(7) };
    await untilHas(next, partly);
    expect((await listed()).map(({ key }) => key).sort()).toEqual(['note', 'sale/3']);

    expect((await review('--accept', 'till')).exitCode).toBe(0);
    await untilHas(next, { ...partly, 'sale/3': cents(9_000) });
    await chain.untilSent(next);
    await chain.untilStatus('shop', { problem: null });
  });

  test('rejected writes leave the rows and the takings, and can still be accepted', async () => {
    const { chain, url, next, own, review, listed } = await robbedKiosk();
    expect((await review('--reject')).exitCode).toBe(0);
    expect(await chain.untilSent(next)).toEqual(own);
    await chain.untilStatus('shop', { problem: null });
    await chain.untilCaughtUp('shop');
    expect(await office.takings(url)).toBe(100);
    expect((await listed()).map(({ rejected }) => rejected)).toEqual([true, true, true, true]);

    expect((await review('--accept', 'till')).exitCode).toBe(0);
    await untilHas(next, { ...own, stock: '64', 'sale/2': cents(7), 'sale/3': cents(9_000) });
    await chain.untilSent(next);
    expect(await office.takings(url)).toBe(9_107);
  });

  test('rejected writes do not replace a dropped sale in the takings, and accepted ones do', async () => {
    const { chain, url, cli, atOf, start, till, revoke, review } = await newKiosk();
    await cli(
      'drop',
      '--prefix',
      'sale/',
      '--before',
      'sale/z',
      '--min-age',
      '0s',
      '--tls-cert',
      'shop/replica-till.crt',
      ...atOf(till),
    );
    await chain.untilSent(till);
    await chain.untilCaughtUp('shop');
    await till.stop();
    await revoke();
    const stolen = await start('till');
    // The first value is in the archive before the review, and the second gets there after it.
    for (const amount of [1, 2]) {
      await stolen.session.put('sale/1', cents(amount));
      await chain.untilSent(stolen);
    }
    await stolen.stop();

    const next = await start('next');
    await untilHas(next, { stock: '70', price: '2.40' });
    await chain.untilStatus('shop', UNDECIDED);
    await review('--reject');
    await until('the row is gone', async () => !('sale/1' in (await chain.content('shop'))));
    expect(await office.takings(url)).toBe(100);

    await review('--accept', 'till');
    await untilHas(next, { ...TUESDAY, 'sale/1': cents(2) });
    await chain.untilSent(next);
    expect(await office.takings(url)).toBe(2);
    expect((await office.archive(url)).join()).not.toContain('rejected');
  });

  /** The thief destroys what only the hub has, and the site has no archive. */
  async function wreckedKiosk() {
    const kiosk = await newKiosk('its CA', {});
    const { chain, start, till, revoke } = kiosk;
    await till.session.put('price', '2.60');
    await till.session.put('sale/2', cents(50));
    await chain.untilSent(till);
    await till.session.delete('sale/2');
    await chain.untilSent(till);
    await chain.untilCaughtUp('shop');
    await till.stop();
    await revoke();
    const stolen = await start('till');
    await stolen.session.delete('sale/1');
    await stolen.session.put('sale/2', cents(1));
    for (let price = 0; price < 12; price++) {
      await stolen.session.put('price', `${price}`);
      await chain.untilSent(stolen);
    }
    await stolen.stop();
    return { ...kiosk, own: { ...TUESDAY, price: '2.60' } };
  }

  test('a site recovers what a revoked till has overwritten or deleted, and no cancelled sale', async () => {
    const { chain, url, start, review, own } = await wreckedKiosk();
    await office.age(url, 'displaced', 29);
    const next = await start('next');
    await untilHas(next, own);
    await chain.untilStatus('shop', UNDECIDED);
    await next.stop();
    await review('--reject');
    expect(await chain.content('shop')).toMatchObject(own);
    const again = await start('next');
    await chain.untilHubHas('shop', own);
    expect(await office.takings(url)).toBe(100);

    await again.stop();
    await hub(url, ['restore', 'shop', '--id', 'next', '--data-dir', join(chain.folder, 'restored')]);
    expect(await (await start('next', { dataDir: join(chain.folder, 'restored'), hub: null })).content()).toEqual(own);
  });

  test('displaced values are erased with their key, and removed after 30 days', async () => {
    const { url } = await wreckedKiosk();
    expect(await office.dump(url)).toContain(cents(100));
    await hub(url, ['erase', 'shop', '--prefix', 'sale/1', '--yes']);
    expect(await office.dump(url)).not.toContain(cents(100));

    expect(await office.dump(url)).toContain('2.60');
    await office.age(url, 'displaced', 31);
    await until('the price is gone', async () => !(await office.dump(url)).includes('2.60'), { timeoutMs: 150_000 });
  });

  test('an erasure removes the held values too', async () => {
    const { chain, url, next, review } = await robbedKiosk();
    await review('--reject');
    await next.session.delete('note');
    await chain.untilSent(next);
    await chain.untilCaughtUp('shop');
    expect(await office.dump(url)).toContain('forged');

    expect((await hub(url, ['erase', 'shop', 'note', '--prefix', 'sale/3', '--yes'])).exitCode).toBe(0);
    expect(await office.dump(url)).not.toMatch(/forged|"cents":9000/);
    expect((await review()).stdout).not.toMatch(/note|sale\/3/);
  });

  test('a site that is restored from the hub has the last day, and none of the later writes', async () => {
    const { chain, url, path, next, own } = await robbedKiosk();
    await until('the hub has the stock', async () => (await chain.content('shop')).stock === '69');
    await next.stop();
    expect((await hub(url, ['restore', 'shop', '--id', 'copy', '--data-dir', path('copy')])).exitCode).toBe(0);
    expect(await (await chain.replica('shop', 'copy', { dataDir: path('copy'), hub: null })).content()).toEqual(own);
  });

  test('a revocation that is repeated after a restore counts from the first time', async () => {
    const { chain, start, signed, till, revoke } = await newKiosk();
    await till.stop();
    await revoke();
    const stolen = await start('till');
    await stolen.session.put('note', 'forged');
    await chain.untilSent(stolen);
    await stolen.stop();

    const alone = await start('next', { hub: null });
    await signed(REVOKE, alone);
    await alone.stop();
    const next = await start('next');
    await chain.untilStatus('shop', UNDECIDED);
    await untilHas(next, TUESDAY);
  });

  test.each(['its CA', 'a token'])(
    'a till of a kiosk with %s tells the hub that its own revocation is lifted',
    async (proof) => {
      const { chain, url, signed, till } = await newKiosk(proof);
      for (const sale of ['sale/2', 'sale/3']) {
        await signed(REVOKE, till);
        await until('the hub refuses the till', () => till.uplink.state.error?.code === 'ERR_DENIED');
        const { exitCode, stdout } = await hub(url, ['status', '--behind', '1h']);
        expect([exitCode, stdout]).toEqual([1, expect.stringMatching(/revoked replica till.*--lift/)]);

        await signed(['limit', 'till', '--lift'], till);
        await till.session.put(sale, cents(1));
        expect(await chain.untilSent(till)).toHaveProperty([sale]);
        await chain.untilStatus('shop', { problem: null, refusal: null });
      }
    },
  );

  test('the nightly drop works with an expired file once the certificate is renewed', async () => {
    const { chain, url, path, text, cli, atOf, signed, till } = await newKiosk();
    const { publicKey } = new X509Certificate(text('shop/replica-till.crt'));
    const past = { from: Date.now() - 600_000, until: Date.now() - 300_000 };
    const expired = certify('shop', { kind: 'replica', name: 'till' }, publicKey, past, authorityIn(path('shop')));
    writeFileSync(path('shop/expired.crt'), expired.toString() + text('shop/replica-till.key'));
    const drop = (...more: string[]) =>
      cli(
        'drop',
        '--prefix',
        'sale/',
        '--before',
        'sale/z',
        '--min-age',
        '0s',
        '--tls-cert',
        'shop/expired.crt',
        ...atOf(till),
        ...more,
      );
    const direct = ['--hub', chain.worker.at, '--hub-ca', 'hub/ca.crt'];
    await expect(drop(...direct)).rejects.toThrow('ERR_DENIED');
    const [{ reason }] = await until('the refusal is recorded', async () => {
      const refusals = await chain.engine.refusals();
      return refusals.length > 0 && refusals;
    });
    expect(reason).toContain('its certificate is valid only from');

    await signed(['certs', 'renew', '--wait'], till);
    expect((await drop(...direct)).stdout).toBe('dropped 1\nkept 0');
    await till.session.put('sale/2', cents(200));
    await chain.untilSent(till);
    expect((await drop()).stdout).toBe('dropped 1\nkept 0');
    await chain.untilSent(till);
    expect(await office.takings(url)).toBe(300);
  });

  test('the status says why a site is refused, until it is in contact again', async () => {
    const { chain, url, path, start, till } = await newKiosk();
    const refusedFor = (reason: RegExp) =>
      until('the status has the reason', async () => expect((await hub(url, ['status'])).stdout).toMatch(reason));
    initFolder(path('other'), 'shop', [], 365);
    await hub(url, ['add', 'shop', '--site-ca', path('other/ca.crt')]);
    await refusedFor(/^shop: a replica was refused at .*not from the site's CA/m);
    await till.stop();

    await hub(url, ['revoke', 'shop']);
    await refusedFor(/the site is revoked/);
    const { stdout: token } = await hub(url, ['add', 'shop', '--new-token']);
    const outdated = await start('till', { hub: { ca: path('hub/ca.crt'), token: 'site_outdated' } });
    await refusedFor(/its token is not the site's current one/);
    await outdated.stop();

    await start('till', { hub: { ca: path('hub/ca.crt'), token } });
    await chain.untilStatus('shop', { problem: null, refusal: null });
  });
}
