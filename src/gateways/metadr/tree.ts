import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { BaristaError } from '../../base/errors.js';
import { type Done, promised } from '../../base/outcome.js';
import { isUnreachable } from '../../base/retry/failures.js';
import type { GroupService, GroupStatus, NodeReply } from '../../group/host/calls.js';
import type { Answer } from '../../group/machine/group-state.js';
import type { NodeChange, NodeFault } from '../../group/machine/nodes.js';
import type { Call, ErrorName, Result } from './calls.js';

/** The calls of a group that the gateway needs. */
export type Tree = Pick<GroupService, 'groupState' | 'confirm' | 'agree' | 'readNode'>;

/** How long a call waits for a quorum; the same as in metaDR. */
const QUORUM_MS = 2_000;
/** The interval at which to poll for a leader. */
const POLL_MS = 20;

const FAULTS: Readonly<Partial<Record<NodeFault, ErrorName>>> = {
  exists: 'KEY_ALREADY_PRESENT',
  absent: 'KEY_NOT_PRESENT',
  'no parent': 'KEY_HAS_NO_PARENT',
  // An ephemeral node cannot have children. metaDR has no error for that.
  'parent is ephemeral': 'KEY_HAS_NO_PARENT',
  'has children': 'KEY_HAS_CHILDREN',
  // As after a timeout, the change may have been applied.
  forgotten: 'QUORUM_NOT_REACHED',
};

/** Thrown when the tree has reached its size limit. */
export class FullError extends Error {}

/** Serves the calls of one connection, one at a time, from the tree of a group. */
export class TreeClient {
  readonly #tree: Tree;
  readonly #client = randomUUID();
  #clientTime = 0;

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  async answer(call: Call): Promise<Result> {
    try {
      return await this.#answer(call);
    } catch (thrown) {
      if (!(thrown instanceof BaristaError)) throw thrown;
      return errorOf(isUnreachable(thrown.code) ? 'QUORUM_NOT_REACHED' : 'STATUS_NOT_NORMAL');
    }
  }

  async #answer(call: Call): Promise<Result> {
    const wrong = await this.#notReadyReason();
    if (wrong !== null) return errorOf(wrong);
    const path = pathOf(call);
    if (path === null) return errorOf('KEY_MALFORMED');
    if (call.name === 'get' || call.name === 'list') {
      const request = { space: 'tree', path, at: 'current', budgetMs: QUORUM_MS } as const;
      const { node, children } = await promised<NodeReply>((done) => this.#tree.readNode(request, done));
      if (node === null) return errorOf('KEY_NOT_PRESENT');
      if (call.name === 'get') return { kind: 'value', value: node.value };
      return { kind: 'names', names: children.map((name) => Buffer.from(name)).sort(Buffer.compare) };
    }
    // Confirm the quorum first: a change appended without one could commit later, which metaDR rules out.
    const since = await promised<number>((done) => this.#tree.confirm(undefined, done));
    return this.#change(changeOf(call, path), since);
  }

  async #change(change: NodeChange, since: number): Promise<Result> {
    const clientTime = ++this.#clientTime;
    const action = { kind: 'change', space: 'tree', changes: [change] } as const;
    const command = { client: this.#client, clientTime, answered: clientTime, action, since, budgetMs: QUORUM_MS };
    const { result } = await promised((done: Done<Answer>) => this.#tree.agree(command, done));
    if (result.kind === 'changed') return errorOf('NONE');
    const error = FAULTS[result.fault];
    if (error === undefined) throw new FullError(result.fault);
    return errorOf(error);
  }

  /** Returns the reason why this member cannot serve calls; null if it is the leader. Waits during an election. */
  async #notReadyReason(): Promise<ErrorName | null> {
    for (const until = performance.now() + QUORUM_MS; performance.now() < until; await pause(POLL_MS)) {
      const { id, number, leader } = await promised<GroupStatus>((done) => this.#tree.groupState(undefined, done));
      if (id === null) return 'STATUS_NOT_NORMAL';
      if (leader !== null) return leader === number ? null : 'REPLICA_NOT_PRIMARY';
    }
    return 'QUORUM_NOT_REACHED';
  }
}

/** Returns the normalized path of the call's node; null if it is malformed. */
function pathOf({ name, key }: Call): string | null {
  const text = key.toString('latin1');
  if (name === 'list' && text === '/') return text;
  return /^\/[\w/]*\w$/.test(text) ? text.replaceAll(/\/+/g, '/') : null;
}

function changeOf(call: Extract<Call, { name: 'create' | 'set' | 'remove' }>, path: string): NodeChange {
  switch (call.name) {
    case 'create':
      return { kind: 'create', path, value: call.value, isEphemeral: false, isNumbered: false };
    case 'set':
      return { kind: 'set', path, value: call.value, version: null };
    case 'remove':
      return { kind: 'remove', path, version: null };
  }
}

function errorOf(error: ErrorName): Result {
  return { kind: 'error', error };
}
