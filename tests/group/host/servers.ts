import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { promised } from '../../../src/base/outcome.js';
import { GroupAdmin } from '../../../src/client/group/group-admin.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';

const ANSWER_MS = 3_000;

/** Real processes that form a group, each with a data directory. */
export class Servers {
  /** `words` are further options of each server. */
  constructor(name, ids, words = []) {
    this.words = words;
    /** The command line that further replicas run. */
    this.program = CLI;
    this.folder = mkdtempSync(join(tmpdir(), `barista-${name}-`));
    this.ids = ids;
    this.running = new Map();
    this.connections = [];
  }

  get at() {
    return this.ids.map((id) => `127.0.0.1:${this.running.get(id).port}`).join();
  }

  async start(ids = this.ids) {
    await Promise.all(ids.map((id) => this.run(id, 0)));
    this.connections = this.ids.map((id) => {
      const address = { host: '127.0.0.1', port: this.running.get(id).port };
      return new ReplicaConnection({ address });
    });
  }

  /** Runs a replica, and returns its address. Port 0: one that stays free while the replica is away. */
  async run(id, given) {
    const port = given || (await freePort());
    const data = join(this.folder, id);
    const words = ['server', '--id', id, '--port', `${port}`, '--group', 'shop', '--data-dir', data, '--lifeline'];
    const [file, ...rest] = [...this.launcherOf(id), process.execPath, this.program, ...words, ...this.words];
    const child = execa(file, rest, { reject: false, stdin: 'pipe' });
    const [line] = await once(createInterface({ input: child.stdout }), 'line');
    const said = JSON.parse(line);
    if (said.event !== 'listening') throw new Error(`replica ${id} did not start: ${line}`);
    this.running.set(id, { ...said, child });
    return `127.0.0.1:${this.running.get(id).port}`;
  }

  /** The command through which a replica is executed. */
  launcherOf(_id) {
    return [];
  }

  kill(id) {
    this.running.get(id).child.kill('SIGKILL');
  }

  async restart(id) {
    const { child, port } = this.running.get(id);
    await child;
    await this.run(id, port);
  }

  async found() {
    const work = this.work();
    await work.initialize();
    work.close();
  }

  work() {
    const at = this.ids.map((id) => ({ host: '127.0.0.1', port: this.running.get(id).port }));
    return new GroupAdmin({ at, timeoutMs: 60_000, tls: null });
  }

  /** The id of the leader, once there is one. */
  async leader() {
    const work = this.work();
    try {
      return await work.ensureInitialized();
    } finally {
      work.close();
    }
  }

  ask(connection, name, request) {
    return promised((done) => connection.call(name, request, ANSWER_MS, done));
  }

  /** Requests a page of a replica that was started with `--metrics-port`. */
  async page(id, path, method = 'GET') {
    const url = `http://127.0.0.1:${this.running.get(id).metricsPort}${path}`;
    const response = await fetch(url, { method, headers: { connection: 'close' } });
    return { status: response.status, text: await response.text() };
  }

  async statusOf(id, path, method) {
    return (await this.page(id, path, method)).status;
  }

  /** Asks one member after the other until one answers. */
  async askAny(name, request) {
    for (let i = 0; ; i++) {
      try {
        return await this.ask(this.connections[i % this.connections.length], name, request);
      } catch (error) {
        if (i > 200) throw error;
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    }
  }

  async change(client, clientTime, change) {
    const changes = [{ isEphemeral: false, isNumbered: false, ...change }];
    const action = { kind: 'change', space: 'tree', changes };
    const { result } = await this.askAny('agree', {
      client,
      clientTime,
      answered: clientTime,
      action,
      budgetMs: 2_000,
    });
    if (result.kind === 'fault') throw new Error(`${change.path}: ${result.fault}`);
  }

  async children(path) {
    return (await this.askAny('readNode', { space: 'tree', path, at: 'current', budgetMs: 2_000 })).children;
  }

  async end() {
    for (const connection of this.connections) connection.close();
    for (const { child } of this.running.values()) child.kill('SIGKILL');
    await Promise.all([...this.running.values()].map(({ child }) => child));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
