import { useField, useKey, useQuery } from 'barista/react';
import { useEffect, useRef } from 'react';
import { isOpen as isOpenOrder, linesOf, money, totalOf } from './cafe.js';

/** Edits one order. Each change is saved at once, and the changes of other waiters appear as they arrive. */
export function OrderSheet({ cafe, id, onClose, onGone, children }) {
  const { data: order, loading } = useKey(cafe.orders, id);
  const { data: menu = [] } = useQuery(cafe.menu, { index: 'position' });
  const note = useField(cafe.orders, id, { field: 'note' });
  const dialog = useRef(null);
  const isOpen = order !== undefined && isOpenOrder(order);

  useEffect(() => {
    if (isOpen) dialog.current.showModal();
  }, [isOpen]);
  // This waiter or another has paid or cancelled the order.
  useEffect(() => {
    if (isOpen || loading) return;
    dialog.current.close();
    onGone();
    onClose();
  });

  const total = isOpen ? totalOf(order) : 0;

  return (
    <dialog ref={dialog} aria-labelledby="table" onClose={onClose}>
      {isOpen && (
        <>
          <form method="dialog" className="title">
            <h2 id="table">Table {order.table}</h2>
            <button type="submit">Done</button>
          </form>
          {children}
          <ul className="menu">
            {menu.map(({ key: name, value: { cents } }) => {
              const count = linesOf(order).get(name) ?? 0;
              return (
                <li key={name} data-ordered={count > 0}>
                  <span>
                    {name} <small>{money(cents)}</small>
                  </span>
                  <button
                    type="button"
                    aria-label={`Remove ${name}`}
                    onClick={() => count > 0 && cafe.add(id, name, cents, -1)}
                  >
                    −
                  </button>
                  <output aria-label={name}>{count}</output>
                  <button type="button" aria-label={`Add ${name}`} onClick={() => cafe.add(id, name, cents, 1)}>
                    +
                  </button>
                </li>
              );
            })}
          </ul>
          <label>
            Note
            <input maxLength={200} {...note.props} />
          </label>
          {note.error && <p role="alert">{note.error.message}</p>}
          <button type="button" className="primary" onClick={() => (total > 0 ? cafe.pay(id) : cafe.cancel(id))}>
            {total > 0 ? `Take payment · ${money(total)}` : 'Cancel order'}
          </button>
        </>
      )}
    </dialog>
  );
}
