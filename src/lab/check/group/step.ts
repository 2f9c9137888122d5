import type { GroupChangeEvent, GroupHistoryEvent } from './events.js';
import { above, type GroupModel, isAnswer, isShown, nodeName } from './model.js';

/** The place of an operation in the order that its index gives it: a read stands behind the change of that index. */
export function placeOf({ type, index = 0 }: GroupHistoryEvent): number {
  return 2 * index + (type === 'groupRead' ? 1 : 0);
}

/**
 * Lets an operation take effect in the model if its answer is the one that the model gives. Else it returns false, and
 * the model is as it was. Sessions may have ended before, without anybody being told.
 */
export function take(model: GroupModel, event: GroupHistoryEvent): boolean {
  return takePlainly(model, event) || takeAfterEnds(model, event);
}

/** The same while no session ends. */
export function takePlainly(model: GroupModel, event: GroupHistoryEvent): boolean {
  if (event.type === 'groupRead') return isShown(model, event);
  // The limit on bytes depends on all that a group holds.
  if (event.fault?.[0] === 'full') return true;
  const { mark } = model;
  const answer = model.change(event);
  if (event.outcome === 'unknown' || isAnswer(answer, event)) return true;
  model.takeBack(mark);
  return false;
}

/** The most sessions whose ends are tried together to explain the answer to a change. */
const ENDED_MAX = 3;

/** The same after as few sessions as possible have ended. */
export function takeAfterEnds(model: GroupModel, event: GroupHistoryEvent): boolean {
  const sessions = sessionsIn(model, event);
  // A read shows which nodes are gone.
  if (event.type === 'groupRead') return sessions.length > 0 && takeAfter(model, event, sessions, sessions.length);
  for (let count = 1; count <= Math.min(sessions.length, ENDED_MAX); count++) {
    if (takeAfter(model, event, sessions, count)) return true;
  }
  return sessions.length > ENDED_MAX && takeAfter(model, event, sessions, sessions.length);
}

/** Tries it after `count` of the sessions have ended. */
function takeAfter(model: GroupModel, event: GroupHistoryEvent, sessions: readonly Session[], count: number): boolean {
  if (count === 0) return takePlainly(model, event);
  for (let at = 0; at + count <= sessions.length; at++) {
    const [client, number] = sessions[at] as Session;
    const { mark } = model;
    model.end(client, number);
    if (takeAfter(model, event, sessions.slice(at + 1), count - 1)) return true;
    model.takeBack(mark);
  }
  return false;
}

/** Lets a change without an answer take effect. False if it has none just here. */
export function takeUnanswered(model: GroupModel, event: GroupChangeEvent): boolean {
  const { mark } = model;
  return model.change(event).nodes !== undefined && model.mark > mark;
}

/** A session: the client, and which of its sessions it is. */
type Session = readonly [client: string, number: number];

/** The sessions that may have ended, as far as that could explain the answer. With one end all before it of a client. */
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
    if (event.space === 'tree') ask(above(path));
    // A node with others below it cannot be removed.
    if (kind === 'remove') askBelow(path, new Set());
  }
  const own = [event.client, model.sessionOf(event.client)] as const;
  const isOwnNamed = sessions.get(own[0]) === own[1];
  return model.hasSession(event.client) && !isOwnNamed ? [...sessions, own] : [...sessions];
}

/** The names of the nodes on which an answer depends, or that a change may change. */
export function touched(event: GroupHistoryEvent): readonly string[] {
  const paths = event.type === 'groupRead' ? [event.path] : event.parts.map(({ path }) => path);
  const names = new Set<string>();
  for (const path of paths) {
    // A change of a session concerns all that it owns.
    if (path === undefined) names.add(SESSIONS);
    else {
      const name = nodeName(event.space, path);
      names.add(name);
      if (event.space === 'tree' && name !== '/') names.add(above(name));
    }
  }
  if (event.type === 'groupChange' && event.parts.some(({ ephemeral }) => ephemeral === true)) names.add(SESSIONS);
  if (event.type === 'groupRead' && event.space === 'keys' && event.below !== undefined) names.add(ALL_KEYS);
  return [...names];
}

/** Stands for the sessions of all clients. */
const SESSIONS = '*sessions';
/** Stands for every key, as a list of keys depends on all. */
export const ALL_KEYS = '*keys';
