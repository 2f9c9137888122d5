import { BaristaError, type ErrorCode } from '../../src/base/errors.js';
import type { StabilizeReply } from '../../src/kv/core/messages/admin.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import type { Topology } from './topology.js';

/**
 * Makes a replica pull from its neighbours until none has more writes for it. Rejects if the replica itself is
 * unreachable.
 */
export type PullFrom = (replica: string, neighbours: readonly string[]) => Promise<StabilizeReply>;

interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
}

/**
 * Makes the replicas of one network partition exchange writes until their vectors, and so their writes, are equal. If
 * all respond, one sweep is enough. Later sweeps omit failed links, so that a hung replica does not block the others.
 * Failures are reported at the end. A replica that learns that it was retired takes a new incarnation, and is asked
 * again. One that rejects a pull with ERR_BEHIND first pulls from its neighbours.
 */
export async function stabilizePart(part: Topology, pullFrom: PullFrom): Promise<void> {
  const failures: Failure[] = [];
  const renewed = new Set<string>();
  const behind = new Set<string>();
  let unsettled = [part];
  while (unsettled.length > 0) {
    const rest = await Promise.all(
      unsettled.map((smaller) => sweepOnce(smaller, pullFrom, failures, { renewed, behind })),
    );
    unsettled = rest.flat();
  }
  const [first] = failures;
  if (first === undefined) return;
  const others = failures.length > 1 ? ` (and ${failures.length - 1} more)` : '';
  throw BaristaError.of(first.code, `${first.message}${others}`);
}

/** Sweeps a partition once, and returns the partitions that need another sweep. */
async function sweepOnce(
  part: Topology,
  pullFrom: PullFrom,
  failures: Failure[],
  { renewed, behind }: { readonly renewed: Set<string>; readonly behind: Set<string> },
): Promise<readonly Topology[]> {
  const ids = part.ids;
  const vectors = new Map<string, VersionVector>();
  let needsResweep = false;
  const fail = (failure: Failure): void => {
    needsResweep = true;
    failures.push(failure);
  };
  for (const round of part.sweep()) {
    const pulls = [...round].map(async ([replica, neighbours]) => {
      try {
        const { outcomes, seen } = await pullFrom(replica, neighbours);
        vectors.set(replica, seen);
        if (outcomes.some(({ error }) => error?.code === 'ERR_RETIRED') && !renewed.has(replica)) {
          // The change of incarnation aborted its other pulls.
          renewed.add(replica);
          needsResweep = true;
          return;
        }
        for (const { peer, error } of outcomes) {
          if (error === null) continue;
          if (error.code === 'ERR_BEHIND' && !behind.has(peer)) {
            behind.add(peer);
            needsResweep = true;
            // The next sweep shows whether that helped.
            await catchUp(peer, part.neighbours(peer), pullFrom).catch(() => undefined);
            continue;
          }
          part.unlink(replica, peer);
          fail({
            code: error.code,
            message: `replica ${replica} could not pull from replica ${peer}: ${error.message}`,
          });
        }
      } catch (error) {
        if (!(error instanceof BaristaError)) throw error;
        part.remove(replica);
        fail({ code: error.code, message: `replica ${replica} could not be asked to pull: ${error.message}` });
      }
    });
    await Promise.all(pulls);
    if (needsResweep) return part.parts(part.ids);
  }
  const [first, ...others] = ids.map((id) => vectors.get(id));
  return others.every((vector) => vector !== undefined && first?.equals(vector) === true) ? [] : [part];
}

/**
 * Makes a replica pull from its neighbours. The first pull may only reveal that it was retired; its next incarnation
 * then fetches everything.
 */
async function catchUp(replica: string, neighbours: readonly string[], pullFrom: PullFrom): Promise<void> {
  const { outcomes } = await pullFrom(replica, neighbours);
  if (outcomes.some(({ error }) => error?.code === 'ERR_RETIRED')) await pullFrom(replica, neighbours);
}
