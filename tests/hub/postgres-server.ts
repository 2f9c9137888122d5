import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll } from 'vitest';
import { findInstallation } from '../../src/group/postgres/server/installation.js';
import { freePort } from '../support/ports.js';
import { until } from './until.js';

/** Runs one statement on a new connection. */
export async function sql(url, text, values) {
  const client = new pg.Client({ connectionString: url });
  client.on('error', () => undefined);
  try {
    await client.connect();
    return (await client.query(text, values)).rows;
  } finally {
    await client.end();
  }
}

/** A PostgreSQL server without Barista, on a local port. */
export class PostgresServer {
  #databases = 0;

  static async start() {
    const server = new PostgresServer();
    const { program, runsAs } = await findInstallation(null);
    server.folder = mkdtempSync(join(tmpdir(), 'barista-hub-'));
    if (runsAs !== null) chownSync(server.folder, runsAs.uid, runsAs.gid);
    server.program = program;
    server.options = { ...runsAs, cwd: '/', stdio: 'ignore' };
    server.port = await freePort();
    const words = ['-D', server.folder, '-U', 'postgres', '-E', 'UTF8', '--locale=C', '--no-sync'];
    execFileSync(program('initdb'), words, server.options);
    await server.run();
    return server;
  }

  urlOf(database) {
    return `postgres://postgres@127.0.0.1:${this.port}/${database}`;
  }

  /** Creates an empty database, and returns its URL. */
  async newDatabase(options = '') {
    const name = `chain_${++this.#databases}`;
    await sql(this.urlOf('postgres'), `create database ${name} ${options}`);
    return this.urlOf(name);
  }

  async run(more = []) {
    const settings = ['listen_addresses=127.0.0.1', 'unix_socket_directories=', 'fsync=off', ...more];
    const words = ['-D', this.folder, '-p', `${this.port}`, ...settings.flatMap((setting) => ['-c', setting])];
    this.child = spawn(this.program('postgres'), words, this.options);
    await until('PostgreSQL answers', () => sql(this.urlOf('postgres'), 'select'));
  }

  /** Stops it without a checkpoint, like a crash. */
  async crash() {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return;
    this.child.kill('SIGQUIT');
    await once(this.child, 'exit');
  }

  async end() {
    await this.crash();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Runs a server for the tests of a `describe`. Returns the function that gives it. */
export function serverForAll() {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());
  return () => server;
}
