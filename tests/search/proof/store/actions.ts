import type { ReplicaId } from '../../../../src/base/ids.js';
import { clientId } from './client-states.js';

/** One event of a run. Replicas and clients are numbered from 0; `asker` is the replica that pulls. */
export type Action =
  /** The asker sends a request. With `report` it also asks for a stability report. */
  | { readonly kind: 'ask' | 'report'; readonly asker: number; readonly peer: number }
  /** The peer answers the request. */
  | { readonly kind: 'answer'; readonly asker: number; readonly peer: number }
  /** The asker integrates the answer. */
  | { readonly kind: 'take'; readonly asker: number; readonly peer: number }
  /** The message in flight is lost, and the asker notices. */
  | { readonly kind: 'cut'; readonly asker: number; readonly peer: number }
  /** The process exits, and restarts with its stored data. */
  | { readonly kind: 'crash'; readonly replica: number }
  | { readonly kind: 'compact'; readonly replica: number }
  /** The client runs the next line of its program at the replica. */
  | { readonly kind: 'do'; readonly client: number; readonly replica: number }
  /** The client sends its write to the replica and does not wait for the answer. */
  | { readonly kind: 'lose'; readonly client: number; readonly replica: number }
  /** A write that the client sent without waiting arrives at the replica. */
  | { readonly kind: 'arrive'; readonly client: number; readonly replica: number; readonly time: number };

/** Returns an action as a word of a path. */
export function wordOf(action: Action, ids: readonly ReplicaId[]): string {
  if ('asker' in action) return `${action.kind}:${ids[action.asker]}:${ids[action.peer]}`;
  if (action.kind === 'arrive') return `arrive:${clientId(action.client)}:${ids[action.replica]}:${action.time}`;
  if ('client' in action) return `${action.kind}:${clientId(action.client)}:${ids[action.replica]}`;
  return `${action.kind}:${ids[action.replica]}`;
}
