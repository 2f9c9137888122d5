import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { UnsecuredJWT } from 'jose';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { tokenVerifier } from '../../../src/server/web/jwt.js';
import { expandTemplates, parseTemplate } from '../../../src/server/web/templates.js';
import { deviceAt, eventually, httpServer, JWT, scratch, tokenOf, webReplica } from './site.js';

const now = () => Math.floor(Date.now() / 1_000);
const verifier = (options) => tokenVerifier({ write: JWT.write, ...options }, SILENT_LOG);
const pemOf = ({ publicKey }) => publicKey.export({ type: 'spki', format: 'pem' });
const ecPair = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
const jwkOf = ({ publicKey }, kid) => ({ ...publicKey.export({ format: 'jwk' }), kid });

describe('templates', () => {
  const expand = (template, claims) => expandTemplates([parseTemplate(template)], claims);

  test.each([
    ['user/{sub}/', { sub: 'auth0|ana@a.example' }, ['user/auth0|ana@a.example/']],
    ['user/{sub}/', { sub: 'a/b' }, ['user/a%2Fb/']],
    ['user/{sub}/', { sub: 'a%2Fb' }, ['user/a%252Fb/']],
    ['{sub}/', { sub: '\0access' }, ['%00access/']],
    ['shop/{shops}/{sub}/', { shops: [7, '8/x', '', null, {}, ['9']], sub: 'ana' }, ['shop/7/ana/', 'shop/8%2Fx/ana/']],
    ['shop/{app.shop}/', { app: { shop: 7 } }, ['shop/7/']],
    ['shop/{https://a.example/shop}/', { 'https://a.example/shop': 7 }, ['shop/7/']],
    ['shop/{https://a.example/app.shops}/', { 'https://a.example/app': { shops: [7] } }, ['shop/7/']],
    ['shop/{shop}/', {}, []],
    ['shop/{constructor.name}/', {}, []],
    ['*', {}, ['']],
  ])('%s with %j', (template, claims, prefixes) => expect(expand(template, claims)).toEqual(prefixes));

  test.each(['user/{sub}', 'user/{a}{b}/', 'user/{sub/', 'user/{}/', 'user/*', ''])('%j is invalid', (template) => {
    expect(() => parseTemplate(template)).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  });

  test("no claim reaches into another's prefix", async () => {
    const claim = fc.string({
      unit: fc.constantFrom('a', '/', '%', '2F', '25', '\0', '00'),
      minLength: 1,
      maxLength: 4,
    });
    const prefixOf = (sub) => expand('u/{sub}/', { sub })[0];
    await fc.assert(fc.property(claim, claim, (a, b) => a === b || !prefixOf(a).startsWith(prefixOf(b))));
  });

  test('array claims cannot multiply without limit', () => {
    const many = Array.from({ length: 1_000 }, (_, i) => i);
    expect(() => expand('{a}/{a}/{a}/{a}/', { a: many })).toThrow('more than 1024 prefixes');
  });
});

describe('a token', () => {
  const valid = { sub: 'ana', iss: 'shop', aud: 'pad' };
  const verify = verifier({ ...JWT, issuer: 'shop', audience: 'pad' });

  test('grants its templates, and lasts as long as the clock tolerance allows', async () => {
    const exp = now() - 5;
    expect(await verify(await tokenOf({ ...valid, exp, nbf: now() + 10 }))).toMatchObject({
      user: 'ana',
      read: ['menu/', 'user/ana/'],
      write: ['user/ana/'],
      expiresAt: exp * 1_000 + 30_000,
    });
  });

  test.each([
    ['requires a token', () => undefined],
    ['not a valid JSON Web Token', () => 'a.b.c'],
    ['has expired', () => tokenOf({ ...valid, exp: now() - 60 })],
    ['not valid yet', () => tokenOf({ ...valid, nbf: now() + 600 })],
    ['lacks the claim "exp"', () => tokenOf({ ...valid, exp: undefined })],
    ['lacks the claim "sub"', () => tokenOf({ ...valid, sub: undefined })],
    ['not a valid user name', () => tokenOf({ ...valid, sub: '' })],
    ['another issuer', () => tokenOf({ ...valid, iss: 'bank' })],
    ['another audience', () => tokenOf({ ...valid, aud: ['bank'] })],
    ['signature', () => tokenOf(valid, { key: Buffer.alloc(32) })],
    ['must be signed with HS256', () => new UnsecuredJWT({ ...valid, exp: now() + 60 }).encode()],
  ])('is refused: %s', async (message, make) => {
    await expect(verify(await make())).rejects.toMatchObject({
      code: 'ERR_DENIED',
      message: expect.stringContaining(message),
    });
  });

  test('for some audience is refused if the server names none', async () => {
    await expect(verifier(JWT)(await tokenOf(valid))).rejects.toThrow('--web-jwt-audience');
  });

  test.each([
    ['RS256', () => generateKeyPairSync('rsa', { modulusLength: 2_048 })],
    ['ES256', ecPair],
    ['EdDSA', () => generateKeyPairSync('ed25519')],
  ])('with %s is verified by a public key, which cannot serve as a secret', async (alg, generate) => {
    const pair = generate();
    const path = join(scratch(), 'key');
    for (const text of [pemOf(pair), JSON.stringify(jwkOf(pair)), JSON.stringify({ keys: [jwkOf(pair)] })]) {
      writeFileSync(path, text);
      const check = verifier({ publicKey: path });
      expect((await check(await tokenOf({ sub: 'ana' }, { key: pair.privateKey, alg }))).user).toBe('ana');
      await expect(check(await tokenOf({ sub: 'ana' }, { key: Buffer.from(text) }))).rejects.toThrow(
        'must be signed with',
      );
    }
  });

  test('may name any of several audiences', async () => {
    const check = verifier({ ...JWT, audience: ['web', 'ios'] });
    for (const aud of ['web', 'ios']) expect((await check(await tokenOf({ sub: 'ana', aud }))).user).toBe('ana');
    await expect(check(await tokenOf({ sub: 'ana', aud: 'tv' }))).rejects.toThrow('another audience');
  });

  test('is verified by keys behind a redirect, or in PEM form by their IDs, and the log says why others fail', async () => {
    const pair = ecPair();
    const bodies = {
      '/set': { keys: [jwkOf(pair, 'k')] },
      '/pem': { k: pemOf(pair) },
      '/discovery': { jwks_uri: '/set' },
    };
    const redirects = { '/moved': '/set', '/loop': '/loop', '/insecure': 'data:,' };
    const issuer = await httpServer(({ url }, response) => {
      if (url in redirects) response.writeHead(302, { location: redirects[url] }).end();
      else response.writeHead(url in bodies ? 200 : 404).end(JSON.stringify(bodies[url]));
    });
    const token = await tokenOf({ sub: 'ana' }, { key: pair.privateKey, alg: 'ES256', kid: 'k' });
    const outcome = (path) =>
      new Promise((resolve) => {
        const log = { ...SILENT_LOG, warn: (_, message) => resolve(message) };
        tokenVerifier(
          { write: JWT.write, jwksUrl: issuer.url + path },
          log,
        )(token).then(({ user }) => resolve(user), resolve);
      });
    const expected = {
      '/moved': 'ana',
      '/pem': 'ana',
      '/loop': 'more than 5 times',
      '/insecure': 'does not use HTTPS',
      '/discovery': 'use its jwks_uri',
      '/none': 'status 404',
    };
    for (const [path, text] of Object.entries(expected)) expect(await outcome(path)).toContain(text);
  });

  test('is verified by a JWK set through a rotation and an outage of the issuer', async () => {
    vi.useFakeTimers({ toFake: ['Date', 'performance'] });
    onTestFinished(() => vi.useRealTimers());
    const pairs = { old: ecPair(), next: ecPair() };
    let [published, fetches] = [null, 0];
    const issuer = await httpServer((_, response) => {
      fetches += 1;
      response
        .writeHead(published ? 200 : 500)
        .end(JSON.stringify({ keys: published?.map((kid) => jwkOf(pairs[kid], kid)) }));
    });
    const check = verifier({ jwksUrl: issuer.url });
    const outcome = async (kid) =>
      check(await tokenOf({ sub: 'ana' }, { key: pairs[kid].privateKey, alg: 'ES256', kid })).then(
        ({ user }) => user,
        ({ code }) => code,
      );
    expect(await outcome('old')).toBe('ERR_CONN');
    published = ['old'];
    expect([await outcome('old'), await outcome('next'), await outcome('next'), fetches]).toEqual([
      'ana',
      'ERR_CONN',
      'ERR_CONN',
      2,
    ]);
    published = ['next'];
    vi.advanceTimersByTime(31_000);
    expect([await outcome('next'), await outcome('old')]).toEqual(['ana', 'ERR_CONN']);
    // Only a fresh fetch shows that a key is not about to be published.
    vi.advanceTimersByTime(31_000);
    expect(await outcome('old')).toBe('ERR_DENIED');
    published = null;
    vi.advanceTimersByTime(3_600_000);
    expect([await outcome('next'), await outcome('next'), await outcome('old'), fetches]).toEqual([
      'ana',
      'ana',
      'ERR_CONN',
      5,
    ]);
  });
});

test.each([
  ['at least 32', { secret: 'short' }],
  ['is a PEM key', { secret: pemOf(ecPair()) }],
  ['is private', { publicKey: ecPair().privateKey.export({ type: 'pkcs8', format: 'pem' }) }],
  ['exactly one', { secret: undefined }],
  ['https://', { jwksUrl: 'keys.json' }],
  ['grant nothing', { ...JWT, read: [], write: [] }],
  ['array of strings', { ...JWT, write: 'user/' }],
  ['no option "isuer"', { ...JWT, isuer: 'shop' }],
])('invalid options stop the replica: %s', async (message, jwt) => {
  await expect(webReplica({ jwt: { write: JWT.write, ...jwt } })).rejects.toMatchObject({
    code: 'ERR_OPTION',
    message: expect.stringContaining(message),
  });
});

test('a device outlasts the expiry of its token, and a time without a new one', async () => {
  vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true });
  onTestFinished(() => vi.useRealTimers());
  const replica = await webReplica({ jwt: JWT });
  let token = await tokenOf({ sub: 'ana' });
  const device = await deviceAt(replica.web, { token: () => token, follow: ['menu/', 'user/ana/'] });
  await device.synced();
  vi.setSystemTime(Date.now() + 7_200_000);
  await replica.session().put('menu/tea', '3');
  await eventually(() => expect(device.status.error?.message).toBe('the token has expired'));
  expect(await device.collection('menu/').get('tea')).toBeUndefined();
  const write = await device.counters('user/ana/').increment('cups');
  token = await tokenOf({ sub: 'ana' });
  await write.accepted();
  await device.synced();
  expect([await replica.stored('user/ana/cups'), await device.collection('menu/').get('tea'), device.problems]).toEqual(
    ['1', '3', []],
  );
});
