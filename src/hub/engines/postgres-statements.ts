import { PAGE_BYTES_MAX, PAGE_ROWS_MAX, SWEEP_ROWS_MAX, UNKNOWN_SITES_MAX } from '../limits.js';
import { DISPLACED_STATEMENTS } from './postgres-displaced.js';
import { CHANGE, isSetAside } from './postgres-functions.js';

/** A gap in the numbers of a feed is remembered for a year. */
const GAP_KEPT_US = 365 * 86_400_000_000;

const milliseconds = (column: string): string => `round(extract(epoch from ${column}) * 1000)::float8`;

const CREDENTIALS = `site as name, token_hash as "tokenHash", authority,
  coalesce(token_generation, 0)::float8 as "tokenGeneration",
  coalesce(${milliseconds('registered_at')}, 0) as "registeredAt"`;
export const SITE = `${CREDENTIALS}, coalesce(cluster, site) as cluster, renamed_from as "renamedFrom", feeds,
  prefixes::json, report::json, archive as archived, revocations::json,
  json_build_object('page', page, 'cursor', cursor, 'copy', copy, 'isWhole', is_whole) as position,
  ${milliseconds('contact_at')} as "contactAt", ${milliseconds('caught_up_at')} as "caughtUpAt"`;
const CONTACT = `site, report::json, ${milliseconds('first_at')} as "firstAt", ${milliseconds('contact_at')} as "contactAt",
  ${milliseconds('caught_up_at')} as "caughtUpAt"`;
const ROW = `key, key_bytes, value, value_bytes, stamp, ${milliseconds('expires')} as expires`;
const ARCHIVED =
  'key, value, json, stamp, expires, key_bytes, value_bytes, reason, archived_at, digest, is_dropped, former_reason';
const VALUE_SIZE = 'octet_length(key) + coalesce(octet_length(value), octet_length(value_bytes), 0)';
const ENTRY_SIZE = 'coalesce(octet_length(key), 0) + coalesce(octet_length(value_bytes), 0)';
const STATE_SIZE = `coalesce(${VALUE_SIZE}, 0) + coalesce(octet_length(state), 0)`;

/** Limits a query's rows to PAGE_BYTES_MAX, plus one row. */
const paged = (query: string, order: string, size: string): string => `select * from (
  select *, sum(${size}) over (order by ${order} rows between unbounded preceding and 1 preceding) as before
  from (${query} order by ${order} limit ${PAGE_ROWS_MAX}) as next
) as sized where coalesce(before, 0) < ${PAGE_BYTES_MAX} order by ${order}`;

/** The next keys of the site $1 after $2, in both tables. */
const nextKeys = (count: number): string => `
  (select key from hub.values where site = $1 and key > $2 order by key limit ${count}) union
  (select key from hub.states where site = $1 and key > $2 order by key limit ${count}) order by key limit ${count}`;

/** A rejected row is newer than the value, and the value is newer than a tombstone. */
const LATEST = `lateral (
  select ${ROW}, state, null as kind, null::boolean as is_dropped, 1 as rank
  from hub.values where site = $1 and key = wanted.key union all
  select ${ROW}, state, kind, is_dropped, case when is_rejected then 0 else 2 end
  from hub.states where site = $1 and key = wanted.key
  order by rank limit 1
) as latest`;

/** What remains of a row in `states` once the site no longer has it: the record of a delete. */
const EMPTIED = `(kind, value, value_bytes, state, copy, reason, is_rejected, is_locked) =
  ('deleted', null, null, null, -1, null, false, false)`;

const SOME_VALUES = `site = $1 and key = any(array(select key from hub.values where site = $1 limit ${SWEEP_ROWS_MAX}))`;
const RECORD_MOVED = `insert into hub.states (site, key, key_bytes, kind, changed)
  select $1, key, key_bytes, 'deleted', ${CHANGE} from moved
  on conflict (site, key) do update set changed = excluded.changed, changed_at = now(), is_dropped = null returning true`;

/** Moves some rows of the site $1 to the site $2, or deletes them if that is null. */
const moveArchived = (table: string): string => `with moved as (
    delete from ${table} where site = $1
      and (key, digest) in (select key, digest from ${table} where site = $1 limit ${SWEEP_ROWS_MAX}) returning *
  ), copied as (
    insert into ${table} (site, ${ARCHIVED}) select $2, ${ARCHIVED} from moved where $2::text is not null
    on conflict (site, key, digest) do nothing
  ) select from moved`;

/** The next keys of the site $1 after $2 that begin with $3, each with the number of its values in one table. */
const countsIn = (table: string, count = 'count(*)'): string => `(
  select key, (array_agg(key_bytes))[1] as key_bytes, ${count} as count from ${table}
  where site = $1 and key > $2 and key >= $3 and key < $3 || repeat(chr(1114111), 500) group by key order by key limit ${PAGE_ROWS_MAX}
)`;
/** The state or the reason of a delete may quote values too. */
const ERASABLE_STATES = `(
  select * from hub.states where kind <> 'deleted' or state is not null or reason is not null
) as states`;

/** Each is one statement. All data are parameters. */
export const STATEMENTS = {
  ...DISPLACED_STATEMENTS,
  tokenKey: 'select key from hub.token_key',
  version:
    "select max(version) as version, to_regclass('hub.schema_revision') is not null as has_revision from hub.schema_version",
  revision: 'select max(revision) as revision from hub.schema_revision',
  // The first part needs the privilege and the lock that a page needs.
  probe: `with none as (update hub.values set copy = copy where false) update hub.schema_revision set probed_at = now()`,
  // Each registration is later than the last, even if the database's clock went back. A worker keeps the credentials
  // with the latest time, so it would otherwise take a revocation for the older change, and store the old token again.
  register: `with feeds as (insert into hub.feeds select unnest($2::text[]) order by 1 on conflict do nothing)
    insert into hub.sites (site, feeds, token_hash, authority, prefixes, page, archive, token_generation, registered_at)
    values ($1, $2, $3, $4, $5, $6, $7, $8, now())
    on conflict (site) do update set feeds = $2, token_hash = $3, authority = $4, prefixes = $5,
      archive = coalesce($7, sites.archive), token_generation = $8,
      registered_at = greatest(now(), sites.registered_at + interval '1 ms')`,
  sites: `select ${SITE} from hub.sites order by site`,
  sitesOf: `select ${SITE} from hub.sites where site = $1 or cluster = $1 or renamed_from = $1 order by site`,
  credentials: `select ${CREDENTIALS} from hub.sites where registered_at >= to_timestamp($1::float8 / 1000)`,
  noteUnknown: `with dropped as (
      delete from hub.unknown_sites where not $2 and cluster in (
        select cluster from hub.unknown_sites where not is_dismissed and cluster <> $1
        order by refused_at desc offset ${UNKNOWN_SITES_MAX - 1})
    ) insert into hub.unknown_sites (cluster, is_dismissed, reason) values ($1, $2, $3)
    on conflict (cluster) do update
    set refused_at = now(), is_dismissed = unknown_sites.is_dismissed or $2, reason = $3`,
  refusals: `select cluster, reason, ${milliseconds('refused_at')} as at from hub.unknown_sites where reason is not null`,
  unknown: 'select cluster from hub.unknown_sites where not is_dismissed order by cluster',
  rename: `with renamed as (
      update hub.sites set site = $2, renamed_from = $1, cluster = coalesce(cluster, $1), registered_at = now()
      where site = $1 and not exists (select from hub.sites where site = $2) returning site
    ), contacts as (
      update hub.replicas set site = $2 where site = $1 and exists (select from renamed)
        and not exists (select from hub.replicas where site = $2)
    ) select from renamed`,
  moveStates: `with some_rows as (
      select * from hub.states where site = $1 and (copy >= 0 or is_rejected) limit ${SWEEP_ROWS_MAX}
    ), copied as (
      insert into hub.states
        (site, key, kind, value, stamp, expires, key_bytes, value_bytes, state, copy, is_rejected, is_locked, reason, is_dropped)
      select $2, key, kind, value, stamp, expires, key_bytes, value_bytes, state, copy, is_rejected, is_locked, reason,
        is_dropped
      from some_rows where $2::text is not null
      on conflict (site, key) do update
      set (kind, value, stamp, expires, value_bytes, state, copy, is_rejected, is_locked, reason, is_dropped) =
        (excluded.kind, excluded.value, excluded.stamp, excluded.expires, excluded.value_bytes, excluded.state,
          excluded.copy, excluded.is_rejected, excluded.is_locked, excluded.reason, excluded.is_dropped)
    ), dropped as (
      delete from hub.states where site = $1 and key in (select key from some_rows where changed is null)
    ), emptied as (
      update hub.states set ${EMPTIED} where site = $1 and key in (select key from some_rows where changed is not null)
    ) select from some_rows`,
  moveValues: `with moved as (
      update hub.values set site = $2, changed = ${CHANGE}, changed_at = now() where ${SOME_VALUES} returning key, key_bytes
    ) ${RECORD_MOVED}`,
  removeValues: `with moved as (delete from hub.values where ${SOME_VALUES} returning key, key_bytes) ${RECORD_MOVED}`,
  moveArchive: moveArchived('hub.archive'),
  moveUnarchived: moveArchived('hub.unarchived'),
  erase: 'select removed as count, is_at_site as "isAtSite" from hub.erase_key($1, $2, $3, $4)',
  keysUnder: `select key, (array_agg(key_bytes))[1] as key_bytes, sum(count)::integer as count from (
      ${['hub.values', 'hub.archive', 'hub.unarchived'].map((table) => countsIn(table)).join(' union all ')}
      union all ${countsIn('hub.displaced', '0')}
      union all ${countsIn(ERASABLE_STATES, "count(*) filter (where kind in ('value', 'json'))")}
    ) as counts group by key order by key limit ${PAGE_ROWS_MAX}`,
  retryArchive: 'select hub.retry_archive($1, $2) as last',
  saveRevocations: 'update hub.sites set revocations = $2 where site = $1',
  endRename: `with contacts as (delete from hub.replicas where site = $1)
    update hub.sites set renamed_from = null where site = $2`,
  removeSite: 'with contacts as (delete from hub.replicas where site = $1) delete from hub.sites where site = $1',
  contactsOf: `select ${CONTACT} from hub.replicas where site = $1 order by reporter`,
  contacts: `select ${CONTACT} from hub.replicas order by site, reporter`,
  forget: `with gone as (delete from hub.replicas where site = $1 and $2 in (reporter, replica) returning true),
    last as (
      update hub.sites set report = null
      where site = $1 and exists (select from gone) and strpos(report, '"replica":' || to_json($2::text)::text) > 0
    ) select from gone`,
  rejections: `select distinct on (site) site, count(*) over (partition by site)::integer as count, key, key_bytes, reason
    from (
      select site, key, key_bytes, reason, is_rejected from hub.states where reason is not null
      union all select site, key, key_bytes, reason, true from hub.unarchived
    ) as aside order by site, is_rejected desc, key`,
  lockedSites:
    'select site from (select distinct site from hub.states where is_locked) as locked order by random() limit 4',
  // Until the new copy is whole, a row of an earlier copy may be one that the site has yet to send again. Expired rows
  // stay for head office to query: the site has dropped their values, so its new copy lacks them.
  sweep: `with next as (select max(key) as last from (${nextKeys(SWEEP_ROWS_MAX)}) as keys),
    current as (select copy from hub.sites where site = $1 and is_whole),
    deleted as (
      delete from hub.values as old where site = $1 and key > $2 and key <= (select last from next)
        and copy < (select copy from current) and (expires is null or expires > now())
        and not ${isSetAside('old', '(select copy from current)')}
    ), emptied as (
      update hub.states set ${EMPTIED} where site = $1 and key > $2 and key <= (select last from next)
        and copy between 0 and (select copy - 1 from current)
    ) select last from next`,
  sweepEach: 'select hub.sweep_each($1, $2)',
  get: `select ${ROW} from hub.values where site = $1 and key = $2`,
  agedRows: paged(
    `select number, found.* from unnest($2::text[]) with ordinality as wanted (key, number) left join lateral (
      select ${ROW}, ${milliseconds('now() - changed_at')} as age from hub.values where site = $1 and key = wanted.key
    ) as found on true`,
    'number',
    `coalesce(${VALUE_SIZE}, 0)`,
  ),
  displaced: `select ${ROW}, state from hub.displaced
    where site = $1 and key = $2 and hub.is_rejected(displaced_by, $3) and not hub.is_rejected(stamp, $3)
    order by displaced_at desc limit 1`,
  lastArchived: `select ${ROW} from hub.archive where site = $1 and key = $2 and reason <> 'rejected'
    order by archived_at desc limit 1`,
  rows: paged(`select ${ROW} from hub.values where site = $1 and key > $2`, 'key', VALUE_SIZE),
  states: paged(`select latest.* from (${nextKeys(PAGE_ROWS_MAX)}) as wanted, ${LATEST}`, 'key', STATE_SIZE),
  statesOf: paged(
    `select number, latest.* from unnest($2::text[]) with ordinality as wanted (key, number) left join ${LATEST} on true`,
    'number',
    STATE_SIZE,
  ),
  // The lock on the feed's row lasts until the commit, so numbers become visible in order.
  send: `with old as (
      select head, greatest(head, ${milliseconds('now()')}::bigint * 1000) as before from hub.feeds
      where feed = $1 and head = coalesce($5, head) for update
    ), feed as (
      update hub.feeds set head = before + cardinality($2::text[]) from old where feed = $1 and cardinality($2::text[]) > 0
      returning old.head, before
    ), gap as (
      insert into hub.feed_gaps select $1, head, before from feed where before > head on conflict do nothing
    ), forgotten as (
      delete from hub.feed_gaps where feed = $1 and up_to < (select before - ${GAP_KEPT_US} from feed)
    ), put as (
      insert into hub.feed_entries (feed, key, key_bytes, value_bytes, seq)
      select $1, key, key_bytes, value_bytes, before + number
      from feed, unnest($2::text[], $3::bytea[], $4::bytea[]) with ordinality as new (key, key_bytes, value_bytes, number)
      on conflict (feed, key) do update set value_bytes = excluded.value_bytes, seq = excluded.seq
    ) select from old`,
  feed: paged(
    'select key, key_bytes, value_bytes, seq from hub.feed_entries where feed = $1 and seq > $2',
    'seq',
    ENTRY_SIZE,
  ),
  entriesOf: paged(
    `select number, entry.* from unnest($2::text[]) with ordinality as wanted (key, number) left join lateral (
      select key, key_bytes, value_bytes, seq from hub.feed_entries where feed = $1 and key = wanted.key limit 1
    ) as entry on true`,
    'number',
    ENTRY_SIZE,
  ),
  // A site has applied the number $2, and the database is then restored from an earlier backup. At first the head is
  // lower. The next `send` takes the head past $2, and only the gap that it records still shows the loss.
  hasLost: `select from hub.feeds where feed = $1 and (head < $2 or
    (select after from hub.feed_gaps where feed = $1 and up_to >= $2 order by up_to limit 1) < $2)`,
  // As a float, the number would lose its 16th digit on a server with `extra_float_digits = 0`.
  heads: 'select feed, head from hub.feeds',
} as const;
