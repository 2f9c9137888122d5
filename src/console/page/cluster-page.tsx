import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount, plural } from '../../base/printable.js';
import type { ClusterView, ReplicaView, ReplyOf } from '../calls.js';
import { Badge, Problem, Scrolling, Table, Tile } from './controls.jsx';
import { duration, some, visible } from './format.js';
import { driftOf, healthOf, needsAttention, replicationOf, rolesOf } from './health.js';
import { Picture } from './picture.jsx';
import { Plots, type Sample } from './plots.jsx';
import { PutDialog } from './put-dialog.jsx';
import { ReplicaPanel } from './replica-panel.jsx';
import { linkTo } from './route.js';
import { call, type Polled, useAction, usePolled } from './server.js';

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
  const [writing, setWriting] = useState<ReplicaView | null>(null);
  const action = useAction();
  const conflicts = usePolled('conflictTotal', {});
  const shown = replicas.find(({ id }) => id === selected) ?? replicas[0];
  return (
    <>
      <Summary cluster={cluster} conflicts={conflicts} />
      {replicas.length > 1 && replicas.some(({ isLocal }) => isLocal) && <Tour />}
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
        {shown && <ReplicaPanel key={shown.id} cluster={cluster} replica={shown} onWrite={() => setWriting(shown)} />}
      </div>
      {writing && (
        <PutDialog at={writing.id} initialKey={writing.isLocal ? 'table-4' : ''} onClose={() => setWriting(null)} />
      )}
      <Notices cluster={cluster} />
      <Plots samples={samples} />
      <Replicas replicas={replicas} />
      {cluster.fleet.length > 0 && <Fleet fleet={cluster.fleet} />}
    </>
  );
}

type Conflicts = Polled<ReplyOf<'conflictTotal'>>;

function Summary({ cluster, conflicts }: { readonly cluster: ClusterView; readonly conflicts: Conflicts }): VNode {
  const { replicas, links, parts, group, omitted } = cluster;
  const up = replicas.filter(({ state }) => state === 'up');
  const working = links.filter(({ state }) => state === 'up' || state === 'syncing').length;
  const limited = (['paused', 'throttled'] as const)
    .map((kind) => [kind, links.filter(({ state }) => state === kind).length] as const)
    .filter(([, count]) => count > 0);
  const isFailing = limited.reduce((sum, [, count]) => sum + count, working) < links.length;
  const [[tone, replication], primary] = [replicationOf(cluster), replicas.find(({ isPrimary }) => isPrimary)];
  const devices = up.flatMap(({ facts }) => facts?.devices ?? []);
  const troubled = up.filter(needsAttention).length;
  const ids = new Set(up.map(({ id }) => id));
  // A peer notices a stopped replica only at its next pull, and a replica that has never responded has no link yet.
  const isInDoubt = links.some(({ a, b }) => !ids.has(a) || !ids.has(b)) || unfollowedOf(cluster).length > 0;
  const isHealthy = troubled === 0 && omitted === 0 && unfollowedOf(cluster).length === 0;
  return (
    <dl class="tiles">
      <Tile name="Replicas" tone={up.length < replicas.length ? 'bad' : isHealthy ? 'good' : 'warn'}>
        {up.length} of {replicas.length} up
        {troubled > 0 && up.length === replicas.length && `, ${troubled} with notices`}
      </Tile>
      <Tile
        name="Links"
        tone={isFailing || parts.length > 0 ? 'bad' : isInDoubt || limited.length > 0 ? 'warn' : 'good'}
      >
        {formatCount(working)} of {formatCount(links.length)} up
        {limited.map(([kind, count]) => `, ${formatCount(count)} ${kind}`).join('')}
        {parts.length > 0 && ', split'}
      </Tile>
      <Tile name="Replication" tone={tone}>
        {replication}
      </Tile>
      <ConflictsTile conflicts={conflicts} isSettled={tone === 'good' && up.length === replicas.length} />
      {group && (
        <Tile name="Group leader" tone={group.leader === null ? 'bad' : group.notices.length > 0 ? 'warn' : undefined}>
          {visible(group.leader ?? 'none')}
          {group.leader !== null && group.notices.length > 0 && `, ${plural(group.notices.length, 'notice')}`}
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

function unfollowedOf({ lacking, replicas }: ClusterView): readonly string[] {
  return lacking.filter((name) => !replicas.some(({ id }) => id === name));
}

/** Unless the replicas are settled, writes that have not met yet may still conflict. */
function ConflictsTile(props: { readonly conflicts: Conflicts; readonly isSettled: boolean }): VNode {
  const { reply, failure, isOverdue } = props.conflicts;
  if (reply === undefined || failure !== undefined) {
    return (
      <Tile name="Conflicts" tone="off">
        <span title={failure?.message}>{failure ? 'unknown' : 'counting…'}</span>
      </Tile>
    );
  }
  const { count, at } = reply;
  return (
    <Tile name="Conflicts" tone={count > 0 ? 'warn' : props.isSettled && !isOverdue ? 'good' : undefined}>
      {count === 0 ? 'none' : <a href={linkTo('conflicts', { at })}>{formatCount(count)} open</a>}
    </Tile>
  );
}

function Tour(): VNode {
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
        Resolve the <a href={linkTo('conflicts')}>conflict</a>.
      </li>
    </ol>
  );
}

function splitNotice(parts: ClusterView['parts']): string {
  const named = some(parts.map((part) => `(${some(part)})`));
  return `the cluster is split: no path of links joins ${named}, so their keys do not sync. Join them with barista link`;
}

/** A notice that many replicas share appears once. */
function Notices({ cluster }: { readonly cluster: ClusterView }): VNode | null {
  const { replicas, parts, group, omitted } = cluster;
  const unfollowed = omitted > 0 ? [] : unfollowedOf(cluster);
  const sources = new Map<string, string[]>();
  for (const { id, state, facts, failure } of replicas) {
    const texts = failure ? [`${failure.message}. ${failure.advice}`] : state === 'up' ? (facts?.notices ?? []) : [];
    for (const text of texts) sources.set(text, [...(sources.get(text) ?? []), id]);
  }
  const notices = [
    ...(omitted > 0 ? [['Console', `it is at its limit, and omits ${plural(omitted, 'replica')}`]] : []),
    ...(unfollowed.length > 0 ? [['Console', `it has no status of ${some(unfollowed)}, which may lack writes`]] : []),
    ...(parts.length > 0 ? [['Links', splitNotice(parts)]] : []),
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

const FLEET_COLUMNS = ['State', 'Release', 'Heard', 'Behind', 'Certificate'];

/** It also has the members that the console cannot reach. */
function Fleet({ fleet }: Pick<ClusterView, 'fleet'>): VNode {
  return (
    <section class="card">
      <h2>Fleet</h2>
      <Table name="Fleet" columns={['Member', ...FLEET_COLUMNS, 'Needs attention']}>
        {fleet.map(({ id, cells, notices }) => (
          <tr key={id}>
            <th scope="row">{visible(id)}</th>
            {FLEET_COLUMNS.map((name, at) => (
              <td key={name}>{visible(cells[at] ?? '')}</td>
            ))}
            <td>{notices.length === 0 ? '–' : notices.map((text) => <p key={text}>{visible(text)}</p>)}</td>
          </tr>
        ))}
      </Table>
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
