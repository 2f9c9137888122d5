import type { GroupChangeEvent, GroupHistoryEvent } from './events.js';
import { type GroupModel, isAnswer, isShown, nodeName, parentOf } from './model.js';

/** The sort key of an operation in log order. A read follows the change with the same index. */
export function logOrderOf({ type, index = 0 }: GroupHistoryEvent): number {
  return 2 * index + (type === 'groupRead' ? 1 : 0);
}

/**
 * Applies an operation to the model if its result matches the model's. Otherwise it returns false, and leaves the model
 * unchanged. Sessions may expire first.
 */
export function tryApply(model: GroupModel, event: GroupHistoryEvent): boolean {
  return tryApplyDirectly(model, event) || tryApplyAfterExpiries(model, event);
}

/** The same, without expiring any session. */
export function tryApplyDirectly(model: GroupModel, event: GroupHistoryEvent): boolean {
  if (event.type === 'groupRead') return isShown(model, event);
  // The byte limit depends on all data of the group, which the model may not know.
  if (event.fault?.[0] === 'full') return true;
  const { mark } = model;
  const answer = model.change(event);
  if (event.outcome === 'unknown' || isAnswer(answer, event)) return true;
  model.rollBack(mark);
  return false;
}

/** The most sessions that are expired in combination to explain a change's result. */
const ENDED_MAX = 3;

/** The same, after expiring as few sessions as possible. */
export function tryApplyAfterExpiries(model: GroupModel, event: GroupHistoryEvent): boolean {
  const sessions = sessionsIn(model, event);
  // A read shows which nodes are gone.
  if (event.type === 'groupRead') return sessions.length > 0 && tryApplyAfter(model, event, sessions, sessions.length);
  for (let count = 1; count <= Math.min(sessions.length, ENDED_MAX); count++) {
    if (tryApplyAfter(model, event, sessions, count)) return true;
  }
  return sessions.length > ENDED_MAX && tryApplyAfter(model, event, sessions, sessions.length);
}

/** Tries every way to expire `count` of the sessions first. */
function tryApplyAfter(
  model: GroupModel,
  event: GroupHistoryEvent,
  sessions: readonly Session[],
  count: number,
): boolean {
  if (count === 0) return tryApplyDirectly(model, event);
  for (let at = 0; at + count <= sessions.length; at++) {
    const [client, number] = sessions[at] as Session;
    const { mark } = model;
    model.end(client, number);
    if (tryApplyAfter(model, event, sessions.slice(at + 1), count - 1)) return true;
    model.rollBack(mark);
  }
  return false;
}

/** Applies an unacknowledged change. Returns false if it has no effect in this state. */
export function tryApplyPending(model: GroupModel, event: GroupChangeEvent): boolean {
  const { mark } = model;
  return model.change(event).nodes !== undefined && model.mark > mark;
}

/** A client, and the number of one of its sessions. */
type Session = readonly [client: string, number: number];

/** The sessions whose expiry could explain the result. Expiring one expires the client's earlier ones too. */
function sessionsIn(model: GroupModel, event: GroupHistoryEvent): readonly Session[] {
  const sessions = new Map<string, number>();
  const ask = (name: string): void => {
    const node = model.node(name);
    if (node === null || node.owner === null) return;
    sessions.set(node.owner, Math.max(node.session, sessions.get(node.owner) ?? 0));
  };
  const askBelow = (path: string, shown: ReadonlySet<string>): void => {
    if (event.space === 'keys') return;
    for (const name of model.below('tree', path)) if (!shown.has(name)) ask(`${path === '/' ? '' : path}/${name}`);
  };
  if (event.type === 'groupRead') {
    if (event.outcome === 'absent') ask(nodeName(event.space, event.path));
    if (event.below !== undefined) askBelow(event.path, new Set(event.below));
    return [...sessions];
  }
  for (const { kind, path } of event.parts) {
    if (path === undefined) continue;
    ask(nodeName(event.space, path));
    if (event.space === 'tree') ask(parentOf(path));
    // A node with children cannot be removed.
    if (kind === 'remove') askBelow(path, new Set());
  }
  const own = [event.client, model.sessionOf(event.client)] as const;
  const isOwnNamed = sessions.get(own[0]) === own[1];
  return model.hasSession(event.client) && !isOwnNamed ? [...sessions, own] : [...sessions];
}

/** The nodes that an operation reads or may change. */
export function touched(event: GroupHistoryEvent): readonly string[] {
  const paths = event.type === 'groupRead' ? [event.path] : event.parts.map(({ path }) => path);
  const names = new Set<string>();
  for (const path of paths) {
    // Opening or closing a session affects all its nodes.
    if (path === undefined) names.add(SESSIONS);
    else {
      const name = nodeName(event.space, path);
      names.add(name);
      if (event.space === 'tree' && name !== '/') names.add(parentOf(name));
    }
  }
  if (event.type === 'groupChange' && event.parts.some(({ ephemeral }) => ephemeral === true)) names.add(SESSIONS);
  if (event.type === 'groupRead' && event.space === 'keys' && event.below !== undefined) names.add(ALL_KEYS);
  return [...names];
}

/** A pseudo-node for the sessions of all clients. */
const SESSIONS = '*sessions';
/** A pseudo-node for all keys, on which a list of keys depends. */
export const ALL_KEYS = '*keys';
