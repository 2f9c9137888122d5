import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount } from '../../base/printable.js';
import type { ClusterView, ReplicaView } from '../calls.js';
import { Badge, Problem, Scrolling, Table, Tile, useReplica } from './controls.jsx';
import { duration, plural, some, visible } from './format.js';
import { driftOf, healthOf, lagOf, rolesOf } from './health.js';
import { Picture } from './picture.jsx';
import { Plots, type Sample } from './plots.jsx';
import { ReplicaPanel } from './replica-panel.jsx';
import { linkTo } from './route.js';
import { call, useAction, usePolled } from './server.js';

const WORST_FIRST = ['bad', 'off', 'warn', 'good'];

export function ClusterPage({
  cluster,
  samples,
}: {
  readonly cluster: ClusterView;
  readonly samples: readonly Sample[];
}): VNode {
  const { replicas } = cluster;
  const [selected, select] = useState<string | null>(null);
  const action = useAction();
  const shown = replicas.find(({ id }) => id === selected) ?? replicas[0];
  return (
    <>
      <Summary cluster={cluster} />
      {replicas.length > 1 && replicas.some(({ isLocal }) => isLocal) && <Tour replicas={replicas} />}
      <Problem failure={action.failure} />
      <div class="stage">
        <section class="card" aria-label="Replicas and links">
          <Picture
            cluster={cluster}
            selected={selected ?? (replicas.length > 8 ? null : (shown?.id ?? null))}
            onSelect={select}
            onToggle={({ a, b, state }) =>
              action.run(() => call('setLinks', { id: a, peers: [b], isCut: state !== 'cut' }))
            }
          />
        </section>
        {shown && <ReplicaPanel key={shown.id} cluster={cluster} replica={shown} />}
      </div>
      <Notices cluster={cluster} />
      <Plots samples={samples} />
      <Replicas replicas={replicas} />
    </>
  );
}

function Summary({ cluster: { replicas, links, group } }: { readonly cluster: ClusterView }): VNode {
  const up = replicas.filter(({ state }) => state === 'up');
  const working = links.filter(({ state }) => state === 'up' || state === 'syncing').length;
  const [lag, primary] = [lagOf(replicas), replicas.find(({ isPrimary }) => isPrimary)];
  const devices = up.flatMap(({ facts }) => facts?.devices ?? []);
  return (
    <dl class="tiles">
      <Tile name="Replicas" tone={up.length === replicas.length ? 'good' : 'bad'}>
        {up.length} of {replicas.length} up
      </Tile>
      <Tile name="Links" tone={working === links.length ? 'good' : 'bad'}>
        {formatCount(working)} of {formatCount(links.length)} up
      </Tile>
      <Tile name="Replication" tone={up.length === 0 ? 'off' : lag === 0 ? 'good' : 'warn'}>
        {up.length === 0 ? 'unknown' : lag === 0 ? 'in sync' : `${duration(lag)} behind`}
      </Tile>
      {group && (
        <Tile name="Group leader" tone={group.leader === null ? 'bad' : undefined}>
          {visible(group.leader ?? 'none')}
        </Tile>
      )}
      {group?.members.some(({ postgres }) => postgres !== null) && (
        <Tile name="PostgreSQL primary" tone={primary ? undefined : 'bad'}>
          {visible(primary?.id ?? 'none')}
        </Tile>
      )}
      {devices.length > 0 && <Tile name="Devices">{formatCount(devices.reduce((a, b) => a + b))}</Tile>}
    </dl>
  );
}

function Tour({ replicas }: { readonly replicas: readonly ReplicaView[] }): VNode {
  const { reply } = usePolled('conflicts', { at: useReplica(replicas, undefined), prefix: '', from: '' });
  const conflicts = reply?.rows.length ?? 0;
  return (
    <ol class="tour" aria-label="Try a partition">
      <li>
        Select a replica, and <b>Isolate</b> it.
      </li>
      <li>
        <b>Write a key</b> there and at another.
      </li>
      <li>
        <b>Reconnect</b> it, and watch it sync.
      </li>
      <li>
        Resolve the <a href={linkTo('conflicts')}>conflict</a>.{' '}
        {conflicts > 0 && (
          <Badge tone="warn">
            {conflicts}
            {reply?.next ? '+' : ''} open
          </Badge>
        )}
      </li>
    </ol>
  );
}

/** A notice that many replicas share appears once. */
function Notices({ cluster: { replicas, group, omitted } }: { readonly cluster: ClusterView }): VNode | null {
  const sources = new Map<string, string[]>();
  for (const { id, state, facts, failure } of replicas) {
    const texts = failure ? [`${failure.message}. ${failure.advice}`] : state === 'up' ? (facts?.notices ?? []) : [];
    for (const text of texts) sources.set(text, [...(sources.get(text) ?? []), id]);
  }
  const notices = [
    ...(omitted > 0 ? [['Console', `it is at its limit, and omits ${plural(omitted, 'replica')}`]] : []),
    ...(group?.notices ?? []).map((text) => ['Group', text]),
    ...[...sources].map(([text, ids]) => [`${ids.length === 1 ? 'Replica' : 'Replicas'} ${some(ids)}`, text]),
  ];
  if (notices.length === 0) return null;
  return (
    <section class="card">
      <h2>Notices</h2>
      <Scrolling name="Notices">
        <ul class="stack notices">
          {notices.map(([source, text = '']) => (
            <li key={`${source} ${text}`} class="note warn">
              <strong>{source}:</strong> {visible(text)}
            </li>
          ))}
        </ul>
      </Scrolling>
    </section>
  );
}

function Replicas({ replicas }: { readonly replicas: readonly ReplicaView[] }): VNode {
  const rank = (replica: ReplicaView): number => WORST_FIRST.indexOf(healthOf(replica)[0]);
  return (
    <section class="card">
      <h2>Replicas, worst first</h2>
      <Table
        name="Replicas"
        columns={['Replica', 'State', 'Role', 'Address', '#Log', 'Clock drift', '#Devices', '#Round trip']}
      >
        {replicas
          .toSorted((a, b) => rank(a) - rank(b))
          .map((replica) => {
            const [{ id, at, state }, [tone, health]] = [replica, healthOf(replica)];
            const facts = state === 'up' ? replica.facts : null;
            return (
              <tr key={id}>
                <th scope="row">{visible(id)}</th>
                <td>
                  <Badge tone={tone}>{health}</Badge>
                </td>
                <td>{rolesOf(replica).join(', ') || '–'}</td>
                <td>{visible(at)}</td>
                <td class="number">{facts ? formatCount(facts.logWrites) : '–'}</td>
                <td>{facts?.clockAheadMs == null ? '–' : (driftOf(replica) ?? 'none')}</td>
                <td class="number">{facts?.devices ?? '–'}</td>
                <td class="number">{facts ? duration(facts.roundTripMs) : '–'}</td>
              </tr>
            );
          })}
      </Table>
    </section>
  );
}
