import { MARK_KEYS } from '../../base/device-id.js';
import { DISPLACED_HOURLY_MAX, SWEEP_ROWS_MAX } from '../limits.js';
import { keepDisplaced } from './postgres-displaced.js';
import { BEFORE_SINGLE_ROWS, CHANGE, isSetAside, SERVER_TROUBLE } from './postgres-functions.js';

/** A merge can change a value and keep its stamp, so the digest is part of a version's identity. */
const TABLE = `
alter table hub.sites add column if not exists archive text[];
create table if not exists hub.archive (
  site text collate "C" not null,
  key text collate "C" not null,
  value text,
  json jsonb,
  stamp text not null,
  expires timestamptz,
  key_bytes bytea,
  value_bytes bytea,
  reason text not null,
  archived_at timestamptz not null default now(),
  digest bytea not null,
  primary key (site, key, digest)
);
alter table hub.archive add column if not exists is_dropped boolean, add column if not exists former_reason text;`;

/** The values that were set aside and then replaced, and that the archive has refused too. No other table can keep them. */
const UNARCHIVED = `
create table if not exists hub.unarchived (
  site text collate "C" not null,
  key text collate "C" not null,
  value text,
  json jsonb,
  stamp text not null,
  expires timestamptz,
  key_bytes bytea,
  value_bytes bytea,
  reason text not null,
  archived_at timestamptz not null default now(),
  digest bytea not null,
  primary key (site, key, digest)
);
alter table hub.unarchived add column if not exists is_dropped boolean, add column if not exists former_reason text;
create or replace view hub.rejected as
  select site, key, reason, value, stamp, key_bytes, value_bytes from hub.states where reason is not null
  union all select site, key, reason, value, stamp, key_bytes, value_bytes from hub.unarchived;`;

/**
 * An archived value whose write the operator has rejected has the reason `rejected`. It gets its former reason back if the
 * write is accepted after all. `sites.rejections` has the entries of `Revocations.barred` with such writes, or is null.
 * The last statement marks the values that earlier revisions have archived.
 */
const REJECTIONS = `
alter table hub.sites add column if not exists rejections jsonb;
create or replace function hub.is_rejected(stamp text, rejections jsonb) returns boolean language sql immutable as $$
  select exists (
    select from jsonb_array_elements(rejections) as entry, regexp_match(stamp, '^([0-9]+)@(.+)$') as parts
    where parts[2] = entry->>0 and parts[1]::numeric > (entry->>1)::numeric and parts[1]::numeric <= (entry->>2)::numeric
  )
$$;
create or replace function hub.mark_rejected() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
begin
  -- The records may have Unicode escapes that PostgreSQL refuses. Origins have none.
  select jsonb_agg(entry) into new.rejections
  from jsonb_array_elements(replace(new.revocations, chr(92) || 'u', chr(92) || 'n')::jsonb->'barred') as entry
  where (entry->>2)::numeric > (entry->>1)::numeric;
  if new.rejections is not distinct from old.rejections then return new; end if;

  update hub.archive set (reason, former_reason) = (former_reason, null)
  where site = new.site and former_reason is not null and not hub.is_rejected(stamp, new.rejections);
  update hub.archive set (reason, former_reason) = ('rejected', reason)
  where site = new.site and reason <> 'rejected' and hub.is_rejected(stamp, new.rejections);
  return new;
end $$;
drop trigger if exists barista_rejections on hub.sites;
create trigger barista_rejections before update of revocations on hub.sites for each row
  execute function hub.mark_rejected();
update hub.sites set revocations = revocations where revocations is not null;`;

const COLUMNS = 'site, key, value, json, stamp, expires, key_bytes, value_bytes, reason, digest, is_dropped';

/** A value may return, as after a reset, and then be dropped. Its record must not keep calling it deleted for good. */
const archiveOld = (table: string, reason: string): string => `insert into ${table} as known (${COLUMNS}, former_reason)
  values (old.site, old.key, old.value, parsed, old.stamp, old.expires, old.key_bytes, old.value_bytes, ${reason},
    sha256(convert_to(old.stamp || ' ' || coalesce(old.value, ''), 'UTF8') || coalesce(old.value_bytes, '')), is_drop,
    former)
  on conflict (site, key, digest) do update
  set (reason, former_reason, is_dropped, archived_at) = (excluded.reason, excluded.former_reason, true, now())
  where excluded.is_dropped and known.is_dropped is not true`;

const MARKS = `decode('${Buffer.from(MARK_KEYS).toString('hex')}', 'hex')`;

/** Set during an erasure, which must succeed even if the archive refuses the value. */
const IS_ERASING = 'barista.is_erasing';

/**
 * Triggers also cover sweeps, retries and the workers of earlier revisions. A site sends only the latest state of a key, so
 * a delete and a later write may arrive as one update. Replaced values are therefore archived too. So is a rejected value,
 * unless a retry has stored it. A dropped value is archived under any setting: the site no longer has it, and a restore of
 * the database may have lost the setting.
 *
 * If the archive refuses a current value, the change fails and is set aside, and the value stays. A rejected value cannot
 * stay, because the change that is set aside next takes its place.
 */
const TRIGGERS = `
create or replace function hub.archive_row() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
declare prefixes text[]; exact bytea; parsed jsonb; why text := 'rejected'; site_copy integer; is_drop boolean;
  site_rejections jsonb; former text; deleted_by text;
begin
  if current_setting('${IS_ERASING}', true) = 'on' then return null; end if;
  exact := coalesce(old.key_bytes, convert_to(old.key, 'UTF8'));
  if position(${MARKS} in exact) = 1 then return null; end if;
  select archive, copy, rejections into prefixes, site_copy, site_rejections from hub.sites where site = old.site;
  if tg_op = 'DELETE' then
    -- A page has stored the record of its delete by now. A sweep stores none.
    select is_dropped, stamp into is_drop, deleted_by from hub.states
    where site = old.site and key = old.key and changed = ${CHANGE} and not is_rejected;
    if not found and old.copy < site_copy then is_drop := false; end if;
    if deleted_by is not null and is_drop is not true then ${keepDisplaced('deleted_by')}; end if;
  elsif tg_nargs > 0 then
    if new.kind = 'dropped' or (new.is_dropped and new.changed = ${CHANGE}) then prefixes := array['']; end if;
  elsif new.replacements <= ${DISPLACED_HOURLY_MAX} then ${keepDisplaced('new.stamp')};
  end if;
  if is_drop then prefixes := array[''];
  elsif prefixes is null then
    if tg_op = 'DELETE' or tg_nargs > 0 or old.expires is null or old.expires > now() then return null; end if;
    prefixes := array[''];
  end if;

  if not exists (
    select from unnest(prefixes) as prefix where position(convert_to(prefix, 'UTF8') in exact) = 1
  ) then return null; end if;

  if tg_nargs = 0 then
    parsed := old.json;
    why := case when old.expires <= now() then 'expired' when tg_op = 'DELETE' then 'deleted' else 'replaced' end;
    if site_rejections is not null and hub.is_rejected(old.stamp, site_rejections) then
      former := why;
      why := 'rejected';
    end if;
  elsif exists (
    select from hub.values where site = old.site and key = old.key
      and (value, value_bytes) is not distinct from (old.value, old.value_bytes)
  ) then return null;
  elsif old.kind = 'json' then parsed := old.value::jsonb;
  end if;

  if tg_nargs = 0 then
    ${archiveOld('hub.archive', 'why')};
  else
    begin
      set constraints all immediate;
      ${archiveOld('hub.archive', 'why')};
    exception when others then
      if sqlstate ~ '${SERVER_TROUBLE}' then raise; end if;
      ${archiveOld('hub.unarchived', 'left(sqlerrm, 500)')};
    end;
  end if;
  return null;
end $$;
drop trigger if exists barista_archive_deleted on hub.values;
create trigger barista_archive_deleted after delete on hub.values for each row execute function hub.archive_row();
drop trigger if exists barista_archive_replaced on hub.values;
create trigger barista_archive_replaced after update on hub.values for each row
  when (((new.value, new.value_bytes) is distinct from (old.value, old.value_bytes)
      or (old.expires <= now() and new.stamp <> old.stamp and new.expires is distinct from old.expires))
    and (old.key_bytes is null or position(${MARKS} in old.key_bytes) <> 1))
  execute function hub.archive_row();
drop trigger if exists barista_archive_rejected on hub.states;
create trigger barista_archive_rejected after update on hub.states for each row
  when (old.is_rejected and old.kind in ('value', 'json')
    and (new.value, new.value_bytes) is distinct from (old.value, old.value_bytes))
  execute function hub.archive_row('rejected');`;

/** The lock on the site's row keeps a page from archiving the value meanwhile. */
const ERASE_KEY = `
create or replace function hub.erase_key(
  of_site text, of_key text, kept_stamp text, kept_state bytea, out removed integer, out is_at_site boolean
) language plpgsql as $$
declare stored hub.values; other hub.states; site_copy integer; ends timestamptz; last_stamp text; is_kept boolean;
begin
  select copy into site_copy from hub.sites where site = of_site for no key update;
  select * into other from hub.states where site = of_site and key = of_key;
  perform set_config('${IS_ERASING}', 'on', true);
  delete from hub.values where site = of_site and key = of_key returning * into stored;
  perform set_config('${IS_ERASING}', '', true);
  with archived as (delete from hub.archive where site = of_site and key = of_key returning true),
    refused as (delete from hub.unarchived where site = of_site and key = of_key returning true)
  select count(*) into removed from (table archived union all table refused) as versions;
  delete from hub.displaced where site = of_site and key = of_key;
  removed := removed + num_nonnulls(stored.key, other.value, other.value_bytes);

  if stored.key is null or other.is_rejected then
    ends := other.expires;
    last_stamp := other.stamp;
    is_at_site := coalesce(other.kind in ('value', 'json', 'erased'), false);
  else
    ends := stored.expires;
    last_stamp := stored.stamp;
    is_at_site := true;
  end if;
  is_at_site := is_at_site and (ends is null or ends > now());
  if stored.key is null and other.key is null then return; end if;

  is_kept := not is_at_site and last_stamp = kept_stamp;
  delete from hub.states where site = of_site and key = of_key;
  insert into hub.states (site, key, key_bytes, kind, expires, stamp, state, copy, changed)
  values (of_site, of_key, coalesce(stored.key_bytes, other.key_bytes),
    case when is_at_site then 'erased' else 'deleted' end, case when is_at_site then ends end,
    case when is_kept then kept_stamp else '' end, case when is_kept then kept_state end, site_copy, ${CHANGE});
end $$;
create or replace function hub.erase_key(of_site text, of_key text, out removed integer, out is_at_site boolean)
language sql as 'select * from hub.erase_key($1, $2, null, null)';`;

/** Returns the last digest that it has tried, in hexadecimal. */
const RETRY_ARCHIVE = `
create or replace function hub.retry_archive(of_site text, after text) returns text language plpgsql as $$
declare one hub.unarchived; last text;
begin
  set constraints all immediate;
  perform from hub.sites where site = of_site for no key update;
  for one in select * from hub.unarchived where site = of_site and digest > decode(after, 'hex')
    order by digest fetch first ${SWEEP_ROWS_MAX} rows with ties
  loop
    begin
      insert into hub.archive (${COLUMNS}, archived_at)
      values (one.site, one.key, one.value, one.json, one.stamp, one.expires, one.key_bytes, one.value_bytes, 'rejected',
        one.digest, null, one.archived_at)
      on conflict (site, key, digest) do nothing;
      delete from hub.unarchived where (site, key, digest) = (one.site, one.key, one.digest);
    exception when others then
      if sqlstate ~ '${SERVER_TROUBLE}' then raise; end if;
    end;
    last := encode(one.digest, 'hex');
  end loop;
  return last;
end $$;`;

/** Deletes the next obsolete values one by one, and sets aside the deletes that fail. They then belong to the new copy. */
const SWEEP_EACH = `
create or replace function hub.sweep_each(of_site text, after text) returns void language plpgsql as $$
declare one hub.states;
begin
  ${BEFORE_SINGLE_ROWS};
  select site, 'removed', '', copy into one.site, one.kind, one.stamp, one.copy
  from hub.sites where site = of_site and is_whole for no key update;
  for one.key, one.key_bytes in
    select key, key_bytes
    from (select * from hub.values where site = of_site and key > after order by key limit ${SWEEP_ROWS_MAX}) as next
    where copy < one.copy and (expires is null or expires > now()) and not ${isSetAside('next', 'one.copy')}
  loop
    perform hub.store_row(one);
  end loop;
end $$;`;

export const ARCHIVE = [TABLE, UNARCHIVED, REJECTIONS, TRIGGERS, ERASE_KEY, RETRY_ARCHIVE, SWEEP_EACH].join('\n');
