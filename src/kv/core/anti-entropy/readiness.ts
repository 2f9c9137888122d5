import type { Corrections } from '../editions/corrections.js';
import type { FirstSync } from './first-sync.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';
import type { Staging } from './staging.js';

/**
 * What a replica may have to refuse. It always accepts writes, and serves a get of a key that it has.
 *
 * - `read needs`, `write needs`: a read, or a write, whose session depends on earlier writes.
 * - `absence`: the answer that one key does not exist.
 * - `ranges`: reads of several keys, watches and lists of conflicts.
 * - `checks`: the checks of a batch, and preconditions.
 * - `absent checks`: those of them whose key the replica lacks.
 * - `followers`: devices, queries and the hub.
 * - `peers`: pulls and bundles.
 * - `traffic`: `/ready`.
 * - `copies`: complete scans and backups, digests, and the removal of unreferenced attachments. The status then says that the
 *   replica is catching up, and clients and devices prefer another.
 */
export type Use =
  | 'read needs'
  | 'write needs'
  | 'absence'
  | 'ranges'
  | 'checks'
  | 'absent checks'
  | 'followers'
  | 'peers'
  | 'traffic'
  | 'copies';

/** What a replica refuses in each state. In any other, also while a snapshot is staged, it serves everything. */
const REFUSED = {
  /** Its first sync has shown nothing yet, or the caller has asked it to wait until it is whole. */
  empty: ['absence', 'ranges', 'checks', 'followers', 'traffic', 'copies'],
  /** Its first sync has shown a part of the store. */
  partial: ['checks', 'followers', 'traffic', 'copies'],
  /** Its first sync is unfinished, and has once stopped for minutes. */
  interrupted: ['absent checks', 'traffic', 'copies'],
  /** Its first sync is unfinished, and the caller has asked it to serve. */
  unguarded: ['copies'],
  /** It merges a staged snapshot. That ends without the network, so the driver lets these calls wait. */
  installing: ['ranges', 'checks', 'followers', 'peers'],
  /** Its bases have pages whose writes are not claimed. */
  merging: ['checks', 'followers'],
  /** Those pages have removed values, whose replacements may be in the log that follows. */
  behind: ['read needs', 'write needs', 'ranges', 'checks', 'followers', 'traffic', 'copies'],
  /** A correction has dropped writes, which may have pruned any write that a session has seen. Their copies are awaited. */
  corrected: ['read needs', 'checks', 'followers'],
} as const satisfies Record<string, readonly Use[]>;

type State = keyof typeof REFUSED;

const WHOLE: readonly State[] = [];

interface ReadinessParts<Op, Value> {
  readonly firstSync: FirstSync;
  readonly staging: Staging<Op, Value>;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly corrections: Corrections<Op, Value>;
}

/** Decides what a replica serves. */
export class Readiness<Op, Value> {
  readonly #parts: ReadinessParts<Op, Value>;

  constructor(parts: ReadinessParts<Op, Value>) {
    this.#parts = parts;
  }

  serves(use: Use): boolean {
    const { states } = this;
    return states === WHOLE || !states.some((state) => (REFUSED[state] as readonly Use[]).includes(use));
  }

  /** The rows of the table that apply. */
  get states(): readonly State[] {
    const { firstSync, staging, incoming, corrections } = this.#parts;
    const { stage } = firstSync;
    let states = stage === null ? WHOLE : [stage];
    if (staging.installing !== undefined) states = [...states, 'installing'];
    if (incoming.awaited !== null) states = [...states, incoming.isBehind ? 'behind' : 'merging'];
    return corrections.awaitsCopies ? [...states, 'corrected'] : states;
  }
}
