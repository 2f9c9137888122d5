import type { ValueOrigin } from '../kv/client-request.js';

/** Reads or changes the tree of a group. */
export interface TreeTask {
  readonly kind: 'tree';
  readonly deed: 'create' | 'set' | 'get' | 'list' | 'remove' | 'watch';
  readonly path: string;
  readonly value: ValueOrigin | null;
  readonly isNumbered: boolean;
  /** True for a node that is there while the command runs. */
  readonly isEphemeral: boolean;
  /** A command for the shell, during which the node is there; null: none. */
  readonly whileRuns: string | null;
  /** The version that the node must have; null: any. */
  readonly version: number | null;
  /** True to read what the replica that is asked has. */
  readonly isHere: boolean;
  readonly json: boolean;
}
