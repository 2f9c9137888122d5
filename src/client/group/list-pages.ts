import { NAMES_MAX, type NodeReply } from '../../group/host/calls.js';

/** The requested page of a reply. A member of version 1 ignores `after` and `limit`, and returns all names. */
export function pageOf(
  reply: NodeReply,
  after: string,
  limit: number,
): { readonly names: readonly string[]; readonly hasMore: boolean } {
  const names = reply.children.filter((name) => name > after);
  return { names: names.slice(0, limit), hasMore: reply.hasMore === true || names.length > limit };
}

/** Reads up to `limit` names after a name. Names that fit one reply are read atomically; more take several reads. */
export async function listNames(
  read: (page: { readonly after: string; readonly limit: number }) => Promise<NodeReply>,
  from = '',
  limit = Number.POSITIVE_INFINITY,
): Promise<readonly string[]> {
  let all: readonly string[] = [];
  for (;;) {
    const [after, left] = [all.at(-1) ?? from, limit - all.length];
    const { names, hasMore } = pageOf(await read({ after, limit: Math.min(left, NAMES_MAX) }), after, left);
    all = all.concat(names);
    if (!hasMore || all.length >= limit) return all;
  }
}
