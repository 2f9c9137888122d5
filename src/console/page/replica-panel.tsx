import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { plural } from '../../base/printable.js';
import type { ClusterView, ReplicaView } from '../calls.js';
import { Badge, Button, Problem, Refusal, Scrolling } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { duration, size, some, visible } from './format.js';
import { driftOf, healthOf, LINK_TONES } from './health.js';
import { call, useAction } from './server.js';

/** The facts and links of the selected replica, and what can be done to it. */
export function ReplicaPanel({
  cluster,
  replica,
  onWrite,
}: {
  readonly cluster: ClusterView;
  readonly replica: ReplicaView;
  readonly onWrite: () => void;
}): VNode {
  const { id, at, state, facts, failure, isLocal } = replica;
  const [isStopping, setStopping] = useState(false);
  const action = useAction();
  const [tone, health] = healthOf(replica);
  const local = new Set(cluster.replicas.flatMap((one) => (isLocal && one.isLocal ? [one.id] : [])));
  const links = cluster.links
    .flatMap((link) => (link.a === id || link.b === id ? [{ peer: link.a === id ? link.b : link.a, ...link }] : []))
    .sort((a, b) => (local.size > 0 ? 0 : Number(a.state === 'up') - Number(b.state === 'up')));
  const peers = links.map(({ peer }) => peer).filter((peer) => local.has(peer));
  const isIsolated = links.every((link) => link.state === 'cut');
  // Compaction always waits for some member's next report. That matters only if the member is down or behind.
  const awaited =
    facts?.waitsFor.filter((id) => cluster.replicas.find((one) => one.id === id)?.isAwaited !== false) ?? [];
  const busy = action.isBusy ? 'a change is in progress' : null;
  const setLinks = (peers: readonly string[], isCut: boolean): void =>
    action.run(() => call('setLinks', { id, peers, isCut }));
  const trafficOf = (peer: string | null): string | undefined => {
    const [, sent, received = 0] = facts?.traffic.find(([other]) => other === peer) ?? [];
    return sent === undefined ? undefined : `${size(sent)} sent, ${size(received)} received since its start`;
  };
  const start = (): void => action.run(() => call('setRunning', { id, isRunning: true }));
  return (
    <section class="card" aria-label="Selected replica">
      <div class="row">
        <h2 class="grow">Replica {visible(id)}</h2>
        <Badge tone={tone}>{health}</Badge>
      </div>
      <div class="row">
        <Button
          kind="primary"
          refusal={state === 'up' ? cluster.user?.refusal : `the replica is ${health}`}
          onClick={onWrite}
        >
          Write a key
        </Button>
        {peers.length > 0 && (
          <Button refusal={busy} onClick={() => setLinks(peers, !isIsolated)}>
            {isIsolated ? 'Reconnect' : 'Isolate'}
          </Button>
        )}
        {isLocal && (
          <Button refusal={busy} onClick={state === 'stopped' ? start : () => setStopping(true)}>
            {state === 'stopped' ? 'Start' : 'Stop'}
          </Button>
        )}
      </div>
      <Refusal reason={cluster.user?.refusal} />
      <Problem failure={action.failure ?? failure} />
      {facts !== null && state !== 'up' && (
        <p class="note warn">
          <strong>Stale.</strong> Its last status is {duration(facts.ageMs)} old.
        </p>
      )}
      <dl class="facts">
        <dt>Address</dt>
        <dd>{visible(at)}</dd>
        {facts !== null && (
          <>
            <dt>Log</dt>
            <dd>{plural(facts.logWrites, 'write')}</dd>
            <dt>Clock</dt>
            <dd>{facts.clockAheadMs === null ? 'not compared' : (driftOf(replica) ?? 'no drift')}</dd>
            <dt>Compaction waits for</dt>
            <dd>{some(awaited) || 'nobody'}</dd>
          </>
        )}
        {trafficOf(null) !== undefined && (
          <>
            <dt>Hub</dt>
            <dd>{trafficOf(null)}</dd>
          </>
        )}
      </dl>
      {links.length > 0 && (
        <Scrolling name="Links">
          <ul class="links">
            {links.map(({ peer, state, note }) => (
              <li key={peer} class="row">
                <span class="grow">Link to {visible(peer)}</span>
                <Badge tone={LINK_TONES[state]}>{state}</Badge>
                {local.has(peer) && (
                  <Button refusal={busy} onClick={() => setLinks([peer], state !== 'cut')}>
                    {state === 'cut' ? 'Heal' : 'Cut'}
                  </Button>
                )}
                {trafficOf(peer) !== undefined && <p class="hint">{trafficOf(peer)}</p>}
                {note !== undefined && <p class="hint">{visible(note)}</p>}
              </li>
            ))}
          </ul>
        </Scrolling>
      )}
      {isLocal && cluster.group !== null && (
        <p class="hint">The group does not use these links. To disturb it, stop a member.</p>
      )}
      {isStopping && (
        <Dialog
          title={`Stop replica ${visible(id)}?`}
          verb="Stop"
          action={() => call('setRunning', { id, isRunning: false })}
          onClose={() => setStopping(false)}
        >
          <p>Its process exits, and its clients are disconnected. It keeps its data, and you can start it again.</p>
        </Dialog>
      )}
    </section>
  );
}
