import {
  baseIdOf,
  type ClientId,
  incarnationOf,
  type Origin,
  originOf,
  type ReplicaId,
  replicaIdOf,
} from '../../../src/base/ids.js';
import { type Random, seededRandom } from '../../../src/base/random.js';
import type { PullBatch } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, nameStamp, stampOrder } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import type { ReplicaRestrictions, Trust } from '../../../src/kv/core/restricted/trust.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';

type Core = Replica<KvOperation, Uint8Array>;
type Batch = PullBatch<KvOperation>;

/** The prefix that each replica may write under, as one of them knows it; null: everything. */
type View = Readonly<Record<string, string | null>>;

/** The limits at first. `cabin` is reached through `ship` alone. */
const LIMITS: View = {
  shore: null,
  office: null,
  ship: 'ship/',
  cabin: 'ship/cabin/',
  kiosk: 'kiosk/',
  thief: 'thief/',
};
const LINKS = [
  ['shore', 'office'],
  ['shore', 'ship'],
  ['office', 'ship'],
  ['ship', 'cabin'],
  ['kiosk', 'shore'],
  ['kiosk', 'office'],
  ['kiosk', 'ship'],
  ['thief', 'shore'],
  ['thief', 'office'],
  ['thief', 'kiosk'],
] as const;
/** The limits after those of the office have changed. Each replica learns of that at a different time. */
const LATER: View = { ...LIMITS, office: 'ship/' };
const KEYS = ['ship/log', 'ship/cabin/1', 'ship/cabin/2', 'kiosk/a', 'kiosk/b', 'plan', 'thief/x'];
const ORDER = stampOrder('higher');
const WINDOW = 2;
/**
 * The number of all-to-all pulls after which replicas must converge, in turns of 12 rounds; and the maximum if limits
 * have changed.
 */
const SETTLING_MIN = 3;
const SETTLING_MAX = 12;

const nameOf = (id: string): string => baseIdOf(id as ReplicaId);

/** True if `id` may write all that `other` may, and more. */
function isAbove(view: View, id: string, other: string): boolean {
  const [wide, narrow] = [view[id], view[other]];
  if (wide === undefined || narrow === undefined || wide === narrow) return false;
  return wide === null || narrow?.startsWith(wide) === true;
}

/** Says how far `self` trusts the others. */
function trustOf(self: string, view: () => View): Trust<KvOperation> {
  return {
    restrictionsOf: (id) => {
      const name = nameOf(id);
      return view()[name] === null || isAbove(view(), name, self) ? null : restrictionsOf(view(), name);
    },
    isRestricted: (id) => view()[nameOf(id)] !== null,
    own: () => (view()[self] === null ? null : restrictionsOf(view(), self)),
    refusalOf: () => null,
    isValid: (key) => key !== 'forbidden',
    changing: () => undefined,
  };
}

function restrictionsOf(view: View, name: string): ReplicaRestrictions {
  const prefix = view[name];
  return {
    isRevoked: false,
    mayWrite: (key) => prefix === null || (prefix !== undefined && key.startsWith(prefix)),
    isTrustedFor: (origin) => nameOf(replicaIdOf(origin)) === name || isAbove(view, name, nameOf(replicaIdOf(origin))),
  };
}

interface Written extends AcceptStamp {
  readonly key: string;
  readonly value: string;
}

/** How many reads and final values were checked, and how many of them needed a write that was excused. */
export interface Tally {
  checks: number;
  excuses: number;
}

interface Client {
  readonly id: ClientId;
  time: number;
  readonly writes: { readonly key: string; readonly stamp: AcceptStamp }[];
}

/**
 * Plays a cluster in which some replicas may write under only one prefix, and one of them is Byzantine. The others must
 * converge, lose none of their writes, and keep the sessions' guarantees. With `areChanged` a replica gets limits
 * meanwhile. The only writes that may be lost are those that its new limits forbid, and that never reached the shore, which
 * is then the only unrestricted replica. Returns the error; null if there is none.
 */
export function playLimited(
  seed: number,
  areChanged: boolean,
  tally: Tally = { checks: 0, excuses: 0 },
): string | null {
  const random = seededRandom(seed);
  let isHonest = true;
  /** The thief turns Byzantine before this step, after all replicas have compacted. */
  const turnsAt = random.below(330);
  /** The limits of the office begin to change before this step. */
  const changesAt = random.below(500);
  const storages = new Map(Object.keys(LIMITS).map((id) => [id, new MemoryStorage<KvOperation>(kvOperationCodec)]));
  const views = new Map<string, View>(Object.keys(LIMITS).map((id) => [id, LIMITS]));
  const viewOf = (id: string) => (): View => views.get(id) as View;
  const cores = new Map([...storages].map(([id, storage]) => [id, open(id, 1, storage, viewOf(id))]));
  const clients = [1, 2].map((number): Client => ({ id: `c${number}` as ClientId, time: 0, writes: [] }));
  const written: Written[] = [];
  /** The writes that the shore was sent and did not deny, by stamp. */
  const delivered = new Set<string>();
  const isExcused = (key: string, stamp: AcceptStamp): boolean =>
    [...views.values()].includes(LATER) &&
    replicaIdOf(stamp.origin) === 'office' &&
    !restrictionsOf(LATER, 'office').mayWrite(key) &&
    !delivered.has(nameStamp(stamp));
  /** The writes that the office claimed when it last believed that it was unrestricted, and so pruned. */
  let pruning = new VersionVector();
  /**
   * True if a replica may claim the write without having it, until a sync or repair: a write of the office that it may
   * have discarded, or one that the office pruned while it was unrestricted, with those that this one had pruned.
   */
  const mayBeHidden = ({ writes }: Client, key: string, stamp: AcceptStamp): boolean => {
    if (![...views.values()].includes(LATER)) return false;
    const isOfOffice = ({ origin }: AcceptStamp): boolean => replicaIdOf(origin) === 'office';
    const isAtShore = delivered.has(nameStamp(stamp)) && core('shore').seen().includes(stamp);
    if (isOfOffice(stamp) && !isAtShore && !restrictionsOf(LATER, 'office').mayWrite(key)) return true;
    const since = writes.filter((it) => it.key === key && ORDER(stamp, it.stamp) <= 0).map((it) => it.stamp);
    const own = since.find(isOfOffice);
    return own !== undefined && since.some((later) => ORDER(own, later) < 0 && pruning.includes(later));
  };
  const core = (id: string): Core => cores.get(id) as Core;
  let now = 1_000;
  /** Acts like the driver, which ignores restricted peers here. */
  const renew = (id: string, peer: string): null => {
    const left = core(id);
    if (left.restrictions.of(peer as ReplicaId) !== null) return null;
    left.leave(now);
    const storage = storages.get(id) as MemoryStorage<KvOperation>;
    cores.set(id, open(id, incarnationOf(left.origin) + 1, storage, viewOf(id)));
    return null;
  };
  const pull = (to: string, from: string, steps: number): string | null => {
    const wrong = pullFrom(to, from, steps);
    if (wrong !== null) core(to).interrupted(from as ReplicaId);
    return [to, from].includes('thief') && !isHonest ? null : wrong;
  };
  const pullFrom = (to: string, from: string, steps: number): string | null => {
    for (let step = 0; step < steps; step++) {
      const limits = { writesMax: 1 + random.below(4), bytesMax: 1_000, report: random.below(2) === 0 };
      // A withdrawn write may have pruned an earlier one, which only a repair restores.
      const request = core(to).nextPull(from as ReplicaId, { ...limits, compare: areChanged });
      const answer = core(from).serve(request, now);
      if ('kind' in answer && answer.code === 'ERR_BEHIND') return null;
      if ('kind' in answer && answer.code === 'ERR_RETIRED') return renew(to, from);
      if ('kind' in answer) return `${to} is refused by ${from}: ${answer.code} ${answer.message}`;
      const said = from === 'thief' && !isHonest ? lie(answer, random) : answer;
      const outcome = core(to).integrate(from as ReplicaId, request, said, now);
      if (to === 'shore' && from === 'office' && viewOf(to)() === LIMITS && outcome.kind === 'integrated')
        for (const write of said.writes) delivered.add(nameStamp(write));
      if (outcome.kind === 'renew') return renew(to, from);
      if (outcome.kind === 'refused' && outcome.code === 'ERR_BEHIND') return null;
      if (outcome.kind === 'refused' && outcome.code === 'ERR_DENIED' && from === 'office') {
        core(to).interrupted(from as ReplicaId);
        return null;
      }
      if (outcome.kind === 'refused') return `${to} refuses ${from}: ${outcome.message}`;
      if (outcome.kind !== 'integrated' || !outcome.more) return null;
      if (random.below(12) === 0) {
        core(to).interrupted(from as ReplicaId);
        return null;
      }
    }
    return null;
  };

  const settle = (): string | null => {
    for (let round = 0; round < 12; round++) {
      now += 1;
      for (const replica of cores.values()) while (replica.compact(now));
      for (const [a, b] of LINKS) {
        const wrong = pull(a, b, 1_000) ?? pull(b, a, 1_000);
        if (wrong !== null) return wrong;
      }
    }
    return null;
  };

  /** Describes how the replicas diverge, or what one has lost; null if nothing is wrong. */
  const disagreement = (): string | null => {
    const others = [...cores].filter(([id]) => isHonest || id !== 'thief');
    for (const [id, replica] of others) {
      for (const key of KEYS) {
        if (!isHonest && key.startsWith('thief/')) continue;
        const found = textUnder(replica, key, now);
        const all = written.filter((write) => write.key === key).sort(ORDER);
        // A forbidden write that another replica has received stays there, and is accepted.
        const last = all.findLast((write) => !isExcused(key, write) || write.value === found);
        tally.checks += 1;
        if (last !== all.at(-1)) tally.excuses += 1;
        const value = last?.value ?? 'absent';
        if (found !== value) return `${id} has ${found} under ${key}, not ${value}`;
        if (found !== textUnder(core('shore'), key, now)) return `${id} has ${found} under ${key}, unlike the shore`;
      }
      for (const [other, { status, origin }] of others) {
        if (!replica.seen().covers(origin, status.lastOwn)) return `${id} does not claim what ${other} wrote`;
      }
      for (const { key } of replica.reader.entries(null, now)) {
        if (!KEYS.includes(key) && !key.startsWith('thief/')) return `${id} has ${key}`;
      }
    }
    return null;
  };

  for (let step = 0; step < 250; step++) {
    now += random.below(3);
    if (viewOf('office')() === LIMITS) pruning = core('office').seen();
    if (areChanged && step >= changesAt && random.below(8) === 0) views.set(pick([...cores.keys()], random), LATER);
    if (step === turnsAt) {
      const wrong = settle();
      if (wrong !== null) return wrong;
      isHonest = false;
    }
    if (random.below(3) === 0) {
      const client = pick(clients, random);
      const key = pick(KEYS, random);
      const at = pick([...cores.keys()], random);
      if (!restrictionsOf(viewOf(at)(), at).mayWrite(key) || (at === 'thief' && !isHonest)) continue;
      const value = `${client.id}-${client.time + 1}`;
      const after = Math.max(0, ...client.writes.map(({ stamp }) => stamp.acceptTime));
      client.time += 1;
      const operation = { kind: 'put', value: new TextEncoder().encode(value) } as const;
      const request = { client: client.id, clientTime: client.time, key, operation, after, needs: null };
      const reply = core(at).accept(request, now);
      // The thief may have taken the client's next times, on its own keys.
      if (reply.kind !== 'accepted' && key.startsWith('thief/')) continue;
      if (reply.kind !== 'accepted') return `${at} does not accept: ${JSON.stringify(reply)}`;
      client.writes.push({ key, stamp: reply.stamp });
      written.push({ ...reply.stamp, key, value });
    } else if (random.below(4) === 0) {
      const client = pick(clients, random);
      const at = pick([...cores.keys()], random);
      if (client.writes.length === 0) continue;
      const { key, stamp } = pick(client.writes, random);
      if (at === 'thief' || (key.startsWith('thief/') && !isHonest)) continue;
      tally.checks += 1;
      if (mayBeHidden(client, key, stamp)) {
        tally.excuses += 1;
        continue;
      }
      const reply = core(at).read({ key, needs: new VersionVector([[stamp.origin, stamp.acceptTime]]) }, now);
      if (reply.kind === 'absent') return `${at} claims ${stamp.acceptTime}@${stamp.origin} and lacks ${key}`;
      if (reply.kind === 'found' && ORDER(reply.stamp, stamp) < 0) {
        return `${at} claims ${stamp.acceptTime}@${stamp.origin} and shows ${key} as of ${reply.stamp.acceptTime}`;
      }
    } else {
      const [a, b] = pick(LINKS, random);
      const wrong = random.below(2) === 0 ? pull(a, b, 4) : pull(b, a, 4);
      if (wrong !== null) return wrong;
    }
    if (random.below(20) === 0) core(pick([...cores.keys()], random)).compact(now);
  }
  const isChanged = [...views.values()].includes(LATER);
  if (isChanged) for (const id of views.keys()) views.set(id, LATER);
  const retired = isHonest ? null : core('shore').retire('thief' as ReplicaId);
  if (retired !== null) return retired.message;
  // When limits change, the replicas in turn discard what they may not hold, and pull again what the others have.
  for (let time = 1; ; time++) {
    // A replica that has served a snapshot compacts nothing for a minute.
    if (isChanged) now += 61_000;
    const unsettled = settle();
    if (unsettled !== null) return unsettled;
    // The operator accepts the writes that are stranded at honest replicas.
    for (const [to, from] of LINKS.flatMap(([a, b]) => [[a, b] as const, [b, a] as const])) {
      if ((isHonest || from !== 'thief') && core(to).restrictions.blockedWith(from as ReplicaId, now).strandedThere > 0)
        core(to).restrictions.acceptFrom(from as ReplicaId, now);
    }
    const wrong = time < SETTLING_MIN ? null : disagreement();
    if (time >= SETTLING_MIN && (wrong === null || time === (isChanged ? SETTLING_MAX : SETTLING_MIN))) return wrong;
  }
}

function textUnder(replica: Core, key: string, now: number): string {
  const reply = replica.read({ key, needs: null }, now);
  return reply.kind === 'found' ? new TextDecoder().decode(reply.value) : reply.kind;
}

function open(id: string, incarnation: number, storage: MemoryStorage<KvOperation>, view: () => View): Core {
  return new Replica({
    origin: originOf(id as ReplicaId, incarnation),
    terms: { protocol: 1, cluster: 'limits', tieBreak: 'higher', clock: 'logical', retryWindowMs: WINDOW },
    machine: kvMachine,
    storage,
    trust: trustOf(id, view),
    peers: LINKS.filter((link) => (link as readonly string[]).includes(id)).map(([a, b]) => (a === id ? b : a)),
  });
}

/** A thief's batch: it writes beyond its permissions, and claims, reports and retires whatever it likes. */
function lie(batch: Batch, random: Random): Batch {
  const seen = batch.seen.clone();
  const shore = originOf('shore' as ReplicaId, 1);
  const thief = originOf('thief' as ReplicaId, 1);
  const far = batch.seen.highestTime() + 5;
  const forged = (origin: Origin, key: string): Batch => {
    seen.raise(origin, far);
    const operation = { kind: 'put', value: new TextEncoder().encode('stolen') } as const;
    const write = { origin, acceptTime: far, client: 'c1' as ClientId, clientTime: 1_000, key, operation };
    return { ...batch, store: null, writes: [...batch.writes, write], seen, more: batch.more && batch.store === null };
  };
  const page = (entries): Batch => {
    seen.raise(thief, far);
    const store = { time: far, vector: seen.clone(), after: null, upTo: null, entries, forgotten: seen.clone() };
    return { ...batch, writes: [], more: true, seen, store };
  };
  switch (random.below(12)) {
    case 9:
      return page([]);
    case 10:
      return page(forged(thief, 'plan').writes.slice(-1));
    case 11:
      return page(forged(shore, 'kiosk/a').writes.slice(-1));
    case 0:
      return forged(thief, 'plan');
    case 1:
      return forged(shore, 'plan');
    case 2:
      return forged(shore, 'thief/x');
    case 3:
      return forged(thief, 'thief/x');
    case 4:
      seen.raise(shore, far + 1_000);
      return { ...batch, seen };
    case 5:
      return { ...batch, writes: [], store: null, more: false };
    case 6:
      return { ...batch, report: { attestations: [], retired: [shore, originOf('kiosk' as ReplicaId, 1)] } };
    case 7:
      seen.raise(originOf('office' as ReplicaId, 7), 0);
      return { ...batch, seen, standing: { ...batch.standing, base: far, admitsAfter: far } };
    default:
      return batch;
  }
}

function pick<T>(from: readonly T[], random: Random): T {
  return from[random.below(from.length)] as T;
}
