import { DISPLACED_KEPT_MS, SWEEP_ROWS_MAX } from '../limits.js';

/**
 * The values that pages have replaced or deleted lately. The hub may learn only later that the writer was revoked.
 * `hub.values.replacements` counts a row's new values in the hour of `changed_at`, which limits those that a busy key adds.
 */
export const DISPLACED_TABLE = `
create table if not exists hub.displaced (
  site text collate "C" not null,
  key text collate "C" not null,
  value text,
  stamp text not null,
  expires timestamptz,
  key_bytes bytea,
  value_bytes bytea,
  state bytea,
  displaced_by text not null,
  displaced_at timestamptz not null default now()
);
create index if not exists displaced_keys on hub.displaced (site, key);
create index if not exists displaced_times on hub.displaced (displaced_at);
alter table hub.values add column if not exists replacements integer not null default 0;`;

/** A statement of a trigger that keeps its old row. `by` is the stamp of the write that has displaced it. */
export const keepDisplaced = (by: string): string => `insert into hub.displaced
  (site, key, value, stamp, expires, key_bytes, value_bytes, state, displaced_by)
  values (old.site, old.key, old.value, old.stamp, old.expires, old.key_bytes, old.value_bytes, old.state, ${by})`;

const some = (condition: string): string =>
  `ctid = any(array(select ctid from hub.displaced where ${condition} limit ${SWEEP_ROWS_MAX} for update skip locked))`;

export const DISPLACED_STATEMENTS = {
  moveDisplaced: `update hub.displaced set site = $2 where ${some('site = $1')} returning true`,
  removeDisplaced: `delete from hub.displaced where ${some('site = $1')} returning true`,
  pruneDisplaced: `delete from hub.displaced
    where ${some(`displaced_at < now() - interval '${DISPLACED_KEPT_MS / 1_000} s'`)} returning true`,
} as const;
