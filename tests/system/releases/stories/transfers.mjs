import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import { eventually } from '../shop.mjs';

/* The link of a van is cut in the middle of 8 MB, which the office has in its log or has compacted. */

const TERMS = '--retry-window 1s';
/** It repeats beyond the window of a link's compression, and within that of the fixture. */
const NOISE = hash('shake256', 'photo', { outputLength: 25_000, outputEncoding: 'base64' });
const PHOTOS = Object.fromEntries(Array.from({ length: 240 }, (_, i) => [`photo/${100 + i}`, `${i} ${NOISE}`]));

/** A link to a replica that is cut, and stays so, once that has sent `bytesLeft` bytes. */
async function meteredLink(shop, id) {
  const link = { bytesLeft: Number.POSITIVE_INFINITY };
  const relay = createServer((near) => {
    if (link.bytesLeft <= 0) return void near.destroy();
    const far = createConnection(shop.ports[id], '127.0.0.1');
    near.on('error', () => undefined).on('close', () => far.destroy());
    far.on('error', () => undefined).on('close', () => near.end());
    near.pipe(far);
    far.on('data', (bytes) => {
      link.bytesLeft -= bytes.length;
      if (link.bytesLeft > 0) near.write(bytes);
      else far.destroy();
    });
  });
  shop.defer(() => void relay.close());
  await once(relay.listen(await shop.portOf(`link-${id}`), '127.0.0.1'), 'listening');
  return Object.assign(link, { peer: `--peer ${id}=127.0.0.1:${relay.address().port}` });
}

async function leaveUnfinished(shop, kind) {
  const options = `${TERMS} --horizon ${kind === 'log' ? '1h' : '2s'}`;
  const office = await shop.start(`office-${kind}`, options);
  const link = await meteredLink(shop, office.id);
  const startVan = () => shop.start(`van-${kind}`, `${options} ${link.peer}`);
  let van = await startVan();
  // Release 0.2.0 compacts without a member only where a majority has the writes.
  const desk = shop.since('0.3.0') ? null : await shop.start(`desk-${kind}`, `${options} ${office.peer}`);
  await office.session.put('gone', 'soon');
  await van.shows({ gone: 'soon' });
  await van.stop();

  // In a snapshot, the photos lie between the two parts of the batch.
  await office.session.put('first', 'yes');
  await office.session.increment('count', 2);
  await office.session.delete('gone');
  await office.session.batch([
    { kind: 'put', key: 'order', value: 'tea' },
    { kind: 'put', key: 'stock', value: '9' },
  ]);
  for (const [key, value] of Object.entries(PHOTOS)) await office.session.put(key, value);
  if (kind === 'snapshot') await office.compact();

  // Release 0.6.0 holds a snapshot in memory. After two restarts have discarded one, it merges the pages as they arrive.
  for (let visits = shop.release === '0.6.0' && kind === 'snapshot' ? 3 : 1; visits > 0; visits--) {
    await van.stop();
    link.bytesLeft = 4_000_000;
    van = await startVan();
    await eventually(() => assert(link.bytesLeft <= 0));
  }
  await van.session.increment('count', 5);
  for (const replica of [van, office, desk]) await replica?.stop();
}

async function complete(shop, kind) {
  const van = await shop.start(`van-${kind}`, TERMS);
  const read = async (key) => (await van.client.session().get(key)).value;
  // The log has the whole batch before the photos, and 0.7.0 began to show the start of a log.
  const isShown = kind === 'log' && shop.since('0.7.0');
  // Release 0.2.0 merged each part of a batch as its page of the snapshot arrived.
  const hasOrder = isShown || (kind === 'snapshot' && !shop.since('0.3.0'));
  assert.deepEqual(
    [await read('order'), await read('stock')],
    [hasOrder ? 'tea' : undefined, isShown ? '9' : undefined],
  );
  assert.equal(await read('photo/339'), undefined);
  await van.session.increment('count', 10);

  const office = await shop.start(`office-${kind}`, TERMS);
  await meteredLink(shop, office.id);
  if (!shop.since('0.3.0')) await shop.start(`desk-${kind}`, TERMS);
  for (const replica of [van, office])
    await replica.shows({ count: '17', first: 'yes', order: 'tea', stock: '9', ...PHOTOS });
  await van.verify();
}

export const TRANSFERS = {
  name: 'transfers',
  first: '0.2.0',
  async write(shop) {
    for (const kind of ['log', 'snapshot']) await leaveUnfinished(shop, kind);
  },
  checks: {
    'an unfinished log is completed': (shop) => complete(shop, 'log'),
    'an unfinished snapshot is completed': (shop) => complete(shop, 'snapshot'),
  },
};
