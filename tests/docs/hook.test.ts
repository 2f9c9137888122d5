import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { loadValidate } from '../../src/server/web/validation.js';
import { call, deviceAt, scratch, webReplica } from '../server/web/site.js';
import { pageOf } from '../support/as-printed.js';

/* The validation hook of docs/operate/web.md, as it is printed. */

const [OPEN, PAID] = ['{"total":5}', '{"total":5,"paid":true}'];

async function shop() {
  const file = join(scratch(), 'rules.mjs');
  writeFileSync(file, /```js\n(\/\/ rules.mjs.*?)```/s.exec(pageOf('operate/web.md'))[1]);
  const replica = await webReplica({ validate: await loadValidate(file) });
  for (const [id, body] of Object.entries({ open: OPEN, paid: PAID })) {
    expect((await call(replica.web, `/keys/shop/7/order/${id}`, { method: 'PUT', body })).status).toBe(204);
  }
  const orders = () => Promise.all(['open', 'paid', 'new'].map((id) => replica.stored(`shop/7/order/${id}`)));
  return { replica, orders };
}

test('no HTTP request gets round the hook', async () => {
  const { replica, orders } = await shop();
  for (const [method, path, body, message] of [
    ['DELETE', '/keys/shop/7/order/open', undefined, 'orders are written whole'],
    ['PUT', '/keys/shop/7/order/open?ttlMs=1', PAID, 'orders do not expire'],
    ['PUT', '/keys?key=shop/7/order/new&ttlMs=1', PAID, 'orders do not expire'],
    ['PUT', '/attachments/shop/7/order/open?ttlMs=1', OPEN, 'orders do not expire'],
    ['PUT', '/attachments/shop/7/order/open', OPEN, 'an order needs a total'],
    ['PUT', '/keys/shop%2F7%2Forder%2Fpaid', OPEN, 'may not change a paid order'],
    ...['null', '""', '[]', 'true', '"5"', '-1', '1e999'].map((total) => [
      'PUT',
      '/keys/shop/7/order/open',
      `{"total":${total}}`,
      'an order needs a total',
    ]),
  ]) {
    const { status, error } = await call(replica.web, path, { method, body });
    expect([status, error?.message], `${path} ${body}`).toEqual([403, expect.stringContaining(message)]);
  }
  expect(await orders()).toEqual([OPEN, PAID, undefined]);
  expect((await call(replica.web, '/keys/shop/7/cart?ttlMs=1', { method: 'PUT', body: 'tea' })).status).toBe(204);
});

test('no write of a device gets round the hook', async () => {
  const { replica, orders } = await shop();
  const device = await deviceAt(replica.web);
  const [all, own] = [device.collection(''), device.collection('shop/7/order/')];
  for (const [write, message] of [
    [() => own.put('open', PAID, { ttlMs: 1 }), 'orders do not expire'],
    [() => device.batch([all.part.put('note', 'x'), own.part.put('open', PAID, { ttlMs: 1 })]), 'orders do not expire'],
    [() => device.batch([own.part.put('new', OPEN), own.part.delete('open')]), 'orders are written whole'],
    [() => own.putIfAbsent('new', PAID, { ttlMs: 1 }), 'orders are written whole'],
    [() => own.merge('paid', '{"total":0}', 'json-merge-patch@1'), 'orders are written whole'],
    [() => device.counters('shop/7/order/').increment('new'), 'orders are written whole'],
  ]) {
    await expect((await write()).accepted(), `${write}`).rejects.toThrow(message);
  }
  // The hook accepts any dismissal, so one must not store its argument.
  for (const id of ['new', 'paid']) await (await own.merge(id, '\0dismiss 1@hub#1', 'first-wins@1')).accepted();
  expect(await orders()).toEqual([OPEN, PAID, undefined]);
});
