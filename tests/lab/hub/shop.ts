import { bytesOf } from '../../../src/base/byte-codec.js';
import type { ClientId, ReplicaId } from '../../../src/base/ids.js';
import { pickOf, type Random, seededRandom } from '../../../src/base/random.js';
import { readStatus } from '../../../src/hub/status.js';
import { type BatchPart, PROTOCOL_VERSION } from '../../../src/kv/core/messages/messages.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import { type KvOperation, kvMachine } from '../../../src/kv/machine/kv.js';
import { Network } from '../../../src/lab/sim/network.js';
import { wallClockAt } from '../../../src/lab/sim/process.js';
import { Recorder } from '../../../src/lab/sim/recorder.js';
import { REPLICA_CALLS, type ReplicaNetwork } from '../../../src/lab/sim/replica-calls.js';
import { Scheduler } from '../../../src/lab/sim/scheduler.js';
import { SimMachine } from '../../../src/lab/sim/sim-machine.js';
import { ITEM_KINDS, type ItemKind, itemOf, partOf } from './items.js';
import { Judge } from './judge.js';
import { type EngineData, ModelEngine, SITE } from './model-engine.js';
import { Till } from './till.js';

export const FAULTS = [
  'crash',
  'split',
  'outage',
  'poor-link',
  'backup',
  'wipe',
  'restore',
  'revert',
  'engine-backup',
  'engine-restore',
] as const;
export type Fault = (typeof FAULTS)[number];

const FEEDS = ['all', 'north', 'south'];
const PRICES = 4;
const TABLES = 12;

/** A site with its tills, its hub and its operator. The seed decides their number and their settings. */
export class Shop {
  readonly scheduler = new Scheduler();
  readonly recorder = new Recorder(this.scheduler, () => undefined);
  readonly engine: ModelEngine;
  readonly judge: Judge;
  readonly tills: Till[] = [];
  readonly #random: Random;
  readonly #network: ReplicaNetwork;
  readonly #feeds: readonly string[];
  readonly #counts = new Map<ItemKind, number>();
  #engineBackup: EngineData;
  #ids = 0;
  #isHealed = false;

  constructor(seed: number, checksum: (bytes: Uint8Array) => number, feeds: number) {
    const { scheduler, recorder } = this;
    const random = seededRandom(seed);
    const [now, fail] = [() => wallClockAt(scheduler, 0), (failure: string) => recorder.failed(failure)];
    this.#random = random;
    this.#network = new Network(REPLICA_CALLS, scheduler, seededRandom(seed + 1), recorder);
    this.#feeds = FEEDS.slice(0, feeds);
    this.engine = new ModelEngine(now, random.below(5) === 0 ? ['sale/', 'count/', 'table/1'] : null, this.#feeds);
    this.#engineBackup = this.engine.copy();
    this.judge = new Judge(this.engine, now, fail);
    const ids = ['a', 'b', 'c'].slice(0, pickOf([1, 2, 2, 3], random));
    const retryWindowMs = pickOf([500, 600_000], random);
    const terms = {
      protocol: PROTOCOL_VERSION,
      cluster: SITE,
      tieBreak: 'higher',
      clock: 'hybrid',
      retryWindowMs,
    } as const;
    const core = random.below(3) === 0 ? { aloneWritesMax: 0, tombstonesMax: pickOf([4, 1_000], random) } : {};
    const others = (id: string): readonly string[] => ids.filter((other) => other !== id);
    for (const id of ids) {
      const machine = new SimMachine(
        {
          ...{ id: id as ReplicaId, seed: random.below(1e9), random: seededRandom(random.below(1e9)), terms, checksum },
          ...{ network: this.#network, stateMachine: kvMachine, expiries: null, limits: { core, storage: {} } },
          settings: { ...DEFAULT_SETTINGS, antiEntropyMs: 1_500, compactMs: 1_500 },
          ...{ witness: { recorder, nameOf: null }, lies: new WeakMap(), keepsLinks: false, peers: () => [] },
          links: () => others(id).map((other) => this.#network.host(other)),
          ...{ group: null, makeDatabases: null, mayLoseGroup: () => true },
          ...{
            onDeath: () => undefined,
            onNoticed: () => undefined,
            onBatch: () => undefined,
            onIncarnation: () => undefined,
          },
        },
        this.#network.host(id),
      );
      const parts = { scheduler, engine: this.engine, random, fail, newId: () => `id${++this.#ids}` };
      this.tills.push(new Till(machine, id !== 'c' || random.below(2) === 0, parts));
      machine.start();
    }
  }

  /** A till makes a write, or head office changes a price or the site's feeds. */
  work(): void {
    const random = this.#random;
    const till = pickOf(this.tills, random);
    const choice = random.below(10);
    if (choice === 9 && this.#feeds.length > 1) this.#changeFeeds();
    else if (choice === 0) {
      const value = random.below(5) === 0 ? null : bytesOf(`${++this.#ids}`);
      this.engine.send('all', [{ key: `price/${random.below(PRICES)}`, value }]);
      for (const one of this.tills) one.wake();
    } else if (choice <= 3) {
      const operation: KvOperation =
        choice === 1 ? { kind: 'delete' } : { kind: 'put', value: bytesOf(`${++this.#ids}`) };
      this.#write(till, [{ key: `table/${random.below(TABLES)}`, operation }], []);
    } else {
      const kinds = new Set([pickOf(ITEM_KINDS, random), pickOf(ITEM_KINDS, random)]);
      const items = [...kinds].map((kind) => itemOf(kind, this.#counts.get(kind) ?? 0));
      for (const { kind, number } of items) this.#counts.set(kind, number + 1);
      this.#write(
        till,
        items.map(partOf),
        items.map((item) => this.judge.writing(item)),
      );
    }
  }

  inflict(fault: Fault): void {
    const random = this.#random;
    const till = pickOf(this.tills, random);
    const { machine } = till;
    const later = (act: () => void): void => {
      this.scheduler.after(pickOf([200, 2_000, 7_000], random) + random.below(500), () => this.#isHealed || act());
    };
    const isLoss = fault === 'wipe' || ((fault === 'restore' || fault === 'revert') && machine.data.backup !== null);
    this.recorder.fault(fault);
    if (isLoss || fault === 'crash') {
      machine.end(pickOf(['kill', 'power'], random));
      till.follow();
      later(() => this.#start(machine));
    }
    if (isLoss) this.judge.lostDisk(till);
    switch (fault) {
      case 'split':
        this.cut(till, true);
        return later(() => this.cut(till, false));
      case 'outage':
        for (const one of random.below(2) === 0 ? [till] : this.tills) {
          one.isCutFromHub = true;
          later(() => Object.assign(one, { isCutFromHub: false }));
        }
        return;
      case 'poor-link':
        Object.assign(till, { lossPercent: 25, bytesMax: pickOf([700, 100_000], random) });
        return later(() => Object.assign(till, { lossPercent: 0, bytesMax: Number.POSITIVE_INFINITY }));
      case 'backup':
        return machine.data.keepBackup();
      case 'wipe':
        return machine.data.wipe();
      case 'restore':
        return void machine.data.restore();
      case 'revert':
        return machine.data.revert();
      case 'engine-backup':
        this.#engineBackup = this.engine.copy();
        return;
      case 'engine-restore':
        this.engine.data = this.engine.copy(this.#engineBackup);
        return this.judge.restoredEngine();
      case 'crash':
        return;
    }
  }

  /** Cuts or mends the links of a till to the others. */
  cut({ machine: { host } }: Till, isCut: boolean): void {
    for (const other of this.tills.map(({ machine }) => machine.host).filter((one) => one !== host)) {
      for (const [from, to] of [[host, other] as const, [other, host] as const]) {
        if (isCut) this.#network.cut(from, to);
        else this.#network.wire(from, to).isCut = false;
      }
    }
  }

  /** Runs `barista hub forget` if the status advises it, for each replica that has lost a disk which it once reported. */
  async followAdvice(): Promise<void> {
    const [status] = await readStatus(this.engine);
    if (status?.problem?.includes('`barista hub forget') !== true) return;
    for (const { report } of await this.engine.contacts()) {
      if (this.tills.every(({ machine }) => machine.origin !== report.origin)) this.engine.forget(report.replica);
    }
  }

  /** Ends all faults. */
  heal(): void {
    this.#isHealed = true;
    for (const till of this.tills) {
      Object.assign(till, { isCutFromHub: false, lossPercent: 0, bytesMax: Number.POSITIVE_INFINITY });
      this.cut(till, false);
      this.#start(till.machine);
    }
  }

  /** Changes the same keys in any feed, or which feeds the site follows, and in which order. */
  #changeFeeds(): void {
    const [random, { data }] = [this.#random, this.engine];
    const feed = pickOf(this.#feeds, random);
    if (random.below(5) === 0) {
      const others = data.site.feeds.filter((other) => other !== feed);
      data.site = { ...data.site, feeds: others.length > 0 && random.below(2) === 0 ? others : [...others, feed] };
    } else {
      const keys = new Set([random.below(PRICES), random.below(PRICES)].map((number) => `price/${number}`));
      const newValue = (): Uint8Array | null => (random.below(3) === 0 ? null : bytesOf(`${++this.#ids}`));
      this.engine.send(
        feed,
        [...keys].map((key) => ({ key, value: newValue() })),
      );
    }
    for (const till of this.tills) till.wake();
  }

  #start(machine: SimMachine): void {
    const failure = machine.start(machine.data.isCopied);
    if (failure !== null) this.recorder.failed(`${machine.id} does not start: ${failure.message}`);
  }

  #write(till: Till, parts: readonly BatchPart<KvOperation>[], acks: readonly ((till: Till) => void)[]): void {
    const request = { client: `client-${++this.#ids}` as ClientId, clientTime: 1, after: 0, needs: null, parts };
    till.machine.ask((driver) =>
      driver.write(request, (outcome) => {
        if (outcome.ok && outcome.value.kind === 'accepted') for (const ack of acks) ack(till);
      }),
    );
  }
}
