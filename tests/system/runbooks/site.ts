import { once } from 'node:events';
import { chownSync, cpSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import pg from 'pg';
import { expect, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { initFolder } from '../../../src/net/tls/authority.js';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';

export const IDS = ['a', 'b', 'c'];

/** Server processes with certificates, data directories and a group, as an operator runs them. */
export class Site {
  folder = mkdtempSync(join(tmpdir(), 'barista-site-'));
  certs = join(this.folder, 'certs');
  running = new Map();
  /** By replica, the port and the data directory that it had last. */
  machines = new Map();

  /** `words` are further options of each server. */
  constructor(words = []) {
    this.words = words;
    const replicas = [...IDS, 'd'].map((name) => ({ kind: 'replica', name }));
    initFolder(this.certs, 'default', [...replicas, { kind: 'user', name: 'root' }], 1);
    onTestFinished(async () => {
      await this.stop([...this.running.keys()], 'SIGKILL');
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  /** Starts three replicas and initializes their group. */
  async begin(options = {}) {
    await this.start(IDS, options);
    const rights = ['--read', '--write', '--replicate', '--admin', '--no-token', '--authority', this.certs];
    await this.must(['user', 'add', 'root', ...rights], ['a']);
    await this.found(IDS);
    return this;
  }

  async found(ids) {
    // The operator's permissions reach the other replicas in the background.
    for (const id of ids) await this.admitted(id);
    return this.must(['group', 'init'], ids);
  }

  async admitted(id) {
    await expect.poll(async () => (await this.run(['status'], [id])).error, { timeout: 60_000 }).toBe('');
  }

  /** Starts replicas where they ran last. Each is linked with those that were started before it. */
  async start(ids, { program = CLI, words = [], hasPeers = true } = {}) {
    for (const id of ids) {
      const { port, dataDir } = this.machines.get(id) ?? (await this.newMachine(id));
      const peers = (hasPeers ? [...this.running.keys()] : []).flatMap((peer) => [
        '--peer',
        `${peer}=${this.at(peer)}`,
      ]);
      const own = ['--id', id, '--port', `${port}`, '--data-dir', dataDir, '--tls-cert', this.certOf(`replica-${id}`)];
      const all = ['server', ...own, '--group', 'shop', '--sql', '--lifeline', ...peers, ...this.words, ...words];
      const child = execa(process.execPath, [program, ...all], { reject: false, stdin: 'pipe' });
      const server = { child, log: '' };
      child.stderr.on('data', (text) => (server.log += text));
      this.running.set(id, server);
      const [line] = await once(createInterface({ input: child.stdout }), 'line');
      expect(JSON.parse(line), line).toMatchObject({ event: 'listening' });
      Object.assign(server, JSON.parse(line));
    }
  }

  async stop(ids, signal = 'SIGTERM') {
    const children = ids.map((id) => this.running.get(id).child);
    for (const id of ids) this.running.delete(id);
    for (const child of children) child.kill(signal);
    await Promise.all(children);
  }

  /** Gives a replica another address and a data directory that does not exist yet. */
  async newMachine(id) {
    const port = await freePort();
    this.machines.set(id, { port, dataDir: join(this.folder, `${id}-${port}`) });
    return this.machines.get(id);
  }

  /** Destroys the machines of replicas. */
  async lose(ids) {
    await this.stop(ids, 'SIGKILL');
    for (const id of ids) {
      rmSync(this.dataDir(id), { recursive: true, maxRetries: 5 });
      await this.newMachine(id);
    }
  }

  /** Copies the data directories of stopped replicas to other machines, and deletes the originals. */
  async move(ids) {
    for (const id of ids) {
      const from = this.dataDir(id);
      await execa('cp', ['-a', from, (await this.newMachine(id)).dataDir]);
      rmSync(from, { recursive: true });
    }
  }

  /** Snapshots the data directory of a stopped replica. Returns a function that puts the snapshot back. */
  snapshot(id) {
    const snapshot = mkdtempSync(join(this.folder, 'snapshot-'));
    cpSync(this.dataDir(id), snapshot, { recursive: true, verbatimSymlinks: true });
    return () => {
      rmSync(this.dataDir(id), { recursive: true });
      cpSync(snapshot, this.dataDir(id), { recursive: true, verbatimSymlinks: true });
    };
  }

  dataDir(id) {
    return this.machines.get(id).dataDir;
  }

  at(id) {
    return `127.0.0.1:${this.machines.get(id).port}`;
  }

  certOf(name) {
    return join(this.certs, `${name}.crt`);
  }

  /** Runs a command as the operator. */
  run(words, ids = []) {
    const at =
      ids.length === 0 ? [] : ['--at', ids.map((id) => this.at(id)).join(), '--tls-cert', this.certOf('user-root')];
    return runHere([...words, ...at, '--timeout', '60s']);
  }

  /** Runs a command that must succeed, and returns its output. */
  async must(words, ids) {
    const { status, out, error } = await this.run(words, ids);
    expect(status, error).toBe(0);
    return out;
  }

  /** Executes SQL in PostgreSQL through a member, with its own certificate. `read`: `here` for that member's own data. */
  async postgres(id, text, read) {
    const [ca, cert, key] = ['ca.crt', `replica-${id}.crt`, `replica-${id}.key`].map((name) =>
      readFileSync(join(this.certs, name)),
    );
    const client = new pg.Client({
      host: '127.0.0.1',
      port: this.running.get(id).postgresPort,
      user: 'postgres',
      ssl: { ca, cert, key, checkServerIdentity: () => undefined },
      options: read && `-c barista.read=${read}`,
    }).on('error', () => undefined);
    await client.connect();
    try {
      return (await client.query({ text, rowMode: 'array' })).rows;
    } finally {
      await client.end();
    }
  }

  /** Makes a folder that belongs to the user of PostgreSQL. */
  folderOfPostgres() {
    const folder = mkdtempSync(join(tmpdir(), 'barista-tablespace-'));
    const { uid, gid } = statSync(join(this.dataDir([...this.running.keys()][0]), 'postgres'));
    chownSync(folder, uid, gid);
    onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
    return folder;
  }

  /** Runs `work` with a client of the replicas. */
  async withClient(ids, work) {
    for (const id of ids) await this.admitted(id);
    const client = await connect({
      endpoints: ids.map((id) => this.at(id)),
      tls: { cert: this.certOf('user-root') },
      timeoutMs: 60_000,
    });
    try {
      return await work(client);
    } finally {
      await client.close();
    }
  }
}
