import { BaristaError } from '../../base/errors.js';
import { isLeaderUnavailable } from '../../base/retry/failures.js';
import { parentOf, pathError } from '../../group/machine/nodes.js';
import type { GroupCallOptions } from '../group/call-options.js';
import type { Group, GroupChange, Tree } from '../group/group.js';
import { NodeError } from '../group/node-error.js';
import { binary } from '../session/binary-codec.js';
import { checkText } from '../session/key-checks.js';
import { kindName } from '../session/kind-name.js';
import { retrying } from '../session/retrying.js';

/*
 * The queue behind a lock or an election: ephemeral sequential nodes below one path. The entry with the lowest number
 * holds the lock. An entry's name contains its session id, so no name is ever reused.
 */

const ENTRY = /^lock-[\da-f-]{36}-\d{10}$/;
const SEQUENCE_DIGITS = 10;
/** The value of a queue's node if a contender created it. Only such a node is removed when the queue is empty. */
const CREATED_ON_DEMAND = new TextEncoder().encode('barista lock queue');
/** Milliseconds between attempts after a temporary failure. */
const RETRY_MS = 250;

/** Returns the entries of a queue among the names of a node's children, holder first. */
export function entriesAmong(names: readonly string[]): readonly string[] {
  const sequence = (name: string): number => Number(name.slice(-SEQUENCE_DIGITS));
  return names.filter((name) => ENTRY.test(name)).sort((a, b) => sequence(a) - sequence(b));
}

export class Queue {
  readonly group: Group;
  readonly path: string;
  readonly tree: Tree<Uint8Array>;

  constructor(group: Group, path: string) {
    if (typeof group?.session !== 'function' || group.tree === undefined) {
      const message = `expected a group, such as client.group or replica.group, not ${kindName(group)}`;
      throw new BaristaError('ERR_OPTION', message);
    }
    checkText(path, 'the path');
    const wrong = pathError(path);
    if (wrong !== null) throw wrong;
    this.group = group;
    this.path = path;
    this.tree = group.tree.withCodec(binary);
  }

  /** Resolves to the paths of the entries, holder first. */
  async entries(options: GroupCallOptions): Promise<readonly string[]> {
    return entriesAmong(await this.tree.list(this.path, options)).map((name) => `${this.path}/${name}`);
  }

  /** Appends an entry through the tree of a session, and creates missing parents. */
  async join(tree: Tree<Uint8Array>, id: string, value: Uint8Array, options: GroupCallOptions): Promise<GroupChange> {
    const entry = {
      kind: 'create',
      path: `${this.path}/lock-${id}-`,
      value,
      ephemeral: true,
      sequential: true,
    } as const;
    const queue = { kind: 'create', path: this.path, value: CREATED_ON_DEMAND } as const;
    // Other contenders create and remove the queue's node concurrently. Each repetition follows such a change.
    for (let exists = (await tree.get(this.path, options)) !== undefined; ;) {
      try {
        return (await tree.batch(exists ? [entry] : [queue, entry], options)).at(-1) as GroupChange;
      } catch (thrown) {
        if (!hasFault(thrown, 'exists') && !hasFault(thrown, 'no parent')) throw thrown;
        if (!exists && hasFault(thrown, 'no parent')) await this.#createAncestors(options);
        exists = hasFault(thrown, 'exists');
      }
    }
  }

  /** Resolves when an entry no longer exists. `options.signal` bounds the wait. */
  gone(path: string, options: GroupCallOptions & { readonly signal: AbortSignal }): Promise<void> {
    return untilGone(this.tree, path, options);
  }

  /** Removes the queue's node if it is empty and was created on demand, so that locks per record leave nothing behind. */
  async prune(options: GroupCallOptions): Promise<void> {
    const node = await this.tree.get(this.path, options);
    if (node === undefined || Buffer.compare(node.value, CREATED_ON_DEMAND) !== 0) return;
    await this.tree.remove(this.path, { ...options, version: node.version });
  }

  async #createAncestors(options: GroupCallOptions): Promise<void> {
    const ancestors: string[] = [];
    for (let path = parentOf(this.path); path !== '/'; path = parentOf(path)) ancestors.unshift(path);
    // A user with a grant on a subtree may not create the nodes above it. That matters only if one of them is missing.
    let denial: BaristaError | null = null;
    for (const path of ancestors) {
      try {
        await this.tree.create(path, undefined, options);
        denial = null;
      } catch (thrown) {
        if (thrown instanceof BaristaError && thrown.code === 'ERR_DENIED') denial = thrown;
        else if (hasFault(thrown, 'exists')) denial = null;
        // An ancestor may be the queue of another lock, which has just been pruned.
        else if (!hasFault(thrown, 'no parent')) throw thrown;
      }
    }
    if (denial !== null) throw denial;
  }
}

/** Resolves once a node is removed. With `session`, a node that another session has created in its place does not count. */
export function untilGone(
  tree: Tree<Uint8Array>,
  path: string,
  options: GroupCallOptions & { readonly signal: AbortSignal },
  session?: string,
): Promise<void> {
  return untilAborted(async () => {
    const watch = tree.watch(path, options);
    try {
      await watch.begun();
      // The node may have been removed before the watch started.
      const node = await tree.get(path, options);
      if (node === undefined || (session !== undefined && node.session !== session)) return;
      for await (const { version } of watch) if (version === 0) return;
    } finally {
      watch.close();
    }
  }, options.signal);
}

/** Repeats a read after temporary failures until `signal` fires. */
export function untilAborted<T>(read: () => Promise<T>, signal: AbortSignal): Promise<T> {
  const when = ({ code, reason }: BaristaError): boolean =>
    reason !== 'closed-by-caller' &&
    (isLeaderUnavailable(code) || code === 'ERR_OVERLOADED' || code === 'ERR_FOLDED' || code === 'ERR_GROUP');
  return retrying(read, { pauseMs: RETRY_MS, withinMs: Number.POSITIVE_INFINITY, when }, signal);
}

function hasFault(thrown: unknown, fault: NodeError['fault']): boolean {
  return thrown instanceof NodeError && thrown.fault === fault;
}
