import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { exportBundleTo, importBundleFrom } from '../../../src/client/bundle/file.js';
import { makeBlock, readBlock, START } from '../../../src/client/bundle/format.js';
import { requiredSignatureOf } from '../../../src/client/bundle/signature.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { issue } from '../../../src/net/tls/issue.js';
import { loadSigner } from '../../../src/net/tls/signer.js';
import { World } from '../../kv/driver/world.js';
import { keyText, TestAuthority } from '../../net/tls/certificates.js';
import { bytesIn, good, now } from './memory.js';

const DAY_MS = 24 * 3_600_000;

const folder = mkdtempSync(join(tmpdir(), 'barista-signed-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const world = new World();
const a = world.start('a');
const random = seededRandom(1);
const noise = (): string => Array.from({ length: 400 }, () => random.below(2 ** 31)).join('');
for (let i = 0; i < 900; i++) world.put(a, `key-${i} ${noise()}`.slice(0, 3_000));
const source = a.driver.bundles;
const CLUSTER = 'test';
const authority = new TestAuthority(CLUSTER);
const path = join(folder, 'bundle');

async function exported(options = authority.options('replica', 'a'), more = {}) {
  const signer = options === null ? null : loadSigner(options, Date.now());
  await promised((done) => exportBundleTo(path, source, new VersionVector(), done, { signer, ...more }));
  return readFileSync(path);
}

/** The outcome of an import, and the offers that it made to a replica. */
async function imported(demand = { ca: authority.ca }, more = {}, ask = null) {
  const offers = [];
  const target = {
    pullThrough: (offer, way, done) => {
      offers.push(offer);
      if (ask === null) done(succeed(undefined));
      else ask(way, done);
    },
  };
  const signed = demand === null ? null : requiredSignatureOf(demand);
  const outcome = await promised((done) => importBundleFrom(path, target, done, { signed, ...more })).catch((e) => e);
  return { offers, outcome };
}

async function refused(message, ...words) {
  const { offers, outcome } = await imported(...words);
  expect(outcome).toMatchObject({ code: 'ERR_BUNDLE', message: expect.stringContaining(message) });
  expect(offers).toEqual([]);
}

/** The blocks of a bundle. */
function blocksOf(bundle) {
  const blocks = [];
  for (let place = START.next; place.at < bundle.length;) {
    const block = good(now((done) => readBlock(bytesIn(bundle), place, done)));
    blocks.push([block.kind, block.content]);
    place = block.next;
  }
  return blocks;
}

/** A bundle of blocks, with right checksums: anybody can make one. */
function bundleOf(blocks) {
  let place = START.next;
  const made = blocks.map(([kind, content]) => {
    const { bytes, next } = makeBlock(kind, content, place);
    place = next;
    return bytes;
  });
  return Buffer.concat([START.bytes, ...made]);
}

describe('a signed bundle', () => {
  test('is accepted when that signature, any signature or none is required', async () => {
    await exported();
    for (const [demand, signer] of [
      [{ ca: authority.ca }, { kind: 'replica', id: 'a' }],
      [
        { ca: authority.ca, by: ['user-ann', 'replica-a'] },
        { kind: 'replica', id: 'a' },
      ],
      [null, null],
    ]) {
      const { offers, outcome } = await imported(demand);
      expect(outcome.signer).toEqual(signer);
      expect(outcome.end.entries).toBe(900);
      expect(offers).toHaveLength(1);
    }
  });

  test('can also be encrypted, which hides the signer', async () => {
    const bundle = await exported(authority.options('user', 'annabelle'), { passphrase: 'tea for two' });
    expect(bundle.includes('annabelle')).toBe(false);
    const { outcome } = await imported({ ca: authority.ca, by: 'user-annabelle' }, { passphrase: 'tea for two' });
    expect(outcome.signer).toEqual({ kind: 'user', name: 'annabelle' });
  });

  test('is refused if it has another signer', async () => {
    await exported(authority.options('user', 'a'));
    await refused('signed by user-a, not by replica-a', { ca: authority.ca, by: 'replica-a' });
  });

  test('is refused if it was modified, even with valid checksums', async () => {
    const blocks = blocksOf(await exported());
    expect(blocks.length).toBeGreaterThan(4);
    const [head, first, ...rest] = blocks;
    const signature = blocks.at(-2);
    const other = world.start('b');
    world.put(other, 'forged');
    const forged = await (async () => {
      await promised((done) => exportBundleTo(path, other.driver.bundles, new VersionVector(), done));
      return blocksOf(readFileSync(path));
    })();
    // The end block stays readable, but names another origin.
    const otherEnd = Buffer.from(blocks.at(-1)[1]);
    otherEnd[otherEnd.lastIndexOf('a')] = 'b'.charCodeAt(0);
    expect(otherEnd.equals(blocks.at(-1)[1])).toBe(false);
    // Rebuilding the unchanged blocks keeps the signature valid.
    writeFileSync(path, bundleOf(blocks));
    expect((await imported()).offers).toHaveLength(1);
    const cases = [
      // The writes of another, under this signature.
      [[...forged.slice(0, -1), signature, forged.at(-1)], 'does not match the signature of replica a'],
      // Another end, which claims other writes.
      [[...blocks.slice(0, -2), signature, ['end', otherEnd]], 'does not match the signature of replica a'],
      [[head, first, signature, ...rest.slice(0, -2), blocks.at(-1)], 'a part follows the signature'],
      [blocks.filter((block) => block !== signature), 'the bundle is not signed'],
    ];
    for (const [changed, message] of cases) {
      writeFileSync(path, bundleOf(changed));
      await refused(message);
    }
  });

  test.each([
    ['of another authority of that name', () => new TestAuthority(CLUSTER).options('replica', 'a'), 'was issued by'],
    ['of another cluster', () => authority.options('replica', 'a', undefined, 'shop'), 'is for cluster shop'],
  ])('is refused with a certificate %s', async (_, options, message) => {
    await exported(options());
    await refused(message);
  });

  test('is refused when the certificate has expired or is not yet valid', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => vi.useRealTimers());
    const brief = authority.options('replica', 'a', Date.now() + DAY_MS);
    await exported(brief);
    expect((await imported()).offers).toHaveLength(1);
    vi.setSystemTime(Date.now() + 2 * DAY_MS);
    await refused('expired on');
    expect(() => loadSigner(brief, Date.now())).toThrow('cannot sign as replica a');
    expect(() => loadSigner(authority.options('replica', 'a'), Date.now() - 3 * DAY_MS)).toThrow('is not valid before');
  });

  test('may have intermediate certificates', async () => {
    const between = authority.issue('authority', 'ship authority');
    const own = issue(CLUSTER, { kind: 'user', name: 'ann' }, Date.now() + DAY_MS, between);
    const chain = `${own.certificate}${between.certificate}`;
    await exported({ cert: chain, key: keyText(own) });
    expect((await imported()).outcome.signer).toEqual({ kind: 'user', name: 'ann' });
    await exported({ cert: `${own.certificate}`, key: keyText(own) });
    await refused('was issued by "O=test, CN=ship authority"');
    // A user is not a CA.
    const user = authority.issue('user', 'eve');
    const forged = issue(CLUSTER, { kind: 'replica', name: 'a' }, Date.now() + DAY_MS, user);
    await exported({ cert: `${forged.certificate}${user.certificate}`, key: keyText(forged) });
    await refused('was issued by');
  });

  test('cannot be swapped between verification and import', async () => {
    const bundle = await exported();
    const request = { from: 'b#1', seen: new VersionVector(), resume: null, store: null, writesMax: 10, report: true };
    const ask = (way, done) => {
      // What is read next; the end of the bundle is still known from the check.
      const file = openSync(path, 'r+');
      writeSync(file, Buffer.alloc(1_000), 0, 1_000, 100);
      closeSync(file);
      way.pull(request, 1_000, done);
    };
    expect(bundle.length).toBeGreaterThan(1024 * 1024);
    const { outcome } = await imported(undefined, {}, ask);
    expect(outcome).toMatchObject({
      code: 'ERR_BUNDLE',
      message: expect.stringContaining('changed while it was being read'),
    });
  });
});

test('an unsigned bundle is accepted, unless a signature is required', async () => {
  await exported(null);
  expect((await imported(null)).offers).toHaveLength(1);
  await refused('the bundle is not signed');
});

test('a required signer may be a replica or a user', () => {
  expect(() => requiredSignatureOf({ ca: authority.ca, by: 'ann' })).toThrow('"ann" is not a valid signer name');
});
