/*
 * The lines of a history that tell of a group: changes that it agreed on, and reads of its tree and keys.
 * docs/reference/formats/recorded-history.md describes them.
 */

export type GroupSpace = 'tree' | 'keys';

/** One part of a change. `version` is the version that the node must have; 0: it must be absent; absent: any will do. */
export interface GroupPart {
  /** `open` begins the session of the client, and `end` ends it. They stand alone. */
  readonly kind: 'create' | 'set' | 'put' | 'remove' | 'check' | 'open' | 'end';
  readonly path?: string;
  readonly value?: string;
  readonly version?: number;
  /** Set if the node ends with the session of the client. */
  readonly ephemeral?: true;
  /** Set if the node gets the next number of its parent behind its path. */
  readonly numbered?: true;
}

interface GroupEvent {
  readonly client: string;
  readonly space: GroupSpace;
  /** Milliseconds of the observer's clock. `end` is null if it was never answered. */
  readonly begin: number;
  readonly end: number | null;
  /** The place in the log that the answer carries. */
  readonly index?: number;
}

/** Several parts that take effect together, or not at all. */
export interface GroupChangeEvent extends GroupEvent {
  readonly type: 'groupChange';
  readonly parts: readonly GroupPart[];
  /**
   * `changed`: it took effect. `refused`: the group agreed that it cannot. `failed`: nobody carried it out. `unknown`:
   * it may have taken effect, or may do so yet.
   */
  readonly outcome: 'changed' | 'refused' | 'failed' | 'unknown';
  /** For `changed`: the path and the version of each part, which the group gave it. */
  readonly nodes?: readonly (readonly [path: string, version: number])[];
  /** For `refused`: why, the position of the part that cannot be made, and the version of its node. */
  readonly fault?: readonly [why: string, at: number, version: number];
}

export interface GroupReadEvent extends GroupEvent {
  readonly type: 'groupRead';
  readonly path: string;
  /** `current` is as new as all that was answered before. `leader` and `here` may be older. */
  readonly at: 'current' | 'leader' | 'here';
  readonly outcome: 'found' | 'absent' | 'failed';
  readonly value?: string;
  readonly version?: number;
  /** The names right below a node of the tree, or the keys that begin with the path; absent: nobody asked. */
  readonly below?: readonly string[];
}

export type GroupHistoryEvent = GroupChangeEvent | GroupReadEvent;
