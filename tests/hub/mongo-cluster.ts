import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MongoClient } from 'mongodb';
import { freePort } from '../support/ports.js';
import { hasTool } from '../support/tools.js';
import { until } from './until.js';

const BIN = process.env['BARISTA_MONGODB_BIN'] ?? '';

export const HAS_MONGO = hasTool(
  BIN !== '' && existsSync(join(BIN, 'mongos')),
  'MongoDB: micromamba create -y -p DIR -c conda-forge mongodb, and set BARISTA_MONGODB_BIN=DIR/bin',
);

export const ROUTER = 0;
const SETS = { config: [1], s0: [2, 3, 4], s1: [5, 6, 7] };
const SHARDS = ['s0', 's1'];

/** A sharded MongoDB on loopback: a router, a config server, and two shards of three nodes. It takes 2 GB of memory. */
export class MongoCluster {
  #folder = mkdtempSync(join(tmpdir(), 'barista-mongo-'));
  #children = [];
  #port = 0;
  #databases = 0;
  /** MongoDB's default. Eight servers on a busy machine can need more than the documented limit for one page. */
  #transactionSeconds = 60;

  async start() {
    this.#port = await freePort(8);
    for (let node = 0; node < 8; node++) this.run(node);
    const initiate = async ([_id, nodes]) => {
      for (const node of nodes) await this.#command(node, { ping: 1 });
      const members = nodes.map((node) => ({ _id: node, host: this.#addressOf(node) }));
      const settings = { electionTimeoutMillis: 5_000 };
      await this.#command(nodes[0], { replSetInitiate: { _id, configsvr: _id === 'config', members, settings } });
    };
    await Promise.all(Object.entries(SETS).map(initiate));
    for (const shard of SHARDS) {
      const addShard = `${shard}/${SETS[shard].map((node) => this.#addressOf(node))}`;
      await until(`shard ${shard} is added`, () => this.#command(ROUTER, { addShard }), { everyMs: 500 });
    }
  }

  newDatabase() {
    return `mongodb://${this.#addressOf(ROUTER)}/chain_${++this.#databases}`;
  }

  run(node) {
    const path = join(this.#folder, `${node}`);
    mkdirSync(path, { recursive: true });
    const set = Object.keys(SETS).find((name) => SETS[name].includes(node));
    const parameters = ['diagnosticDataCollectionEnabled=false'];
    const words = ['--bind_ip', '127.0.0.1', '--port', `${this.#port + node}`, '--nounixsocket', '--quiet'];
    if (node === ROUTER) words.push('--configdb', `config/${this.#addressOf(1)}`);
    else {
      words.push(set === 'config' ? '--configsvr' : '--shardsvr', '--replSet', set, '--dbpath', path);
      words.push('--wiredTigerCacheSizeGB', '0.25', '--oplogSize', '256');
      parameters.push(`transactionLifetimeLimitSeconds=${this.#transactionSeconds}`);
    }
    words.push(...parameters.flatMap((parameter) => ['--setParameter', parameter]));
    this.#children[node] = spawn(join(BIN, node === ROUTER ? 'mongos' : 'mongod'), words, { stdio: 'ignore' });
  }

  /** Sets the limit after which a shard aborts a transaction, also for the nodes that restart later. */
  async limitTransactions(seconds) {
    this.#transactionSeconds = seconds;
    for (const node of SHARDS.flatMap((shard) => SETS[shard]))
      await this.#command(node, { setParameter: 1, transactionLifetimeLimitSeconds: seconds });
  }

  async kill(node) {
    const child = this.#children[node];
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** The node that is the primary of a shard. */
  primaryOf(shard) {
    return until(`shard ${shard} has a primary`, async () => {
      const { primary } = await this.#command(SETS[shard][0], { hello: 1 });
      return primary !== undefined && Number(primary.split(':')[1]) - this.#port;
    });
  }

  /** The number of documents in `rows` that the shards examine during `work`. */
  async documentsRead(url, work) {
    const { pathname } = new URL(url);
    const nodes = await Promise.all(SHARDS.map((shard) => this.primaryOf(shard)));
    const atEach = (call) =>
      Promise.all(
        nodes.map((node) => inMongo(`mongodb://${this.#addressOf(node)}${pathname}?directConnection=true`, call)),
      );
    await atEach((db) => db.command({ profile: 2 }));
    await work();
    const calls = await atEach((db) => db.collection('system.profile').find({ 'command.find': 'rows' }).toArray());
    return calls.flat().reduce((sum, { docsExamined = 0 }) => sum + docsExamined, 0);
  }

  async end() {
    await Promise.all(this.#children.map((_, node) => this.kill(node)));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #addressOf(node) {
    return `127.0.0.1:${this.#port + node}`;
  }

  #command(node, command) {
    const url = `mongodb://${this.#addressOf(node)}/admin?directConnection=true&serverSelectionTimeoutMS=180000`;
    return inMongo(url, (db) => db.command(command));
  }
}

/** Calls `work` with the database of a URL, on a new connection. */
export async function inMongo(url, work) {
  const client = new MongoClient(url);
  try {
    return await work(client.db());
  } finally {
    await client.close();
  }
}
