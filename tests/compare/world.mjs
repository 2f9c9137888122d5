import { setImmediate as yieldTurn } from 'node:timers/promises';
import { installCallerClock } from './caller-clock.mjs';
import { FIRST_RECORD } from './stories.mjs';

// This affects the whole process, so no test may import this module.
const advanceCallers = installCallerClock();

const START = Date.UTC(2027, 0, 4);
const DAY = 86_400_000;
const SERVER_OF = { ana: 'office', ben: 'office', tablet: 'shop' };
/** The prefixes that the stories write and observe. A backlog has another, which sorts before them. */
export const PREFIXES = ['count/', 'log/', 'record/', 'set/'];
const BACKLOG_VALUES = 30;
const BACKLOG_VALUE_BYTES = 40_000;
/** The timeout of a call, and the steps in which time passes while one waits. */
export const LIMIT = { timeoutMs: 200 };
const WAIT_STEP_MS = 50;
/** The most turns of the event loop in which a transfer must begin, if it is to be cut. */
const CUT_TURNS_MAX = 300;

/** The cluster of one story on one release. Each verb of a story is a method, which returns what its caller learns. */
export class World {
  nodes = {};
  #json;
  #offline = new Set();
  #onOpen;

  /** `onOpen` is called with each new node. */
  constructor({ createCluster, json }, onOpen = () => undefined) {
    this.cluster = createCluster({ now: START });
    this.#json = json;
    this.#onOpen = onOpen;
  }

  async begin() {
    await this.#add('office', this.cluster.openReplica({ id: 'office' }));
    await this.#records('office').put('1', FIRST_RECORD);
    for (const name of ['ana', 'ben']) await this.#openDevice(name);
  }

  /** Returns the step's result, or the code of its error. */
  async play([verb, node, ...rest]) {
    if (verb !== 'open' && node !== 'all' && this.nodes[node] === undefined) return 'no such node';
    return (await this.settle(() => this[verb](node, ...rest))) ?? 'done';
  }

  /** Lets time pass until a call has ended. Returns its result, or the code of its error. */
  async settle(call) {
    let outcome = null;
    const end = (value) => {
      outcome = { value };
    };
    const fail = (error) => {
      outcome = error.code?.startsWith('ERR_') ? { value: error.code } : { error };
    };
    Promise.resolve().then(call).then(end, fail);
    for (let turn = 0; turn < 20 && outcome === null; turn++) await yieldTurn();
    while (outcome === null) {
      if (this.#isDriving) await yieldTurn();
      else {
        await this.cluster.advance(WAIT_STEP_MS);
        advanceCallers(WAIT_STEP_MS);
      }
    }
    if ('error' in outcome) throw outcome.error;
    return outcome.value;
  }

  /** True while a step passes time itself. */
  #isDriving = false;

  async #driving(run) {
    this.#isDriving = true;
    try {
      return await run();
    } finally {
      this.#isDriving = false;
    }
  }

  isDevice(name) {
    return name in SERVER_OF;
  }

  /** A new session of a replica, or the device itself. */
  storeOf(name) {
    return this.isDevice(name) ? this.nodes[name] : this.nodes[name].session(LIMIT);
  }

  /** The nodes that are cut off. */
  get offlineNodes() {
    return [...this.#offline];
  }

  open(name, clock) {
    return this.#driving(async () => {
      if (this.nodes[name] !== undefined) return;
      const { cluster } = this;
      let replica = await cluster.openReplica({ id: name, peers: name === 'depot' ? ['office'] : [] });
      if (clock === 'slow clock') {
        cluster.setClock(replica, cluster.now - 90 * DAY);
        replica = await cluster.restart(replica, { erase: true });
      }
      await this.#add(name, replica);
      if (name === 'shop') await this.#openDevice('tablet');
      this.#partition();
    });
  }

  /** Links the shop with the office. A cut leaves the shop offline, in the middle of the first transfer that has several batches. */
  link(name, how) {
    return this.#driving(async () => {
      const { host, port } = this.nodes.office.address;
      const linked = this.nodes[name].link('office', `${host}:${port}`).catch(() => undefined);
      for (let turn = 0; how === 'cut' && turn < CUT_TURNS_MAX; turn++) {
        await yieldTurn();
        const statuses = [await this.nodes[name].status(), await this.nodes.office.status()];
        if (statuses.some(({ links }) => links.some(({ progress }) => progress?.done > 0))) break;
      }
      if (how === 'cut') this.offline(name);
      await this.cluster.advance(1_000);
      await linked;
    });
  }

  fill(name) {
    return this.#driving(async () => {
      const session = this.storeOf(name);
      for (let i = 0; i < BACKLOG_VALUES; i++)
        await session.put(`backlog/${name}/${i}`, 'x'.repeat(BACKLOG_VALUE_BYTES));
    });
  }

  offline(name) {
    this.#offline.add(name);
    this.#partition();
  }

  online(name) {
    this.#offline.delete(name);
    this.#partition();
  }

  restart(name) {
    return this.#driving(async () => {
      this.nodes[name] = await this.cluster.restart(this.nodes[name]);
    });
  }

  /** Long waits have several parts, since a replica counts uptime and compacts only while its timers run. */
  wait(_all, ms) {
    return this.#driving(async () => {
      const parts = ms > DAY ? 3 : 1;
      for (let part = 0; part < parts; part++) await this.cluster.advance(ms / parts);
    });
  }

  async put(name, key, value, options) {
    await this.#records(name).put(key, value, options);
  }

  async putIfAbsent(name, key, value) {
    await this.#records(name).putIfAbsent(key, value);
  }

  async merge(name, key, patch, options) {
    await this.#records(name).merge(key, patch, options);
  }

  async delete(name, key) {
    await this.#records(name).delete(key);
  }

  async increment(name, by) {
    await this.storeOf(name).counters('count/').increment('sold', by);
  }

  async highest(name, value) {
    await this.storeOf(name).collection('count/').merge('peak', `${value}`, 'highest@1');
  }

  async addToSet(name, member) {
    await this.storeOf(name).sets('set/').addToSet('tags', member);
  }

  async removeFromSet(name, member) {
    await this.storeOf(name).sets('set/').removeFromSet('tags', member);
  }

  async append(name, text) {
    if (this.isDevice(name)) return 'only for sessions';
    return (await this.storeOf(name).append('log/1', text)).kind;
  }

  async batch(name, key, patch) {
    const store = this.storeOf(name);
    const parts = [this.#records(name).part.merge(key, patch), store.counters('count/').part.increment('edits')];
    return (await store.batch(parts)).kind;
  }

  /** Replaces the value that the replica shows, under a check. */
  async checkAndPut(name, key, value) {
    if (this.isDevice(name)) return this.put(name, key, value);
    const records = this.#records(name);
    const shown = await records.get(key).catch(() => undefined);
    return (await this.storeOf(name).batch([records.part.check(key, shown), records.part.put(key, value)])).kind;
  }

  /** Repeats a device's oldest problem, or restores a replica's first conflict. */
  async retry(name) {
    if (this.isDevice(name)) return void (await this.nodes[name].problems[0]?.retry());
    const [conflict] = await this.nodes[name].conflicts(LIMIT).toArray();
    return conflict && (await this.storeOf(name).restore(conflict.key, conflict.lost.stamp)).kind;
  }

  async dismiss(name) {
    if (this.isDevice(name)) return this.nodes[name].problems[0]?.dismiss();
    const [conflict] = await this.nodes[name].conflicts(LIMIT).toArray();
    return conflict && (await this.storeOf(name).dismiss(conflict.key, conflict.lost.stamp)).kind;
  }

  /** A session writes at the office, and then reads at another replica. */
  async roam(name) {
    const here = this.storeOf('office');
    await here.increment('count/visits');
    const there = this.nodes[name].session({ token: here.token(), ...LIMIT });
    return `${await there.counters('count/').get('visits')} visits`;
  }

  #records(name) {
    return this.storeOf(name).collection('record/', this.#json());
  }

  #openDevice(name) {
    return this.#add(name, this.cluster.openDevice({ user: name, servers: [SERVER_OF[name]], follow: PREFIXES }));
  }

  async #add(name, opening) {
    this.nodes[name] = await opening;
    this.#onOpen(this.nodes[name]);
  }

  /** The tablet stays with its shop, unless it is offline itself. */
  #partition() {
    const { nodes, cluster } = this;
    const isWithShop = nodes.tablet !== undefined && !this.#offline.has('tablet');
    const sides = this.offlineNodes.map((name) =>
      name === 'shop' && isWithShop ? [nodes.shop, nodes.tablet] : nodes[name],
    );
    if (sides.length > 0) cluster.partition(...sides);
    else cluster.heal();
  }
}
