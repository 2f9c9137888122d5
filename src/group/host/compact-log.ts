import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import { GroupState } from '../machine/group-state.js';
import { isSqlCommit, tryDecodeSqlCommit } from '../machine/sql-commit.js';
import type { GroupRecords } from '../raft/records.js';
import { membersIn } from './continuation.js';
import { NO_LEADER } from './leader-requests.js';
import { GROUP_LIMITS, type GroupLimits } from './limits.js';
import type { DatabaseHost, GroupDatabases } from './ports.js';

/** The milliseconds between two checks whether the databases are flushed. */
const POLL_MS = 20;

interface CompactionParts {
  readonly timers: Timers;
  readonly databases?: GroupDatabases | undefined;
  readonly limits?: GroupLimits;
}

/** Returns the reason why a replica cannot compact this log; null if it can. */
export function compactionRefusal({ entries }: GroupRecords, { databases }: CompactionParts): BaristaError | null {
  if (databases !== undefined || !entries.some(({ command }) => command !== null && isSqlCommit(command))) return null;
  const message = 'the log has SQL commits, which this replica would lose: restart it with --sql';
  return new BaristaError('ERR_GROUP', message, { advice: 'Nothing was changed.' });
}

/**
 * Applies the whole log of a stopped member, including its uncommitted entries, and flushes the databases. Returns
 * records with a snapshot and no entries. The member must never rejoin its former group. Cancelling fails with ERR_CLOSED.
 */
export function compactLog(records: GroupRecords, parts: CompactionParts, done: Done<GroupRecords>): Cancel {
  const { timers, databases, limits = GROUP_LIMITS } = parts;
  const { snapshot, data, entries } = records;
  const last = entries.at(-1);
  const refusal = compactionRefusal(records, parts);
  if (last === undefined || refusal !== null) {
    done(refusal === null ? succeed(records) : fail(refusal));
    return () => undefined;
  }

  const state = new GroupState(() => undefined, limits.state);
  if (data.length > 0) state.restore(data, snapshot.index);
  databases?.restore(state.sql.databases(), snapshot.index);
  databases?.serve(offlineHost(state, last.index));
  for (const { index, epoch, command } of entries) {
    if (command === null || command.length === 0) continue;
    const commit = isSqlCommit(command) ? tryDecodeSqlCommit(command) : undefined;
    if (commit === undefined) state.apply(index, command);
    else if (commit !== null) {
      state.sql.apply(index, commit);
      databases?.apply(index, epoch, commit);
    }
  }
  // The later epoch discards the parts of an unfinished commit.
  databases?.flush(last.index, last.epoch + 1, () => undefined);

  let cancelPoll: Cancel | null = null;
  const poll = (): void => {
    cancelPoll = null;
    // A database that needs a copy cannot use these entries in any case.
    const unflushed = databases?.unflushed.filter((name) => !databases.copying.includes(name)) ?? [];
    const stuck = databases?.symptoms.find(({ database = '' }) => unflushed.includes(database));
    if (stuck !== undefined) {
      const message = `database ${stuck.database} cannot be written: free disk space, or move its folder away to continue without it`;
      return done(fail(new BaristaError('ERR_STORAGE', message)));
    }
    if (unflushed.length > 0) {
      cancelPoll = timers.after(POLL_MS, poll);
      return;
    }
    const head = { index: last.index, epoch: last.epoch, members: membersIn(records) };
    done(succeed({ state: records.state, snapshot: head, data: encoded(state), entries: [] }));
  };
  poll();

  return () => {
    if (cancelPoll === null) return;
    cancelPoll();
    cancelPoll = null;
    done(fail(new BaristaError('ERR_CLOSED', 'this member of the group has stopped')));
  };
}

function encoded(state: GroupState): Uint8Array {
  const steps = state.encode();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** A member without a group, which refuses all requests. */
function offlineHost({ sql }: GroupState, applied: number): DatabaseHost {
  const refuse = (done: Done<never>): void => done(fail(NO_LEADER));
  return {
    sql,
    applied,
    self: 0,
    startedAt: { index: 0, epoch: 0 },
    commit: (_commit, done) => refuse(done),
    confirm: (_timeoutMs, done) => refuse(done),
    waitForApplied: (_index, done) => refuse(done),
    atLeader: (_request, _here, done) => refuse(done),
    copySql: (_request, _from, done) => refuse(done),
    transferLeadership: () => false,
    // An empty list of replies would make this member a majority.
    askOthers: () => undefined,
  };
}
