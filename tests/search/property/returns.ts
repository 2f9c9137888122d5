import { incarnationOf } from '../../../src/base/ids.js';
import { pickOf, type Random, seededRandom } from '../../../src/base/random.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, stampOrder } from '../../../src/kv/core/model/write.js';
import {
  copyOf,
  fold,
  type Home,
  homeOf,
  introduce,
  LIMITS,
  openOver,
  put,
  renew,
  store,
} from '../../kv/core/replicas.js';

const TERMS = { clock: 'hybrid', retryWindowMs: 1_000 } as const;
const HEAL_ROUNDS = 40;
const order = stampOrder('higher');

/** A replica, and a peer that it pulls from. */
type Link = readonly [Home, Home];

/**
 * Random histories in which several replicas return at once. Replicas form a chain or a full mesh. They are retired, or
 * restored from old backups, and most pulls end immediately or after one write. Two rules are checked:
 *
 * - After each step, a replica that serves a session shows the write that the session needs, or a later one.
 * - At the end, when every link works, no replica takes a new incarnation any more and all show the same.
 *
 * Clients put, or with `appends` append. Returns what went wrong, or null.
 */
export function runReturns(seed: number, appends = false): string | null {
  return new History(seededRandom(seed), appends).play();
}

class History {
  readonly #random: Random;
  readonly #homes: Home[];
  readonly #links: Link[];
  readonly #backups = new Map<Home, Home['storage']>();
  readonly #written: { readonly key: string; readonly stamp: AcceptStamp }[] = [];
  readonly #appends: boolean;
  readonly #folds: boolean;
  #now = 1_000_000;
  #renewals = 0;

  constructor(random: Random, appends: boolean) {
    this.#appends = appends;
    this.#random = random;
    const homes = ['a', 'b', 'c', 'd', 'e'].slice(0, 3 + random.below(3)).map((id) => homeOf(id, TERMS));
    introduce(homes.map(({ replica }) => replica));
    const reach = random.below(2) === 0 ? 1 : homes.length;
    this.#homes = homes;
    this.#links = homes.flatMap((to, i) =>
      homes.filter((_, j) => i !== j && Math.abs(i - j) <= reach).map((from) => [to, from] as const),
    );
    this.#folds = random.below(2) === 0;
  }

  play(): string | null {
    for (let phase = 0; phase < 2; phase++) {
      const side = new Set(this.#homes.filter(() => this.#random.below(3) === 0));
      const within = this.#links.filter(([to, from]) => side.has(to) === side.has(from));
      const wrong = this.#steps(within, 25);
      if (wrong !== null) return wrong;
      if (this.#random.below(3) > 0) {
        const others = this.#homes.filter((home) => !side.has(home));
        for (const { replica } of side) for (const other of others) replica.retire(other.replica.id);
      }
      const later = this.#steps(this.#links, 40);
      if (later !== null) return later;
    }
    return this.#heal();
  }

  #steps(links: readonly Link[], count: number): string | null {
    for (let step = 0; step < count && links.length > 0; step++) {
      this.#now += this.#random.below(300);
      const [home, peer] = pickOf(links, this.#random);
      const dice = this.#random.below(100);
      if (dice < 20) this.#write(home);
      else if (dice < 24) this.#backUpOrRestore(home);
      else if (dice < 33 && this.#folds) fold(home.replica, this.#now);
      else this.#pull(home, peer, dice < 55 ? 1 + this.#random.below(4) : Number.POSITIVE_INFINITY);
      const wrong = this.#judge(home);
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #write({ replica }: Home): void {
    const count = this.#written.length;
    const key = `k${this.#random.below(12)}`;
    const request = put(`c${count}`, 1, key, `${count}`);
    const operation = this.#appends ? { kind: 'append', bytes: Buffer.from(`${count};`) } : request.operation;
    const reply = replica.accept({ ...request, operation }, this.#now);
    if (reply.kind === 'accepted') this.#written.push({ key, stamp: reply.stamp });
  }

  #backUpOrRestore(home: Home): void {
    const storage = this.#backups.get(home);
    if (storage === undefined) return void this.#backups.set(home, copyOf(home.storage));
    this.#backups.delete(home);
    const { id, origin } = home.replica;
    Object.assign(home, { storage, replica: openOver(storage, id, TERMS, { incarnation: incarnationOf(origin) + 1 }) });
  }

  /** Pulls one write at a time, and is interrupted after `batches` of them. */
  #pull(home: Home, { replica: from }: Home, batches: number): void {
    const to = home.replica;
    const limits = {
      ...LIMITS,
      writesMax: Number.isFinite(batches) ? 1 : LIMITS.writesMax,
      report: true,
      compare: true,
    };
    for (let left = Math.min(batches, 1_000); left > 0; left--) {
      const request = to.nextPull(from.id, limits);
      const batch = from.serve(request, this.#now);
      const outcome = 'kind' in batch ? batch : to.integrate(from.id, request, batch, this.#now);
      if (outcome.kind === 'renew' || (outcome.kind === 'refused' && outcome.code === 'ERR_RETIRED')) {
        this.#renewals += 1;
        return renew(home, this.#now);
      }
      if (outcome.kind !== 'integrated') break;
      if (!outcome.more && !to.status.isComparing(from.id)) return;
    }
    to.interrupted(from.id);
  }

  /** A peer takes over for which needs the replica answers, and is sent only the writes that it claims. */
  #judge({ replica, storage }: Home): string | null {
    const seen = replica.seen();
    for (const { key, stamp } of this.#written) {
      const claimed = storage.history(key).findLast(({ origin, acceptTime }) => seen.covers(origin, acceptTime));
      if ([claimed, storage.base(key)].some((last) => last != null && order(last, stamp) >= 0)) continue;
      const needs = new VersionVector();
      needs.raise(stamp.origin, stamp.acceptTime);
      if (replica.reader.missing(needs) !== null) continue;
      return `${replica.origin} serves a session that needs ${stamp.acceptTime}@${stamp.origin} of ${key}, and lacks it`;
    }
    return null;
  }

  #heal(): string | null {
    for (let round = 0; round < HEAL_ROUNDS; round++) {
      const before = this.#renewals;
      // Finally for long enough that no snapshot is still held for a receiving peer.
      this.#now += round < HEAL_ROUNDS / 2 ? 100 : 10_000;
      for (const [home, peer] of this.#links) this.#pull(home, peer, Number.POSITIVE_INFINITY);
      for (const { replica } of this.#homes) fold(replica, this.#now);
      const states = new Set(this.#homes.map(({ replica }) => `${replica.status.isBehind} ${store(replica)}`));
      const [{ replica: first }] = this.#homes as [Home];
      const isAgreed = this.#homes.every(
        ({ replica }) => !replica.status.isBehind && replica.seen().equals(first.seen()),
      );
      if (isAgreed && states.size === 1 && before === this.#renewals) return null;
    }
    const origins = this.#homes.map(({ replica }) => `${replica.origin} [${replica.seen()}] ${store(replica)}`);
    return `after ${HEAL_ROUNDS} rounds the replicas do not agree:\n${origins.join('\n')}`;
  }
}
