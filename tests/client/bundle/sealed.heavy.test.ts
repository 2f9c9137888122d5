import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { exportBundleTo, importBundleFrom, inspectBundleIn } from '../../../src/client/bundle/file.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { World } from '../../kv/driver/world.js';
import { isLong } from '../../support/length.js';

const folder = mkdtempSync(join(tmpdir(), 'barista-sealed-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const CHUNK = 65_536 + 16;
const HEAD = 41;

const world = new World();
const a = world.start('a');
// Random text, so that the bundle has several chunks though it is deflated.
const random = seededRandom(1);
const noise = (): string => Array.from({ length: 500 }, () => random.below(2 ** 31)).join('');
for (let i = 0; i < 40; i++) world.put(a, `annabelle-${i} ${noise()}`.slice(0, 4_000));
const source = a.driver.bundles;
const path = join(folder, 'bundle');
const changed = join(folder, 'changed');

const exported = (passphrase = null, to = path) =>
  promised((done) => exportBundleTo(to, source, new VersionVector(), done, { passphrase }));

/** The offers that the import made to a replica. */
async function imported(from, passphrase = null) {
  const offers = [];
  const target = {
    pullThrough: (offer, _way, done) => {
      offers.push(offer);
      done(succeed(undefined));
    },
  };
  const outcome = await promised((done) => importBundleFrom(from, target, done, { passphrase })).catch(
    (error) => error,
  );
  return { offers, outcome };
}

describe('an encrypted bundle', () => {
  test('decrypts to the original with the passphrase', async () => {
    const { bytes } = await exported('tea for two');
    expect(bytes).toBe(readFileSync(path).length);
    expect(bytes).toBeGreaterThan(HEAD + CHUNK);
    const { offers, outcome } = await imported(path, 'tea for two');
    expect(outcome.end.entries).toBe(40);
    expect(offers).toHaveLength(1);
    expect((await promised((done) => inspectBundleIn(path, done, { passphrase: 'tea for two' }))).end.entries).toBe(40);
  });

  test('reveals nothing of its contents', async () => {
    const first = readFileSync(path);
    await exported('tea for two');
    const second = readFileSync(path);
    expect(first.includes('annabelle')).toBe(false);
    // Not even whether two bundles hold the same.
    expect(first.subarray(HEAD, HEAD + 64).equals(second.subarray(HEAD, HEAD + 64))).toBe(false);
  });

  test('is refused without its passphrase, and with another', async () => {
    for (const [passphrase, message] of [
      [null, 'is encrypted'],
      ['tea for three', 'passphrase is wrong'],
    ]) {
      const { offers, outcome } = await imported(path, passphrase);
      expect(outcome).toMatchObject({ code: 'ERR_BUNDLE', message: expect.stringContaining(message) });
      expect(offers).toEqual([]);
    }
  });

  test('is refused before anything is imported, whatever was modified', async () => {
    const whole = readFileSync(path);
    const flipped = (at) =>
      Buffer.concat([whole.subarray(0, at), Buffer.from([whole[at] ^ 1]), whole.subarray(at + 1)]);
    const chunk = (number) => whole.subarray(HEAD + number * CHUNK, HEAD + (number + 1) * CHUNK);
    const versions = [
      ...[9, 30, HEAD + CHUNK].map(flipped),
      ...[HEAD, HEAD + CHUNK].map((end) => whole.subarray(0, end)),
      Buffer.concat([whole, Buffer.from([0])]),
      Buffer.concat([whole.subarray(0, HEAD), chunk(1), chunk(0), whole.subarray(HEAD + 2 * CHUNK)]),
    ];
    // Each attempt derives the key, which is slow by design.
    for (const version of isLong ? versions : versions.slice(2, 4)) {
      writeFileSync(changed, version);
      const { offers, outcome } = await imported(changed, 'tea for two');
      expect(outcome).toMatchObject({ code: 'ERR_BUNDLE' });
      expect(offers).toEqual([]);
    }
  });

  test('cannot be replaced by one that is not encrypted', async () => {
    await exported();
    expect((await imported(path)).offers).toHaveLength(1);
    const { offers, outcome } = await imported(path, 'tea for two');
    expect(outcome).toMatchObject({ code: 'ERR_BUNDLE', message: expect.stringContaining('not encrypted') });
    expect(offers).toEqual([]);
  });
});
