import { BaristaError } from '../../../base/errors.js';
import type { PrimaryConfig, PrimaryStatus } from '../failover/ports.js';
import { quorumOf } from '../failover/record.js';
import { storedLsn } from '../failover/term.js';
import { type Lsn, parseLsn } from '../failover/timeline.js';
import { ACTIVITY, OWN_ROLE_ID } from './control-connection.js';
import type { Instance } from './instance.js';
import { NEXT_XID } from './skip-xids.js';
import type { StandbyPositions } from './wal-retention.js';
import { STANDBY_PREFIX } from './wal-source.js';

/** The most recent transactions that are searched for a commit. */
const SEARCHED_XIDS_MAX = 20_000;

/** True if a session waits for a lock on a row, or for one on a table whose rows it is about to change or lock. */
const WAITS_FOR_LOCK = `case when wait_event = 'relation'
  then exists (select from pg_lock_status() held
    where held.pid = activity.pid and not granted and mode in ('RowExclusiveLock', 'RowShareLock'))
  else wait_event in ('transactionid', 'tuple') or (wait_event = 'advisory' and backend_xid is not null) end`;

const WAITS = `select count(backend_xid)::int, bool_or(${WAITS_FOR_LOCK}),
    bool_or(lower(wait_event) in ('walwrite', 'walsync')), bool_or(wait_event = 'SyncRep')
  from ${ACTIVITY} activity where backend_type = 'client backend'`;

const SENDERS = `array(select application_name || ' ' || pid || ' ' || flush_lsn
  from pg_stat_get_wal_senders() join ${ACTIVITY} using (pid) where usesysid = ${OWN_ROLE_ID} and flush_lsn is not null)`;

const SENDER = new RegExp(`^${STANDBY_PREFIX}(\\w+) (\\d+) (.*)`);

type StatusRow = readonly [string, string, string, string[], string, boolean, number, ...(boolean | null)[]];

interface PrimaryReading extends Omit<PrimaryStatus, 'isConfigured'> {
  /** The value of `synchronous_standby_names` in Barista's session. */
  readonly names: string;
  readonly positions: StandbyPositions;
}

/** Reads the state of a primary's replication and of its writers. */
export class PrimaryQuery {
  /** The snapshot of the previous reading; null before the first. */
  #snapshot: string | null = null;

  /** Call it for each new run of the server. */
  reset(): void {
    this.#snapshot = null;
  }

  /** `flushes`: a commit first flushes all WAL that has been written. */
  async read(instance: Instance, config: PrimaryConfig, flushes: boolean): Promise<PrimaryReading> {
    const [own = 0] = flushes
      ? await instance.row("select txid_current(), pg_logical_emit_message(true, 'barista', '')")
      : [];
    const row = await instance.rowIfOpen(
      `select current_setting('synchronous_standby_names'), pg_current_wal_flush_lsn()::text, ${NEXT_XID}, ${SENDERS},
        pg_current_snapshot()::text, ${this.#hasCommitted(Number(own))}, waits.* from (${WAITS}) waits`,
    );
    if (row === null) throw new BaristaError('ERR_CONN', 'PostgreSQL is shutting down');
    const [names, end, xid, lines, snapshot, hasCommitted, writers, forLock, forDisk, forStandbys] = row as StatusRow;
    this.#snapshot = snapshot;

    const flushed = parseLsn(end);
    const { standbys, streaming } = parseSenders(lines);
    const positions = { streaming, quorum: storedLsn({ flushed, standbys }, config) };
    const waits = { writers, forLock: forLock === true, forDisk: forDisk === true, forStandbys: forStandbys === true };
    return { names, flushed, standbys, xid: Number(xid), hasCommitted, waits, positions };
  }

  /**
   * Returns an expression that is true if a transaction other than `own` has committed since the previous reading. The
   * statistics cannot show that, because they also count transactions that only read.
   */
  #hasCommitted(own: number): string {
    if (this.#snapshot === null) return 'false';
    const [, from, open = ''] = this.#snapshot.split(':');
    const end = 'pg_snapshot_xmax(pg_current_snapshot())::text::bigint';
    return `exists (select from (select unnest('{${open}}'::bigint[]) id
        union all select generate_series(${end} - 1, greatest(${from}, ${end} - ${SEARCHED_XIDS_MAX}), -1)) ended
      where id <> ${own} and txid_visible_in_snapshot(id, txid_current_snapshot()) and txid_status(id) = 'committed')`;
  }
}

function parseSenders(lines: readonly string[]): Pick<PrimaryStatus, 'standbys'> & Pick<StandbyPositions, 'streaming'> {
  const standbys = new Map<number, Lsn>();
  const streaming = new Map<string, Lsn>();
  for (const line of lines) {
    const [, name, pid = '', lsn = ''] = SENDER.exec(line) ?? [];
    if (name === undefined) continue;
    streaming.set(pid, parseLsn(lsn));
    const member = Number(name);
    if (Number.isInteger(member)) standbys.set(member, Math.max(parseLsn(lsn), standbys.get(member) ?? 0));
  }
  return { standbys, streaming };
}

/** The value of `synchronous_standby_names` with which a quorum of the voters stores each commit. */
export function standbyNamesOf({ voters, self }: PrimaryConfig): string {
  const count = quorumOf(voters) - Number(voters.includes(self));
  const names = voters.filter((number) => number !== self).map((number) => `"${STANDBY_PREFIX}${number}"`);
  return count === 0 ? '' : `ANY ${count} (${names.join(', ')})`;
}
