import { onTestFinished, vi } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { originOf } from '../../src/base/ids.js';
import { SILENT_LOG } from '../../src/base/log.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { openOn } from '../../src/device/open.js';
import { DeviceService } from '../../src/device/service/service.js';
import { PROTOCOL_VERSION } from '../../src/kv/core/messages/messages.js';
import { Replica } from '../../src/kv/core/replica/replica.js';
import { Driver } from '../../src/kv/driver/driver.js';
import { DEFAULT_SETTINGS } from '../../src/kv/driver/settings.js';
import { kvMachine, kvOperationCodec } from '../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../src/kv/storage/memory.js';
import { conflictsOf, copyOf } from '../kv/core/replicas.js';
import { memoryStorage } from './memory-storage.js';

export const MINUTE = 60_000;
export const DAY = 86_400_000;

const timers = {
  after: (ms, run) => {
    const timer = setTimeout(run, ms);
    return () => clearTimeout(timer);
  },
  soon: (run) => queueMicrotask(run),
};

/** Real drivers and devices on fake timers. Replicas exchange writes only when a test says so. */
export class World {
  servers = new Map();
  /** The characters that devices have sent and received. */
  traffic = 0;
  /** The error of the devices' wall clocks. */
  #errorMs = 0;
  #options;

  constructor(options = {}) {
    this.#options = options;
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'], now: 20_000 * DAY });
    onTestFinished(() => vi.useRealTimers());
  }

  /** Starts replicas that know each other. */
  async cluster(...ids) {
    const servers = ids.map((id) => this.server(id));
    await this.exchange(...servers);
    return servers;
  }

  server(id, storage = new MemoryStorage(kvOperationCodec), incarnation = 1) {
    const server = new Server(id, storage, incarnation, this.#options, () => Date.now() - this.#errorMs);
    this.servers.get(`http://${id}`)?.stop();
    this.servers.set(`http://${id}`, server);
    return server;
  }

  /** Runs timers. */
  async pass(ms) {
    await vi.advanceTimersByTimeAsync(ms);
  }

  /** Moves the clocks without running the timers in between. */
  jump(ms) {
    vi.setSystemTime(Date.now() + ms);
  }

  /** Sets the wall clock of the devices to differ from the true time. */
  setDeviceClocks(errorMs) {
    this.jump(errorMs - this.#errorMs);
    this.#errorMs = errorMs;
  }

  /** Runs timers until the promise has settled. */
  async until(promise) {
    let isSettled = false;
    const settled = promise.finally(() => {
      isSettled = true;
    });
    settled.catch(() => undefined);
    await this.pass(0);
    while (!isSettled) await vi.advanceTimersToNextTimerAsync();
    return settled;
  }

  async exchange(...servers) {
    for (let round = 0; round < 4; round++) {
      await this.pass(5);
      for (const to of servers) for (const from of servers) if (to !== from) await to.pull(from);
    }
  }

  /** Lets time pass, in which the replicas exchange and compact. */
  async compact(servers, ms = 30 * MINUTE) {
    for (const step of [0, ms, 5_000, 5_000]) {
      this.jump(step);
      await this.exchange(...servers);
      for (const server of servers) server.compact();
    }
  }

  /** Opens a device. `net.up` cuts its link, and `net.drops` loses the messages from servers for which it is true. */
  async device(servers, options = {}) {
    const net = { up: true, drops: () => false, cuts: new Set(), sent: [], ...options.net };
    const dial = (address, events) => {
      let isOpen = true;
      const later = (run) => setTimeout(() => isOpen && run(), 1);
      const server = this.servers.get(address);
      const cut = () => {
        net.cuts.delete(cut);
        connection?.close();
        later(() => events.closed(new BaristaError('ERR_CONN', `${address} is unreachable`)));
      };
      const send = (text) => {
        this.traffic += text.length;
        if (!net.drops(JSON.parse(text))) later(() => events.message(text));
      };
      const connection = net.up && server.isUp ? server.service.connect({ send, close: cut }, server.authorize) : null;
      if (connection === null) cut();
      else net.cuts.add(cut);
      return {
        send: (text) => {
          this.traffic += text.length;
          net.sent.push(JSON.parse(text));
          setTimeout(() => connection?.receive(text), 1);
        },
        close: () => {
          isOpen = false;
          net.cuts.delete(cut);
          setTimeout(() => connection?.close(), 1);
        },
      };
    };
    const { net: _, leads = true, storage = memoryStorage(), ...rest } = options;
    const platform = { dial, start: ({ core }) => core.lead(leads) };
    const addresses = servers.map(({ id }) => `http://${id}`);
    const device = await openOn(platform, {
      name: 'pad',
      user: 'ana',
      follow: [''],
      servers: addresses,
      storage,
      ...rest,
    });
    onTestFinished(() => device.close());
    return Object.assign(device, {
      net,
      storage,
      offline: async () => {
        net.up = false;
        for (const cut of [...net.cuts]) cut();
        await this.pass(5);
      },
      /** Connects, and waits until all is exchanged. */
      sync: async () => {
        net.up = true;
        device.core.wake();
        await this.pass(10);
        await this.until(device.synced());
      },
      values: async (prefix = '') => {
        const entries = await device.collection(prefix).scan().toArray();
        return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
      },
    });
  }
}

class Server {
  isUp = true;
  /** True if its disk fails the local test. */
  isFull = false;
  /** The error of its wall clock. */
  errorMs = 0;
  grant = { read: [''], write: [''], expiresAt: null };
  #clientTime = 0;

  constructor(id, storage, incarnation, { limits, terms: own, core, ...serving }, trueTime) {
    const clock = { now: () => trueTime() + this.errorMs };
    const terms = {
      protocol: PROTOCOL_VERSION,
      cluster: 'test',
      tieBreak: 'higher',
      clock: 'hybrid',
      retryWindowMs: 10 * MINUTE,
      ...own,
    };
    const config = { terms, machine: kvMachine, storage, limits, ...core };
    Object.assign(this, { id, storage, incarnation, clock });
    this.driver = new Driver({
      openReplica: () => new Replica({ ...config, origin: originOf(id, this.incarnation), life: Date.now() }),
      reincarnate: (done) => {
        this.incarnation += 1;
        done(succeed(undefined));
      },
      storage,
      testWrite: () => (this.isFull ? 'no space' : null),
      clock,
      timers,
      log: SILENT_LOG,
      settings: { ...DEFAULT_SETTINGS, antiEntropyMs: null, compactMs: null },
    });
    this.service = new DeviceService({ host: this.driver, clock, timers, log: SILENT_LOG, ...serving });
  }

  authorize = (user, token, done) => {
    if (token === 'expired') done(fail(new BaristaError('ERR_DENIED', 'the token has expired')));
    else done(succeed({ user: token ?? user, ...this.grant }));
  };

  get core() {
    return this.driver.feeds.core;
  }

  stop() {
    this.isUp = false;
    this.service.close();
  }

  backup() {
    return copyOf(this.storage);
  }

  /** Pulls one batch, or all. */
  async pull(from, { writesMax = 1_000, batches = Number.POSITIVE_INFINITY } = {}) {
    for (let left = batches; left > 0; left--) {
      const request = await new Promise((resolve) =>
        this.driver.linkSteps.nextPull(from.id, { bytesMax: 1e6, mayReport: false }, resolve),
      );
      Object.assign(request.value, { report: true, writesMax });
      const batch = from.core.serve(request.value, from.clock.now());
      if (batch.code === 'ERR_RETIRED') return this.driver.linkSteps.renew(from.id, request.value);
      if (batch.kind === 'refused') return;
      const { value } = await new Promise((resolve) =>
        this.driver.linkSteps.integrate(from.id, request.value, batch, resolve, this.clock.now()),
      );
      if (value.kind === 'renew') return this.driver.linkSteps.renew(from.id, request.value);
      if (value.kind === 'refused') throw new Error(value.message);
      if (!value.more) return;
    }
  }

  compact() {
    while (this.driver.feeds.quietly(() => this.core.compact(this.clock.now())));
    this.driver.feeds.changed();
  }

  /** Writes as an ordinary client. Null deletes the key. */
  put(key, text, more = {}) {
    const operation =
      text === null ? { kind: 'delete' } : { kind: 'put', value: new TextEncoder().encode(text), ...more };
    this.apply(key, operation);
  }

  apply(key, operation) {
    const error = this.driver.accept({
      client: `of ${this.id}`,
      clientTime: ++this.#clientTime,
      key,
      operation,
      after: 0,
      needs: null,
    });
    if (error !== null) throw error;
  }

  get(key) {
    const reply = this.core.read({ key, needs: null }, this.clock.now());
    return reply.kind === 'found' ? new TextDecoder().decode(reply.value) : undefined;
  }

  /** The losing values, or the kinds of operations without one. */
  losers() {
    return conflictsOf(this.core).map(({ operation: { kind, value } }) =>
      value ? new TextDecoder().decode(value) : kind,
    );
  }
}
