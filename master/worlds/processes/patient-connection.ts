import type { Done } from '../../../src/base/outcome.js';
import { ReplicaConnection, type ReplicaConnectionOptions } from '../../../src/rpc/client.js';
import type { ServedCallName } from '../../../src/rpc/services.js';
import { PATIENCE_MS } from '../patience.js';

/** A healthy member may hold these calls during an election. The master repeats them, so they keep their timeouts. */
const REPEATED: ReadonlySet<ServedCallName> = new Set<ServedCallName>(['confirm', 'handOver']);

/** A connection that extends the timeout of a call to PATIENCE_MS if `shouldWait`. */
export class PatientConnection extends ReplicaConnection {
  readonly #shouldWait: () => boolean;

  constructor(options: ReplicaConnectionOptions, shouldWait: () => boolean) {
    super(options);
    this.#shouldWait = shouldWait;
  }

  override call(name: ServedCallName, request: unknown, timeoutMs: number, done: Done<never>): void {
    const waits = this.#shouldWait() && !REPEATED.has(name);
    super.call(name, request, waits ? Math.max(timeoutMs, PATIENCE_MS) : timeoutMs, done);
  }
}
