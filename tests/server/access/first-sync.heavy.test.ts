import { expect, onTestFinished, test, vi } from 'vitest';
import { refused } from '../../../src/base/outcome.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { addressOf, Shop } from './shop.js';

const SOON = { timeoutMs: 200 };
const secondPayment = (till) =>
  till
    .session()
    .batch(
      [
        { kind: 'check', key: 'paid/9', value: undefined },
        { kind: 'put', key: 'second/payment', value: 'card' },
      ],
      SOON,
    )
    .then(
      ({ kind }) => kind,
      ({ code }) => code,
    );

/** An office has ten payments. Both tills are restricted, and the first has synced. */
async function openShop() {
  const shop = new Shop();
  const office = await shop.open('office');
  for (const id of ['first', 'second']) await shop.grant(office, 'replica', id, { grants: { replicate: [`${id}/`] } });
  for (let order = 0; order < 10; order++) await office.session().put(`paid/${order}`, 'cash');
  const first = await shop.open('first', [office]);
  await first.waitForFirstSync();
  await (await first.session().put('first/sale', 'tea')).replicated(2);
  return { shop, office, first };
}

/** Lets the office send the second till only one batch of three writes, until the result is called. */
function interruptOffice() {
  const { serve } = Replica.prototype;
  const spy = vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (request, ...rest) {
    if (this.id !== 'office' || !request.from.startsWith('second#')) return serve.call(this, request, ...rest);
    if (request.resume !== null || request.ahead) return refused('ERR_OVERLOADED', 'the office is busy');
    return serve.call(this, { ...request, writesMax: 3 }, ...rest);
  });
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

const hasPulled = (replica, peer) => async () =>
  (await replica.status()).links.some((link) => link.peer === peer && link.backlog.arrivedAt !== null);

test.each(['auto', 'wait'])('a restricted neighbour does not end a first sync, in the mode %s', async (firstSync) => {
  const { shop, office, first } = await openShop();
  const resume = interruptOffice();
  const second = await shop.open('second', [office], { firstSync });
  await expect.poll(hasPulled(second, 'office')).toBe(true);
  await second.link('first', addressOf(first));
  await expect.poll(async () => (await second.session().get('first/sale', SOON)).kind).toBe('found');
  expect(await secondPayment(second)).toBe('ERR_BEHIND');

  resume();
  await second.waitForFirstSync();
  expect(await secondPayment(second)).toBe('ERR_NODE');
});

test('a new till that has met only a restricted neighbour knows that it lacks data', async () => {
  const { shop, office, first } = await openShop();
  const second = await shop.open('second', [first]);
  await expect.poll(hasPulled(second, 'first')).toBe(true);
  await expect.poll(async () => (await second.status()).notices?.join()).toContain('replica first is restricted');
  expect(await secondPayment(second)).toBe('ERR_BEHIND');

  await second.link('office', addressOf(office));
  await second.waitForFirstSync();
  expect(await secondPayment(second)).toBe('ERR_NODE');
});

test('an office whose peers are all restricted is whole', async () => {
  const { office } = await openShop();
  await office.waitForFirstSync();
  expect(await secondPayment(office)).toBe('ERR_NODE');
});
