import { setTimeout as sleep } from 'node:timers/promises';
import { formatMember } from '../../../master/format.js';
import type { Address } from '../../base/address.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { quoted } from '../../base/printable.js';
import { type Comparison, compareReplicas } from '../../client/comparison.js';
import { retrying } from '../../client/session/retrying.js';
import { HYBRID_TICKS_PER_MS } from '../../kv/core/clock.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { DigestReply, DigestRequest } from '../../kv/core/messages/digest.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import type { HoldsReply } from '../../kv/core/messages/read.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import { nameStamp } from '../../kv/core/write.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { describeFailure } from '../failure.js';
import { formatAddress, stampFields } from '../kv/client-format.js';
import type { ClientRequest } from '../kv/client-request.js';

const EQUAL = 0;
const DIFFERENT = 1;
const UNKNOWN = 2;

/** Limits the attempts of a call before its replica is left out. */
const RETRIES = { attemptsMax: 3, pauseMs: 1_000 };

interface Reached {
  readonly connection: ReplicaConnection;
  readonly address: Address;
  readonly status: Status;
}

/** Says which writes of an origin a replica lacks: those after an accept time. */
interface Lack {
  readonly replica: Origin;
  readonly origin: Origin;
  readonly after: number;
}

/** Compares the replicas that a request names, and those that they are linked with. Returns the exit status. */
export async function verify(
  request: ClientRequest,
  { json, patienceMs }: { readonly json: boolean; readonly patienceMs: number },
  connect: (address: Address) => ReplicaConnection,
  show: (lines: readonly string[]) => Promise<void>,
): Promise<number> {
  const opened: ReplicaConnection[] = [];
  let isWhole = true;
  const miss = (where: string, thrown: unknown): void => {
    isWhole = false;
    process.stderr.write(describeFailure(`barista: skipped ${where}: `, adviced(toBaristaError(thrown))));
  };
  try {
    const open = (address: Address): ReplicaConnection => {
      const connection = connect(address);
      opened.push(connection);
      return connection;
    };
    const reached = await reachAll(request, open, miss);
    const replicas = await comparable(reached, request.timeoutMs, miss);
    if (replicas.length < 2) {
      const message = replicas.length === 0 ? 'no replica can be compared' : 'there is only one replica to compare';
      const advice = isWhole
        ? 'Specify the other replicas with one --at HOST:PORT each.'
        : 'The lines above explain why the others were skipped.';
      process.stderr.write(describeFailure('barista: ', new BaristaError('ERR_OPTION', message, { advice })));
      return UNKNOWN;
    }
    const lacks = await lacksOf(replicas, patienceMs, request.timeoutMs);
    const compared = replicas.map(({ connection, address, status: { origin } }) => ({
      origin,
      digest: (asked: DigestRequest) => digest(connection, asked, request.timeoutMs, formatAddress(address)),
    }));
    const comparison = await compareReplicas(compared, sleep);
    const sum = (way: 'sent' | 'received'): number => opened.reduce((all, { traffic }) => all + traffic[way], 0);
    const report: Report = {
      ...comparison,
      replicas: replicas.map(({ status }) => status.origin),
      terms: replicas[0]?.status.terms,
      lacks,
      upTo: lacks.length > 0 ? null : Math.max(0, ...replicas.map(({ status }) => status.seen.highestTime())),
      isWhole: isWhole && comparison.isWhole,
      sent: sum('sent'),
      received: sum('received'),
    };
    await show(json ? [formatJson(report)] : format(report));
    if (comparison.different !== null) return DIFFERENT;
    if (!comparison.isWhole) {
      const message = 'the comparison was aborted: a replica is missing writes on thousands of keys';
      process.stderr.write(describeFailure('barista: ', adviced(new BaristaError('ERR_BEHIND', message))));
    }
    return report.isWhole ? EQUAL : UNKNOWN;
  } catch (thrown) {
    if (!(thrown instanceof BaristaError)) throw thrown;
    process.stderr.write(describeFailure('barista: ', adviced(thrown)));
    return UNKNOWN;
  } finally {
    for (const connection of opened) connection.close();
  }
}

/** Reaches the replicas that are named, those that they are linked with, and so on. Each is reached once. */
async function reachAll(
  { at, timeoutMs }: ClientRequest,
  open: (address: Address) => ReplicaConnection,
  miss: (where: string, thrown: unknown) => void,
): Promise<readonly Reached[]> {
  const reached = new Map<ReplicaId, Reached>();
  const failed = new Map<ReplicaId, unknown>();
  const asked = new Set<string>();
  const left: { readonly address: Address; readonly peer: ReplicaId | null }[] = at.map((address) => ({
    address,
    peer: null,
  }));
  for (let next = left.shift(); next !== undefined; next = left.shift()) {
    const { address, peer } = next;
    const name = formatAddress(address);
    if (asked.has(name) || (peer !== null && reached.has(peer))) continue;
    asked.add(name);
    const connection = open(address);
    try {
      const status = await promised<Status>((done) => connection.status(timeoutMs, done));
      const id = replicaIdOf(status.origin);
      if (reached.has(id)) continue;
      reached.set(id, { connection, address, status });
      left.push(...status.links.map((link) => ({ address: link.address, peer: link.peer })));
    } catch (thrown) {
      if (peer === null) miss(name, thrown);
      else failed.set(peer, thrown);
    }
  }
  for (const [peer, thrown] of failed) if (!reached.has(peer)) miss(`replica ${peer}`, thrown);
  return [...reached.values()];
}

/** Returns the replicas that can be compared. Replicas of release 0.1.0 cannot. */
async function comparable(
  reached: readonly Reached[],
  timeoutMs: number,
  miss: (where: string, thrown: unknown) => void,
): Promise<readonly Reached[]> {
  const replicas: Reached[] = [];
  for (const replica of reached) {
    const { connection, address, status } = replica;
    const cluster = reached[0]?.status.terms.cluster;
    try {
      if (status.terms.cluster !== cluster) {
        const message = `it belongs to cluster ${status.terms.cluster}, but the first replica belongs to ${cluster}`;
        throw new BaristaError('ERR_CLUSTER_MISMATCH', message);
      }
      // This asks for no key, to see whether the replica answers at all.
      const nothing = { after: '\u0000', upTo: '\u0000', ends: [], keysMax: 1, details: false, asOf: 0 };
      await digest(connection, nothing, timeoutMs, formatAddress(address));
      replicas.push(replica);
    } catch (thrown) {
      miss(`replica ${formatMember(status.origin)}`, thrown);
    }
  }
  return replicas;
}

async function digest(
  connection: ReplicaConnection,
  request: DigestRequest,
  timeoutMs: number,
  where: string,
): Promise<DigestReply> {
  try {
    return await retrying(() => promised<DigestReply>((done) => connection.digest(request, timeoutMs, done)), RETRIES);
  } catch (thrown) {
    const error = toBaristaError(thrown);
    throw error.told(`${where}: ${error.message}`);
  }
}

function adviced(error: BaristaError): BaristaError {
  switch (error.code) {
    case 'ERR_UNKNOWN_METHOD':
      return error.advised('It runs an earlier version, which cannot be compared. Upgrade it.');
    case 'ERR_BEHIND':
      return error.advised('Run this again when it has caught up: `barista status` shows its progress.');
    case 'ERR_CONN':
    case 'ERR_TIMEOUT':
      return error.advised('Use --at to specify an address that is reachable from here, or retry later.');
    default:
      return error;
  }
}

/**
 * Waits until each replica has the writes that any of them had when the command began. Returns what some still lack
 * then.
 */
async function lacksOf(replicas: readonly Reached[], budgetMs: number, timeoutMs: number): Promise<readonly Lack[]> {
  const needs = new VersionVector();
  for (const { status } of replicas) needs.merge(status.seen);
  const asked = { needs, budgetMs };
  const lacks = replicas.map(async ({ connection, status: { origin: replica, seen } }) => {
    const { missing } = await promised<HoldsReply>((done) => connection.holds(asked, budgetMs + timeoutMs, done));
    return (missing?.sorted() ?? []).map(([origin]) => ({ replica, origin, after: seen.get(origin) }));
  });
  return (await Promise.all(lacks)).flat();
}

interface Report extends Comparison {
  readonly replicas: readonly Origin[];
  readonly terms: ClusterTerms | undefined;
  readonly lacks: readonly Lack[];
  /** The accept time up to which every replica has every write; null if some lack writes. */
  readonly upTo: number | null;
  readonly sent: number;
  readonly received: number;
}

/** Formats the report with one fact per line, as `barista verify --help` documents it. */
function format(report: Report): readonly string[] {
  const { replicas, terms, lacks, different, moving, keys, sent, received } = report;
  const lacking = lacks.map(({ replica, origin, after }) => {
    return `lacks ${formatMember(replica)} ${formatMember(origin)} after ${moment(after, terms)}`;
  });
  const shown = (different?.shown ?? []).map(({ origin, stamp }) => {
    return `shown ${formatMember(origin)} ${stamp === null ? 'absent' : nameStamp(stamp)}`;
  });
  return [
    ...replicas.map((origin) => `replica ${formatMember(origin)}`),
    ...lacking,
    ...(moving === 0 ? [] : [`moving ${moving}`]),
    `keys ${keys}`,
    `traffic ${sent + received}`,
    ...(different === null ? verdictOf(report) : [`different ${quoted(different.key)}`, ...shown]),
  ];
}

function verdictOf({ isWhole, upTo, terms }: Report): readonly string[] {
  if (!isWhole) return [];
  return [upTo === null ? 'equal but for what some lack' : `equal up to ${moment(upTo, terms)}`];
}

function formatJson({ terms: _, isWhole, replicas, lacks, different, ...report }: Report): string {
  const result = different !== null ? 'different' : isWhole ? 'equal' : 'unknown';
  const shown = (different?.shown ?? []).map(({ origin, stamp }) => {
    return { replica: origin, stamp: stamp === null ? null : stampFields(stamp) };
  });
  return JSON.stringify({
    result,
    replicas,
    lacks,
    ...report,
    different: different === null ? null : { key: different.key, shown },
  });
}

/** Formats an accept time, with the time of day if it has one. */
function moment(time: number, terms: ClusterTerms | undefined): string {
  if (terms?.clock !== 'hybrid' || time === 0) return `${time}`;
  return `${time} (${new Date(Math.floor(time / HYBRID_TICKS_PER_MS)).toISOString()})`;
}
