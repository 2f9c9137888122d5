import type { GroupChangeEvent, GroupPart, GroupReadEvent, GroupSpace } from './events.js';

/** A node of the model. Equal nodes may be different objects. */
export interface ModelNode {
  readonly value: string;
  readonly version: number;
  /** The client whose session owns an ephemeral node; null for a permanent one. */
  readonly owner: string | null;
  /** The number of that session among those of the client: the first is 1. */
  readonly session: number;
  /** The number of sequential children created so far. */
  readonly numbered: number;
}

/** The model's result for a change. */
export type ModelAnswer = Pick<GroupChangeEvent, 'nodes' | 'fault'>;

/** A client's session. It may expire unobserved at any time. */
interface ModelSession {
  readonly number: number;
  readonly isOpen: boolean;
}

/** The result of one part. If it fails, `why` is the reason, and `version` that of the conflicting node. */
interface PartResult {
  readonly path?: string;
  readonly version: number;
  readonly why?: string;
}

const ROOT: ModelNode = { value: '', version: 1, owner: null, session: 0, numbered: 0 };
const NONE: ModelSession = { number: 0, isOpen: false };
const DIGITS = 10;

/** A node name that is unique across both spaces. */
export function nodeName(space: GroupSpace, path: string): string {
  return space === 'tree' ? path : `k${path}`;
}

/** The parent of a tree node. */
export function parentOf(name: string): string {
  return name.slice(0, Math.max(1, name.lastIndexOf('/')));
}

/** A sequential model of a group's tree and keys, as documented. Every change can be rolled back. */
export class GroupModel {
  readonly #nodes = new Map<string, ModelNode>([['/', ROOT]]);
  readonly #below = new Map<string, Set<string>>();
  readonly #sessions = new Map<string, ModelSession>();
  /** The ephemeral nodes of each client. */
  readonly #owned = new Map<string, Set<string>>();
  /** The sorted names of all keys; null if they must be sorted again. */
  #keys: readonly string[] | null = [];
  #undo: (() => void)[] = [];

  node(name: string): ModelNode | null {
    return this.#nodes.get(name) ?? null;
  }

  hasSession(client: string): boolean {
    return this.#sessions.get(client)?.isOpen === true;
  }

  /** The children of a tree node, or the keys with a prefix, in no particular order. */
  below(space: GroupSpace, path: string): readonly string[] {
    if (space === 'tree') return [...(this.#below.get(path) ?? [])];
    const keys = this.#sortedKeys();
    let [from, to] = [0, keys.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((keys[middle] as string) < path) from = middle + 1;
      else to = middle;
    }
    const found: string[] = [];
    for (let key = keys[from]; key?.startsWith(path); key = keys[++from]) if (key !== path) found.push(key);
    return found;
  }

  #sortedKeys(): readonly string[] {
    this.#keys ??= [...this.#nodes.keys()]
      .filter((name) => name.startsWith('k'))
      .map((name) => name.slice(1))
      .sort();
    return this.#keys;
  }

  /** A savepoint for `rollBack`. */
  get mark(): number {
    return this.#undo.length;
  }

  rollBack(mark: number): void {
    while (this.#undo.length > mark) this.#undo.pop()?.();
  }

  /** Discards the undo log. */
  settle(): void {
    this.#undo = [];
  }

  /** Applies a change atomically, or rejects it. */
  change({ client, space, parts }: Pick<GroupChangeEvent, 'client' | 'space' | 'parts'>): ModelAnswer {
    const mark = this.mark;
    const nodes: [string, number][] = [];
    for (const [at, part] of parts.entries()) {
      const { path, version, why } = this.#make(client, space, part);
      if (why !== undefined) {
        this.rollBack(mark);
        return { fault: [why, at, version] };
      }
      if (path !== undefined) nodes.push([path, version]);
    }
    return { nodes };
  }

  /** The number of the last session of a client; 0 if it never had one. */
  sessionOf(client: string): number {
    return this.#sessions.get(client)?.number ?? 0;
  }

  /** Closes a client's sessions up to this number, and removes their nodes. */
  end(client: string, upTo = this.sessionOf(client)): void {
    const session = this.#sessions.get(client) ?? NONE;
    if (session.isOpen && session.number <= upTo) this.#setSession(client, { ...session, isOpen: false });
    for (const name of [...(this.#owned.get(client) ?? [])]) {
      if ((this.node(name)?.session ?? 0) <= upTo) this.put(name, null);
    }
  }

  #make(client: string, space: GroupSpace, part: GroupPart): PartResult {
    const { kind, path = '', value = '', version } = part;
    if (kind === 'open') {
      const { number } = this.#sessions.get(client) ?? NONE;
      this.#setSession(client, { number: number + 1, isOpen: true });
      return { version: 0 };
    }
    if (kind === 'end') {
      this.end(client);
      return { version: 0 };
    }
    const name = nodeName(space, path);
    const existing = this.node(name);
    const now = existing?.version ?? 0;
    if (kind === 'create') return this.#create(client, space, part);
    if ((kind === 'set' || kind === 'remove') && existing === null) return { why: 'absent', version: 0 };
    if (version !== undefined && version !== now) return { why: 'version', version: now };
    if (kind === 'check') return { path, version: now };
    if (kind === 'remove') {
      if ((this.#below.get(name)?.size ?? 0) > 0) return { why: 'has children', version: now };
      this.put(name, null);
      return { path, version: 0 };
    }
    if (existing === null) return this.#create(client, space, { kind: 'create', path, value });
    this.put(name, { ...existing, value, version: now + 1 });
    return { path, version: now + 1 };
  }

  #create(client: string, space: GroupSpace, part: GroupPart): PartResult {
    const { value = '', ephemeral = false, numbered = false } = part;
    const session = this.#sessions.get(client) ?? NONE;
    if (ephemeral && !session.isOpen) return { why: 'no session', version: 0 };
    let { path = '' } = part;
    if (space === 'tree') {
      const parent = this.node(parentOf(path));
      if (parent === null) return { why: 'no parent', version: 0 };
      if (parent.owner !== null) return { why: 'parent is ephemeral', version: parent.version };
      if (numbered) {
        this.put(parentOf(path), { ...parent, numbered: parent.numbered + 1 });
        path += String(parent.numbered).padStart(DIGITS, '0');
      }
    }
    const name = nodeName(space, path);
    const existing = this.node(name);
    if (existing !== null) return { why: 'exists', version: existing.version };
    const owner = ephemeral ? client : null;
    this.put(name, { value, version: 1, owner, session: session.number, numbered: 0 });
    return { path, version: 1 };
  }

  /** Sets a node, or removes it. */
  put(name: string, node: ModelNode | null): void {
    const before = this.node(name);
    this.#write(name, node, before);
    this.#undo.push(() => this.#write(name, before, node));
  }

  #write(name: string, node: ModelNode | null, before: ModelNode | null): void {
    if (node === null) this.#nodes.delete(name);
    else this.#nodes.set(name, node);
    if (before?.owner != null) this.#owned.get(before.owner)?.delete(name);
    if (node?.owner != null) this.#owned.set(node.owner, (this.#owned.get(node.owner) ?? new Set()).add(name));
    if ((node === null) === (before === null)) return;
    if (name.startsWith('k')) {
      this.#keys = null;
      return;
    }
    const parent = parentOf(name);
    const below = this.#below.get(parent) ?? new Set();
    const own = name.slice(name.lastIndexOf('/') + 1);
    if (node === null) below.delete(own);
    else below.add(own);
    this.#below.set(parent, below);
  }

  #setSession(client: string, session: ModelSession): void {
    const before = this.#sessions.get(client) ?? NONE;
    this.#sessions.set(client, session);
    this.#undo.push(() => this.#sessions.set(client, before));
  }

  /** The whole state as text. Equal states give equal texts. */
  get text(): string {
    const nodes = [...this.#nodes].sort(([a], [b]) => (a < b ? -1 : 1));
    const sessions = [...this.#sessions].sort(([a], [b]) => (a < b ? -1 : 1));
    return JSON.stringify([
      nodes.map(([name, node]) => [name, node.value, node.version, node.owner, node.session, node.numbered]),
      sessions.map(([client, { number, isOpen }]) => [client, number, isOpen]),
    ]);
  }
}

/** True if a read matches the model. Fields that the event lacks are not compared. */
export function isShown(model: GroupModel, read: GroupReadEvent): boolean {
  const { space, path, outcome, value, version, below } = read;
  const node = model.node(nodeName(space, path));
  if ((node !== null) !== (outcome === 'found')) return false;
  if (node !== null && value !== undefined && value !== node.value) return false;
  if (node !== null && version !== undefined && version !== node.version) return false;
  if (below === undefined) return true;
  const existing = new Set(model.below(space, path));
  return existing.size === below.length && below.every((name) => existing.has(name));
}

/** True if the group's result matches the model's. */
export function isAnswer({ nodes, fault }: ModelAnswer, event: GroupChangeEvent): boolean {
  if (event.outcome === 'refused') {
    const [why, at, version] = event.fault ?? [];
    return fault !== undefined && fault[0] === why && fault[1] === at && fault[2] === version;
  }
  if (nodes === undefined) return false;
  const reported = event.nodes;
  if (reported === undefined) return true;
  return (
    reported.length === nodes.length &&
    reported.every(([path, version], i) => nodes[i]?.[0] === path && nodes[i]?.[1] === version)
  );
}
