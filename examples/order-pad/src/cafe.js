// The data of the pad. Each write resolves once it is stored on the device, with or without a network.
import { json, openDevice } from 'barista/device';

/** An order is `{ table, state, openedAt, note, lines }`, and its lines are `{ Espresso: { count, cents } }`. */
export async function openCafe(waiter) {
  const device = await openDevice({
    name: 'order-pad',
    user: waiter,
    servers: [location.origin],
    follow: ['menu/', 'order/', 'takings/'],
  });
  const menu = device.collection('menu/', json());
  const orders = device.collection('order/', json());
  const takings = device.counters('takings/');
  menu.index('position', (item) => item.position);
  orders.index('state', (order) => [order.state, order.openedAt]);

  // Edits run one after the other, so that each quick tap builds on the last.
  let last = Promise.resolve();
  const edit = (id, write) => {
    const next = last.then(() => orders.get(id)).then((order) => order?.state === 'open' && write(order));
    last = next.catch(() => undefined);
    return next;
  };

  return {
    device,
    menu,
    orders,
    takings,

    async open(table) {
      // Two offline pads must not choose the same ID.
      const id = crypto.getRandomValues(new BigUint64Array(1))[0].toString(36);
      await orders.put(id, { table, state: 'open', openedAt: Date.now(), note: '', lines: {} });
      return id;
    },

    add: (id, name, cents, by) =>
      edit(id, (order) => {
        const lines = { ...order.lines, [name]: { cents, count: (order.lines[name]?.count ?? 0) + by } };
        if (lines[name].count <= 0) delete lines[name];
        return orders.put(id, { ...order, lines });
      }),

    note: (id, note) => edit(id, (order) => orders.put(id, { ...order, note })),

    cancel: (id) => edit(id, () => orders.delete(id)),

    // No pad sees one part of the batch without the other. A counter adds up the payments of all offline pads.
    pay: (id) =>
      edit(id, (order) =>
        device.batch([
          orders.part.put(id, { ...order, state: 'paid' }),
          takings.part.increment(today(), totalOf(order)),
        ]),
      ),
  };
}

/** The local date, such as 2026-04-01. */
export const today = () => new Date().toLocaleDateString('sv');

export const totalOf = ({ lines }) => Object.values(lines).reduce((sum, { count, cents }) => sum + count * cents, 0);

export const money = (cents) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' });
