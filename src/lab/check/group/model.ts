import type { GroupChangeEvent, GroupPart, GroupReadEvent, GroupSpace } from './events.js';

/** A node as the model has it. Equal nodes may be different objects. */
export interface ModelNode {
  readonly value: string;
  readonly version: number;
  /** The client whose session the node ends with; null if it stays. */
  readonly owner: string | null;
  /** The number of that session among those of the client: the first is 1. */
  readonly session: number;
  /** How many numbered nodes were created below. */
  readonly numbered: number;
}

/** The answer that the model gives to a change. */
export type ModelAnswer = Pick<GroupChangeEvent, 'nodes' | 'fault'>;

/** A session of a client. It may end at any time without anybody being told. */
interface ModelSession {
  readonly number: number;
  readonly isOpen: boolean;
}

/** The result of one part. `why` says why it cannot be made, and `version` is then that of the node in the way. */
interface Made {
  readonly path?: string;
  readonly version: number;
  readonly why?: string;
}

const ROOT: ModelNode = { value: '', version: 1, owner: null, session: 0, numbered: 0 };
const NONE: ModelSession = { number: 0, isOpen: false };
const DIGITS = 10;

/** Names a node in both spaces together. */
export function nodeName(space: GroupSpace, path: string): string {
  return space === 'tree' ? path : `k${path}`;
}

/** The name of the node above one of the tree. */
export function above(name: string): string {
  return name.slice(0, Math.max(1, name.lastIndexOf('/')));
}

/**
 * The tree and the keys of a group as its documentation has them, without a log, a network or a disk. All that it does
 * can be taken back.
 */
export class GroupModel {
  readonly #nodes = new Map<string, ModelNode>([['/', ROOT]]);
  readonly #below = new Map<string, Set<string>>();
  readonly #sessions = new Map<string, ModelSession>();
  /** By client, the nodes that end with its session. */
  readonly #owned = new Map<string, Set<string>>();
  /** The names of all keys, ascending; null if they must be sorted anew. */
  #keys: readonly string[] | null = [];
  #undo: (() => void)[] = [];

  node(name: string): ModelNode | null {
    return this.#nodes.get(name) ?? null;
  }

  hasSession(client: string): boolean {
    return this.#sessions.get(client)?.isOpen === true;
  }

  /** The names right below a node of the tree, or the keys that begin with a text, in no particular order. */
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

  /** Where `takeBack` returns to. */
  get mark(): number {
    return this.#undo.length;
  }

  takeBack(mark: number): void {
    while (this.#undo.length > mark) this.#undo.pop()?.();
  }

  /** Forgets how to take back anything so far. */
  settle(): void {
    this.#undo = [];
  }

  /** Makes a change as a whole, or refuses it. */
  change({ client, space, parts }: Pick<GroupChangeEvent, 'client' | 'space' | 'parts'>): ModelAnswer {
    const mark = this.mark;
    const nodes: [string, number][] = [];
    for (const [at, part] of parts.entries()) {
      const { path, version, why } = this.#make(client, space, part);
      if (why !== undefined) {
        this.takeBack(mark);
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

  /** Ends the sessions of a client up to this number, and their nodes. */
  end(client: string, upTo = this.sessionOf(client)): void {
    const session = this.#sessions.get(client) ?? NONE;
    if (session.isOpen && session.number <= upTo) this.#setSession(client, { ...session, isOpen: false });
    for (const name of [...(this.#owned.get(client) ?? [])]) {
      if ((this.node(name)?.session ?? 0) <= upTo) this.put(name, null);
    }
  }

  #make(client: string, space: GroupSpace, part: GroupPart): Made {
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
    const there = this.node(name);
    const now = there?.version ?? 0;
    if (kind === 'create') return this.#create(client, space, part);
    if ((kind === 'set' || kind === 'remove') && there === null) return { why: 'absent', version: 0 };
    if (version !== undefined && version !== now) return { why: 'version', version: now };
    if (kind === 'check') return { path, version: now };
    if (kind === 'remove') {
      if ((this.#below.get(name)?.size ?? 0) > 0) return { why: 'has children', version: now };
      this.put(name, null);
      return { path, version: 0 };
    }
    if (there === null) return this.#create(client, space, { kind: 'create', path, value });
    this.put(name, { ...there, value, version: now + 1 });
    return { path, version: now + 1 };
  }

  #create(client: string, space: GroupSpace, part: GroupPart): Made {
    const { value = '', ephemeral = false, numbered = false } = part;
    const session = this.#sessions.get(client) ?? NONE;
    if (ephemeral && !session.isOpen) return { why: 'no session', version: 0 };
    let { path = '' } = part;
    if (space === 'tree') {
      const parent = this.node(above(path));
      if (parent === null) return { why: 'no parent', version: 0 };
      if (parent.owner !== null) return { why: 'parent is ephemeral', version: parent.version };
      if (numbered) {
        this.put(above(path), { ...parent, numbered: parent.numbered + 1 });
        path += String(parent.numbered).padStart(DIGITS, '0');
      }
    }
    const name = nodeName(space, path);
    const there = this.node(name);
    if (there !== null) return { why: 'exists', version: there.version };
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
    const parent = above(name);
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

/** True if a read shows what the model has. Fields that the event lacks say nothing. */
export function isShown(model: GroupModel, read: GroupReadEvent): boolean {
  const { space, path, outcome, value, version, below } = read;
  const node = model.node(nodeName(space, path));
  if ((node !== null) !== (outcome === 'found')) return false;
  if (node !== null && value !== undefined && value !== node.value) return false;
  if (node !== null && version !== undefined && version !== node.version) return false;
  if (below === undefined) return true;
  const there = new Set(model.below(space, path));
  return there.size === below.length && below.every((name) => there.has(name));
}

/** True if the group gave the answer that the model gives. */
export function isAnswer({ nodes, fault }: ModelAnswer, event: GroupChangeEvent): boolean {
  if (event.outcome === 'refused') {
    const [why, at, version] = event.fault ?? [];
    return fault !== undefined && fault[0] === why && fault[1] === at && fault[2] === version;
  }
  if (nodes === undefined) return false;
  const told = event.nodes;
  if (told === undefined) return true;
  return (
    told.length === nodes.length &&
    told.every(([path, version], i) => nodes[i]?.[0] === path && nodes[i]?.[1] === version)
  );
}
