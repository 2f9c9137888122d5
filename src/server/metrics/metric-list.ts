import type { ErrorCode } from '../../base/errors.js';
import type { GroupStatus, MemberProgress, PostgresState } from '../../group/host/calls.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { Observation, PeerObservation } from '../../kv/driver/observation.js';
import type { Load } from '../../net/connection-table.js';
import type { DiskUse } from './disk.js';
import { BOUNDS_SECONDS, type Meter, type Work } from './meter.js';

/** The state from which all metrics of one answer are made. */
export interface Readings {
  readonly replica: Observation;
  readonly meter: Meter;
  readonly load: Load;
  /** Null if the data is in memory. */
  readonly disk: DiskUse | null;
  readonly access: Pick<Status, 'open' | 'certificatesEnd'>;
  /** The replica as a member of its group; null if it is none. */
  readonly group: GroupStatus | null;
  /** Says why clients are better off with another replica; null if the replica is ready. */
  readonly unready: string | null;
  readonly version: string;
  readonly cluster: string;
}

export type Labels = Readonly<Record<string, string>>;

/** A value with its labels. Histograms have several under names of their own, such as `_bucket`. */
export type Sample = readonly [value: number, labels?: Labels, suffix?: string];

export interface MetricKind {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly read: (readings: Readings) => Iterable<Sample>;
}

const POSTGRES_ROLES: readonly PostgresState['role'][] = ['serves', 'leads', 'follows', 'prepares'];

/**
 * Every metric of a replica. Labels are methods, error codes and replicas, of which there are few. None has a key or a
 * client in it.
 */
export const METRICS: readonly MetricKind[] = [
  gauge('barista_info', 'The replica, its cluster and its version, as labels; always 1', ({ replica, ...rest }) => [
    [1, { origin: replica.origin, cluster: rest.cluster, version: rest.version }],
  ]),
  gauge('barista_ready', '1 if /ready says that the replica serves clients well', ({ unready }) => [
    [Number(unready === null)],
  ]),
  gauge('barista_open', '1 if everybody who reaches the port may read and write', ({ access }) => [
    [Number(access.open === true)],
  ]),
  gauge('barista_certificates_end_seconds', 'When the first certificate ends, as Unix time', ({ access }) =>
    seconds(access.certificatesEnd ?? null),
  ),

  counter('barista_calls_total', 'Answered calls by method and code; ERR_DEP: writes had yet to arrive', ({ meter }) =>
    [...meter.calls].flatMap(([method, work]) => endingsOf(work, { method })),
  ),
  histogram('barista_call_seconds', 'The time from the arrival of a call to its answer', ({ meter }) =>
    [...meter.calls].flatMap(([method, work]) => classesOf(work, { method })),
  ),
  gauge('barista_waiting_calls', 'Calls that wait now, by what they wait for', ({ replica }) =>
    Object.entries(replica.waiting).map(([what, count]) => [count, { for: what }]),
  ),
  gauge('barista_connections', 'Open connections of clients and replicas', ({ load }) => [[load.connections]]),
  gauge('barista_held_bytes', 'Memory for messages that are received or sent in part', ({ load }) => [
    [load.heldBytes],
  ]),

  counter('barista_flushes_total', 'Flushes that calls waited for, by code', ({ meter }) => endingsOf(meter.flushes)),
  histogram('barista_flush_seconds', 'The longest wait for each flush', ({ meter }) => classesOf(meter.flushes)),
  counter('barista_checkpoints_total', 'Checkpoints, by code', ({ meter }) => endingsOf(meter.checkpoints)),
  histogram('barista_checkpoint_seconds', 'The duration of checkpoints', ({ meter }) => classesOf(meter.checkpoints)),

  gauge('barista_keys', 'About how many keys the replica holds', ({ replica }) => [[replica.keys]]),
  gauge('barista_log_writes', 'Writes that are kept apart from the compacted store', ({ replica }) => [
    [replica.logWrites],
  ]),
  gauge('barista_tombstones', 'Deleted keys that are remembered after compaction', ({ replica }) => [
    [replica.tombstones],
  ]),
  gauge('barista_conflicts', 'Conflicts that are kept outside the log', ({ replica }) => [[replica.conflicts]]),
  counter('barista_conflicts_evicted_total', 'Conflicts that were dropped for lack of room', ({ replica }) => [
    [replica.evicted],
  ]),
  counter('barista_ranges_equal_total', "Ranges of keys that were found equal to a peer's", ({ replica }) => [
    [replica.equal],
  ]),
  counter('barista_keys_repaired_total', "Keys that differed from a peer's, and were repaired", ({ replica }) => [
    [replica.repaired],
  ]),
  gauge('barista_log_bytes', 'The write-ahead log on the disk', ({ disk }) => (disk === null ? [] : [[disk.log]])),
  gauge('barista_table_bytes', 'The table on the disk', ({ disk }) => (disk === null ? [] : [[disk.table]])),
  gauge('barista_disk_free_bytes', 'Free space on the disk of the data directory', ({ disk }) =>
    disk === null ? [] : [[disk.free]],
  ),
  gauge('barista_disk_size_bytes', 'The size of that disk', ({ disk }) => (disk === null ? [] : [[disk.size]])),

  gauge('barista_unstable_seconds', 'The age of the oldest write that some member may lack', ({ replica }) =>
    seconds(replica.unstableMs),
  ),
  gauge('barista_waits_for', '1 for each member whose report compaction waits for', ({ replica }) =>
    [...new Set(replica.waitsFor)].map((member) => [1, { member }]),
  ),
  gauge('barista_clock_ahead_seconds', "How far other clocks drove the replica's ahead of the wall clock", (now) =>
    seconds(now.replica.clockAheadMs),
  ),

  peerGauge('barista_peer_up', '1 if the last pull from the peer succeeded', ({ error, isTried }) =>
    isTried ? Number(error === null) : null,
  ),
  peerGauge('barista_peer_errors', '1 with the code of the last pull from the peer, if it failed', ({ error }) =>
    error === null ? null : [1, { code: error }],
  ),
  peerGauge('barista_peer_lag_writes', 'Writes here that the peer lacks, as far as it has said', ({ lag }) =>
    lag === null ? null : lag.writes,
  ),
  peerGauge('barista_peer_lag_seconds', 'The age of the oldest of them', ({ lag }) => inSeconds(lag?.ms ?? null)),
  peerGauge('barista_peer_sync_age_seconds', 'Since the replica last held all that the peer had', (peer) =>
    inSeconds(peer.currentAgoMs),
  ),
  peerGauge('barista_peer_left_writes', 'Writes that the pull under way has yet to bring', ({ left }) => left),
  peerGauge('barista_peer_clock_ahead_seconds', 'How far a write of the peer, which waits, is ahead', ({ aheadMs }) =>
    inSeconds(aheadMs),
  ),
  peerCounter('barista_peer_pulls_total', 'Pulls from the peer that have ended', ({ pulls }) => pulls.ended),
  peerCounter('barista_peer_pulls_failed_total', 'Pulls from the peer that failed', ({ pulls }) => pulls.failed),
  peerCounter('barista_peer_pulled_writes_total', 'Writes taken from the peer', ({ pulls }) => pulls.writes),

  groupGauge('barista_group_leads', '1 if the replica leads its group', ({ leader, number }) => [
    [Number(leader === number)],
  ]),
  groupGauge('barista_group_has_leader', '1 if the replica hears a leader of its group', ({ leader }) => [
    [Number(leader !== null)],
  ]),
  {
    ...groupGauge('barista_group_applied_total', 'Entries of the log that the replica has applied', ({ applied }) => [
      [applied],
    ]),
    type: 'counter',
  },
  groupGauge('barista_group_disk_fails', '1 if the replica takes no part, since its disk fails', ({ fault }) => [
    [Number(fault !== undefined)],
  ]),
  groupGauge('barista_group_flush_seconds', 'How long the present flush of the log takes, or the last one', (group) =>
    seconds(group.flushMs ?? null),
  ),
  groupGauge('barista_group_member_lag_entries', 'At the leader: entries that the member lacks', (group) =>
    ofMembers(group, ({ index }) => Math.max((group.last ?? group.applied) - index, 0)),
  ),
  groupGauge('barista_group_member_silent_seconds', 'At the leader: since it heard the member', (group) =>
    ofMembers(group, ({ silentMs }) => inSeconds(silentMs ?? null)),
  ),

  postgresGauge('barista_postgres_role', '1 for the role that its PostgreSQL has, 0 for the others', (postgres) =>
    POSTGRES_ROLES.map((role) => [Number(role === postgres.role), { role }]),
  ),
  postgresGauge('barista_postgres_lag_bytes', 'At a standby: WAL that it has yet to replay', ({ behind }) =>
    behind === undefined ? [] : [[behind.bytes]],
  ),
  postgresGauge('barista_postgres_lag_seconds', 'At a standby: how far its replay is behind', ({ behind }) =>
    seconds(behind?.ms ?? null),
  ),
  postgresGauge('barista_postgres_paused', '1 while automatic failover is paused', ({ isPaused }) => [
    [Number(isPaused === true)],
  ]),
  postgresGauge('barista_postgres_pending_restart', 'Settings that take effect at the next restart', (postgres) => [
    [postgres.pendingRestart?.length ?? 0],
  ]),
  postgresGauge('barista_postgres_problem', '1 if its PostgreSQL needs an operator', ({ problem }) => [
    [Number(problem !== undefined)],
  ]),
];

function gauge(name: string, help: string, read: MetricKind['read']): MetricKind {
  return { name, type: 'gauge', help, read };
}

function counter(name: string, help: string, read: MetricKind['read']): MetricKind {
  return { name, type: 'counter', help, read };
}

function histogram(name: string, help: string, read: MetricKind['read']): MetricKind {
  return { name, type: 'histogram', help, read };
}

type PeerValue = number | readonly [number, Labels] | null;

/** Returns a metric with a value for each peer, without those for which `read` returns null. */
function peerGauge(name: string, help: string, read: (peer: PeerObservation) => PeerValue): MetricKind {
  return gauge(name, help, ({ replica }) =>
    replica.peers.flatMap((peer): Sample[] => {
      const value = read(peer);
      if (value === null) return [];
      const [number, labels] = typeof value === 'number' ? [value, {}] : value;
      return [[number, { peer: peer.peer, ...labels }]];
    }),
  );
}

/** Returns a metric for members of a group. */
function groupGauge(name: string, help: string, read: (group: GroupStatus) => readonly Sample[]): MetricKind {
  return gauge(name, help, ({ group }) =>
    group === null ? [] : read(group).map(([value, labels]) => [value, { group: group.group, ...labels }]),
  );
}

/** Returns a metric for members that run PostgreSQL. */
function postgresGauge(name: string, help: string, read: (postgres: PostgresState) => readonly Sample[]): MetricKind {
  return groupGauge(name, help, ({ postgres }) => (postgres === undefined ? [] : read(postgres)));
}

function ofMembers({ members, progress }: GroupStatus, read: (member: MemberProgress) => number | null): Sample[] {
  return progress.flatMap((member): Sample[] => {
    const value = read(member);
    const replica = members.find(({ number }) => number === member.number)?.replica;
    return value === null || replica === undefined ? [] : [[value, { member: replica }]];
  });
}

function peerCounter(name: string, help: string, read: (peer: PeerObservation) => number): MetricKind {
  return { ...peerGauge(name, help, read), type: 'counter' };
}

function inSeconds(ms: number | null): number | null {
  return ms === null ? null : ms / 1_000;
}

function seconds(ms: number | null): Sample[] {
  return ms === null ? [] : [[ms / 1_000]];
}

function endingsOf({ endings }: Work, labels: Labels = {}): Sample[] {
  return [...endings].map(([code, count]: ['ok' | ErrorCode, number]) => [count, { ...labels, code }]);
}

function classesOf({ durations }: Work, labels: Labels = {}): Sample[] {
  let upTo = 0;
  const classes = Array.from(durations.counts, (count, at): Sample => {
    upTo += count;
    return [upTo, { ...labels, le: `${BOUNDS_SECONDS[at] ?? '+Inf'}` }, '_bucket'];
  });
  return [...classes, [durations.seconds, labels, '_sum'], [upTo, labels, '_count']];
}
