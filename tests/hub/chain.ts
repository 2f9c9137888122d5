import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { SILENT_LOG } from '../../src/base/log.js';
import { promised } from '../../src/base/outcome.js';
import { LocalRoute } from '../../src/client/session/local-route.js';
import { openSession } from '../../src/client/session/open-session.js';
import { addSite } from '../../src/hub/admin.js';
import { sendToFeed } from '../../src/hub/lists.js';
import { openEngine } from '../../src/hub/open-engine.js';
import { isBehind, readStatus } from '../../src/hub/status.js';
import { Worker } from '../../src/hub/worker/worker.js';
import { CORE_LIMITS } from '../../src/kv/core/model/limits.js';
import { Procedures } from '../../src/kv/machine/procedures.js';
import { RECORD_RULES } from '../../src/server/access/revocation-records.js';
import { startReplica } from '../../src/server/replica.js';
import { allRows } from './engine-conformance.js';
import { sql } from './postgres-server.js';
import { until } from './until.js';

const PACE = { reportMs: 100, takeoverMs: 400, lingerMs: 5, intervalMs: 20, retryMsMax: 100 };
/** The options of a replica that must not take a peer for gone when a busy machine delays its reports. */
export const PATIENT = { hub: { pace: { ...PACE, takeoverMs: 4_000 } } };

/** A hub, its worker and its sites in this process. They end with the test. */
export class Chain {
  #ends = [];
  /** The running replicas that have a hub, with their sites. */
  #linked = new Map();
  tokens = new Map();
  folder = mkdtempSync(join(tmpdir(), 'barista-chain-'));

  static async start(url, workerOptions = {}) {
    const chain = new Chain();
    onTestFinished(async () => {
      for (const end of chain.#ends.reverse()) await end();
      rmSync(chain.folder, { recursive: true, force: true });
    });
    chain.url = url;
    chain.engine = await openEngine(url);
    chain.#ends.push(() => chain.engine.close());
    // On a busy machine, sharding the collections of MongoDB can outlast the time limit of one call.
    if (url.startsWith('mongodb')) await until('the hub is initialized', () => chain.engine.init());
    else await chain.engine.init();
    chain.worker = await chain.startWorker(workerOptions);
    return chain;
  }

  async startWorker(options = {}) {
    const defaults = {
      engine: this.engine,
      host: '127.0.0.1',
      port: 0,
      certificate: null,
      rules: RECORD_RULES,
      log: SILENT_LOG,
      feedPollMs: 50,
    };
    const worker = await Worker.start({ ...defaults, ...options });
    this.#ends.push(() => worker.close());
    return Object.assign(worker, { at: `127.0.0.1:${worker.address.port}` });
  }

  async add(site, changes) {
    this.tokens.set(site, await addSite(this.engine, site, changes));
  }

  /** Starts a replica of a site, and registers the site if it is new. `hub: null` starts it without a hub. */
  async replica(site, id, { hub = {}, peers = [], ...options } = {}) {
    if (!this.tokens.has(site)) await this.add(site);
    const warnings = [];
    const running = await startReplica({
      id,
      cluster: site,
      tieBreak: 'higher',
      clock: 'hybrid',
      retryWindowMs: 600_000,
      incarnation: null,
      newIncarnation: false,
      dataDir: null,
      maxDriftMs: 60_000,
      antiEntropyMs: 1_000,
      listen: { host: '127.0.0.1', port: 0 },
      peers: peers.map(({ listener }) => ({ id: null, address: listener.address })),
      advertised: null,
      hasMaster: false,
      procedures: new Procedures(),
      log: { info: () => undefined, warn: (_fields, message) => warnings.push(message) },
      onShutdown: () => undefined,
      hub:
        hub === null
          ? undefined
          : { workers: [this.worker.at], token: this.tokens.get(site) ?? undefined, pace: PACE, ...hub },
      ...options,
    });
    const route = new LocalRoute(site, running.service);
    let stopped = null;
    if (hub !== null) this.#linked.set(running, site);
    const stop = () => {
      this.#linked.delete(running);
      stopped ??= new Promise((resolve) => running.close(resolve));
      return stopped;
    };
    this.#ends.push(stop);
    const session = openSession(route, {});
    return {
      ...running,
      site,
      warnings,
      stop,
      session,
      openSession: (options) => openSession(route, options),
      sessionWith: (codec) => openSession(route, { codec }),
      content: async () =>
        Object.fromEntries((await session.collection('').scan().toArray()).map(({ key, value }) => [key, value])),
      compact: () =>
        promised((done) => running.driver.stabilize({ peers: null, budgetMs: 60_000, compact: true }, done)),
    };
  }

  /** The values at the hub that have not expired. */
  async content(site) {
    const rows = (await allRows(this.engine, site)).filter(({ expires }) => expires === null || expires > Date.now());
    return Object.fromEntries(rows.map(({ key, value }) => [key, `${value}`]));
  }

  /** Waits until the hub has exactly what the replica has, and returns that. */
  async untilSent(replica) {
    const both = () => Promise.all([this.content(replica.site), replica.content()]);
    const isSent = async () => replica.uplink.state.backlog === 0 && isDeepStrictEqual(...(await both()));
    await until('the hub equals the site', isSent, {
      timeoutMs: 60_000,
    }).catch(() => undefined);
    const [atHub, atSite] = await both();
    expect(atHub, replica.warnings.join('\n')).toEqual(atSite);
    return atHub;
  }

  async status(site) {
    return (await readStatus(this.engine)).find((one) => one.site === site);
  }

  untilStatus(site, expected) {
    return until('the status is as expected', async () => expect(await this.status(site)).toMatchObject(expected));
  }

  /**
   * Waits until the site's replicas have sent everything, and the status says that it has been caught up since now. The
   * status alone is no barrier, because a report that is in flight counts from its arrival.
   */
  untilCaughtUp(site, since = Date.now()) {
    return until('the site is caught up', async () => {
      for (const [{ uplink }, name] of this.#linked) if (name === site) expect(uplink.state.backlog).toBe(0);
      const status = await this.status(site);
      expect(isBehind({ ...status, quietMs: 0 }, since), JSON.stringify(status)).toBe(false);
    });
  }

  untilHubHas(site, expected) {
    return until('the hub has the values', async () => expect(await this.content(site)).toEqual(expected));
  }

  /** Saves the tables of the hub. Returns the function that restores them, and then runs `more` in that transaction. */
  async backUp(more = '') {
    const tables = ['sites', 'values', 'states', 'replicas', 'feeds', 'feed_entries', 'feed_gaps', 'unknown_sites'];
    const snapshot = tables.map((table) => `create table saved_${table} as table hub.${table}`);
    await sql(this.url, `begin isolation level repeatable read; ${snapshot.join(';')}; commit`);
    const restore = tables.map((table) => `delete from hub.${table}; insert into hub.${table} table saved_${table}`);
    return () => until('the tables are restored', () => sql(this.url, [...restore, more].join(';')));
  }

  /** Sends keys with their values, or null for a delete. */
  send(feed, values) {
    const entries = Object.entries(values).map(([key, value]) => ({
      key,
      value: value === null ? null : Buffer.from(value),
    }));
    return sendToFeed(this.engine, feed, entries);
  }

  /** A link to the worker that can be down, or drop each connection after `bytesMax` towards the hub or `downMax` from it. */
  async link() {
    const sockets = new Set();
    const link = {
      isDown: false,
      bytesMax: Number.POSITIVE_INFINITY,
      downMax: Number.POSITIVE_INFINITY,
      bytes: 0,
      connections: 0,
    };
    const server = createServer((site) => {
      if (link.isDown) return site.destroy();
      link.connections += 1;
      const hub = connect(this.worker.address.port, '127.0.0.1');
      const drop = () => [site, hub].map((socket) => socket.destroy());
      let carried = 0;
      site.on('data', (chunk) => {
        const room = link.bytesMax - carried;
        hub.write(chunk.subarray(0, room));
        carried += chunk.length;
        link.bytes += Math.min(chunk.length, room);
        if (chunk.length > room) drop();
      });
      let down = 0;
      hub.on('data', (chunk) => {
        down += chunk.length;
        if (down > link.downMax) drop();
        else site.write(chunk);
      });
      for (const socket of [site, hub]) sockets.add(socket.on('error', drop).on('close', drop));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    link.hub = { workers: [`127.0.0.1:${server.address().port}`] };
    link.cut = () => {
      link.isDown = true;
      for (const socket of sockets) socket.destroy();
    };
    this.#ends.push(() => {
      link.cut();
      server.close();
    });
    return link;
  }
}

/** Writes `count` keys, in batches. `operationOf` gets each key's number. */
export async function writeMany(session, count, operationOf) {
  for (let first = 0; first < count; first += 128) {
    await session.batch(Array.from({ length: Math.min(128, count - first) }, (_, i) => operationOf(first + i)));
  }
}

/** Changes limits of the core until the test ends. */
export function lowerLimits(limits) {
  const before = { ...CORE_LIMITS };
  Object.assign(CORE_LIMITS, limits);
  onTestFinished(() => void Object.assign(CORE_LIMITS, before));
}

export const untilHas = (replica, expected) =>
  until('the replica has the values', async () => expect(await replica.content()).toEqual(expected));

/** Compacts all writes of a replica whose retry window is 0. */
export const compactAll = (replica) =>
  until('the log is empty', async () => {
    await replica.compact();
    return replica.driver.feeds.core.status.logSize === 0;
  });
