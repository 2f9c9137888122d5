import { createCipheriv, createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { codeOf } from '../access/shop.js';
import { at, client, contentsIn, folder, MIB, photos, replica, until } from './support.js';

async function* noiseOf(blocks, onBlock = () => undefined) {
  const cipher = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16));
  for (let i = 0; i < blocks; i++) {
    const block = cipher.update(Buffer.alloc(MIB));
    onBlock(block);
    yield block;
  }
}

test('1 GiB is uploaded, replicated and downloaded in bounded memory', { timeout: 1_200_000 }, async () => {
  const dataDir = folder();
  const a = await replica('a', { dataDir: folder() });
  const b = await replica('b', { dataDir, peers: [at(a)] });
  const before = process.memoryUsage.rss();
  const [sent, received] = [createHash('sha1'), createHash('sha1')];
  const store = photos(await client(a));
  await store.put(
    'film',
    noiseOf(1_024, (block) => sent.update(block)),
  );
  const film = await until(() => photos(b).get('film'));
  for await (const piece of photos(await client(b))
    .open('film', film)
    .stream())
    received.update(piece);
  expect([film.size, received.digest('hex'), contentsIn(dataDir).length]).toEqual([1_024 * MIB, sent.digest('hex'), 1]);
  expect(await codeOf(store.put('longer', noiseOf(1_025)))).toBe('ERR_INVALID_VALUE');
  // The client and both replicas are in this process.
  expect(process.resourceUsage().maxRSS * 1_024 - before).toBeLessThan(300 * MIB);
});
