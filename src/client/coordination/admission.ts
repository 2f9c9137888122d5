import type { Group } from '../group/group.js';

/**
 * The maximum number of contenders per client and queue. Each costs a session and a watch, so the rest wait locally.
 */
const CONTENDERS_MAX = 32;

/** By group and path, the contenders in arrival order, each with the function that admits it. */
const LINES = new WeakMap<Group, Map<string, Set<() => void>>>();

export interface Admission {
  /** Resolves when the contender may join the queue, or has left. */
  readonly granted: Promise<void>;
  /** Leaves, admitted or not, and admits the next contender. */
  leave(): void;
}

export function admit(group: Group, path: string): Admission {
  const lines = LINES.get(group) ?? new Map<string, Set<() => void>>();
  const line = lines.get(path) ?? new Set<() => void>();
  LINES.set(group, lines.set(path, line));
  const { promise: granted, resolve: grant } = Promise.withResolvers<void>();
  if (line.add(grant).size <= CONTENDERS_MAX) grant();
  const leave = (): void => {
    if (!line.delete(grant)) return;
    grant();
    if (line.size === 0) lines.delete(path);
    let admitted = 0;
    for (const next of line) {
      if (++admitted > CONTENDERS_MAX) break;
      next();
    }
  };
  return { granted, leave };
}
