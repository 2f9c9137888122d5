// Tests the pad without a browser or a server:
//
//   npx vitest run --environment jsdom
import { act, cleanup, fireEvent, render, screen } from '@testing-library/react';
import { createCluster } from 'barista/testing';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ACCESS, stockMenu } from './backend.mjs';
import { linesOf, openCafe, today } from './src/cafe.js';
import { Pad } from './src/pad.jsx';

let cluster;
let server;
let ana;
let bo;
/** An order of one espresso, which both pads have. */
let id;

beforeEach(async () => {
  cluster = createCluster();
  server = await cluster.openReplica({ id: 'cafe', web: ACCESS });
  await stockMenu(server);
  const open = (options) => cluster.openDevice({ ...options, servers: ['cafe'] });
  [ana, bo] = [await openCafe('Ana', open), await openCafe('Bo', open)];
  id = await ana.open(4);
  await ana.add(id, 'Espresso', 250, 1);
  await cluster.converge();
});

afterEach(async () => {
  cleanup();
  await cluster.close();
});

test('the items of two offline waiters are both kept', async () => {
  cluster.partition(server);
  await ana.add(id, 'Lemonade', 350, 1);
  await bo.add(id, 'Croissant', 280, 2);
  await cluster.converge();
  expect(linesOf(await ana.orders.get(id)).has('Croissant')).toBe(false);

  cluster.heal();
  await cluster.converge();
  expect(Object.fromEntries(linesOf(await ana.orders.get(id)))).toEqual({ Espresso: 1, Lemonade: 1, Croissant: 2 });
});

test('a payment that both waiters record counts once', async () => {
  cluster.partition(server);
  await ana.pay(id);
  await bo.pay(id);
  cluster.heal();
  await cluster.converge();
  expect(await bo.takings.get(today())).toBe(250);
});

test('the pad shows what is not sent, until the server is back', async () => {
  render(<Pad cafe={ana} />);
  await act(() => server.close());
  await act(() => ana.orders.merge(id, { note: 'no sugar' }));
  await screen.findByText('Offline · 1 to send');
  await screen.findByText('Not sent');

  await cluster.openReplica({ id: 'cafe', web: ACCESS });
  await act(cluster.converge);
  expect(screen.getByRole('status').textContent).toBe('Synced');
  expect(screen.queryByText('Not sent')).toBeNull();
});

test('a waiter whose note has lost can restore it', async () => {
  cluster.partition(bo.device);
  await ana.orders.merge(id, { note: 'no sugar' });
  await cluster.advance(1_000);
  await bo.orders.merge(id, { note: 'oat milk' });
  cluster.heal();
  await cluster.converge();

  render(<Pad cafe={ana} />);
  await screen.findByText('Bo also changed the note of table 4');
  fireEvent.click(screen.getByText('Use mine'));
  await act(cluster.converge);
  expect((await bo.orders.get(id)).note).toBe('no sugar');
  expect(screen.queryByText('Use mine')).toBeNull();
});
