import { utf8Length } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Node, ReadableNodes } from '../machine/nodes.js';
import { NAMES_MAX, type NodeReply, type NodeRequest, type ReadNode } from './calls.js';
import { isReserved } from './reserved.js';

/** The most bytes of names and values in a reply: a frame, less its fixed fields. */
const REPLY_BYTES_MAX = 16 * 1024 * 1024 - 1_024;
/** A page with values ends after this many nodes or bytes. */
const VALUE_PAGE_NODES = 10_000;
const VALUE_PAGE_BYTES = 4 * 1024 * 1024;
/** The sizes on the wire of a name's length, and of a node without its value and session. */
const NAME_BYTES = 4;
const NODE_BYTES = 64;

/** Reads a node and a page of its children. `clock` is the group clock, and `index` the last applied entry. */
export function readNodes(
  nodes: ReadableNodes,
  request: NodeRequest,
  index: number,
  clock: number,
): Outcome<NodeReply> {
  const { space, path, after, limit, hasValues = false } = request;
  const found = isReserved(space, path) && request.isInternal !== true ? null : nodes.get(path);
  const node = found === null ? null : withTtl(found, clock);
  if (request.isAlone === true) return succeed({ index, node, children: [] });
  const countMax = Math.min(limit ?? NAMES_MAX, hasValues ? VALUE_PAGE_NODES : NAMES_MAX);
  const bytesMax = hasValues ? VALUE_PAGE_BYTES : REPLY_BYTES_MAX;
  const parent = space === 'keys' ? '' : path === '/' ? path : `${path}/`;
  const children: string[] = [];
  const values: ReadNode[] = [];
  const page = { index, node, children, ...(hasValues ? { nodes: values } : {}) };
  let bytes = node?.value.length ?? 0;
  for (const name of nodes.names(path, after)) {
    if (isReserved(space, name)) continue;
    const child = hasValues ? nodes.get(parent + name) : null;
    bytes += NAME_BYTES + utf8Length(name);
    if (child !== null) bytes += NODE_BYTES + child.value.length + (child.session?.length ?? 0);
    if (children.length === countMax || (bytes > bytesMax && children.length > 0)) {
      return limit === undefined ? fail(tooLarge(path)) : succeed({ hasMore: true, ...page });
    }
    children.push(name);
    if (child !== null) values.push(withTtl(child, clock));
  }
  return succeed(page);
}

function withTtl(node: Node, clock: number): ReadNode {
  return node.expires === undefined ? node : { ttlMs: Math.max(node.expires - clock, 0), ...node };
}

function tooLarge(path: string): BaristaError {
  const advice = 'List it in pages: set limit, or upgrade the client.';
  return new BaristaError('ERR_FRAME_TOO_LARGE', `the list of ${JSON.stringify(path)} does not fit one reply`, {
    advice,
  });
}
