import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { plural } from '../../base/printable.js';
import type { Authored, ConflictRow, Failure, Stored, ValueView } from '../calls.js';
import { AllConflicts } from './all-conflicts.jsx';
import { Badge, Button, Empty, Loaded, ParamField, Refusal, ReplicaField, Scrolling, useReplica } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { duration, expiry, moment, spelled, visible } from './format.js';
import { type PageProps, Readable } from './keys-page.jsx';
import { Pager, pagingOf } from './paging.jsx';
import { linkTo } from './route.js';
import { call, usePolled } from './server.js';
import { Preview, Value } from './value.jsx';

const RULES = {
  overwritten: 'Overwritten by a concurrent write',
  inapplicable: 'Did not apply to the value',
  late: 'Arrived late, and was applied out of order',
};

interface Resolution {
  readonly verb: 'Restore' | 'Dismiss';
  readonly at: string;
  readonly rows: readonly ConflictRow[];
}

/** The writes of a batch share a stamp. */
const idOf = ({ key, loser }: ConflictRow): string => `${loser.stamp} ${key}`;

export function ConflictsPage({ cluster, params }: PageProps): VNode {
  const { prefix = '' } = params;
  const at = useReplica(cluster.replicas, params['at']);
  const paging = pagingOf(params);
  const page = usePolled('conflicts', { at, prefix, from: paging.from });
  const [ids, setIds] = useState<readonly string[]>([]);
  const [resolution, setResolution] = useState<Resolution | null>(null);
  const allowed = page.reply?.rows.filter(({ refusal }) => refusal === null) ?? [];
  const selected = allowed.filter((row) => ids.includes(idOf(row)));
  const isAll = selected.length > 0 && selected.length === allowed.length;
  const actions = (rows: readonly ConflictRow[], suffix: string, refusal: string | null): VNode => (
    <div class="row">
      <Button
        refusal={refusal ?? (rows.some(({ rule }) => rule === 'late') ? 'a late write is already in effect' : null)}
        onClick={() => setResolution({ verb: 'Restore', at, rows })}
      >
        Restore{suffix}
      </Button>
      <Button refusal={refusal} onClick={() => setResolution({ verb: 'Dismiss', at, rows })}>
        Dismiss{suffix}
      </Button>
    </div>
  );
  return (
    <>
      <div class="row toolbar">
        <ParamField label="Prefix" name="prefix" value={prefix} />
        <ReplicaField replicas={cluster.replicas} at={at} />
      </div>
      <Readable cluster={cluster} page="conflicts" />
      <AllConflicts key={`${at} ${prefix}`} at={at} prefix={prefix} />
      <Loaded from={page}>
        {({ rows, next }) => (
          <>
            {rows.length === 0 && (
              <section class="card">
                <Empty title={paging.from === '' ? 'No conflicts' : 'No more conflicts'}>
                  When two replicas accept writes to one key before they sync, the later write wins. The other appears
                  here.
                </Empty>
              </section>
            )}
            {rows.length > 1 && (
              <div class="row">
                <label class="check grow">
                  <input
                    type="checkbox"
                    checked={isAll}
                    disabled={allowed.length === 0}
                    onChange={() => setIds(isAll ? [] : allowed.map(idOf))}
                  />
                  Select all on this page
                </label>
                {actions(selected, ' selected', selected.length === 0 ? 'no conflict is selected' : null)}
              </div>
            )}
            {rows.map((row) => {
              const [id, { key, rule, loser, winner, fields, current, refusal }] = [idOf(row), row];
              // Two whole values differ in exactly the fields that lost.
              const only = loser.operation === 'put' && winner?.operation === 'put' ? null : fields;
              const toggle = (): void => setIds(ids.includes(id) ? ids.filter((one) => one !== id) : [...ids, id]);
              return (
                <article key={id} class="card">
                  <div class="row">
                    <input
                      type="checkbox"
                      aria-label={`Select ${spelled(key)}`}
                      checked={ids.includes(id)}
                      disabled={refusal !== null}
                      onChange={toggle}
                    />
                    <div class="grow">
                      <h2>
                        <a class="name" href={linkTo('keys', { key, at })}>
                          {spelled(key)}
                        </a>
                      </h2>
                      <p class="hint">{RULES[rule]}</p>
                      {fields !== null && <p class="hint">Lost fields: {fields.map(visible).join(', ') || 'none'}</p>}
                    </div>
                    {actions([row], '', refusal)}
                  </div>
                  <Refusal reason={refusal} />
                  <div class="sides">
                    <Side write={loser} lifetime={lostLifetime(row)} other={winner?.value} only={only} mark="del" />
                    {winner && (
                      <Side
                        write={winner}
                        lifetime={current?.stamp === winner.stamp ? lifetimeOf(current) : ttlOf(winner)}
                        other={loser.value}
                        only={only}
                        mark="ins"
                      />
                    )}
                  </div>
                  {current !== null && current.stamp !== winner?.stamp && (
                    <p class="hint">
                      The current value is from another write: <Preview value={current.value} /> {lifetimeOf(current)}
                    </p>
                  )}
                </article>
              );
            })}
            <Pager paging={paging} next={next} />
          </>
        )}
      </Loaded>
      {resolution && <ResolveDialog {...resolution} onClose={() => setResolution(null)} />}
    </>
  );
}

function ttlOf({ ttlMs }: Authored): string | null {
  return ttlMs === null ? null : `Time to live: ${duration(ttlMs)}`;
}

/** Null for a delete, and for an operation that keeps the key's time to live. */
function lostLifetime({ loser, isReplacing }: ConflictRow): string | null {
  return isReplacing && loser.value !== null ? (ttlOf(loser) ?? 'No time to live') : null;
}

function lifetimeOf({ expires }: Stored): string {
  return expires === null ? 'No time to live' : `Expires ${expiry(expires)}`;
}

/** Says what a restore does to the key. */
function effectOf({ loser, current, fields, isReplacing }: ConflictRow): string {
  if (!isReplacing && fields !== null && current !== null)
    return 'This writes the fields that lost, and keeps the others.';
  if (!isReplacing) return 'The operation is applied to the current value, which keeps its time to live.';
  if (loser.value === null) return 'This deletes the key.';
  const write = current === null ? 'This creates the key' : 'This replaces the current value';
  if (loser.ttlMs !== null) return `${write}. The key then expires in ${duration(loser.ttlMs)}.`;
  return current?.expires == null ? `${write}.` : `${write}, and removes its time to live.`;
}

function Side(props: {
  readonly write: Authored;
  readonly lifetime: string | null;
  readonly other: ValueView | null | undefined;
  readonly only: readonly string[] | null;
  readonly mark: 'del' | 'ins';
}): VNode {
  const { replica, client, time, operation, value, stamp } = props.write;
  return (
    <div class="side">
      <h3>
        {props.mark === 'del' ? <Badge tone="bad">Lost</Badge> : <Badge tone="good">Won</Badge>} {operation ?? 'write'}{' '}
        at replica {visible(replica)}
      </h3>
      <p class="hint" title={stamp}>
        {moment(time)}, by client {visible(client)}
      </p>
      {props.lifetime !== null && <p class="hint lifetime">{props.lifetime}</p>}
      {value && <Value value={value} other={props.other} only={props.only} mark={props.mark} />}
      {operation === null && <p class="hint">The replica no longer has its value.</p>}
    </div>
  );
}

function ResolveDialog({ verb, at, rows, onClose }: Resolution & { readonly onClose: () => void }): VNode {
  // A retry continues after the conflicts that are done, since a restore is not idempotent.
  const progress = useRef({ done: 0, stamps: new Map<string, string>() }).current;
  const action = async (): Promise<void> => {
    try {
      for (const { key, loser, current, fields } of rows.slice(progress.done)) {
        const request = { at, key, stamp: loser.stamp };
        const over = progress.stamps.get(key) ?? current?.stamp ?? '';
        if (verb === 'Dismiss') await call('dismiss', { ...request, ...(fields && { fields }) });
        else progress.stamps.set(key, await call('restore', { over, ...request }));
        progress.done += 1;
      }
    } catch (thrown) {
      const failure = thrown as Failure;
      throw rows.length === 1
        ? failure
        : { ...failure, message: `stopped after ${progress.done} of ${rows.length}: ${failure.message}` };
    }
  };
  return (
    <Dialog title={`${verb} ${plural(rows.length, 'lost write')}?`} verb={verb} action={action} onClose={onClose}>
      <p>
        {verb === 'Restore'
          ? `Each is written again at replica ${visible(at)}, in this order, and its conflict is dismissed.`
          : 'The keys keep their values. The lost writes leave this list at every replica.'}
      </p>
      <Scrolling name="Changes">
        <ul class="changes">
          {rows.map((row) => (
            <li key={idOf(row)}>
              <span class="name">{spelled(row.key)}</span>
              <span class="hint">
                {verb === 'Restore' ? 'Lost' : 'Discard'} {row.loser.operation}
              </span>
              <span>
                {row.loser.value && <Preview value={row.loser.value} />} <span class="hint">{lostLifetime(row)}</span>
              </span>
              <span class="hint">{verb === 'Restore' ? 'Current value' : 'Keep'}</span>
              <span>
                {row.current && <Preview value={row.current.value} />}{' '}
                <span class="hint">{row.current ? lifetimeOf(row.current) : 'absent'}</span>
              </span>
              {verb === 'Restore' && <span class="effect">{effectOf(row)}</span>}
            </li>
          ))}
        </ul>
      </Scrolling>
    </Dialog>
  );
}
