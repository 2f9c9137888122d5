import { createHash } from 'node:crypto';
import { referenceIn } from '../../attachments/reference.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { quoted } from '../../base/printable.js';
import type { Fate, Operation, PastWrite, SetOperation } from '../../client/library.js';
import { type Copy, type HistoryRow, PAGE_ROWS, type Page } from '../../console/calls.js';
import { isCounter } from '../../console/value-kind.js';
import type { ReadAttachmentReply } from '../../kv/core/messages/attachment.js';
import type { FoundValue } from '../../kv/core/messages/read.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { membersOf } from '../../kv/machine/kv-fields.js';
import { integerOf } from '../../kv/machine/kv-folding.js';
import { needsOf } from '../../server/access/needs.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import { countKeys, keysPage, previousPage } from './key-list.js';
import type { Probe } from './probe.js';
import {
  changed,
  checkUnchanged,
  readAsOf,
  readHistory,
  readKey,
  refusalToWrite,
  stampIn,
  ttlLeftMs,
  write,
} from './store-calls.js';
import { aroundDifference, authoredView, SHOWN_BYTES, storedView, valueView } from './views.js';

type Reads = 'keys' | 'previousKeys' | 'keyCount' | 'key' | 'download' | 'history' | 'pastValue' | 'copies';

/** Answers the Keys page. */
export function storeAnswers(watch: ClusterWatch): Answers<Reads | 'put' | 'increment' | 'setMember' | 'delete'> {
  return {
    keys: async (request, signal) => keysPage(watch.at(request.at), request, signal),
    previousKeys: async (request, signal) => previousPage(watch.at(request.at), request, signal),
    keyCount: async ({ at, prefix, isFull }, signal) => countKeys(watch.at(at), prefix, isFull, signal),
    download: async ({ at, key }) => Buffer.from(await presentValue(watch.at(at), key)).toString('base64'),
    async key({ at, key }) {
      const probe = watch.at(at);
      const refusal = refusalToWrite(probe, key);
      const isWriteOnly = refusal === null && probe.refusalOf(needsOf('read', { key })) !== null;
      const found = isWriteOnly ? null : await readKey(probe, key);
      return { stored: found && storedView(found, probe.clock, SHOWN_BYTES.alone), refusal, isWriteOnly };
    },
    history: async ({ at, key, from }) => historyPage(watch.at(at), key, from),
    async pastValue({ at, key, asOf }) {
      const value = await readAsOf(watch.at(at), key, asOf);
      return value && valueView(value, SHOWN_BYTES.alone);
    },
    copies: ({ key }) => copiesOf(watch.probes, key),
    async put({ at, key, text, isBase64, ttlMs: given, over }) {
      const probe = watch.at(at);
      const found = await checkUnchanged(probe, key, over);
      const ttlMs = given ?? (found && (await ttlLeftMs(probe, found)));
      const value = Buffer.from(text, isBase64 === true ? 'base64' : 'utf8');
      await write(probe, (session) => session.put(key, value, ttlMs ? { ttlMs } : {}));
      return null;
    },
    async increment({ at, key, by }) {
      if (!isCounter(by)) throw new BaristaError('ERR_OPTION', `${quoted(by)} is not an integer`);
      const before = integerOf(await presentValue(watch.at(at), key));
      if (before === null) throw changed(`${quoted(key)} is no longer a counter`);
      if (!Number.isSafeInteger(before + Number(by)))
        throw new BaristaError('ERR_OPTION', 'the counter would be beyond ±9,007,199,254,740,991');
      return apply(watch.at(at), key, { kind: 'increment', by: Number(by) });
    },
    async setMember({ at, key, member, isMember }) {
      const members = membersOf(await presentValue(watch.at(at), key));
      if (members === null) throw changed(`${quoted(key)} is no longer a set`);
      if (members.has(member) === isMember) return null;
      return apply(watch.at(at), key, { kind: isMember ? 'setAdd' : 'setRemove', member });
    },
    async delete({ at, key, over }) {
      await checkUnchanged(watch.at(at), key, over);
      await write(watch.at(at), (session) => session.delete(key));
      return null;
    },
  };
}

async function presentValue(probe: Probe, key: string): Promise<Uint8Array> {
  const found = await readKey(probe, key);
  if (found === null) throw changed(`${quoted(key)} was deleted, or has expired`);
  return found.value;
}

/** Writes an operation that combines with concurrent ones, and keeps the expiry. A replica accepts it even if it does not apply. */
async function apply(probe: Probe, key: string, operation: Operation<Uint8Array> | SetOperation): Promise<null> {
  const written = await write(probe, (session) => session.write(key, operation));
  // The write has succeeded, so a failure to look it up must not invite a second one.
  const fate = await written.effect().catch(() => null);
  if (fate?.kind !== 'no-effect') return null;
  const advice = 'The value has changed meanwhile, or would be too large. Check it, and try again.';
  throw new BaristaError('ERR_CONFLICT', `the write to ${quoted(key)} had no effect`, { advice });
}

async function historyPage(probe: Probe, key: string, from: string): Promise<Page<HistoryRow>> {
  const after = from === '' ? null : stampIn(from);
  const { base, writes, cursor } = await readHistory(probe, { key, after, only: null, writesMax: PAGE_ROWS });
  const rows: HistoryRow[] = writes.map((past) => ({
    ...authoredView(past, past.operation, probe.clock, SHOWN_BYTES.row),
    ...(past.replaced === true && { operation: 'put (its value is gone)', value: null }),
    ...outcomeOf(past.fate),
    ...(past.operation.kind === 'dismiss' && { fate: 'dismissed a conflict' }),
    stage: past.stage,
    ...keptOf(past),
  }));
  if (base !== null) {
    const operation =
      base.value === undefined ? ({ kind: 'delete' } as const) : ({ kind: 'put', value: base.value } as const);
    const view = authoredView(base, operation, probe.clock, SHOWN_BYTES.row);
    rows.unshift({ ...view, ...(base.isTotal && { operation: 'total' }), ...outcomeOf(base.fate), stage: 'compacted' });
  }
  return { rows, next: cursor && nameStamp(cursor) };
}

function keptOf(past: PastWrite<Uint8Array>): Partial<Pick<HistoryRow, 'kept' | 'time'>> {
  const { user = null, madeAt, acceptedAt, value } = past;
  if (madeAt === undefined || acceptedAt === undefined) return {};
  const result = value === undefined ? ('value' in past ? 'absent' : 'unknown') : valueView(value, SHOWN_BYTES.row);
  return { time: acceptedAt.getTime(), kept: { user, made: madeAt.getTime(), result } };
}

function outcomeOf(fate: Fate): Pick<HistoryRow, 'fate' | 'stands'> {
  if (fate.kind === 'no-effect') return { fate: `no effect: ${fate.rule}`, stands: false };
  if (fate.kind === 'unknown') return { fate: `unknown: requires ${fate.lacks}`, stands: false };
  return fate.kind === 'stands' ? { fate: 'in effect', stands: true } : { fate: fate.kind, stands: false };
}

/** Reads a key at every replica. Values are compared whole, although only a part may be shown. */
async function copiesOf(probes: readonly Probe[], key: string): Promise<readonly Copy[]> {
  type Read = { readonly probe: Probe; readonly found: FoundValue<Uint8Array> | null; readonly failure: string | null };
  const read = async (probe: Probe): Promise<Read> => {
    try {
      if (probe.error !== null) throw probe.error;
      return { probe, found: await readKey(probe, key), failure: null };
    } catch (thrown) {
      return { probe, found: null, failure: toBaristaError(thrown).code };
    }
  };
  const copies = new Map<string, Read & { readonly replicas: readonly string[] }>();
  for (const copy of await Promise.all(probes.map(read))) {
    const { probe, found, failure } = copy;
    const identity = failure ?? (found === null ? 'absent' : createHash('sha256').update(found.value).digest('hex'));
    const known = copies.get(identity) ?? { replicas: [], ...copy };
    copies.set(identity, { ...known, replicas: [...known.replicas, probe.id] });
  }
  const shown = aroundDifference([...copies.values()].map(({ found }) => found?.value));
  const views = [...copies.values()].map(async ({ replicas, probe, found, failure }) => ({
    replicas,
    stored: found && storedView(found, probe.clock, shown),
    failure,
    lacksContent: found !== null && (await lacksContent(probes, key, found.value)),
  }));
  return (await Promise.all(views)).sort((a, b) => Number(a.failure !== null) - Number(b.failure !== null));
}

async function lacksContent(probes: readonly Probe[], key: string, value: Uint8Array): Promise<boolean> {
  const reference = referenceIn(value);
  if (reference === null) return false;
  const request = {
    name: { key, hash: reference.hash, size: reference.size },
    offset: 0,
    bytesMax: 1,
    replicates: false,
  };
  const find = async ({ connection, timeoutMs }: Probe): Promise<Uint8Array> =>
    (await promised<ReadAttachmentReply>((done) => connection.readAttachment(request, timeoutMs, done))).bytes ??
    Promise.reject();
  return Promise.any(probes.filter(({ error }) => error === null).map(find)).then(
    () => false,
    () => true,
  );
}
