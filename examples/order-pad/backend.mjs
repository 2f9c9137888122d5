// What the server decides: the menu, and who may do what. The tests use both.
import { json } from 'barista';

const MENU = { Espresso: 250, 'Flat white': 380, 'Green tea': 300, Lemonade: 350, Croissant: 280, 'Carrot cake': 420 };

export const ACCESS = {
  // This trusts the name that a waiter types. Before others can reach the port, replace it with the option `jwt`.
  authorize: ({ user = 'anonymous' }) => ({ user, read: ['menu/'], write: ['order/'] }),
};

/** Writes the menu, unless the replica has one. */
export async function stockMenu(replica) {
  const session = replica.session();
  const menu = session.collection('menu/', json());
  if ((await menu.query({ limit: 1 })).length > 0) return;
  await session.batch(Object.entries(MENU).map(([name, cents], position) => menu.part.put(name, { cents, position })));
}
