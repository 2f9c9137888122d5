// The data of the pad. Each write resolves once it is stored on the device, with or without a network.
import { json, openDevice } from 'barista/device';

/**
 * An order is `{ table, state, openedAt, note, items, paid }`. `items` has `{ name, cents }` for each single item, under
 * a unique ID. `paid` has `{ cents, day, by }` under the same ID once the item is paid.
 *
 * Every edit merges only its own fields, so the edits of two offline waiters are both kept. No total is stored: the
 * takings are the sum of `paid`, so an item counts once, even if two waiters record its payment.
 *
 * A test passes its own `open`.
 */
export async function openCafe(waiter, open = openDevice) {
  const device = await open({
    name: 'order-pad',
    user: waiter,
    servers: ['/sync'],
    follow: ['menu/', 'order/'],
  });
  const menu = device.collection('menu/', json());
  const orders = device.collection('order/', json());
  menu.index('position', (item) => item.position);
  // A device stores its indexes. Raise `version` when you change `isOpen`.
  orders.index('open', (order) => (isOpen(order) ? order.openedAt : undefined), { version: 1 });
  orders.index('paid-on', ({ paid = {} }) => Object.values(paid).map(({ day }) => day), { multiEntry: true });

  // Edits run one after the other, so that each quick tap builds on the last.
  let last = Promise.resolve();
  const edit = (id, patchOf) => {
    const next = last
      .then(() => orders.get(id))
      .then((order) => order && isOpen(order) && patchOf(order))
      .then((patch) => patch && orders.merge(id, patch, { create: false }));
    last = next.catch(() => undefined);
    return next;
  };

  return {
    device,
    menu,
    orders,
    takings: { get: async (day) => takingsOf(await orders.query(paidOn(day)), day) },

    async open(table) {
      const id = newId();
      await orders.put(id, { table, state: 'open', openedAt: Date.now(), note: '', items: {}, paid: {} });
      return id;
    },

    /** Adds items, or with a negative count removes the latest ones that are not paid. */
    add: (id, name, cents, count) =>
      edit(id, (order) => {
        const added = Array.from({ length: count }, () => [newId(), { name, cents }]);
        const removed =
          count < 0
            ? dueOf(order)
                .filter(([, item]) => item.name === name)
                .slice(count)
            : [];
        return { items: Object.fromEntries([...added, ...removed.map(([itemId]) => [itemId, null])]) };
      }),

    // A delete would also discard what another waiter has added or been paid meanwhile.
    cancel: (id) =>
      edit(id, (order) => ({
        state: 'cancelled',
        items: Object.fromEntries(dueOf(order).map(([itemId]) => [itemId, null])),
      })),

    // The payment covers the items that this waiter sees. `by` makes a second payment of an item a listed conflict.
    pay: (id) =>
      edit(id, (order) => ({
        state: 'paid',
        paid: Object.fromEntries(
          dueOf(order).map(([itemId, { cents }]) => [itemId, { cents, day: today(), by: waiter }]),
        ),
      })),
  };
}

/** IDs sort by time. Two offline pads must not choose the same one. */
const newId = () => `${Date.now().toString(36)}-${crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)}`;

/** The items that are not paid, as `[id, item]`, oldest first. */
const dueOf = ({ items = {}, paid = {} }) =>
  Object.entries(items)
    .filter(([id]) => !(id in paid))
    .sort(([a], [b]) => (a < b ? -1 : 1));

/** An item that arrives after the payment keeps the order open, for that item alone. */
export const isOpen = (order) => order.state === 'open' || dueOf(order).length > 0;

/** The number of unpaid items of each name. */
export function linesOf(order) {
  const lines = new Map();
  for (const [, { name }] of dueOf(order)) lines.set(name, (lines.get(name) ?? 0) + 1);
  return lines;
}

export const sumOf = (amounts) => amounts.reduce((sum, { cents }) => sum + cents, 0);

export const totalOf = (order) => sumOf(dueOf(order).map(([, item]) => item));

export const paidOn = (day) => ({ index: 'paid-on', equals: day });

/** Adds up the payments of a day, from the rows of the query `paidOn(day)`. */
export const takingsOf = (rows, day) =>
  sumOf(rows.flatMap(({ value }) => Object.values(value.paid)).filter((payment) => payment.day === day));

/** The local date, such as 2026-04-01. */
export const today = () => new Date().toLocaleDateString('sv');

export const money = (cents) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' });
