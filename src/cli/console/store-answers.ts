import { createHash } from 'node:crypto';
import { toBaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import { promised } from '../../base/outcome.js';
import type { Fate } from '../../client/library.js';
import { positionOf } from '../../client/session/scan-range.js';
import { type Copy, type HistoryRow, type KeyRow, PAGE_ROWS, type Page, type RequestOf } from '../../console/calls.js';
import type { ScanReply } from '../../kv/core/messages/read.js';
import { nameStamp } from '../../kv/core/write.js';
import { needsOf } from '../../server/access/needs.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import type { Probe } from './probe.js';
import { checkUnchanged, readHistory, readKey, refusalToWrite, served, stampIn, write } from './store-calls.js';
import { authoredView, SHOWN_BYTES, storedView } from './views.js';

/** The maximum number of requests for one page of keys. Long runs of deleted keys make the page shorter. */
const SCANS_MAX = 4 * PAGE_ROWS;

/** Answers the Keys page. */
export function storeAnswers(watch: ClusterWatch): Answers<'keys' | 'key' | 'history' | 'copies' | 'put' | 'delete'> {
  return {
    keys: async (request, signal) => keysPage(watch.at(request.at), request, signal),
    async key({ at, key }) {
      const probe = watch.at(at);
      const refusal = refusalToWrite(probe, key);
      const isWriteOnly = refusal === null && probe.refusalOf(needsOf('read', { key })) !== null;
      const found = isWriteOnly ? null : await readKey(probe, key);
      return { stored: found && storedView(found, probe.clock, SHOWN_BYTES.alone), refusal, isWriteOnly };
    },
    history: async ({ at, key, from }) => historyPage(watch.at(at), key, from),
    copies: ({ key }) => copiesOf(watch.probes, key),
    async put({ at, key, text, over }) {
      await checkUnchanged(watch.at(at), key, over);
      await write(watch.at(at), (session) => session.put(key, Buffer.from(text)));
      return null;
    },
    async delete({ at, key, over }) {
      await checkUnchanged(watch.at(at), key, over);
      await write(watch.at(at), (session) => session.delete(key));
      return null;
    },
  };
}

/** Skips a folder with one request, however many keys it has. */
async function keysPage(probe: Probe, request: RequestOf<'keys'>, signal: AbortSignal): Promise<Page<KeyRow>> {
  const { prefix, folders } = request;
  const rows: KeyRow[] = [];
  let [from, after]: [string, string | null] = [request.from, null];
  for (let scans = 0; scans < SCANS_MAX && !signal.aborted; scans++) {
    const { range } = positionOf({ prefix, from });
    const scan = { range, after, reverse: false, entriesMax: PAGE_ROWS + 1, hold: false, snapshot: null, needs: null };
    const { entries, upTo } = served(
      await promised<ScanReply<Uint8Array>>((done) => probe.connection.scan(scan, probe.timeoutMs, done)),
    );
    for (const entry of entries) {
      if (compareKeys(entry.key, from) < 0) continue;
      if (rows.length === PAGE_ROWS) return { rows, next: entry.key };
      const folder = folders ? entry.key.slice(0, entry.key.indexOf('/', prefix.length) + 1) : '';
      if (folder === '') rows.push({ key: entry.key, stored: storedView(entry, probe.clock, SHOWN_BYTES.row) });
      else {
        rows.push({ key: folder, stored: null });
        from = endOfPrefix(folder) ?? from;
      }
    }
    if (upTo === null) return { rows, next: null };
    after = compareKeys(upTo, from) < 0 ? null : upTo;
  }
  return { rows, next: after ?? from };
}

async function historyPage(probe: Probe, key: string, from: string): Promise<Page<HistoryRow>> {
  const after = from === '' ? null : stampIn(from);
  const { base, writes, cursor } = await readHistory(probe, { key, after, only: null, writesMax: PAGE_ROWS });
  const rows = writes.map((past) => ({
    ...authoredView(past, past.operation, probe.clock, SHOWN_BYTES.row),
    ...(past.replaced === true && { operation: 'put (its value is gone)', value: null }),
    ...outcomeOf(past.fate),
    ...(past.operation.kind === 'dismiss' && { fate: 'dismissed a conflict' }),
    stage: past.stage as string,
  }));
  if (base !== null) {
    const operation =
      base.value === undefined ? ({ kind: 'delete' } as const) : ({ kind: 'put', value: base.value } as const);
    const view = authoredView(base, operation, probe.clock, SHOWN_BYTES.row);
    rows.unshift({ ...view, ...(base.isTotal && { operation: 'total' }), ...outcomeOf(base.fate), stage: 'compacted' });
  }
  return { rows, next: cursor && nameStamp(cursor) };
}

function outcomeOf(fate: Fate): Pick<HistoryRow, 'fate' | 'stands'> {
  if (fate.kind === 'no-effect') return { fate: `no effect: ${fate.rule}`, stands: false };
  if (fate.kind === 'unknown') return { fate: `unknown: requires ${fate.lacks}`, stands: false };
  return fate.kind === 'stands' ? { fate: 'in effect', stands: true } : { fate: fate.kind, stands: false };
}

/** Reads a key at every replica. Values are compared whole, although only their beginning is shown. */
async function copiesOf(probes: readonly Probe[], key: string): Promise<readonly Copy[]> {
  const read = async (probe: Probe): Promise<readonly [string, Omit<Copy, 'replicas'>]> => {
    try {
      if (probe.error !== null) throw probe.error;
      const found = await readKey(probe, key);
      const identity = found === null ? 'absent' : createHash('sha256').update(found.value).digest('hex');
      return [identity, { stored: found && storedView(found, probe.clock, SHOWN_BYTES.beside), failure: null }];
    } catch (thrown) {
      const { code } = toBaristaError(thrown);
      return [code, { stored: null, failure: code }];
    }
  };
  const copies = new Map<string, Copy>();
  for (const [at, [identity, copy]] of (await Promise.all(probes.map(read))).entries()) {
    const known = copies.get(identity) ?? { replicas: [], ...copy };
    copies.set(identity, { ...known, replicas: [...known.replicas, probes[at]?.id ?? ''] });
  }
  return [...copies.values()].sort((a, b) => Number(a.failure !== null) - Number(b.failure !== null));
}
