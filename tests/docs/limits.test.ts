import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import * as base from '../../src/base/limits.js';
import * as session from '../../src/client/session/limits.js';
import * as hub from '../../src/hub/limits.js';
import { CORE_LIMITS } from '../../src/kv/core/model/limits.js';
import { DEFAULT_SETTINGS, RENEWALS_MAX } from '../../src/kv/driver/settings.js';
import * as rpc from '../../src/net/limits.js';
import * as denials from '../../src/server/access/denial-log.js';
import * as discovery from '../../src/server/discovery/candidates.js';
import * as web from '../../src/server/web/limits.js';

const ROWS = ['reference', 'internals'].flatMap((section) =>
  readFileSync(new URL(`../../docs/${section}/limits.md`, import.meta.url), 'utf8').split('\n'),
);
const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const { keyBytesMax, valueBytesMax, memberBytesMax, idBytesMax } = base.DEFAULT_LIMITS;

test.each([
  ['Replica ID', idBytesMax],
  ['Key |', keyBytesMax / 1024],
  ['Value', valueBytesMax / MIB],
  ['Set member', memberBytesMax / 1024],
  ['Time to live', base.TTL_MS_MAX / 365 / 24 / HOUR_MS],
  ['Atomic batch', base.BATCH_PARTS_MAX, base.BATCH_BYTES_MAX / MIB],
  ['Other keys that a merge reads', base.READS_MAX],
  ['Data directories, and starts', base.ORIGINS_MAX],
  ['Links per replica', DEFAULT_SETTINGS.linksMax],
  ['Links of a replica at which', discovery.DISCOVERY_LINKS_MAX],
  ['Announced addresses', discovery.CANDIDATES_MAX, discovery.CANDIDATES_PER_HOST_MAX],
  ['Addresses that are examined', discovery.PROBES_MAX],
  ['Connections per server', rpc.CONNECTIONS_MAX, rpc.IDLE_MS_MIN / 1_000],
  ['Queueing time', rpc.WAIT_MS_MAX / 1_000],
  ['Memory for partial frames', rpc.HELD_BYTES_MAX / MIB],
  ['Responses waiting', DEFAULT_SETTINGS.heldAnswersMax, DEFAULT_SETTINGS.heldBytesMax / MIB],
  ['Calls waiting for writes', DEFAULT_SETTINGS.waitsMax],
  ['Waiting watches', DEFAULT_SETTINGS.watchesMax],
  ['Waiting `stabilize` calls', DEFAULT_SETTINGS.stabilizeCallsMax],
  ['Calls in flight per client', session.CALLS_MAX],
  ['Log lines about', denials.DENIAL_LINES_MAX, denials.DENIAL_CALLERS_MAX],
  ['Watches per client', session.WATCHES_MAX],
  ['Frame on the wire', rpc.FRAME_BYTES_MAX / MIB],
  ['Stall that closes', rpc.STALL_BYTES_MIN / 1024, rpc.STALL_MS_MAX / 1_000],
  ['Silence while data', rpc.PING_AFTER_MS / 1_000, rpc.PROBE_AFTER_MS / 1_000, rpc.DEAD_AFTER_MS / 1_000],
  ['DNS lookup', rpc.LOOKUP_MS_MAX / 1_000, rpc.LOOKUP_KEPT_MS / 1_000],
  ['`wss://` address', web.LINK_IDLE_MS / 1_000],
  ['Automatic new incarnations', RENEWALS_MAX],
  ['Tombstones', CORE_LIMITS.tombstonesMax],
  ['Conflicts after', CORE_LIMITS.conflictsMax, CORE_LIMITS.conflictBytesMax / MIB],
  ['Age of a conflict', CORE_LIMITS.conflictMsMax / 24 / HOUR_MS],
  ['Connected devices', web.DEVICES_MAX_DEFAULT],
  ['Memory for their partial', web.DEVICES_BYTES_MAX / MIB, web.UNSENT_BYTES_MAX / MIB],
  ['Unauthenticated connections', web.PENDING_MAX, web.PENDING_BYTES_MAX / MIB, web.PENDING_AGE_MS / 1_000],
  ['Poll |', web.POLL_HOLD_MS / 1_000, web.POLL_BYTES / 1024],
  ['Requests to `/keys`', web.API_REQUESTS_MAX, web.API_BYTES_MAX / MIB],
  ['Discarding the body', web.DISCARD_MS / 1_000, web.DISCARDS_MAX],
  ['HTTP connections without', web.IDLE_SOCKETS_MAX, web.KEEP_ALIVE_MS / 1_000],
  [
    'Hub page',
    hub.PAGE_BYTES_MAX / 1024,
    hub.LONG_PAGE_BYTES_MAX / MIB,
    hub.PAGE_ROUND_TRIPS,
    hub.PAGE_BYTES_MIN / 1024,
    hub.PAGE_MS / 1_000,
  ],
  ['Hub message', hub.MESSAGE_BYTES_MAX / MIB, hub.MESSAGE_ROWS_MAX],
  ['Feeds per site', hub.FEEDS_PER_SITE_MAX],
  ['Prefixes per site', hub.PREFIXES_PER_SITE_MAX],
  ['Atomic change of feeds', hub.LIST_ENTRIES_MAX, hub.LIST_BYTES_MAX / MIB],
  ['File for `barista hub load`', hub.LOAD_ENTRIES_MAX, hub.LOAD_BYTES_MAX / MIB],
  ['Expired values that the hub', hub.EXPIRED_KEPT_MS / 86_400_000],
  ['Operations on one key while', hub.TRAIL_BYTES_MAX / 1024, hub.COUNTER_TRAIL_BYTES_MAX / 1024],
  ['Replicas of a site', hub.REPLICAS_PER_SITE_MAX],
  ['Wait of a page', hub.LOCK_MS_MAX],
  ['Connections per worker', hub.WORKER_CONNECTIONS_MAX, hub.ENGINE_CONNECTIONS_MAX],
  ['Keys compared', CORE_LIMITS.compareKeys],
])('the manual has the limits of the code: %s', (name, ...limits) => {
  const row = ROWS.find((line) => line.startsWith(`| ${name}`));
  const numbers = row?.match(/\d[\d,]*/g)?.map((text) => Number(text.replaceAll(',', '')));
  expect(numbers).toEqual(expect.arrayContaining(limits));
});
