import { BaristaError } from '../../base/errors.js';
import { SortedMap } from '../../base/maps.js';
import { assert } from '../../base/outcome.js';
import { byCodeUnits, Deadlines } from './deadlines.js';
import { wrongPath } from './tree-path.js';

/*
 * A versioned value in a group. In the tree a node's name is a path, and its parent must exist; keys have no parents. A
 * batch of changes is atomic.
 *
 * A change depends only on the nodes and its arguments, so all members compute the same result.
 */

export interface Node {
  readonly value: Uint8Array;
  /** Starts at 1, and increases with each change of the value. */
  readonly version: number;
  /** The index of the log entry that created the node. It orders nodes, and serves as a fencing token. */
  readonly created: number;
  readonly changed: number;
  /** The session that owns an ephemeral node; null for a permanent one. */
  readonly session: string | null;
  /** The number of sequential children ever created under this node. */
  readonly numbered: number;
  /** The time on the group clock at which the node expires; absent: never. */
  readonly expires?: number;
}

/**
 * One change. `version` is the node's expected version: 0 if it must be absent, null for any. A sequential node gets
 * its parent's next sequence number appended to its path.
 */
export type NodeChange =
  | {
      readonly kind: 'create';
      readonly path: string;
      readonly value: Uint8Array;
      readonly isEphemeral: boolean;
      readonly isNumbered: boolean;
    }
  | { readonly kind: 'set'; readonly path: string; readonly value: Uint8Array; readonly version: number | null }
  /** Sets the value and the time to live, and creates the node if it is absent. */
  | {
      readonly kind: 'put';
      readonly path: string;
      readonly value: Uint8Array;
      readonly version: number | null;
      readonly ttlMs?: number;
    }
  | { readonly kind: 'remove'; readonly path: string; readonly version: number | null }
  | { readonly kind: 'check'; readonly path: string; readonly version: number };

/** The reason why a change was rejected. */
export type NodeFault =
  | 'exists'
  | 'absent'
  | 'no parent'
  | 'has children'
  | 'version'
  | 'parent is ephemeral'
  | 'no session'
  | 'full'
  /** The command's result has been evicted, so the outcome of this late retry is unknown. */
  | 'forgotten';

export type Changed =
  | { readonly kind: 'changed'; readonly nodes: readonly { readonly path: string; readonly version: number }[] }
  /** `at` is the index of the rejected change in its batch, and `version` that of its node, 0 if it is absent. */
  | { readonly kind: 'fault'; readonly fault: NodeFault; readonly at: number; readonly version: number };

/** A change of a node. The version of a removed node is 0. */
export interface NodeEvent {
  readonly path: string;
  readonly version: number;
}

/** The most bytes that the names and values of a space take. Each member holds them in memory. */
export const NODES_BYTES_MAX = 48 * 1024 * 1024;

/** Sequence numbers are padded to this many digits, so that they sort numerically. */
export const NUMBER_DIGITS = 10;

const ROOT: Node = { value: new Uint8Array(), version: 1, created: 0, changed: 0, session: null, numbered: 0 };

/** Aborts a batch. It is an expected outcome, so it avoids the stack trace of an `Error`. */
class Fault {
  readonly fault: NodeFault;
  readonly version: number;

  constructor(fault: NodeFault, version: number) {
    this.fault = fault;
    this.version = version;
  }
}

/** The methods that do not change the nodes. */
export type ReadableNodes = Pick<Nodes, 'get' | 'list' | 'names' | 'entries' | 'size' | 'nextExpiry' | 'ephemeralOf'>;

export class Nodes {
  /** The most nodes; creating another fails with `full`. */
  countMax = Number.POSITIVE_INFINITY;
  readonly #isTree: boolean;
  readonly #bytesMax: number;
  #bytes = 0;
  readonly #nodes = new Map<string, Node>();
  /** All names in order: keys as they are, and nodes of a tree as `PARENT//NAME`, so that siblings are adjacent. */
  readonly #sorted = new SortedMap<string, null>(byCodeUnits);
  readonly #deadlines = new Deadlines();
  /** The ephemeral nodes of each session. */
  readonly #ephemeral = new Map<string, Set<string>>();
  /** The undo log of the current batch; null for a node that was absent. */
  #before = new Map<string, Node | null>();

  constructor(isTree: boolean, nodes: Iterable<readonly [string, Node]> = [], bytesMax = NODES_BYTES_MAX) {
    this.#isTree = isTree;
    this.#bytesMax = bytesMax;
    if (isTree) this.#nodes.set('/', ROOT);
    for (const [path, node] of nodes) this.#write(path, node);
  }

  /** The size of all names and values. */
  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#nodes.size;
  }

  /** The time on the group clock at which the next node expires; undefined if none does. */
  get nextExpiry(): number | undefined {
    return this.#deadlines.next;
  }

  get(path: string): Node | null {
    return this.#nodes.get(path) ?? null;
  }

  /** The paths of a session's ephemeral nodes. */
  ephemeralOf(session: string): Iterable<string> {
    return this.#ephemeral.get(session) ?? [];
  }

  /**
   * The names of a node's children, sorted by UTF-16 code units; empty if there is no such node. For keys: all longer
   * keys with this prefix.
   */
  list(path: string): readonly string[] {
    return [...this.names(path)];
  }

  /** Iterates over the names of `list` that come after a name. */
  *names(path: string, after = ''): Generator<string, undefined> {
    const prefix = this.#isTree ? `${path}//` : path;
    const start = this.#isTree ? prefix + after : after > prefix ? after : prefix;
    const cursor = this.#sorted.cursor(start);
    for (let key = cursor.key(); key?.startsWith(prefix) === true; key = cursor.key()) {
      yield this.#isTree ? key.slice(prefix.length) : key;
      cursor.take();
    }
    return undefined;
  }

  /** All nodes as they are now, in the order in which they were created. */
  all(): { readonly paths: readonly string[]; readonly nodes: readonly Node[] } {
    return { paths: [...this.#nodes.keys()], nodes: [...this.#nodes.values()] };
  }

  /** All nodes, parents before their children. */
  entries(): readonly (readonly [string, Node])[] {
    return [...this.#nodes].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /**
   * Applies the changes atomically. `session` is that of the client, if it has one, `index` that of the log entry, and
   * `now` the group clock.
   */
  change(
    changes: readonly NodeChange[],
    session: string | null,
    index: number,
    now = 0,
  ): { readonly result: Changed; readonly events: readonly NodeEvent[] } {
    const replaced = changes.length === 1 ? this.#replace(changes[0] as NodeChange, index) : null;
    if (replaced !== null) return { result: { kind: 'changed', nodes: replaced }, events: replaced };
    this.#before = new Map();
    const nodes: { path: string; version: number }[] = [];
    for (const [at, change] of changes.entries()) {
      try {
        nodes.push(this.#applyChange(change, session, index, now));
      } catch (thrown) {
        if (!(thrown instanceof Fault)) throw thrown;
        for (const [path, node] of [...this.#before].reverse()) this.#write(path, node);
        return { result: { kind: 'fault', fault: thrown.fault, at, version: thrown.version }, events: [] };
      }
    }
    return { result: { kind: 'changed', nodes }, events: this.#events() };
  }

  /** The fast path for a new value of a permanent node, which needs no undo log. Returns null for any other change. */
  #replace(change: NodeChange, index: number): readonly NodeEvent[] | null {
    if (change.kind !== 'set' && (change.kind !== 'put' || change.ttlMs !== undefined)) return null;
    const { path, value, version } = change;
    const node = this.#nodes.get(path);
    if (node === undefined || node.expires !== undefined || (version !== null && version !== node.version)) return null;
    const bytes = this.#bytes + value.length - node.value.length;
    if (bytes > this.#bytesMax) return null;
    this.#bytes = bytes;
    this.#nodes.set(path, updated(node, value, index));
    return [{ path, version: node.version + 1 }];
  }

  /** Removes a session's ephemeral nodes, children first. */
  end(session: string): readonly NodeEvent[] {
    this.#before = new Map();
    for (const path of [...(this.#ephemeral.get(session) ?? [])].sort().reverse()) this.#put(path, null);
    return this.#events();
  }

  /** Removes up to `limit` nodes that have expired by `now`, earliest first. */
  expire(now: number, limit: number): readonly NodeEvent[] {
    this.#before = new Map();
    for (const path of this.#deadlines.due(now, limit)) this.#put(path, null);
    return this.#events();
  }

  #events(): readonly NodeEvent[] {
    const events: NodeEvent[] = [];
    for (const [path, before] of this.#before) {
      const version = this.#nodes.get(path)?.version ?? 0;
      const isChanged = before === null ? version > 0 : before.changed !== this.#nodes.get(path)?.changed;
      if (isChanged) events.push({ path, version });
    }
    return events;
  }

  #applyChange(
    change: NodeChange,
    session: string | null,
    index: number,
    now: number,
  ): { path: string; version: number } {
    const { path } = change;
    const existing = this.#nodes.get(path) ?? null;
    const version = existing?.version ?? 0;
    switch (change.kind) {
      case 'create':
        return this.#create(change, session, index);
      case 'put': {
        if (change.version !== null && change.version !== version) throw new Fault('version', version);
        if (existing !== null) this.#put(path, updated(existing, change.value, index));
        else this.#create({ ...change, kind: 'create', isEphemeral: false, isNumbered: false }, session, index);
        if (change.ttlMs !== undefined && !this.#isTree) {
          const expires = Math.min(now + change.ttlMs, Number.MAX_SAFE_INTEGER);
          this.#put(path, { expires, ...(this.#nodes.get(path) as Node) });
        }
        return { path, version: version + 1 };
      }
      case 'set':
        if (existing === null) throw new Fault('absent', 0);
        if (change.version !== null && change.version !== version) throw new Fault('version', version);
        this.#put(path, updated(existing, change.value, index));
        return { path, version: version + 1 };
      case 'remove':
        if (existing === null) throw new Fault('absent', 0);
        if (change.version !== null && change.version !== version) throw new Fault('version', version);
        if (this.#isTree && (path === '/' || this.names(path).next().done !== true))
          throw new Fault('has children', version);
        this.#put(path, null);
        return { path, version: 0 };
      case 'check':
        if (change.version !== version) throw new Fault('version', version);
        return { path, version };
    }
  }

  #create(
    change: Extract<NodeChange, { kind: 'create' }>,
    session: string | null,
    index: number,
  ): { path: string; version: number } {
    const { value, isEphemeral, isNumbered } = change;
    if (isEphemeral && session === null) throw new Fault('no session', 0);
    let { path } = change;
    if (this.#isTree) {
      if (wrongPath(isNumbered ? `${path}0` : path) !== null) throw new Fault('no parent', 0);
      const parentPath = parentOf(isNumbered ? `${path}0` : path);
      const parent = this.#nodes.get(parentPath);
      if (parent === undefined) throw new Fault('no parent', 0);
      if (parent.session !== null) throw new Fault('parent is ephemeral', parent.version);
      if (isNumbered) {
        path += String(parent.numbered).padStart(NUMBER_DIGITS, '0');
        this.#put(parentPath, { ...parent, numbered: parent.numbered + 1 });
      }
    }
    const existing = this.#nodes.get(path);
    if (existing !== undefined) throw new Fault('exists', existing.version);
    if (this.#nodes.size >= this.countMax) throw new Fault('full', 0);
    const owner = isEphemeral ? session : null;
    this.#put(path, { value, version: 1, created: index, changed: index, session: owner, numbered: 0 });
    return { path, version: 1 };
  }

  /** Writes or removes a node, and records its previous state in the undo log. */
  #put(path: string, node: Node | null): void {
    if (!this.#before.has(path)) this.#before.set(path, this.#nodes.get(path) ?? null);
    const before = this.#bytes;
    this.#write(path, node);
    if (this.#bytes > this.#bytesMax && this.#bytes > before) throw new Fault('full', 0);
  }

  #write(path: string, node: Node | null): void {
    const before = this.#nodes.get(path);
    if (before?.session != null) forget(this.#ephemeral, before.session, path);
    if (node?.session != null) note(this.#ephemeral, node.session, path);
    if (before !== undefined) this.#bytes -= path.length + before.value.length;
    if (node !== null) this.#bytes += path.length + node.value.length;
    if (node === null) this.#nodes.delete(path);
    else this.#nodes.set(path, node);
    if (before?.expires !== undefined) this.#deadlines.delete(path);
    if (node?.expires !== undefined) this.#deadlines.set(path, node.expires);
    if ((before === undefined) === (node === null) || (this.#isTree && path === '/')) return;
    const key = this.#isTree ? `${parentOf(path)}//${path.slice(path.lastIndexOf('/') + 1)}` : path;
    if (node === null) this.#sorted.delete(key);
    else this.#sorted.set(key, null);
  }
}

/** A node with a new value. A write without a time to live makes it permanent. */
function updated({ version, created, session, numbered }: Node, value: Uint8Array, index: number): Node {
  return { value, version: version + 1, created, changed: index, session, numbered };
}

export function parentOf(path: string): string {
  const end = path.lastIndexOf('/');
  assert(end >= 0 && path !== '/', 'the root has no parent');
  return end === 0 ? '/' : path.slice(0, end);
}

/** Returns the error for an invalid node path; null if it is valid. */
export function pathError(path: string): BaristaError | null {
  const wrong = wrongPath(path);
  if (wrong === null) return null;
  const advice = 'A path is written like /locks/printer.';
  return new BaristaError('ERR_INVALID_KEY', `the path ${JSON.stringify(path)} ${wrong}`, { advice });
}

function note(sets: Map<string, Set<string>>, key: string, member: string): void {
  const set = sets.get(key);
  if (set === undefined) sets.set(key, new Set([member]));
  else set.add(member);
}

function forget(sets: Map<string, Set<string>>, key: string, member: string): void {
  const set = sets.get(key);
  set?.delete(member);
  if (set?.size === 0) sets.delete(key);
}
