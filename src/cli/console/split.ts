import type { LinkView } from '../../console/calls.js';

/**
 * Returns the sets of replicas that no path of links joins, largest first; empty if there is only one. A link counts
 * even if it is cut or failing, since its own state reports that.
 */
export function partsOf(ids: readonly string[], links: readonly LinkView[]): readonly (readonly string[])[] {
  const peers = new Map<string, string[]>();
  const add = (id: string, peer: string): void => {
    if (peers.get(id)?.push(peer) === undefined) peers.set(id, [peer]);
  };
  for (const { a, b } of links) {
    add(a, b);
    add(b, a);
  }
  const parts: string[][] = [];
  for (const first of ids) {
    if (parts.some((part) => part.includes(first))) continue;
    const reached = new Set([first]);
    for (const id of reached) for (const peer of peers.get(id) ?? []) reached.add(peer);
    parts.push(ids.filter((id) => reached.has(id)));
  }
  return parts.length > 1 ? parts.sort((a, b) => b.length - a.length) : [];
}
