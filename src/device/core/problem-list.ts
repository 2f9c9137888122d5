import { dismissed, isPatch } from '../../kv/machine/kv-conflicts.js';
import type { WireConflict, WireOperation } from '../protocol/messages.js';
import { fromWire } from '../protocol/values.js';
import type { QueuedWrite } from './outbox.js';

/** A page holds the problems of this many consecutive positions. */
const PAGE_PROBLEMS = 256;

/** A write that did not take effect, or may not have. */
export interface StoredProblem {
  readonly id: string;
  readonly kind: 'refused' | 'lost' | 'unsure';
  /** Empty if the device no longer has the writes. */
  readonly parts: readonly (readonly [key: string, operation: WireOperation])[];
  readonly code: string;
  readonly message: string;
  /** When the device found the problem, by the server's clock. */
  readonly at: number;
  /** The number of a refused or unsure write. */
  readonly number?: number;
  /** The `after` of a refused write, which tells the state that it was made on. */
  readonly after?: number;
  /** The field of a refused draft. See `WriteNotes`. */
  readonly draft?: string | undefined;
  /** The stamp of a write that lost a conflict. */
  readonly stamp?: string;
  readonly wonBy?: string | null;
  /** See `WireConflict`. */
  readonly fields?: readonly string[] | undefined;
  readonly since?: number | undefined;
  readonly rule?: WireConflict['rule'];
  readonly wonAt?: number | undefined;
}

/** Positions grow with each problem. */
export type PlacedProblem = readonly [position: number, problem: StoredProblem];

/** What one journal entry changes. */
export interface ProblemChanges {
  readonly added: readonly PlacedProblem[];
  readonly removed: readonly string[];
}

export type ProblemPage = readonly [index: number, id: string];

/**
 * The problems of a device, oldest first. The journal records each change, and a checkpoint writes only the pages that
 * have changed. So a change costs the same beside any number of problems.
 */
export class ProblemList {
  /** Grows with each change. */
  version = 0;
  /** The number of problems for which `isLostOperation` holds. */
  lostOperations = 0;
  /** The pages of the last checkpoint. */
  pages: readonly ProblemPage[] = [];
  /** Called with each problem that is added or removed. */
  readonly listeners = new Set<(problem: StoredProblem, isAdded: boolean) => void>();
  readonly #byId = new Map<string, PlacedProblem>();
  readonly #byPage = new Groups<number, PlacedProblem>();
  readonly #byKey = new Groups<string, StoredProblem>();
  readonly #byNumber = new Map<number | undefined, StoredProblem>();
  /** The indexes of the pages that have changed since the last checkpoint. */
  readonly #changed = new Set<number>();
  #next = 0;

  get size(): number {
    return this.#byId.size;
  }

  has(id: string): boolean {
    return this.#byId.has(id);
  }

  get(id: string): StoredProblem | undefined {
    return this.#byId.get(id)?.[1];
  }

  all(): StoredProblem[] {
    return Array.from(this.#byId.values(), ([, problem]) => problem);
  }

  /** The problems with an operation on the key. */
  on(key: string): readonly StoredProblem[] {
    return this.#byKey.get(key);
  }

  /** The problem of the write with this number. */
  of(number: number): StoredProblem | undefined {
    return this.#byNumber.get(number);
  }

  /** Gives new problems their positions. It omits those that are listed, unless they are `removed` first. */
  placed(problems: readonly StoredProblem[], removed: ReadonlySet<string>): readonly PlacedProblem[] {
    const unique = new Map(problems.map((problem) => [problem.id, problem]));
    return [...unique.values()]
      .filter(({ id }) => !this.has(id) || removed.has(id))
      .map((problem, i) => [this.#next + i, problem]);
  }

  apply({ added, removed }: ProblemChanges): void {
    for (const id of removed) this.#remove(id);
    for (const placed of added) this.#add(placed);
  }

  /** Replaces all problems. Those that stay are not reported as changed. */
  replace(all: readonly PlacedProblem[]): void {
    const positions = new Map(all.map(([position, { id }]) => [id, position]));
    const removed = [...this.#byId].filter(([id, [position]]) => positions.get(id) !== position).map(([id]) => id);
    this.apply({ added: all, removed });
  }

  /** Notes that these pages hold all problems. */
  checkpointed(pages: readonly ProblemPage[]): void {
    this.pages = pages;
    this.#changed.clear();
  }

  /** The pages of a checkpoint that includes `changes`, and the texts of the new ones. */
  paged(
    { added, removed }: ProblemChanges,
    newId: () => string,
  ): { readonly pages: readonly ProblemPage[]; readonly texts: readonly (readonly [id: string, text: string])[] } {
    const gone = new Set(removed);
    const contents = new Map<number, PlacedProblem[]>();
    const contentOf = (index: number): PlacedProblem[] => {
      const content = contents.get(index) ?? this.#byPage.get(index).filter(([, { id }]) => !gone.has(id));
      contents.set(index, content);
      return content;
    };
    for (const index of this.#changed) contentOf(index);
    for (const id of removed) contentOf(pageOf(this.#byId.get(id) as PlacedProblem));
    for (const placed of added) contentOf(pageOf(placed)).push(placed);
    const pages = this.pages.filter(([index]) => !contents.has(index));
    const texts: (readonly [string, string])[] = [];
    for (const [index, content] of contents) {
      if (content.length === 0) continue;
      const id = newId();
      pages.push([index, id]);
      texts.push([id, JSON.stringify(content)]);
    }
    return { pages: pages.sort((a, b) => a[0] - b[0]), texts };
  }

  #add(placed: PlacedProblem): void {
    const [position, problem] = placed;
    if (this.has(problem.id)) return;
    this.#next = Math.max(this.#next, position + 1);
    this.#byId.set(problem.id, placed);
    this.#index(placed, true);
  }

  #remove(id: string): void {
    const placed = this.#byId.get(id);
    this.#byId.delete(id);
    if (placed !== undefined) this.#index(placed, false);
  }

  #index(placed: PlacedProblem, isAdded: boolean): void {
    const [, problem] = placed;
    this.#byPage.set(pageOf(placed), placed, isAdded);
    if (isAdded) this.#byNumber.set(problem.number, problem);
    else this.#byNumber.delete(problem.number);
    for (const [key] of problem.parts) this.#byKey.set(key, problem, isAdded);
    this.#changed.add(pageOf(placed));
    if (isLostOperation(problem)) this.lostOperations += isAdded ? 1 : -1;
    this.version += 1;
    for (const listener of this.listeners) listener(problem, isAdded);
  }
}

class Groups<K, V> {
  readonly #groups = new Map<K, Set<V>>();

  get(key: K): V[] {
    return [...(this.#groups.get(key) ?? [])];
  }

  set(key: K, value: V, isMember: boolean): void {
    const group = this.#groups.get(key) ?? new Set();
    if (isMember) this.#groups.set(key, group.add(value));
    else if (group.delete(value) && group.size === 0) this.#groups.delete(key);
  }
}

function pageOf([position]: PlacedProblem): number {
  return Math.floor(position / PAGE_PROBLEMS);
}

export function problemOf(
  write: QueuedWrite,
  kind: 'refused' | 'unsure',
  code: string,
  message: string,
): StoredProblem {
  const { number, tag, made, after, parts, draft } = write;
  return {
    id: `${number}-${tag}`,
    kind,
    parts: parts.map(([key, it]) => [key, it]),
    code,
    message,
    at: made,
    number,
    after,
    draft,
  };
}

/** True for an increment, append, set change or merge that has lost to a put or delete. A day's sales may lose to one count. */
export function isLostOperation({ rule, parts: [part] }: StoredProblem): boolean {
  if (rule === undefined || part === undefined) return false;
  const [, wire] = part;
  // Each condition or procedure that has failed is a problem of its own.
  if (wire.kind === 'merge') return rule === 'overwritten' && !isPatch(fromWire(wire));
  return wire.kind === 'increment' || wire.kind === 'append' || 'member' in wire;
}

/** True if a write dismisses a conflict. It then has no other part. */
export function isDismissal(parts: StoredProblem['parts']): boolean {
  return parts.some(([, it]) => it.kind === 'merge' && dismissed(fromWire(it)) !== null);
}
