import { baseIdOf, originOf, replicaIdOf } from '../../../src/base/ids.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { copyOf, TERMS } from './replicas.js';

/* Replicas whose restrictions are records in their own stores, so that one with an empty disk knows of none. */

const RECORDS = '\u0000access/';
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
const WINDOW_MS = 100;

/** A record is `\0access/NAME/PREFIX`, and counts as signed if this is its value. */
export const SIGNED = { kind: 'put', value: encoder.encode('signed') } as const;
export const recordKey = (name: string, prefix: string) => `${RECORDS}${name}/${prefix}`;

function trustOver(self: string, storage: MemoryStorage<never>) {
  let known = null;
  const read = () => {
    const keys = [];
    storage.walk(RECORDS, false, (key) => key.startsWith(RECORDS) && keys.push(key) > 0);
    const prefixes = new Map(keys.map((key) => /^[^/]*\/([^/]*)\/(.*)$/s.exec(key).slice(1) as [string, string]));
    return { keys, prefixes };
  };
  const current = () => {
    known ??= read();
    return known;
  };
  const prefixOf = (id) => current().prefixes.get(baseIdOf(id)) ?? '';
  const isWider = (a, b) => prefixOf(a) !== prefixOf(b) && prefixOf(b).startsWith(prefixOf(a));
  const isSigned = (key, { value }) => key.startsWith(RECORDS) && decoder.decode(value) === 'signed';
  const restrictionsOf = (id) =>
    prefixOf(id) === ''
      ? null
      : {
          isRevoked: false,
          mayWrite: (key) => key.startsWith(RECORDS) || key.startsWith(prefixOf(id)),
          isForged: (key, operation) => key.startsWith(RECORDS) && !isSigned(key, operation),
          isTrustedFor: (origin) => baseIdOf(replicaIdOf(origin)) === baseIdOf(id) || isWider(id, replicaIdOf(origin)),
        };
  return {
    restrictionsOf: (id) => (isWider(id, self) ? null : restrictionsOf(id)),
    isRestricted: (id) => prefixOf(id) !== '',
    own: () => restrictionsOf(self),
    refusalOf: (key) => (restrictionsOf(self)?.mayWrite(key) === false ? 'forbidden' : null),
    isValid: () => true,
    changing: (key) => {
      if (key.startsWith(RECORDS)) known = null;
    },
    records: {
      all: () => current().keys,
      on: (id) => current().keys.filter((key) => key.startsWith(recordKey(baseIdOf(id), ''))),
      isKey: (key) => key.startsWith(RECORDS),
      isSigned,
    },
  };
}

export class Shop {
  now = Date.UTC(2027, 0, 4);
  starts = 0;
  readonly machines = new Map<string, Machine>();
  readonly links: [Machine, Machine][];
  readonly clock: 'hybrid' | 'logical';

  /** Each link is two names with a space between them. */
  constructor(links: readonly string[], clock: 'hybrid' | 'logical' = 'hybrid') {
    this.clock = clock;
    const names = links.map((link) => link.split(' '));
    for (const id of new Set(names.flat())) {
      const peers = names.filter((link) => link.includes(id)).map((link) => link.find((it) => it !== id));
      this.machines.set(id, new Machine(this, id, peers));
    }
    this.links = names.map(([a, b]) => [this.at(a), this.at(b)]);
  }

  at(id: string): Machine {
    return this.machines.get(id);
  }

  /** Syncs over every link, without compacting. */
  sync(rounds = 4): void {
    for (let round = 0; round < rounds; round++) {
      this.now += 1;
      for (const [a, b] of this.links) {
        a.pull(b);
        b.pull(a);
      }
    }
  }

  /** Syncs, and lets enough time pass for all that is stable to be compacted. */
  settle(rounds = 3): void {
    for (let round = 0; round < rounds; round++) {
      this.sync(2);
      // A replica that has served a snapshot compacts nothing for a minute.
      this.now += 61_000;
      this.sync(2);
      for (const machine of this.machines.values()) machine.compact();
    }
  }
}

export class Machine {
  storage = new MemoryStorage(kvOperationCodec);
  replica;
  /** The error of the last pull from each peer. */
  readonly errors = new Map<string, string | null>();
  readonly id: string;
  readonly #shop: Shop;
  readonly #peers: readonly string[];

  constructor(shop: Shop, id: string, peers: readonly string[]) {
    [this.#shop, this.id, this.#peers] = [shop, id, peers];
    this.open();
  }

  /** Accepts one operation, or a batch. Returns its stamp, or null if it is refused. */
  write(operations: Record<string, object>) {
    const parts = Object.entries(operations).map(([key, operation]) => ({ key, operation }));
    const request = { client: `c${++this.#shop.now}`, clientTime: 1, after: 0, needs: null };
    const reply = this.replica.accept({ ...request, ...(parts.length === 1 ? parts[0] : { parts }) }, this.#shop.now);
    return reply.kind === 'accepted' ? reply.stamp : null;
  }

  limit(name: string, prefix: string): void {
    this.write({ [recordKey(name, prefix)]: SIGNED });
  }

  get(key: string): string | null {
    const reply = this.replica.read({ key, needs: null }, this.#shop.now);
    return reply.kind === 'found' ? decoder.decode(reply.value) : null;
  }

  blockedWith({ id }: Machine) {
    return this.replica.restrictions.blockedWith(id, this.#shop.now);
  }

  /** Does what `barista limit --accept` does. */
  accept(peer: Machine): void {
    this.replica.restrictions.acceptFrom(peer.id, this.#shop.now);
    for (let tries = 0; tries < 8 && this.replica.restrictions.accepted.length > 0; tries++) {
      peer.pull(this);
      this.pull(peer);
    }
  }

  compact(): void {
    while (this.replica.compact(this.#shop.now));
  }

  backup() {
    return { storage: copyOf(this.storage), origin: this.replica.origin };
  }

  /** Starts with an empty disk, or with a restored backup. */
  replace(backup?): void {
    this.storage = backup === undefined ? new MemoryStorage(kvOperationCodec) : copyOf(backup.storage);
    this.open();
  }

  /** Starts on a disk that went back, which it cannot notice. */
  revert({ storage, origin }): void {
    this.storage = copyOf(storage);
    this.open(origin);
    if (this.replica.incarnation.hasLeft) this.open();
  }

  /** Pulls as a driver does. It stops after `batches`, and `tamper` changes the peer's replies. */
  pull(peer: Machine, { batches = 1_000, writesMax = 100, tamper = (batch) => batch } = {}): void {
    const [to, from, { now }] = [this.replica, peer.replica, this.#shop];
    const isTrusted = () => to.restrictions.of(peer.id) === null;
    this.errors.set(peer.id, null);
    for (let left = batches; left > 0; left--) {
      const request = to.nextPull(peer.id, { writesMax, bytesMax: 1_000_000, report: true, compare: true });
      if (from.restrictions.of(this.id) === null) from.incarnation.noteSuccessor(request.seen);
      const served = from.incarnation.successor === null ? from.serve(request, now) : null;
      if (from.incarnation.successor !== null || from.incarnation.copied !== null)
        return this.#interrupted(peer, () => peer.renew());
      const outcome = 'kind' in served ? served : to.integrate(peer.id, request, tamper(served), now);
      if (outcome.kind === 'refused') this.errors.set(peer.id, outcome.code);
      if (outcome.kind === 'renew') to.incarnation.noteSuccessor(served.seen);
      const isRetired = outcome.code === 'ERR_RETIRED' && isTrusted();
      if (outcome.kind === 'renew' || isRetired || to.incarnation.copied !== null) return this.renew();
      if (outcome.kind !== 'integrated') break;
      if (!outcome.more && !(served.comparison && to.status.isComparing(peer.id))) return;
      if (left === 1 && batches >= 1_000) throw new Error(`the pull of ${this.id} from ${peer.id} does not end`);
    }
    to.interrupted(peer.id);
  }

  #interrupted(peer: Machine, then: () => void): void {
    this.replica.interrupted(peer.id);
    then();
  }

  renew(): void {
    const { accepted } = this.replica.restrictions;
    this.replica.leave(this.#shop.now);
    this.open();
    for (const peer of accepted) this.replica.restrictions.acceptFrom(peer, this.#shop.now);
  }

  /** Starts on the present disk. Without an origin, it takes a new incarnation. */
  open(origin?): void {
    const shop = this.#shop;
    shop.now += 1;
    this.replica = new Replica({
      origin: origin ?? originOf(this.id as never, ++shop.starts),
      terms: { ...TERMS, clock: shop.clock, retryWindowMs: shop.clock === 'hybrid' ? WINDOW_MS : 2 },
      machine: kvMachine,
      storage: this.storage,
      trust: trustOver(this.id, this.storage as never),
      peers: this.#peers,
      life: ++shop.starts,
      steady: () => shop.now,
      limits: { compareKeys: 8 },
    });
  }
}
