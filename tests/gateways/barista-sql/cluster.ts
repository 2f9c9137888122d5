import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import pg from 'pg';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';

/* Servers on this machine, each with a PostgreSQL, as an operator starts them. */

/** One server. While frozen, it and its PostgreSQL are partitioned from the others and from its clients. */
class Server {
  #child = null;
  #ports = [];

  constructor(id, folder) {
    this.id = id;
    this.folder = folder;
  }

  get at() {
    return `127.0.0.1:${this.#ports[0]}`;
  }

  /** The port for clients of Barista SQL. */
  get port() {
    return this.#ports[2];
  }

  /** Starts it, with the ports that it had before. */
  async start() {
    const [port = 0, postgresPort = 0, sqlPort = 0] = this.#ports;
    const ports = ['--port', port, '--postgres-port', postgresPort, '--barista-sql', sqlPort].map(String);
    const words = ['server', '--id', this.id, '--group', 'shop', '--data-dir', this.folder, ...ports];
    this.#child = execa(process.execPath, [CLI, ...words, '--log-level', 'off', '--lifeline'], {
      reject: false,
      stdin: 'pipe',
    });
    const [line] = await once(createInterface({ input: this.#child.stdout }), 'line');
    const said = JSON.parse(line);
    this.#ports = [said.port, said.postgresPort, said.baristaSqlPort];
  }

  async kill() {
    this.#child.kill('SIGKILL');
    await this.#child;
  }

  freeze() {
    this.#child.kill('SIGSTOP');
  }

  thaw() {
    this.#child.kill('SIGCONT');
  }

  /** The rows of a statement in its own PostgreSQL, once that follows; with other options, in the one that leads. */
  async ask(text, options = '-c barista.read=here') {
    for (;;) {
      const client = new pg.Client({
        host: '127.0.0.1',
        port: this.#ports[1],
        user: 'postgres',
        database: 'postgres',
        options,
      });
      client.on('error', () => undefined);
      try {
        await client.connect();
        return (await client.query({ text, rowMode: 'array' })).rows;
      } catch {
        await new Promise((resolve) => setTimeout(resolve, 100));
      } finally {
        await client.end().catch(() => undefined);
      }
    }
  }
}

/** Starts servers, and initializes their group. */
export async function startCluster(size) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-sql-cluster-'));
  const servers = Array.from({ length: size }, (_, n) => new Server(`${n + 1}`, join(folder, `${n + 1}`)));
  await Promise.all(servers.map((server) => server.start()));
  /** Runs `barista group`, and returns its output. */
  const group = async (...words) => {
    const { status, out, error } = await runHere(['group', ...words, '--at', servers.map(({ at }) => at).join()]);
    if (status !== 0) throw new Error(error);
    return out;
  };
  await group('init');
  return {
    servers,
    group,
    /** The server whose PostgreSQL leads. */
    async leader() {
      const standbys = await Promise.all(servers.map((server) => server.ask('select pg_is_in_recovery()')));
      const leaders = servers.filter((_, n) => standbys[n][0][0] === false);
      if (leaders.length !== 1) throw new Error(`${leaders.length} lead`);
      return leaders[0];
    },
    async stop() {
      await Promise.all(servers.map((server) => server.kill()));
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
