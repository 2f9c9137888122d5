import { useKey, useProblems } from 'barista/react';
import { money, sumOf } from './cafe.js';

/** The writes of this waiter that did not take effect. Each stays until the waiter retries or dismisses it. */
export function Problems({ cafe, onSettled }) {
  // Several notes may have lost on one order. The last one replaces the others.
  const groups = new Map();
  for (const problem of useProblems(cafe.device)) {
    const name = lostPatchOf(problem).note === undefined ? problem.id : problem.writes[0].key;
    groups.set(name, [...(groups.get(name) ?? []), problem]);
  }
  return (
    <div aria-live="polite">
      {[...groups].map(([name, problems]) => {
        const problem = problems.at(-1);
        const settle = async (retries) => {
          if (retries) await problem.retry();
          for (const each of problems) await each.dismiss();
          onSettled();
        };
        const { note, paid } = lostPatchOf(problem);
        if ((note ?? paid) !== undefined) return <Conflict key={name} cafe={cafe} problem={problem} settle={settle} />;
        return (
          <section key={name} className="problem">
            <h2>{problem.kind === 'unsure' ? 'A change may not have been saved' : 'A change was not saved'}</h2>
            <p>{problem.error.message}</p>
            <div className="versions">
              <button type="button" disabled={problem.writes.length === 0} onClick={() => settle(true)}>
                Try again
              </button>
              <button type="button" onClick={() => settle(false)}>
                Dismiss
              </button>
            </div>
          </section>
        );
      })}
    </div>
  );
}

/** The fields of an edit that lost a conflict; none for any other problem. */
const lostPatchOf = ({ kind, writes: [write] }) =>
  kind === 'lost' && write?.kind === 'merge' ? JSON.parse(write.value) : {};

function Conflict({ cafe, problem, settle }) {
  const { note, paid } = lostPatchOf(problem);
  const { data: order } = useKey(cafe.orders, problem.writes[0].key.slice(cafe.orders.prefix.length));
  const who = problem.wonBy ?? 'Someone';
  if (order === undefined) return null;
  if (paid !== undefined) {
    const twice = Object.keys(paid).filter((id) => order.paid[id]?.by !== cafe.device.user);
    return (
      <section className="problem">
        <h2>
          {who} also closed table {order.table}
        </h2>
        <p>
          {twice.length === 0
            ? 'Your payment still counts.'
            : `You both recorded ${money(sumOf(twice.map((id) => paid[id])))}, which counts once. Check whether the guest paid twice.`}
        </p>
        <div className="versions">
          <button type="button" onClick={() => settle(false)}>
            Dismiss
          </button>
        </div>
      </section>
    );
  }
  return (
    <section className="problem">
      <h2>
        {who} also changed the note of table {order.table}
      </h2>
      <p>Their note is newer, so it replaced yours.</p>
      <div className="versions">
        <Version title="Yours" note={note} action="Use mine" onChoose={() => settle(true)} />
        <Version title="Now" note={order.note} action="Keep this" onChoose={() => settle(false)} />
      </div>
    </section>
  );
}

function Version({ title, note, action, onChoose }) {
  return (
    <section className="version" aria-label={title}>
      <h3>{title}</h3>
      <p>{note || 'No note'}</p>
      <button type="button" onClick={onChoose}>
        {action}
      </button>
    </section>
  );
}
