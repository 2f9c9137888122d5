import { linesOf, money, sumOf } from './cafe.js';

/** The unpaid items and the note of an order. */
export function Lines({ order }) {
  const [lines, paid] = [[...linesOf(order)], sumOf(Object.values(order.paid ?? {}))];
  return (
    <ul className="lines">
      {lines.length === 0 && <li className="note">Nothing yet</li>}
      {lines.map(([name, count]) => (
        <li key={name}>{`${count} × ${name}`}</li>
      ))}
      {order.note && <li className="note">{order.note}</li>}
      {paid > 0 && <li className="note">{money(paid)} paid before</li>}
    </ul>
  );
}
