/** The lines and the note of an order. It marks those that differ from `other`. */
export function Lines({ order, other = order }) {
  const lines = Object.entries(order.lines);
  const marked = (isSame, text) => (isSame ? text : <mark>{text}</mark>);
  return (
    <ul className="lines">
      {lines.length === 0 && <li className="note">Nothing yet</li>}
      {lines.map(([name, { count }]) => (
        <li key={name}>{marked(other.lines[name]?.count === count, `${count} × ${name}`)}</li>
      ))}
      {order.note && <li className="note">{marked(other.note === order.note, order.note)}</li>}
      {order.state === 'paid' && <li>{marked(other.state === 'paid', 'Paid')}</li>}
    </ul>
  );
}
