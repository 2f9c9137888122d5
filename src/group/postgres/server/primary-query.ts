import { BaristaError } from '../../../base/errors.js';
import type { PrimaryConfig, PrimaryStatus } from '../failover/ports.js';
import { quorumOf } from '../failover/record.js';
import { type Lsn, parseLsn } from '../failover/timeline.js';
import { ACTIVITY } from './control-connection.js';
import type { Instance } from './instance.js';
import type { StandbyPositions } from './wal-retention.js';
import { STANDBY_PREFIX } from './wal-source.js';

/** True if a write waits for the standbys, for the disk of the WAL, or for a lock on a row or a table. */
const HAS_WAITING_WRITES = `exists (select from ${ACTIVITY} activity where backend_type = 'client backend' and
  case when wait_event = 'relation'
    then exists (select from pg_lock_status() held where held.pid = activity.pid and not granted and mode = 'RowExclusiveLock')
    else wait_event in ('SyncRep', 'transactionid', 'tuple') or lower(wait_event) in ('walwrite', 'walsync') end)`;

const STATUS = `select current_setting('synchronous_standby_names'), pg_current_wal_flush_lsn()::text,
  pg_snapshot_xmax(pg_current_snapshot())::text,
  array(select application_name || ' ' || pid || ' ' || flush_lsn from pg_stat_get_wal_senders() join ${ACTIVITY} using (pid)
    where usesysid = (select usesysid from pg_stat_get_activity(pg_backend_pid())) and flush_lsn is not null),
  ${HAS_WAITING_WRITES}`;

const SENDER = new RegExp(`^${STANDBY_PREFIX}(\\w+) (\\d+) (.*)`);

interface PrimaryReading extends Omit<PrimaryStatus, 'isConfigured'> {
  /** The value of `synchronous_standby_names` in Barista's session. */
  readonly names: string;
  readonly positions: StandbyPositions;
}

/** Reads the state of a primary's replication. */
export async function readPrimary(instance: Instance, config: PrimaryConfig): Promise<PrimaryReading> {
  const row = await instance.rowIfOpen(STATUS);
  if (row === null) throw new BaristaError('ERR_CONN', 'PostgreSQL is shutting down');
  const [names, end, xid, lines, hasWaitingWrites] = row as readonly [string, string, string, string[], boolean];
  const flushed = parseLsn(end);

  const standbys = new Map<number, Lsn>();
  const streaming = new Map<string, Lsn>();
  for (const line of lines) {
    const [, name, pid = '', lsn = ''] = SENDER.exec(line) ?? [];
    if (name === undefined) continue;
    streaming.set(pid, parseLsn(lsn));
    const member = Number(name);
    if (Number.isInteger(member)) standbys.set(member, Math.max(parseLsn(lsn), standbys.get(member) ?? 0));
  }

  const { voters, self } = config;
  const stored = voters.flatMap((number) => (number === self ? flushed : (standbys.get(number) ?? [])));
  const quorum = stored.sort((a, b) => b - a)[quorumOf(voters) - 1] ?? null;
  return { names, flushed, standbys, xid: Number(xid), hasWaitingWrites, positions: { streaming, quorum } };
}

/** The value of `synchronous_standby_names` with which a quorum of the voters stores each commit. */
export function standbyNamesOf({ voters, self }: PrimaryConfig): string {
  const count = quorumOf(voters) - Number(voters.includes(self));
  const names = voters.filter((number) => number !== self).map((number) => `"${STANDBY_PREFIX}${number}"`);
  return count === 0 ? '' : `ANY ${count} (${names.join(', ')})`;
}
