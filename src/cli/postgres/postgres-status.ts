import { formatAddress } from '../../base/address.js';
import { printable } from '../../base/printable.js';
import { type GroupReport, isReportedRevoked } from '../../client/group/group-report.js';
import { isQuorumChanging, postgresPeersOf, QUORUM_CHANGING } from '../../client/group/postgres-members.js';
import type { PostgresState } from '../../group/host/calls.js';

/* The part of `barista group status` that describes PostgreSQL. */

export function describePostgres(postgres: PostgresState | undefined): string | null {
  if (postgres === undefined) return null;
  const { directPort, pendingRestart = [], archive } = postgres;
  return [
    describeRole(postgres),
    ...(directPort === undefined ? [] : [`direct port ${directPort}`]),
    ...(pendingRestart.length === 0 ? [] : ['pending restart']),
    ...(archive === undefined
      ? []
      : [`archiving${archive.isFailing ? ' fails' : ''}, ${archive.waiting} files waiting`]),
  ].join('; ');
}

function describeRole({ role, behind, fault }: PostgresState): string {
  if (fault !== undefined && role !== 'prepares')
    return `PostgreSQL ${role === 'follows' ? 'standby' : 'primary'} cannot serve`;
  if (role === 'serves') return 'PostgreSQL primary';
  if (role !== 'follows') return 'PostgreSQL is not ready';
  if (behind === undefined) return 'PostgreSQL standby';
  return `PostgreSQL standby, ${behind.bytes} bytes and ${(behind.ms / 1_000).toFixed(1)} s behind`;
}

export function postgresJson(host: string, postgres: PostgresState | undefined): object {
  if (postgres === undefined) return {};
  const {
    port,
    role,
    behind,
    directPort,
    isPaused = false,
    pendingRestart = [],
    problem,
    fault,
    archive,
    setAside = [],
  } = postgres;
  return {
    postgres: {
      at: formatAddress({ host, port }),
      role,
      behindBytes: behind?.bytes ?? null,
      behindMs: behind?.ms ?? null,
      directAt: directPort === undefined ? null : formatAddress({ host, port: directPort }),
      paused: isPaused,
      pendingRestart: pendingRestart.map(printable),
      archive: archive === undefined ? null : { waiting: archive.waiting, failing: archive.isFailing },
      setAside: setAside.map(printable),
      fault: fault === undefined ? null : printable(fault),
      problem: problem === undefined ? null : printable(problem),
    },
  };
}

/** A problem may quote PostgreSQL's log, to which clients can write. */
export function postgresNotices(report: GroupReport): readonly string[] {
  const peers = postgresPeersOf(report);
  const isPaused = peers.some(({ postgres }) => postgres.isPaused === true);
  return [
    ...(isPaused ? ['automatic failover of PostgreSQL is paused: barista postgres resume'] : []),
    ...(isQuorumChanging(report) ? [QUORUM_CHANGING] : []),
    ...noticeOfLostQuorum(report),
    ...peers.flatMap(({ replica, postgres: { problem, pendingRestart = [], setAside = [] } }) => [
      ...(problem === undefined ? [] : [`${replica}: ${problem}`]),
      ...(pendingRestart.length === 0
        ? []
        : [`${replica} needs a restart for ${pendingRestart.join(', ')}: barista postgres restart ${replica}`]),
      ...setAside.map(
        (path) =>
          `${replica} has set aside ${path}, which may hold commits that the primary lacks: delete it when it is no longer needed`,
      ),
    ]),
  ].map(printable);
}

/** With a witness, the group can have a quorum while PostgreSQL has none. */
function noticeOfLostQuorum(report: GroupReport): readonly string[] {
  const peers = postgresPeersOf(report);
  const voters = report.state.members.filter(({ part }) => part === 'voter');
  const absent = voters.filter(
    ({ number }) => report.answers.get(number)?.id !== report.state.id && report.rejections?.has(number) !== true,
  );
  if (!peers.some(({ hasLeader }) => hasLeader) || 2 * absent.length < voters.length) return [];
  const hasCopy = peers.some(({ postgres }) => postgres.hasData !== false && postgres.isForeign !== true);
  return absent.map(({ replica, number }) => {
    if (!hasCopy)
      return `PostgreSQL cannot commit without ${replica}: start it, because no running member has the database`;
    const start = isReportedRevoked(report, number) ? '' : 'start it, or ';
    return `PostgreSQL cannot commit without ${replica}: ${start}continue without it: barista group remove ${replica}`;
  });
}
