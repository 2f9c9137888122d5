import { MARK_KEYS } from '../../base/device-id.js';
import { CHANGE } from './postgres-functions.js';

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
);`;

/**
 * Triggers also cover sweeps, retries and the workers of earlier revisions. A site sends only the latest state of a key, so
 * a delete and a later write may arrive as one update. Replaced values are therefore archived too. So is a rejected value,
 * unless a retry has stored it.
 */
const TRIGGERS = `
create or replace function hub.archive_row() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
declare prefixes text[]; exact bytea; parsed jsonb; why text := 'rejected';
begin
  select archive into prefixes from hub.sites where site = old.site;
  if prefixes is null then
    if tg_op = 'DELETE' or tg_nargs > 0 or old.expires is null or old.expires > now() then return null; end if;
    prefixes := array[''];
  end if;

  exact := coalesce(old.key_bytes, convert_to(old.key, 'UTF8'));
  if position(decode('${Buffer.from(MARK_KEYS).toString('hex')}', 'hex') in exact) = 1 or not exists (
    select from unnest(prefixes) as prefix where position(convert_to(prefix, 'UTF8') in exact) = 1
  ) then return null; end if;

  if tg_nargs = 0 then
    parsed := old.json;
    why := case when old.expires <= now() then 'expired' when tg_op = 'DELETE' then 'deleted' else 'replaced' end;
  elsif exists (
    select from hub.values where site = old.site and key = old.key
      and (value, value_bytes) is not distinct from (old.value, old.value_bytes)
  ) then return null;
  elsif old.kind = 'json' then parsed := old.value::jsonb;
  end if;

  insert into hub.archive (site, key, value, json, stamp, expires, key_bytes, value_bytes, reason, digest)
  values (old.site, old.key, old.value, parsed, old.stamp, old.expires, old.key_bytes, old.value_bytes, why,
    sha256(convert_to(old.stamp || ' ' || coalesce(old.value, ''), 'UTF8') || coalesce(old.value_bytes, '')))
  on conflict (site, key, digest) do nothing;
  return null;
end $$;
drop trigger if exists barista_archive_deleted on hub.values;
create trigger barista_archive_deleted after delete on hub.values for each row execute function hub.archive_row();
drop trigger if exists barista_archive_replaced on hub.values;
create trigger barista_archive_replaced after update on hub.values for each row
  when ((new.value, new.value_bytes) is distinct from (old.value, old.value_bytes)
    or (old.expires <= now() and new.stamp <> old.stamp and new.expires is distinct from old.expires))
  execute function hub.archive_row();
drop trigger if exists barista_archive_rejected on hub.states;
create trigger barista_archive_rejected after update on hub.states for each row
  when (old.is_rejected and old.kind in ('value', 'json')
    and (new.value, new.value_bytes) is distinct from (old.value, old.value_bytes))
  execute function hub.archive_row('rejected');`;

/** The lock on the site's row keeps a page from archiving the value meanwhile. The archive goes last, after the triggers. */
const ERASE_KEY = `
create or replace function hub.erase_key(of_site text, of_key text, out removed integer, out is_at_site boolean)
language plpgsql as $$
declare stored hub.values; other hub.states; site_copy integer; ends timestamptz;
begin
  select copy into site_copy from hub.sites where site = of_site for no key update;
  select * into other from hub.states where site = of_site and key = of_key;
  select count(*) into removed from hub.archive where site = of_site and key = of_key;
  delete from hub.values where site = of_site and key = of_key returning * into stored;
  delete from hub.archive where site = of_site and key = of_key;
  removed := removed + num_nonnulls(stored.key, other.value, other.value_bytes);

  if stored.key is null or other.is_rejected then
    ends := other.expires;
    is_at_site := coalesce(other.kind in ('value', 'json', 'erased'), false);
  else
    ends := stored.expires;
    is_at_site := true;
  end if;
  is_at_site := is_at_site and (ends is null or ends > now());
  if stored.key is null and other.key is null then return; end if;

  delete from hub.states where site = of_site and key = of_key;
  insert into hub.states (site, key, key_bytes, kind, expires, copy, changed)
  values (of_site, of_key, coalesce(stored.key_bytes, other.key_bytes),
    case when is_at_site then 'erased' else 'deleted' end, case when is_at_site then ends end, site_copy, ${CHANGE});
end $$;`;

export const ARCHIVE = [TABLE, TRIGGERS, ERASE_KEY].join('\n');
