/*
 * The history lines of a group: its changes, and reads of its tree and keys. docs/internals/formats/recorded-history.md
 * describes them.
 */

export type GroupSpace = 'tree' | 'keys';

/** One part of a change. `version` is the node's expected version: 0 if it must not exist, absent for any. */
export interface GroupPart {
  /** `open` and `end` open and close the client's session. They are never combined with other parts. */
  readonly kind: 'create' | 'set' | 'put' | 'remove' | 'check' | 'open' | 'end';
  readonly path?: string;
  readonly value?: string;
  readonly version?: number;
  /** Set if the node is removed when the client's session closes. */
  readonly ephemeral?: true;
  /** Set for a sequential node: its parent's next sequence number is appended to its path. */
  readonly numbered?: true;
}

interface GroupEvent {
  readonly client: string;
  readonly space: GroupSpace;
  /** Milliseconds of the observer's clock. `end` is null if no reply came. */
  readonly begin: number;
  readonly end: number | null;
  /** The log index in the reply. */
  readonly index?: number;
}

/** An atomic batch of parts. */
export interface GroupChangeEvent extends GroupEvent {
  readonly type: 'groupChange';
  readonly parts: readonly GroupPart[];
  /**
   * `changed`: it took effect. `refused`: it was committed, but a precondition failed. `failed`: it was never executed.
   * `unknown`: it may have taken effect, or may still.
   */
  readonly outcome: 'changed' | 'refused' | 'failed' | 'unknown';
  /** For `changed`: the resulting path and version of each part. */
  readonly nodes?: readonly (readonly [path: string, version: number])[];
  /** For `refused`: the reason, the index of the failed part, and the version of its node. */
  readonly fault?: readonly [why: string, at: number, version: number];
}

export interface GroupReadEvent extends GroupEvent {
  readonly type: 'groupRead';
  readonly path: string;
  /** `current` is linearizable. `leader` and `here` may be stale. */
  readonly at: 'current' | 'leader' | 'here';
  readonly outcome: 'found' | 'absent' | 'failed';
  readonly value?: string;
  readonly version?: number;
  /** The children of a tree node, or the keys with the path as their prefix; absent: not requested. */
  readonly below?: readonly string[];
}

export type GroupHistoryEvent = GroupChangeEvent | GroupReadEvent;
