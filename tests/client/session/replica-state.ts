import { setTimeout as delay } from 'node:timers/promises';
import { logPages, storePages } from '../../../master/cluster/pages.js';
import type { Admin, ScriptConnection } from '../../../master/worlds/world.js';
import { incarnationOf, replicaIdOf } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import type { LogReply, Status, StoreReply } from '../../../src/kv/core/messages/admin.js';
import type { ReadReply } from '../../../src/kv/core/messages/messages.js';
import type { AcceptStamp, Write } from '../../../src/kv/core/model/write.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import type { LoggedWrite, StateEvent } from '../../../src/lab/check/history.js';
import { readingSince, stampOf, ttlOf, vectorOf } from './recorded-client.js';

const TIMEOUT_MS = 10_000;
const PATIENCE_MS = 60_000;

export interface StateRecording {
  readonly now: () => number;
  readonly final: boolean;
  /** As of a `ClientRecording`. */
  readonly skewMsMax?: number;
}

/**
 * A consistent view of all that a replica shows. It is read page by page, repeatedly, until nothing has changed
 * meanwhile and no transfer is incomplete.
 */
export async function stateOf(
  line: Admin & ScriptConnection,
  { now, final, skewMsMax }: StateRecording,
): Promise<StateEvent> {
  const limit = performance.now() + PATIENCE_MS;
  while (performance.now() < limit) {
    const since = Date.now();
    const before = await statusOf(line);
    const log = await logOf(line);
    const store = await storeOf(line);
    const after = await statusOf(line);
    if (store !== null && isSame(before, after) && [...log, ...store.map(([, , at]) => at)].every(isCovered(after))) {
      const { origin, seen, base, stable } = after;
      return {
        type: 'state',
        at: now(),
        replica: replicaIdOf(origin),
        incarnation: incarnationOf(origin),
        seen: vectorOf(seen),
        received: [],
        base,
        stable,
        log: log.map(logged),
        store: store.map(([key, value, stamp, expires]) => {
          const entry = [key, value, stampOf(stamp)] as const;
          return expires === undefined ? entry : ([...entry, expires] as const);
        }),
        ...(skewMsMax === undefined ? {} : { asOf: readingSince(since, skewMsMax) }),
        final,
      };
    }
    await delay(20);
  }
  throw new Error('a replica went on changing');
}

export function statusOf(line: Pick<Admin, 'status'>): Promise<Status> {
  return promised<Status>((done) => line.status(TIMEOUT_MS, done));
}

function isSame(before: Status, after: Status): boolean {
  const { origin, writes, base, stable } = before;
  return (
    origin === after.origin &&
    writes === after.writes &&
    base === after.base &&
    stable === after.stable &&
    before.seen.equals(after.seen)
  );
}

function isCovered({ seen }: Status) {
  return ({ origin, acceptTime }: AcceptStamp): boolean => seen.covers(origin, acceptTime);
}

async function logOf(line: Admin): Promise<Write<KvOperation>[]> {
  const log: Write<KvOperation>[] = [];
  const pages = logPages((request) => promised<LogReply<KvOperation>>((done) => line.log(request, TIMEOUT_MS, done)));
  for await (const page of pages) log.push(...page);
  return log;
}

type StoredEntry = readonly [key: string, value: string, stamp: AcceptStamp, expires: number | undefined];

/** Null if a key changed between its page and the read of its stamp. */
async function storeOf(line: Admin & ScriptConnection): Promise<StoredEntry[] | null> {
  const entries: StoredEntry[] = [];
  const pages = storePages((request) =>
    promised<StoreReply<Uint8Array>>((done) => line.store(request, TIMEOUT_MS, done)),
  );
  for await (const page of pages) {
    const reads = page.map(({ key }) =>
      promised<ReadReply<Uint8Array>>((done) => line.read({ key, needs: null }, TIMEOUT_MS, done)),
    );
    for (const [i, read] of (await Promise.all(reads)).entries()) {
      const entry = page[i];
      if (entry === undefined || read.kind !== 'found') return null;
      const value = text(read.value);
      if (value !== text(entry.value)) return null;
      entries.push([entry.key, value, read.stamp, read.expires]);
    }
  }
  return entries;
}

function logged({
  client,
  clientTime,
  key,
  operation,
  resubmitted,
  part,
  valueDropped,
  ...stamp
}: Write<KvOperation>): LoggedWrite {
  const named = { stamp: stampOf(stamp), client, clientTime, key };
  if (valueDropped === true)
    return { ...named, value: null, replaced: true, ...(resubmitted === true ? { resubmitted } : {}) };
  return {
    ...named,
    value: operation.kind === 'put' ? text(operation.value) : null,
    ...(operation.kind === 'put' ? ttlOf(operation.ttlMs) : {}),
    ...('expires' in operation ? { expires: operation.expires } : {}),
    ...(resubmitted === true ? { resubmitted } : {}),
    ...(part === true ? { part } : {}),
  };
}

function text(value: Uint8Array): string {
  return new TextDecoder().decode(value);
}
