import { formatAddress } from '../../base/address.js';
import { printable } from '../../base/printable.js';
import type { GroupReport } from '../../client/group/group-report.js';
import { isQuorumChanging, postgresPeersOf, QUORUM_CHANGING } from '../../client/group/postgres-members.js';
import type { PostgresState } from '../../group/host/calls.js';

/* The part of `barista group status` that describes PostgreSQL. */

export function describePostgres(postgres: PostgresState | undefined): string | null {
  if (postgres === undefined) return null;
  const { directPort, pendingRestart = [] } = postgres;
  return [
    describeRole(postgres),
    ...(directPort === undefined ? [] : [`direct port ${directPort}`]),
    ...(pendingRestart.length === 0 ? [] : ['pending restart']),
  ].join('; ');
}

function describeRole({ role, behind }: PostgresState): string {
  if (role === 'serves') return 'PostgreSQL primary';
  if (role !== 'follows') return 'PostgreSQL is not ready';
  if (behind === undefined) return 'PostgreSQL standby';
  return `PostgreSQL standby, ${behind.bytes} bytes and ${(behind.ms / 1_000).toFixed(1)} s behind`;
}

export function postgresJson(host: string, postgres: PostgresState | undefined): object {
  if (postgres === undefined) return {};
  const { port, role, behind, directPort, isPaused = false, pendingRestart = [], problem } = postgres;
  return {
    postgres: {
      at: formatAddress({ host, port }),
      role,
      behindBytes: behind?.bytes ?? null,
      behindMs: behind?.ms ?? null,
      directAt: directPort === undefined ? null : formatAddress({ host, port: directPort }),
      paused: isPaused,
      pendingRestart: pendingRestart.map(printable),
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
    ...peers.flatMap(({ replica, postgres: { problem, pendingRestart = [] } }) => [
      ...(problem === undefined ? [] : [`${replica}: ${problem}`]),
      ...(pendingRestart.length === 0
        ? []
        : [`${replica} needs a restart for ${pendingRestart.join(', ')}: barista postgres restart ${replica}`]),
    ]),
  ].map(printable);
}
