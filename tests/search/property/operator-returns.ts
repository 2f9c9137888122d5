import { pickOf, type Random } from '../../../src/base/random.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { linksOf, type Machine, nameOf, type OperatorCluster, type Story, USES } from './operator-cluster.js';

const order = stampOrder('higher');

/**
 * Draws a story in which several replicas return at once. The replicas form a chain or a full mesh. Twice, the network
 * splits and one side may retire the whole other side. Replicas are restored from old backups, and many pulls are
 * interrupted after a few writes.
 */
export function drawReturns(random: Random, world: string, use: keyof typeof USES, keyCount: number): Story {
  const machines = Array.from({ length: 3 + random.below(3) }, (_, m) => m);
  const reach = random.below(2) === 0 ? 1 : machines.length;
  const compacts = random.below(2) === 0;
  const links = linksOf(machines, reach);
  const keys = Array.from({ length: keyCount }, (_, i) => `${use}-${i}`);
  const steps: string[] = [];
  /** By machine, the number of the backup that it will be restored from. */
  const backups = new Map<number, number>();
  let backupCount = 0;

  function backUpOrRestore(m: number): string {
    const backup = backups.get(m);
    if (backups.delete(m)) return `restore ${m} ${backup}`;
    backups.set(m, backupCount++);
    return `backup ${m}`;
  }

  function drawStep([m, p]: readonly [number, number]): string {
    const dice = random.below(100);
    if (dice < 20) return `write ${m} ${pickOf(keys, random)} ${USES[use][0]} 0 new`;
    if (dice < 24) return backUpOrRestore(m);
    if (dice < 33 && compacts) return `compact ${m} Infinity`;
    return dice < 55 ? `pull ${m} ${p} ${1 + random.below(4)}` : `pull ${m} ${p}`;
  }

  function drawSteps(working: typeof links, count: number): void {
    for (let left = count; left > 0 && working.length > 0; left--)
      steps.push(`${random.below(300)} ${drawStep(pickOf(working, random))}`);
  }

  for (let split = 0; split < 2; split++) {
    const side = machines.filter(() => random.below(3) === 0);
    const others = machines.filter((m) => !side.includes(m));
    const within = links.filter(([m, p]) => side.includes(m) === side.includes(p));
    drawSteps(within, 25);
    if (random.below(3) > 0) steps.push(...side.flatMap((m) => others.map((p) => `0 retire ${m} ${p}`)));
    drawSteps(links, 40);
  }
  return { world, keys, sides: machines.map(() => 0), hub: 0, reach, steps };
}

/**
 * A replica that serves a session which needs a write has that write, or a later one on its key, among the writes that
 * it claims. Showing the write is not enough: a peer takes over for which needs the replica answers, and is sent only
 * the claimed writes. Returns what went wrong, or null.
 */
export function checkRelayedClaims(cluster: OperatorCluster, { replica, storage }: Machine): string | null {
  const seen = replica.seen();
  for (const write of cluster.written) {
    const [stamp] = write.copies;
    const claimed = storage.history(write.key).findLast((logged) => seen.includes(logged));
    if ([claimed, storage.base(write.key)].some((last) => last != null && order(last, stamp) >= 0)) continue;
    if (replica.reader.missing(new VersionVector([[stamp.origin, stamp.acceptTime]])) !== null) continue;
    return `${replica.origin} serves a session that needs ${nameOf(write)}, and cannot relay that write`;
  }
  return null;
}
