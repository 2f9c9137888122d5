import type { ValueOrigin } from '../kv/client-request.js';

/** Reads or changes the tree of a group. */
export interface TreeTask {
  readonly kind: 'tree';
  readonly subcommand: 'create' | 'set' | 'get' | 'list' | 'remove' | 'watch';
  readonly path: string;
  readonly value: ValueOrigin | null;
  readonly isSequential: boolean;
  /** True for a node that exists only while the command runs. */
  readonly isEphemeral: boolean;
  /** A shell command to run while the node is held; null for none. */
  readonly whileRuns: string | null;
  /** The version that the node must have; null: any. */
  readonly version: number | null;
  /** True to read the contacted replica's local copy. */
  readonly isLocalRead: boolean;
  readonly json: boolean;
}
