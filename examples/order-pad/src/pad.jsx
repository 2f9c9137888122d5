import { useQuery, useStatus } from 'barista/react';
import { useEffect, useRef, useState } from 'react';
import { money, paidOn, takingsOf, today, totalOf } from './cafe.js';
import { Lines } from './lines.jsx';
import { OrderSheet } from './order-sheet.jsx';
import { Problems } from './problems.jsx';

const TABLES = [1, 2, 3, 4, 5, 6];

export function Pad({ cafe }) {
  const open = useQuery(cafe.orders, { index: 'open' });
  const day = today();
  const paid = useQuery(cafe.orders, paidOn(day));
  const [editing, setEditing] = useState(null);
  const [failure, setFailure] = useState(null);
  const heading = useRef(null);

  // A write rejects if the device cannot store it, for example when the disk is full.
  useEffect(() => {
    const show = ({ reason }) => setFailure(reason);
    addEventListener('unhandledrejection', show);
    return () => removeEventListener('unhandledrejection', show);
  }, []);
  const alert = failure && (
    <p role="alert" className="failure">
      Not saved: {failure.message}
      <button type="button" onClick={() => setFailure(null)}>
        OK
      </button>
    </p>
  );
  // The focused button disappears with a paid order or a settled problem.
  const keepFocus = () => heading.current.focus({ preventScroll: true });

  return (
    <>
      <header>
        <h1>Order pad</h1>
        <SyncState device={cafe.device} />
        <p className="shift">
          <a href="?waiter=" title="Change waiter">
            {cafe.device.user}
          </a>
          {paid.data !== undefined && ` · ${money(takingsOf(paid.data, day))} taken today`}
        </p>
      </header>
      <main>
        {editing === null && alert}
        <Problems cafe={cafe} onSettled={keepFocus} />
        <h2 ref={heading} tabIndex={-1}>
          Open orders
        </h2>
        {open.error && <p className="empty">The orders are not available: {open.error.message}.</p>}
        {open.data?.length === 0 && <p className="empty">No open orders. Choose a table to start one.</p>}
        <ul className="tickets">
          {open.data?.map(({ key, value: order, pending }) => (
            <li key={key} className="ticket">
              <h3>
                <button type="button" onClick={() => setEditing(key)}>
                  Table {order.table}
                </button>
                {pending && <span className="tag">Not sent</span>}
                <span className="total">{money(totalOf(order))}</span>
              </h3>
              <Lines order={order} />
            </li>
          ))}
        </ul>
      </main>
      <footer>
        <fieldset className="tables" disabled={open.data === undefined}>
          <legend>New order for table</legend>
          {TABLES.map((table) => (
            <button key={table} type="button" onClick={() => cafe.open(table).then(setEditing)}>
              {table}
            </button>
          ))}
        </fieldset>
      </footer>
      {editing !== null && (
        <OrderSheet cafe={cafe} id={editing} onClose={() => setEditing(null)} onGone={keepFocus}>
          {alert}
        </OrderSheet>
      )}
    </>
  );
}

function SyncState({ device }) {
  const { link, caughtUp, pending, error } = useStatus(device);
  const online = caughtUp && pending === 0 ? 'Synced' : 'Syncing';
  const state = { online, behind: 'Syncing', connecting: 'Connecting', offline: 'Offline' }[link];
  return (
    <p role="status" className="sync" data-state={state} title={error?.message}>
      {state}
      {pending > 0 && link !== 'online' && ` · ${pending} to send`}
    </p>
  );
}
