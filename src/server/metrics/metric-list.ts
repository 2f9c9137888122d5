import { ERROR_CODES } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import type { Traffic } from '../../base/traffic.js';
import type { GroupStatus, MemberProgress, PostgresState } from '../../group/host/calls.js';
import { longestMs, SYMPTOM_KINDS } from '../../group/host/symptoms.js';
import type { UplinkState } from '../../hub/site/uplink.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { Observation, PeerObservation } from '../../kv/driver/observation.js';
import type { Load } from '../../net/connection-table.js';
import type { FleetMember } from '../../rpc/fleet.js';
import { METHODS } from '../../rpc/services.js';
import type { AttachmentCounts } from '../attachments/service.js';
import type { WebCounts } from '../web/web.js';
import type { DiskUse } from './disk.js';
import { BOUNDS_SECONDS, type Meter, OperationStats, type ResultCode } from './meter.js';

/** The state from which the metrics of one scrape are computed. */
export interface Readings {
  readonly replica: Observation;
  /** Null if the replica has no hub. */
  readonly hub: UplinkState | null;
  /** See `RunningReplica`. */
  readonly trafficOf: (peer: ReplicaId | null) => Traffic | undefined;
  /** Empty at a restricted replica. */
  readonly fleet?: readonly FleetMember[];
  readonly meter: Meter;
  readonly load: Load;
  readonly attachments: AttachmentCounts;
  /** Absent if the replica serves no devices. */
  readonly web?: WebCounts | undefined;
  /** Null if the data is in memory. */
  readonly disk: DiskUse | null;
  readonly access: Pick<Status, 'open' | 'certificatesEnd'>;
  /** Infinite if the replica was never backed up. */
  readonly backupAgeMs: number;
  /** The replica's group status; null if it is not a member. */
  readonly group: GroupStatus | null;
  /** Why the replica is not ready; null if it is. */
  readonly unready: string | null;
  readonly version: string;
  readonly cluster: string;
}

export type Labels = Readonly<Record<string, string>>;

/** A value with its labels. Histograms have several, with name suffixes such as `_bucket`. */
export type Sample = readonly [value: number, labels?: Labels, suffix?: string];

export interface MetricKind {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly read: (readings: Readings) => Iterable<Sample>;
}

const POSTGRES_ROLES: readonly PostgresState['role'][] = ['serves', 'leads', 'follows', 'prepares'];

/*
 * `rate` and `increase` miss the first value of a series, so each series that an alert or a panel passes to them starts
 * at 0. All pairs of method and code would be thousands of series, so errors have a counter of their own.
 */
const METHOD_NAMES: readonly string[] = Object.values(METHODS).map(({ name }) => name);
const TIMED_METHODS: readonly string[] = ['get', 'put', 'write', 'batch', 'remove'];
const CALL_CODES: readonly ResultCode[] = ['ok', 'ERR_OVERLOADED'];
const STORAGE_CODES: readonly ResultCode[] = ['ok', 'ERR_STORAGE', 'ERR_CORRUPT', 'ERR_CLOSED', 'ERR_INTERNAL'];
const UNUSED = new OperationStats();

/** Every metric of a replica. Labels have low cardinality: methods, error codes and replicas, never keys or clients. */
export const METRICS: readonly MetricKind[] = [
  gauge('barista_info', 'Always 1; the labels give the replica, cluster and version', ({ replica, ...rest }) => [
    [1, { origin: replica.origin, cluster: rest.cluster, version: rest.version }],
  ]),
  gauge('barista_ready', '1 if /ready reports that the replica is ready', ({ unready }) => [
    [Number(unready === null)],
  ]),
  gauge('barista_open', '1 if anyone who can connect may read and write', ({ access }) => [
    [Number(access.open === true)],
  ]),
  gauge('barista_certificates_end_seconds', 'Unix time at which the first certificate expires', ({ access }) =>
    seconds(access.certificatesEnd ?? null),
  ),

  gauge('barista_fleet_info', 'Always 1; the labels give the state and release of each member', ({ fleet = [] }) =>
    fleet.map(({ id, state, release }) => [1, { member: id, state, release: release ?? 'unknown' }]),
  ),
  gauge('barista_fleet_notices', 'Notices of a member, by code', ({ fleet = [] }) =>
    fleet.flatMap(({ id, notices }) =>
      [...new Set(notices.map(({ code }) => code))].map(
        (code): Sample => [notices.filter((it) => it.code === code).length, { member: id, code }],
      ),
    ),
  ),
  gauge('barista_fleet_heard_seconds', 'Unix time at which a member was last heard of', ofFleet('heardAt')),
  gauge('barista_fleet_behind_seconds', 'Time for which a member has lacked writes', ofFleet('behindMs')),
  gauge(
    'barista_fleet_certificates_end_seconds',
    "Unix time at which a member's certificate expires",
    ofFleet('certificatesEnd'),
  ),

  counter(
    'barista_calls_total',
    'Completed calls by method and code; ERR_DEP: required writes were missing',
    ({ meter }) => callsOf(meter, METHOD_NAMES).flatMap(([method, stats]) => resultsOf(stats, CALL_CODES, { method })),
  ),
  counter('barista_call_errors_total', 'Failed calls of all methods, by code', ({ meter }) => {
    const all = [...meter.calls.values()];
    return ERROR_CODES.map((code) => [all.reduce((sum, { results }) => sum + (results.get(code) ?? 0), 0), { code }]);
  }),
  histogram('barista_call_seconds', 'Time from the arrival of a call to its reply', ({ meter }) =>
    callsOf(meter, TIMED_METHODS).flatMap(([method, stats]) => bucketsOf(stats, { method })),
  ),
  gauge('barista_waiting_calls', 'Calls currently waiting, by what they wait for', ({ replica }) =>
    Object.entries(replica.waiting).map(([what, count]) => [count, { for: what }]),
  ),
  gauge('barista_connections', 'Open connections from clients and replicas', ({ load }) => [[load.connections]]),
  gauge('barista_held_bytes', 'Memory used by partially received or sent messages', ({ load }) => [[load.heldBytes]]),

  gauge('barista_devices', 'Connected devices', ({ web }) => (web ? [[web.connected]] : [])),
  gauge('barista_devices_pending', 'Device connections that are not authenticated yet', ({ web }) =>
    web ? [[web.pending]] : [],
  ),
  gauge('barista_device_held_bytes', 'Memory used by partially received or sent messages of devices', ({ web }) =>
    web ? [[web.heldBytes]] : [],
  ),
  counter('barista_device_writes_total', 'Writes of devices, by outcome: accepted or refused', ({ web }) =>
    web
      ? [
          [web.accepted, { outcome: 'accepted' }],
          [web.refused, { outcome: 'refused' }],
        ]
      : [],
  ),
  counter('barista_device_states_total', 'Whole states sent to devices', ({ web }) => (web ? [[web.states]] : [])),
  counter(
    'barista_web_rejections_total',
    'Web connections and requests rejected for their origin, token, form or a limit',
    ({ web }) => (web ? [[web.rejected]] : []),
  ),

  gauge('barista_disk_fails', '1 while the replica rejects writes because of a disk failure', ({ replica }) => [
    [Number(replica.storageFails)],
  ]),
  counter('barista_flushes_total', 'Flushes that calls waited for, by code', ({ meter }) =>
    resultsOf(meter.flushes, STORAGE_CODES),
  ),
  histogram('barista_flush_seconds', 'Longest wait of any call for each flush', ({ meter }) =>
    bucketsOf(meter.flushes),
  ),
  counter('barista_checkpoints_total', 'Checkpoints, by code', ({ meter }) =>
    resultsOf(meter.checkpoints, STORAGE_CODES),
  ),
  histogram('barista_checkpoint_seconds', 'Duration of checkpoints', ({ meter }) => bucketsOf(meter.checkpoints)),

  gauge('barista_keys', 'Approximate number of keys', ({ replica }) => [[replica.keys]]),
  gauge('barista_log_writes', 'Writes in the log that are not compacted yet', ({ replica }) => [[replica.logWrites]]),
  gauge('barista_tombstones', 'Tombstones retained after compaction', ({ replica }) => [[replica.tombstones]]),
  gauge('barista_conflicts', 'Conflicts retained outside the log', ({ replica }) => [[replica.conflicts]]),
  counter('barista_conflicts_evicted_total', 'Conflicts evicted because of the size limit', ({ replica }) => [
    [replica.evicted],
  ]),
  counter('barista_ranges_equal_total', 'Key ranges that matched when compared with a peer', ({ replica }) => [
    [replica.equal],
  ]),
  counter('barista_keys_repaired_total', 'Keys repaired because they differed from a peer', ({ replica }) => [
    [replica.repaired],
  ]),
  gauge('barista_attachments', 'Distinct attachment contents stored', ({ attachments }) => [[attachments.count]]),
  gauge('barista_attachment_bytes', 'Size of the stored attachment contents', ({ attachments }) => [
    [attachments.bytes],
  ]),
  gauge('barista_attachments_missing', 'References whose content has not arrived', ({ attachments }) => [
    [attachments.missing],
  ]),
  counter(
    'barista_attachments_collected_total',
    'Attachments removed because nothing referred to them',
    ({ attachments }) => [[attachments.collected]],
  ),
  counter('barista_attachments_corrupt_total', 'Stored contents that did not match their hash', ({ attachments }) => [
    [attachments.corrupt],
  ]),
  gauge('barista_log_bytes', 'Size of the write-ahead log on disk', ({ disk }) => (disk === null ? [] : [[disk.log]])),
  gauge('barista_table_bytes', 'Size of the table on disk', ({ disk }) => (disk === null ? [] : [[disk.table]])),
  gauge('barista_disk_free_bytes', 'Free space on the disk of the data directory', ({ disk }) =>
    disk === null ? [] : [[disk.free]],
  ),
  gauge('barista_disk_size_bytes', 'Size of the disk of the data directory', ({ disk }) =>
    disk === null ? [] : [[disk.size]],
  ),
  gauge(
    'barista_backup_age_seconds',
    "Time since this replica's last complete backup began; +Inf if it has none",
    (now) => [[now.backupAgeMs / 1_000, { cluster_name: now.cluster, cluster_id: clusterIdOf(now) }]],
  ),

  gauge(
    'barista_unsent_writes',
    'Writes and attachments of this replica that no peer is known to have',
    ({ replica }) => [[replica.unsent]],
  ),
  gauge('barista_unstable_seconds', 'Age of the oldest write that some member may be missing', ({ replica }) =>
    seconds(replica.unstableMs),
  ),
  gauge('barista_waits_for', '1 for each member whose report compaction waits for', ({ replica }) =>
    [...new Set(replica.waitsFor)].map((member) => [1, { member }]),
  ),
  gauge('barista_clock_ahead_seconds', "How far the replica's time of day is ahead of its machine's clock", (now) =>
    seconds(now.replica.clockAheadMs),
  ),
  gauge(
    'barista_clock_error_seconds',
    "How far the machine's clock is ahead of the agreed time, or else of the closest peer",
    (now) => seconds(now.replica.clockErrorMs),
  ),

  peerGauge(
    'barista_peer_up',
    '1 if the last pull from the peer succeeded; absent while the link is paused',
    ({ error, isTried, isPaused }) => (isTried && !isPaused ? Number(error === null) : null),
  ),
  peerGauge('barista_peer_paused', '1 while the link is paused, at either end', ({ isPaused }) => Number(isPaused)),
  peerGauge(
    'barista_peer_throttle_bytes_per_second',
    'The rate to which the link is limited, at either end',
    (it) => it.bytesPerSecond,
  ),
  peerGauge('barista_peer_errors', '1, with the error code, if the last pull from the peer failed', ({ error }) =>
    error === null ? null : [1, { code: error }],
  ),
  peerGauge('barista_peer_lag_writes', 'Local writes that the peer is missing, as last reported', ({ lag }) =>
    lag === null ? null : lag.writes,
  ),
  peerGauge('barista_peer_lag_seconds', 'Age of the oldest write that the peer is missing', ({ lag }) =>
    inSeconds(lag?.ms ?? null),
  ),
  peerGauge('barista_peer_sync_age_seconds', "Time since the replica last had all of the peer's writes", (peer) =>
    inSeconds(peer.currentAgoMs),
  ),
  peerGauge('barista_peer_left_writes', 'Writes of the peer that are yet to arrive', ({ backlog }) => backlog.left),
  peerGauge(
    'barista_peer_hidden_writes',
    'Writes from the peer that are stored, but hidden',
    (it) => it.backlog.hidden,
  ),
  peerGauge('barista_peer_arrival_timestamp_seconds', 'When a write last arrived from the peer', ({ backlog }) =>
    inSeconds(backlog.arrivedAt),
  ),
  peerGauge('barista_peer_stalled_seconds', 'Time for which a connected peer has had writes, and none arrived', (it) =>
    inSeconds(it.backlog.stalledMs),
  ),
  peerGauge(
    'barista_peer_clock_ahead_seconds',
    'How far a timestamp of the peer that exceeds the drift limit is in the future',
    ({ aheadMs }) => inSeconds(aheadMs),
  ),
  peerCounter('barista_peer_pulls_total', 'Finished pulls from the peer', ({ pulls }) => pulls.ended),
  peerCounter('barista_peer_pulls_failed_total', 'Failed pulls from the peer', ({ pulls }) => pulls.failed),
  peerCounter('barista_peer_pulled_writes_total', 'Writes pulled from the peer', ({ pulls }) => pulls.writes),
  counter('barista_peer_traffic_bytes_total', 'IP bytes exchanged with the peer', ({ replica, trafficOf }) =>
    replica.peers.flatMap(({ peer }) => directionsOf(trafficOf(peer), { peer })),
  ),

  groupGauge('barista_group_info', 'Always 1; the ID distinguishes groups that have the same name', ({ id }) =>
    id === null ? [] : [[1, { group_id: id }]],
  ),
  groupGauge('barista_group_leads', '1 if the replica is the leader of its group', ({ leader, number }) => [
    [Number(leader === number)],
  ]),
  groupGauge('barista_group_has_leader', '1 if the replica is in contact with a leader', ({ leader }) => [
    [Number(leader !== null)],
  ]),
  {
    ...groupGauge('barista_group_applied_total', 'Log entries that the replica has applied', ({ applied }) => [
      [applied],
    ]),
    type: 'counter',
  },
  groupGauge('barista_group_disk_fails', '1 if the member is inactive because of a disk failure', ({ fault }) => [
    [Number(fault !== undefined)],
  ]),
  groupGauge('barista_group_missing_services', 'Services that the group uses and the member does not run', (group) => [
    [group.missingServices?.length ?? 0],
  ]),
  groupGauge('barista_group_symptom_seconds', 'Duration of a failure that clients meet; 0 below 15 seconds', (group) =>
    SYMPTOM_KINDS.map((symptom) => [longestMs(group.symptoms ?? [], symptom) / 1_000, { symptom }]),
  ),
  groupGauge('barista_group_flush_seconds', 'Duration of the current or last log flush', (group) =>
    seconds(group.flushMs ?? null),
  ),
  groupGauge('barista_group_member_lag_entries', 'On the leader: entries that the member is missing', (group) =>
    ofMembers(group, ({ index }) => Math.max((group.last ?? group.applied) - index, 0)),
  ),
  groupGauge('barista_group_member_silent_seconds', 'On the leader: time since last contact with the member', (group) =>
    ofMembers(group, ({ silentMs }) => inSeconds(silentMs ?? null)),
  ),

  postgresGauge(
    'barista_postgres_role',
    '1 for the current role of the local PostgreSQL, 0 for the others',
    (postgres) => POSTGRES_ROLES.map((role) => [Number(role === postgres.role), { role }]),
  ),
  postgresGauge('barista_postgres_lag_bytes', 'On a standby: WAL that is not replayed yet', ({ behind }) =>
    behind === undefined ? [] : [[behind.bytes]],
  ),
  postgresGauge('barista_postgres_lag_seconds', 'On a standby: replay lag', ({ behind }) =>
    seconds(behind?.ms ?? null),
  ),
  postgresGauge('barista_postgres_paused', '1 while automatic failover is paused', ({ isPaused }) => [
    [Number(isPaused === true)],
  ]),
  postgresGauge('barista_postgres_pending_restart', 'Number of settings that require a restart', (postgres) => [
    [postgres.pendingRestart?.length ?? 0],
  ]),
  postgresGauge('barista_postgres_archive_waiting_files', 'WAL files that wait to be archived', ({ archive }) =>
    archive === undefined ? [] : [[archive.waiting]],
  ),
  postgresGauge('barista_postgres_archive_failing', '1 while WAL archiving fails or is stalled', ({ archive }) =>
    archive === undefined ? [] : [[Number(archive.isFailing)]],
  ),
  postgresGauge(
    'barista_postgres_fault',
    '1 if the local PostgreSQL lacks disk space or refuses new connections',
    ({ fault }) => [[Number(fault !== undefined)]],
  ),
  postgresGauge('barista_postgres_problem', '1 if the local PostgreSQL needs operator attention', ({ problem }) => [
    [Number(problem !== undefined)],
  ]),

  hubGauge('barista_uplink_ok', '1 if changes and feeds pass between this replica and its hub', (hub) =>
    Number(hub.contactAt !== null && hub.error === null),
  ),
  hubGauge('barista_uplink_sending', '1 if this replica sends for its site', (hub) => Number(hub.isSending)),
  hubGauge('barista_uplink_contact_seconds', "Unix time of the hub's last answer", (hub) => inSeconds(hub.contactAt)),
  hubGauge('barista_uplink_backlog', 'Approximate number of changes that the hub lacks', (hub) => hub.backlog),
  counter('barista_uplink_traffic_bytes_total', 'IP bytes exchanged with the hub', ({ trafficOf }) =>
    directionsOf(trafficOf(null)),
  ),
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

/** Returns a metric for replicas with a hub. */
function hubGauge(name: string, help: string, read: (hub: UplinkState) => number | null): MetricKind {
  return gauge(name, help, ({ hub }) => {
    const value = hub === null ? null : read(hub);
    return value === null ? [] : [[value]];
  });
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

function directionsOf(traffic: Traffic | undefined, labels: Labels = {}): Sample[] {
  if (traffic === undefined) return [];
  return [
    [traffic.sentBytes, { ...labels, direction: 'sent' }],
    [traffic.receivedBytes, { ...labels, direction: 'received' }],
  ];
}

function inSeconds(ms: number | null): number | null {
  return ms === null ? null : ms / 1_000;
}

function seconds(ms: number | null): Sample[] {
  return ms === null ? [] : [[ms / 1_000]];
}

/**
 * Identifies the replicas that one backup covers. The name cannot, since many clusters keep the default. The members of
 * a group need no links if they do not use the store, and the group then has all their data.
 */
function clusterIdOf({ replica, group }: Readings): string {
  const groupId = replica.isAlone && replica.keys === 0 ? group?.id : null;
  return groupId ?? replica.oldestMember;
}

/** The methods that were called, and those in `always`. */
function callsOf({ calls }: Meter, always: readonly string[]): (readonly [string, OperationStats])[] {
  return [...new Set([...always, ...calls.keys()])].map((method) => [method, calls.get(method) ?? UNUSED]);
}

/** The counts of the codes that occurred, and of those in `always`. */
function resultsOf({ results }: OperationStats, always: readonly ResultCode[], labels: Labels = {}): Sample[] {
  return [...new Set([...always, ...results.keys()])].map((code) => [results.get(code) ?? 0, { ...labels, code }]);
}

function bucketsOf({ durations }: OperationStats, labels: Labels = {}): Sample[] {
  let upTo = 0;
  const buckets = Array.from(durations.counts, (count, at): Sample => {
    upTo += count;
    return [upTo, { ...labels, le: `${BOUNDS_SECONDS[at] ?? '+Inf'}` }, '_bucket'];
  });
  return [...buckets, [durations.seconds, labels, '_sum'], [upTo, labels, '_count']];
}

function ofFleet(field: 'heardAt' | 'behindMs' | 'certificatesEnd'): MetricKind['read'] {
  return ({ fleet = [] }) =>
    fleet.flatMap(({ id, [field]: ms }): Sample[] => (ms === null ? [] : [[ms / 1_000, { member: id }]]));
}
