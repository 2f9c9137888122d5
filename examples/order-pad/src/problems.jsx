import { useKey, useProblems } from 'barista/react';
import { Lines } from './lines.jsx';

/** The writes of this waiter that did not take effect. Each stays until the waiter retries or dismisses it. */
export function Problems({ cafe, onSettled }) {
  // Each tap is a write, so several may have lost on one order. The last one includes the others.
  const groups = new Map();
  for (const problem of useProblems(cafe.device)) {
    const name = isConflict(problem) ? problem.writes[0].key : problem.id;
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
        if (isConflict(problem)) return <Conflict key={name} cafe={cafe} problem={problem} settle={settle} />;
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

const isConflict = ({ kind, writes }) => kind === 'lost' && writes[0]?.key.startsWith('order/');

function Conflict({ cafe, problem, settle }) {
  const [{ key, value }] = problem.writes;
  const mine = value === undefined ? undefined : JSON.parse(value);
  const { data: current, loading } = useKey(cafe.orders, key.slice(cafe.orders.prefix.length));
  if (loading) return null;
  return (
    <section className="problem">
      <h2>
        {problem.wonBy ?? 'Someone'} also changed table {(mine ?? current)?.table}
      </h2>
      <p>Their change was later, so it replaced yours.</p>
      <div className="versions">
        <Version title="Yours" order={mine} other={current} action="Use mine" onChoose={() => settle(true)} />
        <Version title="Now" order={current} other={mine} action="Keep this" onChoose={() => settle(false)} />
      </div>
    </section>
  );
}

function Version({ title, order, other, action, onChoose }) {
  return (
    <section className="version" aria-label={title}>
      <h3>{title}</h3>
      {order === undefined ? <p>Cancelled</p> : <Lines order={order} other={other} />}
      <button type="button" onClick={onChoose}>
        {action}
      </button>
    </section>
  );
}
