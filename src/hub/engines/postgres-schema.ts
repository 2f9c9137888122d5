import { DEFAULT_FEED, SCHEMA_VERSION } from '../engine.js';

/** One transaction. The lock serializes concurrent runs, which `if not exists` alone does not. */
export const SCHEMA = `
select pg_advisory_xact_lock(hashtext('barista hub init'));
create schema if not exists hub;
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
