import type { ClientId } from '../../../src/base/ids.js';
import { type AcceptStamp, nameWrite, stampOrder, type Write } from '../../../src/kv/core/model/write.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { conflictsOf } from '../../kv/core/replicas.js';
import type { Node } from './membership-node.js';

const order = stampOrder('higher');
const decoder = new TextDecoder();

/** What is written to a key; 'any' of all kinds. */
export type KeyUse = 'put' | 'increment' | 'append' | 'any';

export function useOf(key: string): KeyUse {
  if (key.startsWith('n')) return 'increment';
  if (key.startsWith('l')) return 'append';
  return key.startsWith('m') ? 'any' : 'put';
}

/** What was accepted of one operation: every stamp it ever had. */
interface Operation {
  readonly key: string;
  readonly client: ClientId;
  readonly clientTime: number;
  readonly isDelete: boolean;
  readonly operation: KvOperation;
  readonly stamps: AcceptStamp[];
}

/** Knows every stamp that was ever issued, and decides what replicas must show at the end, when all have synced. */
export class Judge {
  readonly #operations = new Map<string, Operation>();
  readonly #retryWindow: number;
  readonly #apart = new Set<string>();
  /** The expiry of each put with a time to live, by stamp and key, as reported by the accepting replica. */
  readonly #ends = new Map<string, number>();

  /** `retryWindow`: in accept times. */
  constructor(retryWindow: number) {
    this.#retryWindow = retryWindow;
  }

  stamped(write: Write<KvOperation>): void {
    const { key, client, clientTime, origin, acceptTime, operation } = write;
    const name = `${client}:${clientTime} ${key}`;
    const isDelete = operation.kind === 'delete';
    const known = this.#operations.get(name) ?? { key, client, clientTime, isDelete, operation, stamps: [] };
    const stamp = { origin, acceptTime };
    const place = nameWrite(write);
    if (operation.kind === 'put' && operation.expires !== undefined && !this.#ends.has(place))
      this.#ends.set(place, operation.expires);
    if (!known.stamps.some((other) => order(other, stamp) === 0)) known.stamps.push(stamp);
    this.#operations.set(name, known);
  }

  /** Notes the retries of which the replica has compacted one stamp without holding another. */
  compacted({ replica }: Node): void {
    const seen = replica.seen();
    const isHeld = ({ origin, acceptTime }: AcceptStamp): boolean => seen.covers(origin, acceptTime);
    for (const [name, { stamps }] of this.#operations) {
      if (!stamps.every(isHeld) && stamps.some((it) => isHeld(it) && it.acceptTime <= replica.status.base))
        this.#apart.add(name);
    }
  }

  /**
   * Names a put in the replica's log whose expiry differs from that at the accepting replica; null if there is none.
   */
  judgeEnds({ id, storage }: Node): string | null {
    if (this.#ends.size === 0) return null;
    for (const write of [...storage.keys()].flatMap((key) => storage.history(key))) {
      const { operation, valueDropped } = write;
      const end = this.#ends.get(nameWrite(write));
      if (valueDropped === true || operation.kind !== 'put' || end === undefined || operation.expires === end) continue;
      return `${id} has ${nameWrite(write)} end at ${operation.expires}, and not at ${end}`;
    }
    return null;
  }

  /** True if a client that had seen `last` was shown something older. */
  isOlder(shown: AcceptStamp, last: AcceptStamp): boolean {
    return order(shown, this.#effective(last)) < 0;
  }

  /**
   * What is wrong with keys that were read in one state: `shown` has the stamp of each, null where there is nothing. A key that
   * shows a part of a batch goes with the others only if they show the batch, or what was accepted after its first stamp. Null if
   * nothing is wrong.
   */
  judgeTogether(shown: ReadonlyMap<string, AcceptStamp | null>): string | null {
    for (const [key, stamp] of shown) {
      if (stamp === null) continue;
      const part = [...this.#operations.values()].find(
        (other) => other.key === key && other.stamps.some((own) => order(own, stamp) === 0),
      );
      if (part === undefined) continue;
      const batch = [...this.#operations.values()].filter(
        ({ client, clientTime }) => client === part.client && clientTime === part.clientTime,
      );
      const first = firstOf(batch.flatMap(({ stamps }) => stamps));
      for (const { key: other } of batch) {
        const beside = shown.get(other);
        if (beside === undefined || useOf(other) === 'any') continue;
        const isThere = beside === null ? this.#isDeletedSince(other, first) : order(beside, first) >= 0;
        if (isThere) continue;
        const what = beside === null ? 'nothing' : nameOf(beside);
        return `${key} shows ${nameOf(stamp)} of ${part.client}:${part.clientTime}, and beside it ${other} shows ${what}`;
      }
    }
    return null;
  }

  #isDeletedSince(key: string, stamp: AcceptStamp): boolean {
    return [...this.#operations.values()].some(
      (other) => other.key === key && other.isDelete && order(lastOf(other.stamps), stamp) >= 0,
    );
  }

  /** What is wrong with what the replicas show; null if nothing is. */
  judge(nodes: readonly Node[], keys: readonly string[], now: number): string | null {
    const [first] = nodes as readonly [Node];
    const asOf = Math.max(...nodes.map(({ replica }) => replica.reading(now)));
    for (const node of nodes) {
      if (valuesOf(node, asOf) !== valuesOf(first, asOf)) return `the stores of ${node.id} and ${first.id} differ`;
      if (!node.replica.seen().equals(first.replica.seen())) return `the vectors of ${node.id} and ${first.id} differ`;
    }
    for (const key of keys) {
      const use = useOf(key);
      if (use === 'any') continue;
      const wrong = use === 'put' ? this.#judgeKey(first, key) : this.#judgeSum(first, key);
      if (wrong !== null) return `${key}: ${wrong}`;
    }
    return null;
  }

  /**
   * Each operation counts once. A retry may count again if a replica compacted one of its stamps without the other, or
   * if they are further apart than the retry window. An append may be missing if a conflict has it.
   */
  #judgeSum({ replica }: Node, key: string): string | null {
    const listed = conflictsOf(replica).filter((it) => it.key === key && it.operation.kind === 'total');
    const reply = replica.read({ key, needs: null }, 0);
    const text = reply.kind === 'found' ? decoder.decode(reply.value) : '';
    const parts = text.split(';').slice(0, -1);
    let [least, most] = [0, 0];
    for (const { key: written, operation, stamps, client, clientTime } of this.#operations.values()) {
      if (written !== key) continue;
      if (operation.kind !== 'increment' && operation.kind !== 'append') continue;
      const times = stamps.map(({ acceptTime }) => acceptTime);
      const isApart = this.#apart.has(`${client}:${clientTime} ${key}`);
      const isOnce = Math.max(...times) - Math.min(...times) < this.#retryWindow && !isApart;
      if (operation.kind === 'increment') {
        least += operation.by;
        most += (isOnce ? 1 : times.length) * operation.by;
        continue;
      }
      const part = decoder.decode(operation.bytes).slice(0, -1);
      const count = parts.filter((other) => other === part).length;
      const isListed = listed.some((it) => decoder.decode(it.operation.value).split(';').includes(part));
      if ((count < 1 && !isListed) || count > (isOnce ? 1 : times.length)) {
        return `${part} of ${client}:${clientTime}, stamped ${stamps.map(nameOf)}, is there ${count} times: ${text}`;
      }
    }
    if (useOf(key) === 'append') return null;
    const sum = text === '' ? 0 : Number(text);
    return sum >= least && sum <= most ? null : `${sum}, where all come to ${least} to ${most}`;
  }

  /** An operation that was sent to two replicas has two stamps, and takes effect at the lower. */
  #effective(stamp: AcceptStamp): AcceptStamp {
    for (const { stamps } of this.#operations.values()) {
      if (stamps.some((other) => order(other, stamp) === 0)) return firstOf(stamps);
    }
    return stamp;
  }

  /** The key shows an operation that no other one follows, whichever of its stamps is used. */
  #judgeKey({ replica }: Node, key: string): string | null {
    const all = [...this.#operations.values()].filter((operation) => operation.key === key);
    const reply = replica.read({ key, needs: null }, 0);
    const shown =
      reply.kind === 'found'
        ? all.filter(({ stamps }) => stamps.some((stamp) => order(stamp, reply.stamp) === 0))
        : all.filter(({ isDelete }) => isDelete);
    if (reply.kind !== 'found' && shown.length === 0)
      return all.length === 0 ? null : `${key} is absent, and nobody deleted it`;
    const fits = shown.some((candidate) =>
      all.every((other) => other === candidate || order(firstOf(other.stamps), lastOf(candidate.stamps)) < 0),
    );
    if (fits) return null;
    const names = all.map(({ client, clientTime, isDelete, stamps }) => {
      return `${client}:${clientTime}${isDelete ? 'x' : ''} ${stamps.map(nameOf).join('/')}`;
    });
    const what = reply.kind === 'found' ? nameOf(reply.stamp) : 'nothing';
    return `${key} shows ${what}, which others stand after: ${names.join(', ')}`;
  }
}

/** All that a replica shows, as a text. */
export function stateOf({ replica, storage }: Node): string {
  const log = [...replica.log(null)].map(
    (write) => `${nameOf(write)} ${write.key} ${write.client}:${write.clientTime}`,
  );
  const store = [...replica.reader.entries(null, 0)].map(({ key, value }) => {
    const reply = replica.read({ key, needs: null }, 0);
    return `${key}=${value.join()}@${reply.kind === 'found' ? nameOf(reply.stamp) : ''}`;
  });
  const { base } = replica.status;
  const retired = replica.membership.retired.toSorted();
  return `${store.join(' ')} | seen ${replica.seen()} | base ${base} retired ${retired} | log ${storage.size}: ${log}`;
}

export function nameOf({ origin, acceptTime }: AcceptStamp): string {
  return `${acceptTime}@${origin}`;
}

/** What it shows, but for what has expired by the accept time `asOf`. */
function valuesOf({ replica }: Node, asOf: number): string {
  return [...replica.reader.entries(null, 0)]
    .map(({ key, value }) => {
      const reply = replica.read({ key, needs: null }, 0);
      const expires = reply.kind === 'found' ? reply.expires : undefined;
      return expires !== undefined && expires <= asOf
        ? ''
        : `${key}=${value.join()}${expires === undefined ? '' : ` until ${expires}`} `;
    })
    .join('');
}

function firstOf(stamps: readonly AcceptStamp[]): AcceptStamp {
  return [...stamps].sort(order)[0] as AcceptStamp;
}

function lastOf(stamps: readonly AcceptStamp[]): AcceptStamp {
  return [...stamps].sort(order).at(-1) as AcceptStamp;
}
