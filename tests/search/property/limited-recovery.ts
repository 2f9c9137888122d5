import { seededRandom } from '../../../src/base/random.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { type Machine, Shop } from '../../kv/core/shop.js';
import { increment, put, setAdd } from '../../kv/core/sites.js';

const ORDER = stampOrder('higher');
const PREFIXES = { till: 'shop/', kiosk: 'shop/', ship: 'ship/', cabin: 'ship/cabin/' };
const TOPOLOGIES = [
  ['depot till'],
  ['depot till', 'depot kiosk'],
  ['depot till', 'depot kiosk', 'till kiosk'],
  ['depot office', 'depot till', 'office till'],
  ['depot office', 'depot till', 'office kiosk'],
  ['depot ship', 'ship cabin', 'depot till'],
];
const KEYS = ['shop/', 'ship/', 'ship/cabin/', 'plan/'].flatMap((prefix) =>
  ['put', 'sum', 'set'].map((kind) => `${prefix}${kind}`),
);
/** An increment adds 4 to the power of its number on the key, so a sum shows how often each one counts. */
const INCREMENTS_MAX = 24;
const STEPS = 120;
/** How often the operator looks at the notices, and does what they say. */
const TURNS_MAX = 6;

/** The number of histories with each event, which shows that the search reaches it. */
export type Tally = Record<string, number>;

/**
 * Plays a cluster with restricted replicas, in which disks are lost, restored from any backup, or go back. A write that
 * any surviving disk shows is never lost there, and reaches all replicas once the operator has followed the notices.
 * Before that, each restricted replica's own writes under its prefix have reached its upstream neighbours. Returns the
 * error; null if there is none.
 */
export function playRecovery(seed: number, tally: Tally = {}, trace?: (step: string) => void): string | null {
  const random = seededRandom(seed);
  const pick = (from) => from[random.below(from.length)];
  const shop = new Shop(pick(TOPOLOGIES), random.below(4) === 0 ? 'logical' : 'hybrid');
  const machines = [...shop.machines.values()];
  const history = new History(machines);
  const backups = [];
  const events = new Set<string>();
  const write = (machine: Machine): void => {
    const keys = KEYS.filter((key) => random.below(3) === 0 || key.startsWith(PREFIXES[machine.id] ?? ''));
    history.write(machine, [...new Set([pick(keys), ...(random.below(4) === 0 ? [pick(keys)] : [])])]);
  };

  // The replicas write anywhere until they are restricted, while they are in sync.
  shop.sync();
  for (let count = random.below(2) * random.below(12); count > 0; count--) write(pick(machines));
  shop.sync();
  if (random.below(4) === 0) backups.push([shop.at('depot'), shop.at('depot').backup()]);
  for (const { id } of machines) if (id in PREFIXES) shop.at('depot').limit(id, PREFIXES[id]);
  shop.sync();
  // A replica that has not heard of its restriction discards its forbidden writes, which the other search covers.
  const mayWrite = (machine: Machine): boolean =>
    !(machine.id in PREFIXES) || machine.replica.restrictions.of(machine.id) !== null;

  for (let step = 0; step < STEPS; step++) {
    shop.now += random.below(40);
    const [dice, machine] = [random.below(100), pick(machines)];
    const [to, from] = pick(shop.links).toSorted(() => random.below(2) - 0.5);
    trace?.(`${step}: ${dice} ${machine.id}, ${to.id} from ${from.id}`);
    if (dice < 30) mayWrite(machine) && write(machine);
    else if (dice < 65) to.pull(from, { writesMax: 1 + random.below(8), batches: pick([1, 2, 999, 999]) });
    else if (dice < 80) machine.compact();
    else if (dice < 85) shop.settle(1);
    else if (dice < 88) machine.open(machine.replica.origin);
    else if (dice < 94) backups.push([machine, machine.backup()]);
    else if (dice < 96) to.replica.restrictions.acceptFrom(from.id, shop.now);
    else {
      const lost = random.below(4) === 0 ? machine : pick(machines.filter(({ id }) => !(id in PREFIXES)));
      const [source, backup] = backups.length === 0 || random.below(3) === 0 ? [] : pick(backups);
      const isReverted = source === lost && shop.clock === 'hybrid' && random.below(3) === 0;
      if (isReverted) lost.revert(backup);
      else lost.replace(backup);
      events.add(isReverted ? 'reverted' : backup === undefined ? 'replaced' : 'restored');
      trace?.(`lost ${lost.id}: ${[...events].at(-1)} ${backup?.origin}`);
      history.forget(lost);
    }
    const wrong = history.observe();
    if (wrong !== null) return `in step ${step}, ${wrong}`;
  }

  trace?.('settling');
  shop.settle();
  const pairs = shop.links.flatMap(([a, b]) => [[a, b] as const, [b, a] as const]);
  const early = history.observe() ?? pairs.map(([to, from]) => history.ownArrived(to, from)).find(Boolean);
  if (early) return `before any acceptance, ${early}`;
  for (let turn = 0; turn < TURNS_MAX; turn++) {
    const isEnded = (to, from) => ['ERR_RETIRED', 'ERR_IDENTITY'].includes(to.errors.get(from.id));
    const due = pairs.filter(([to, from]) => to.blockedWith(from).strandedThere > 0 || isEnded(to, from));
    for (const [to, from] of due.slice(0, 1 + random.below(3))) {
      trace?.(`${to.id} accepts ${from.id}`);
      to.accept(from);
      events.add('accepted');
    }
    shop.settle(2);
    const wrong = history.observe();
    if (wrong !== null) return `after an acceptance, ${wrong}`;
    if (due.length === 0 && history.divergence() === null) break;
  }
  for (const event of events) tally[event] = (tally[event] ?? 0) + 1;
  const left = pairs.find(([to, from]) => to.errors.get(from.id) || Object.values(to.blockedWith(from)).some(isAny));
  const [to, from] = left ?? [];
  const blocked =
    left && `${to.id} has ${to.errors.get(from.id)} ${JSON.stringify(to.blockedWith(from))} with ${from.id}`;
  return history.divergence() ?? blocked ?? null;
}

const isAny = (it: number | readonly string[]): boolean => (typeof it === 'number' ? it : it.length) > 0;

/** The writes of a history, and which of them each disk has shown. */
class History {
  readonly #machines: readonly Machine[];
  readonly #writes = new Map<string, { stamp; text: string; by: Machine }[]>();
  /** By machine and key, the writes that count in its value. */
  readonly #shown = new Map<Machine, Map<string, readonly object[]>>();

  constructor(machines: readonly Machine[]) {
    this.#machines = machines;
    for (const key of KEYS) this.#writes.set(key, []);
  }

  write(by: Machine, keys: readonly string[]): void {
    const numberOf = (key: string): number => this.#writes.get(key).length;
    if (keys.some((key) => numberOf(key) >= INCREMENTS_MAX)) return;
    const operationOf = (key: string) =>
      key.endsWith('sum') ? increment(4 ** numberOf(key)) : (key.endsWith('set') ? setAdd : put)(`${numberOf(key)}`);
    const stamp = by.write(Object.fromEntries(keys.map((key) => [key, operationOf(key)])));
    for (const key of stamp === null ? [] : keys) this.#writes.get(key).push({ stamp, text: `${numberOf(key)}`, by });
  }

  forget(machine: Machine): void {
    this.#shown.delete(machine);
  }

  /** Checks that no disk has lost a write that it showed, and that none counts one twice. */
  observe(): string | null {
    for (const machine of this.#machines) {
      const shown = this.#shown.get(machine) ?? new Map();
      this.#shown.set(machine, shown);
      for (const key of KEYS) {
        const now = this.#counted(machine, key);
        if (new Set(now).size < now.length) return `${machine.id} counts a write twice in ${key}=${machine.get(key)}`;
        const lost = shown.get(key)?.find((write) => !this.#stands(key, write, now));
        if (lost)
          return `${machine.id} has lost write ${lost.text} of ${lost.stamp.origin}: ${key}=${machine.get(key)}`;
        shown.set(key, now);
      }
    }
    return null;
  }

  /** Checks that a neighbour has the writes that a restricted replica made under its prefix, and still shows. */
  ownArrived(to: Machine, from: Machine): string | null {
    // A replica whose disk went back to an ended incarnation is refused, and only a trusted peer can renew it.
    if (from.replica.restrictions.of(to.id) !== null || from.replica.membership.hasEnded(to.replica.origin))
      return null;
    for (const key of KEYS) {
      if (!key.startsWith(PREFIXES[from.id])) continue;
      const there = this.#counted(to, key);
      // A later put had replaced it in a snapshot, for which the neighbour claimed it. That put may be lost since.
      const wasReplaced = (it) =>
        key.endsWith('put') && to.replica.seen().includes(it.stamp) && this.#writes.get(key).at(-1) !== it;
      // A replaced replica may have got its earlier writes back only in an unfinished snapshot.
      const own = this.#counted(from, key).filter((it) => it.by === from && from.replica.seen().includes(it.stamp));
      const lacking = own.find((it) => !this.#stands(key, it, there) && !wasReplaced(it));
      if (lacking) return `${to.id} lacks write ${lacking.text} of ${lacking.stamp.origin} on ${key}`;
    }
    return null;
  }

  divergence(): string | null {
    const [first, ...others] = this.#machines;
    for (const key of KEYS) {
      const other = others.find((it) => it.get(key) !== first.get(key));
      if (other) return `${key} is ${first.get(key)} at ${first.id}, and ${other.get(key)} at ${other.id}`;
    }
    return null;
  }

  /** The writes in a value, each as often as it counts. */
  #counted(machine: Machine, key: string) {
    const [value, writes] = [machine.get(key), this.#writes.get(key)];
    if (value === null) return [];
    if (key.endsWith('put')) return [writes[value]];
    if (key.endsWith('set')) return JSON.parse(value).map((member) => writes[member]);
    return writes.flatMap((write, at) => Array(Math.floor(Number(value) / 4 ** at) % 4).fill(write));
  }

  /** True if the write counts, or a later put has replaced it. Of two equal accept times, a renamed branch may win. */
  #stands(key: string, write, counted): boolean {
    if (!key.endsWith('put')) return counted.includes(write);
    return counted.some(({ stamp }) => ORDER(stamp, write.stamp) >= 0 || stamp.acceptTime === write.stamp.acceptTime);
  }
}
