import { type Address, formatAddress } from '../../base/address.js';
import { baseIdOf, replicaIdOf } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { SecureDialer } from '../../net/secure-dialer.js';
import { covers, isWider } from '../../server/access/prefixes.js';
import { withConnection } from '../kv/connections.js';

/* Finds the replicas that a restriction leaves without a path for each other's writes. */

/** The most addresses that are asked for their links, and how long each may take to answer. */
const ASKED_MAX = 256;
const ANSWER_MS = 2_000;
/** The most pairs that a warning names. */
const NAMED_MAX = 5;

/** The neighbours of each replica. */
export type Neighbours = ReadonlyMap<string, ReadonlySet<string>>;
/** The prefixes under which a replica may write. */
export type PrefixesOf = (replica: string) => readonly string[];

/** Follows the links from these addresses. A replica that does not answer has only the links that others name. */
export async function neighboursFrom(first: readonly Address[], secure: SecureDialer | undefined): Promise<Neighbours> {
  const neighbours = new Map<string, Set<string>>();
  const link = (a: string, b: string): unknown => neighbours.set(a, (neighbours.get(a) ?? new Set()).add(b));
  const asked = new Set<string>();
  const ask = async (address: Address): Promise<void> => {
    if (asked.has(formatAddress(address)) || asked.size >= ASKED_MAX) return;
    asked.add(formatAddress(address));
    const status = await withConnection(address, secure, (replica) =>
      promised<Status>((done) => replica.status(ANSWER_MS, done)),
    ).catch(() => null);
    if (status === null) return;
    const own = baseIdOf(replicaIdOf(status.origin));
    for (const { peer } of status.links) {
      link(own, baseIdOf(peer));
      link(baseIdOf(peer), own);
    }
    await Promise.all(status.links.map((it) => ask(it.address)));
  };
  await Promise.all(first.map(ask));
  return neighbours;
}

/** Warns of the pairs of replicas that have a path `before` a change, and none `after` it. */
export function cutOffWarning(neighbours: Neighbours, before: PrefixesOf, after: PrefixesOf): string | null {
  const pairs = new Set<string>();
  for (const origin of neighbours.keys()) {
    const reached = reachOf(origin, neighbours, after);
    for (const other of after(origin).length === 0 ? [] : reachOf(origin, neighbours, before)) {
      if (!reached.has(other) && after(other).length > 0) pairs.add([origin, other].sort().join(' and '));
    }
  }
  if (pairs.size === 0) return null;
  const more = pairs.size > NAMED_MAX ? `, and ${pairs.size - NAMED_MAX} more pairs` : '';
  return printable(
    `writes no longer pass between ${[...pairs].sort().slice(0, NAMED_MAX).join(', ')}${more}: every known path leads ` +
      'through a restricted replica. Link them, or link each to an unrestricted replica, with barista link',
  );
}

/** The replicas that the writes of `origin` reach. */
function reachOf(origin: string, neighbours: Neighbours, prefixesOf: PrefixesOf): ReadonlySet<string> {
  const reached = new Set([origin]);
  for (const from of reached) {
    const own = prefixesOf(from);
    const relays = from === origin || covers(own, '') || isWider(own, prefixesOf(origin));
    for (const to of neighbours.get(from) ?? []) {
      if (prefixesOf(to).length > 0 && (relays || isWider(own, prefixesOf(to)))) reached.add(to);
    }
  }
  return reached;
}
