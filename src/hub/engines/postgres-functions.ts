import { MISSED_REASON, STATE_HEAD_BYTES } from '../engine.js';
import { LOCK_MS_MAX, REPLICAS_PER_SITE_MAX } from '../limits.js';

/*
 * The frequent statements are functions. The server then keeps their plans and applies their settings, which a
 * connection pooler would not pass on from the client.
 */

/** The value of the column `changed`: the ID of the transaction, with its epoch. */
export const CHANGE = 'pg_current_xact_id()::text::bigint';

/** The SQLSTATEs of a server that is unreachable, read-only, out of resources or shutting down. */
export const SERVER_TROUBLE = '^(?:08|25|53|57P|58|XX)';

/** True for a value whose change in this copy was set aside. A sweep leaves it to `barista hub retry`. */
export const isSetAside = (value: string, copy: string): string => `exists (
  select from hub.states as aside
  where aside.site = ${value}.site and aside.key = ${value}.key and aside.is_rejected and aside.copy = ${copy}
)`;

/** Every statement looks up keys in an index, however small the tables were when it was planned. So plan it once. */
const SETTINGS = `language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off
  set enable_mergejoin = off set jit = off set lock_timeout = ${LOCK_MS_MAX}`;

const ROW_TYPES = ['text[]', 'text[]', 'bytea[]', 'text[]', 'bytea[]', 'text[]', 'text[]', 'text[]', 'bytea[]'];
const PAGE_TYPES = [...Array.from({ length: 8 }, () => 'text[]'), ...ROW_TYPES, ...ROW_TYPES];

/** The placeholders of the parameters `first` to `last`. */
export const parameters = (first: number, last: number): string =>
  Array.from({ length: last - first + 1 }, (_, i) => `$${first + i}`).join(', ');

export const PAGE_PARAMETERS = parameters(1, PAGE_TYPES.length);

/** The arrays from the parameter `first` on, as rows. In a FROM clause, `unnest` would first copy each to a tuple store. */
const unnested = (first: number, columns: string): string => {
  const each = columns.split(', ').map((column, i) => `unnest($${first + i}) as ${column}`);
  return `(select ${each.join(', ')})`;
};

const rowsFrom = (first: number): string => `(
  select site, key, key_bytes, value, value_bytes, kind, stamp, to_timestamp(expires::float8 / 1000) as expires, state
  from ${unnested(first, 'site, key, key_bytes, value, value_bytes, kind, stamp, expires, state')} as row
)`;
const VALUES = rowsFrom(9);
const OTHERS = rowsFrom(18);

/** A site whose row is locked is skipped, like one at another position. */
const ADVANCE = `
  update hub.sites as old
  set page = new.page, cursor = new.cursor, copy = new.copy::integer, is_whole = new.is_whole::boolean,
    report = coalesce(new.report, old.report),
    contact_at = case when new.report is null then contact_at else now() end,
    caught_up_at = case when new.is_caught_up = 'true' then now() else caught_up_at end
  from ${unnested(1, 'site, follows, page, cursor, copy, is_whole, report, is_caught_up')} as new
  where old.site = new.site and old.page = new.follows
    and exists (select from hub.sites where site = new.site for no key update skip locked)
  returning old.site, old.copy`;

const content = (of: string): string => `${of}.stamp, ${of}.expires, ${of}.value, ${of}.value_bytes`;
const version = (of: string): string => `${content(of)}, ${of}.copy, substr(${of}.state, 1, ${STATE_HEAD_BYTES})`;

/**
 * After a reset, a site sends every row again with a new copy number. If that set `changed`, head office's job would
 * read all the rows of the site as changes.
 */
const ifChanged = (column: string): string =>
  `case when (${content('old')}) is distinct from (${content('excluded')}) then excluded.${column} else old.${column} end`;

const putValues = (rows: string): string => `
  insert into hub.values as old (site, key, key_bytes, value, value_bytes, json, stamp, expires, state, copy, changed)
  select site, key, key_bytes, value, value_bytes, case when kind = 'json' then value::jsonb end, stamp, expires, state,
    copy, (select ${CHANGE})
  from ${rows}
  on conflict (site, key) do update
  set (value, value_bytes, json, stamp, expires, state, copy) =
      (excluded.value, excluded.value_bytes, excluded.json, excluded.stamp, excluded.expires, excluded.state, excluded.copy),
    changed = ${ifChanged('changed')}, changed_at = ${ifChanged('changed_at')},
    replacements = case when old.changed_at >= (select date_trunc('hour', now(), 'UTC')) then old.replacements else 0 end
      + ((old.value, old.value_bytes) is distinct from (excluded.value, excluded.value_bytes))::integer
  where (${version('old')}) is distinct from (${version('excluded')})`;

/** Head office prunes by the kind `deleted`, so a drop is stored with that kind too. */
const putOthers = (rows: string): string => `
  insert into hub.states as old
    (site, key, key_bytes, kind, value, value_bytes, stamp, expires, state, copy, changed, reason, is_dropped)
  select site, key, key_bytes, case when kind in ('dropped', 'removed') then 'deleted' else kind end,
    value, value_bytes, stamp, expires, state, copy,
    case when kind <> 'internal' then ${CHANGE} end, case when kind = 'missed' then '${MISSED_REASON}' end,
    case kind when 'dropped' then true when 'removed' then false end
  from ${rows}
  on conflict (site, key) do update
  set (kind, value, value_bytes, stamp, expires, state, copy, changed, changed_at, reason, is_rejected, is_locked, is_dropped) =
    (excluded.kind, excluded.value, excluded.value_bytes, excluded.stamp, excluded.expires, excluded.state, excluded.copy,
      excluded.changed, now(), excluded.reason, false, false, excluded.is_dropped)
  where old.is_rejected or (${version('old')}) is distinct from (${version('excluded')})
    or (excluded.is_dropped and old.is_dropped is not true)`;

const WON = 'unnest(won_sites, copies) as won (site, copy)';

/** Starting a statement costs as much as several rows, so those that most pages do not need are skipped. */
const COMMIT_PAGES = `
create or replace function hub.commit_pages(${PAGE_TYPES}) returns setof text ${SETTINGS} as $$
declare won_sites text[]; copies integer[]; troubled text[];
begin
  with won as (${ADVANCE})
  select array_agg(site), array_agg(copy),
    array_agg(site) filter (where exists (select from hub.states where site = won.site and reason is not null offset 0))
  into won_sites, copies, troubled from won;
  if cardinality($18) > 0 then
    with deleted as (
      delete from hub.values as old
      using (select site, key from ${unnested(18, 'site, key')} as gone join ${WON} using (site) offset 0) as gone
      where old.site = gone.site and old.key = gone.key
    ) ${putOthers(`${OTHERS} as new join ${WON} using (site)`)};
  end if;
  ${putValues(`${VALUES} as new join ${WON} using (site)`)};
  if troubled is not null then
    update hub.states as old
    set (kind, value, value_bytes, state, reason, is_rejected, is_locked) = ('deleted', null, null, null, null, false, false)
    from (select site, key from ${unnested(9, 'site, key')} as new where site = any (troubled) offset 0) as new
    where old.site = new.site and old.key = new.key and old.reason is not null;
  end if;
  return query select unnest(won_sites);
end $$;`;

/**
 * Stores one row, or sets it aside and returns the reason. A lock on the whole table is no fault of a row, so the caller
 * has taken its own before.
 */
const STORE_ROW = `
create or replace function hub.store_row(one hub.states) returns text ${SETTINGS} set lock_timeout = 5 as $$
begin
  if one.kind in ('value', 'json') then
    ${putValues('(select (one).*) as new')};
    update hub.states
    set (kind, value, value_bytes, state, reason, is_rejected, is_locked) = ('deleted', null, null, null, null, false, false)
    where site = one.site and key = one.key and reason is not null;
  else
    ${putOthers('(select (one).*) as new')};
    delete from hub.values where site = one.site and key = one.key;
  end if;
  return null;
exception when others then
  if sqlstate ~ '${SERVER_TROUBLE}' then raise; end if;
  insert into hub.states as old
    (site, key, key_bytes, kind, value, value_bytes, stamp, expires, state, copy, is_rejected, is_locked, reason)
  values (one.site, one.key, one.key_bytes, one.kind, one.value, one.value_bytes, one.stamp, one.expires, one.state,
    one.copy, true, sqlstate ~ '^(?:40|55P03)', left(sqlerrm, 500))
  on conflict (site, key) do update
  set (kind, value, value_bytes, stamp, expires, state, copy, is_rejected, is_locked, reason) =
    (excluded.kind, excluded.value, excluded.value_bytes, excluded.stamp, excluded.expires, excluded.state, excluded.copy,
      true, excluded.is_locked, excluded.reason);
  return left(sqlerrm, 500);
end $$;`;

/**
 * If head office has locked the table, the page fails here, before every row is set aside for that lock. A deferred
 * constraint must fail at its row: at the commit it would fail the whole page, each time that the site sends it.
 */
export const BEFORE_SINGLE_ROWS = 'lock table hub.values in row exclusive mode; set constraints all immediate';

const COMMIT_PAGE = `
create or replace function hub.commit_page(${PAGE_TYPES}) returns text[] ${SETTINGS} as $$
declare won record; one hub.states; reasons text[] := '{}';
begin
  ${BEFORE_SINGLE_ROWS};
  ${ADVANCE} into won;
  if not found then return null; end if;
  one.copy := won.copy;
  for one.site, one.key, one.key_bytes, one.value, one.value_bytes, one.kind, one.stamp, one.expires, one.state
  in ${OTHERS} union all ${VALUES} loop
    reasons := reasons || array_remove(array[hub.store_row(one)], null);
  end loop;
  return reasons;
end $$;`;

/** The lock on the site's row keeps a page from replacing a row that is being retried. */
const RETRY_ROWS = `
create or replace function hub.retry_rows(of_site text, after text, only_locked boolean, most integer) returns text
${SETTINGS} as $$
declare one hub.states; last text;
begin
  ${BEFORE_SINGLE_ROWS};
  perform from hub.sites where site = of_site for no key update;
  for one in select * from hub.states
    where site = of_site and key > after and reason is not null and (is_locked or not only_locked) order by key limit most
  loop
    if one.is_rejected then perform hub.store_row(one);
    else update hub.states set kind = 'deleted', reason = null where site = one.site and key = one.key;
    end if;
    last := one.key;
  end loop;
  return last;
end $$;`;

const RECORD_CONTACT = `
create or replace function hub.record_contact(
  of_site text, of_reporter text, of_replica text, new_report text, lag_ms float8, caught_up_with text,
  is_sending boolean
) returns setof hub.sites ${SETTINGS} as $$
declare caught_up timestamptz := now() - lag_ms * interval '1 ms'; is_first boolean;
begin
  if caught_up_with = (select page from hub.sites where site = of_site) then caught_up := now(); end if;
  insert into hub.replicas as old (site, reporter, replica, report, contact_at, caught_up_at)
  select site, of_reporter, of_replica, new_report, now(), caught_up from hub.sites where site = of_site
  on conflict (site, reporter) do update
  set report = new_report, contact_at = now(), caught_up_at = greatest(old.caught_up_at, caught_up)
  returning first_at = now() into is_first;
  if is_first then
    delete from hub.replicas where site = of_site and reporter in
      (select reporter from hub.replicas where site = of_site order by contact_at desc offset ${REPLICAS_PER_SITE_MAX});
  end if;
  if is_sending then
    update hub.sites set report = new_report, contact_at = now(), caught_up_at = greatest(caught_up_at, caught_up)
    where site = of_site and exists (select from hub.sites where site = of_site for no key update skip locked);
  end if;
  return query select * from hub.sites where site = of_site;
end $$;`;

const SITE_NAMED = `
create or replace function hub.site_named(of_site text) returns setof hub.sites stable ${SETTINGS} as $$
begin
  return query select * from hub.sites where site = of_site;
end $$;`;

/**
 * They record the changes that do not come from a worker of this revision, with the rights of the hub's owner.
 * A truncation resets every site, which would otherwise count as caught up without its rows.
 */
const TRIGGER_FUNCTIONS = `
create or replace function hub.note_update() returns trigger language plpgsql as $$
begin
  new.changed := ${CHANGE};
  new.changed_at := now();
  if new.state = old.state then new.state := null; end if;
  return new;
end $$;
create or replace function hub.note_delete() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
begin
  insert into hub.states as known (site, key, key_bytes, kind, changed)
  values (old.site, old.key, old.key_bytes, 'deleted', ${CHANGE})
  on conflict (site, key) do update
  set changed = excluded.changed, changed_at = now(), is_dropped = null,
    state = case when known.is_rejected then known.state end
  where known.changed is distinct from excluded.changed;
  return null;
end $$;
create or replace function hub.note_truncate() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
begin
  update hub.sites set cursor = null, page = md5(random()::text);
  return null;
end $$;`;

/** Every transaction that has yet to commit has this ID or a higher one. */
const NEXT_CHANGE = `
create or replace function hub.next_change() returns bigint language sql stable
as 'select pg_snapshot_xmin(pg_current_snapshot())::text::bigint';`;

export const FUNCTIONS = [
  COMMIT_PAGES,
  STORE_ROW,
  COMMIT_PAGE,
  RETRY_ROWS,
  RECORD_CONTACT,
  SITE_NAMED,
  TRIGGER_FUNCTIONS,
  NEXT_CHANGE,
].join('\n');
