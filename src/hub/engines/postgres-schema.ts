import { DEFAULT_FEED, SCHEMA_REVISION, SCHEMA_VERSION } from '../engine.js';
import { ARCHIVE } from './postgres-archive.js';
import { DISPLACED_TABLE } from './postgres-displaced.js';
import { CHANGE, FUNCTIONS } from './postgres-functions.js';

/** The tables of release 0.2.0. `create schema if not exists` would need a privilege even if the schema exists. */
const FIRST_REVISION = `
do $$ begin if to_regnamespace('hub') is null then create schema hub; end if; end $$;
create table if not exists hub.sites (
  site text collate "C" primary key,
  feeds text[] not null,
  token_hash text,
  authority text,
  page text not null,
  cursor text,
  copy integer not null default 0,
  is_whole boolean not null default false,
  report text,
  contact_at timestamptz,
  caught_up_at timestamptz
) with (fillfactor = 50);
create table if not exists hub.values (
  site text collate "C" not null,
  key text collate "C" not null,
  value text,
  json jsonb,
  stamp text not null,
  expires timestamptz,
  key_bytes bytea,
  value_bytes bytea,
  copy integer not null,
  primary key (site, key)
);
create table if not exists hub.feeds (
  feed text collate "C" primary key,
  head bigint not null default 0
);
create table if not exists hub.feed_entries (
  feed text collate "C" not null,
  key text collate "C" not null,
  key_bytes bytea,
  value_bytes bytea,
  seq bigint not null,
  primary key (feed, key),
  unique (feed, seq)
);
create table if not exists hub.schema_version (version integer primary key);
insert into hub.feeds values ('${DEFAULT_FEED}') on conflict do nothing;
insert into hub.schema_version values (${SCHEMA_VERSION}) on conflict do nothing;
`;

/** A worker need not own the tables. Each role that may update the sites gets the same privileges on the new tables. */
const grantsOn = (tables: string): string => `do $$ declare granted record; begin
  for granted in
    select grantee::regrole as role, string_agg(distinct privilege_type, ', ') as privileges
    from pg_class, aclexplode(relacl) where oid = 'hub.sites'::regclass and grantee not in (0, relowner)
    group by grantee having bool_or(privilege_type = 'UPDATE')
  loop
    execute format('grant %s on ${tables} to %s',
      granted.privileges, granted.role);
  end loop;
end $$;`;

/**
 * Rewrites no table, so it takes the same short time for any number of rows. Workers of the first revision keep running:
 * the defaults and the triggers record their changes.
 */
const SECOND_REVISION = `
alter table hub.sites
  add column if not exists cluster text collate "C",
  add column if not exists prefixes text,
  add column if not exists renamed_from text collate "C",
  add column if not exists registered_at timestamptz;
create index if not exists sites_cluster on hub.sites (cluster) where cluster is not null;
create index if not exists sites_renamed on hub.sites (renamed_from) where renamed_from is not null;
create index if not exists sites_registered on hub.sites (registered_at);
alter table hub.values
  add column if not exists changed bigint not null default 0,
  add column if not exists changed_at timestamptz,
  add column if not exists state bytea;
alter table hub.values alter column changed set default ${CHANGE}, alter column changed_at set default now();
create table if not exists hub.states (
  site text collate "C" not null,
  key text collate "C" not null,
  kind text not null,
  value text,
  stamp text not null default '',
  expires timestamptz,
  key_bytes bytea,
  value_bytes bytea,
  state bytea,
  copy integer not null default -1,
  changed bigint,
  changed_at timestamptz default now(),
  is_rejected boolean not null default false,
  is_locked boolean not null default false,
  reason text,
  primary key (site, key)
);
create index if not exists states_with_reason on hub.states (site, key) where reason is not null;
create index if not exists states_locked on hub.states (site) where is_locked;
create table if not exists hub.replicas (
  site text collate "C" not null,
  reporter text collate "C" not null,
  replica text collate "C" not null,
  report text not null,
  first_at timestamptz not null default now(),
  contact_at timestamptz not null,
  caught_up_at timestamptz,
  primary key (site, reporter)
) with (fillfactor = 50);
create table if not exists hub.feed_gaps (
  feed text collate "C" not null,
  after bigint not null,
  up_to bigint not null,
  primary key (feed, up_to)
);
create table if not exists hub.unknown_sites (
  cluster text collate "C" primary key,
  refused_at timestamptz not null default now(),
  is_dismissed boolean not null
);
create table if not exists hub.schema_revision (revision integer primary key, probed_at timestamptz);
${grantsOn('hub.states, hub.replicas, hub.feed_gaps, hub.unknown_sites, hub.schema_revision')}
create or replace view hub.rejected as
  select site, key, reason, value, stamp, key_bytes, value_bytes from hub.states where reason is not null;
${FUNCTIONS}
drop trigger if exists barista_updated on hub.values;
create trigger barista_updated before update on hub.values for each row
  when (new.changed = old.changed and (new.stamp, new.value, new.value_bytes, new.expires)
    is distinct from (old.stamp, old.value, old.value_bytes, old.expires))
  execute function hub.note_update();
drop trigger if exists barista_deleted on hub.values;
create trigger barista_deleted after delete on hub.values for each row
  when (old.expires is null or old.expires > now()) execute function hub.note_delete();
drop trigger if exists barista_truncated on hub.values;
create trigger barista_truncated after truncate on hub.values execute function hub.note_truncate();
`;

/** Revision 3 has added the archive, 4 revocations, 5 drops and refusals, and 6 the marks of rejected writes, the
 * displaced values and the generations of tokens. */
const LATER_REVISIONS = `
alter table hub.sites add column if not exists revocations text;
alter table hub.sites add column if not exists token_generation bigint;
create table if not exists hub.token_key (key text not null);
insert into hub.token_key select gen_random_uuid()::text || gen_random_uuid() where not exists (table hub.token_key);
alter table hub.states add column if not exists is_dropped boolean;
alter table hub.unknown_sites add column if not exists reason text;
create or replace view hub.changes as
  select site, key, false as is_deleted, value, json, stamp, expires, key_bytes, value_bytes, changed, changed_at,
    false as is_dropped
  from hub.values
  union all
  select site, key, true, null, null, stamp, null, key_bytes, null, changed, changed_at, is_dropped is true
  from hub.states as gone
  where changed is not null and not exists (select from hub.values where site = gone.site and key = gone.key);
${DISPLACED_TABLE}
${FUNCTIONS}
${ARCHIVE}
insert into hub.schema_revision values (${SCHEMA_REVISION}) on conflict do nothing;
`;

/** Upgrades from a revision, in one transaction. The lock serializes concurrent runs, which `if not exists` alone does not. */
export const schemaAfter = (revision: number): string => `
select pg_advisory_xact_lock(hashtext('barista hub init'));
${revision < 2 ? FIRST_REVISION + SECOND_REVISION : ''}
${LATER_REVISIONS}
${revision < 3 ? grantsOn('hub.archive') : ''}
${revision < 4 ? grantsOn('hub.unarchived') : ''}
${revision < 6 ? grantsOn('hub.displaced, hub.token_key') : ''}`;
