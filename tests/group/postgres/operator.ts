import { chmodSync, chownSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import pg from 'pg';
import { expect, onTestFinished } from 'vitest';
import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { run } from '../../cli/running.js';
import { CLI } from '../../support/barista.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const installation = MISSING === null ? await findInstallation(null) : null;

export const HERE = { options: '-c barista.read=here' };
export const SOON = { timeout: 120_000, interval: 200 };

/** A group for one test, with an operator who uses both Barista's commands and PostgreSQL's own tools. */
export class OperatedMembers extends Members {
  constructor(ids, words) {
    super(ids, words);
    this.links?.close();
    this.links = null;
    chmodSync(this.folder, 0o755);
    onTestFinished(() => this.end());
  }

  dataOf(id) {
    return join(this.folder, id, 'postgres/data');
  }

  barista(...words) {
    return execa(process.execPath, [CLI, ...words, '--at', this.at], { reject: false, all: true });
  }

  async must(...words) {
    const { exitCode, all } = await this.barista(...words);
    expect(exitCode, all).toBe(0);
  }

  /** The notices of `barista group status`, one on each line. Tests poll them, so the command runs in this process. */
  async notices() {
    const { out } = await run(['group', 'status', '--at', this.at]);
    expect(out).toMatch(/^group shop/);
    return out.match(/(?<=^notice {2}).*/gm)?.join('\n') ?? '';
  }

  async stateOf(id) {
    return (await this.ask(this.connections[this.ids.indexOf(id)], 'groupState')).postgres;
  }

  /** The primary, followed by the standbys. */
  async roles() {
    await this.untilAllServe();
    const primary = await this.primary();
    return [primary, ...this.ids.filter((id) => id !== primary)];
  }

  async stop(id) {
    const { child } = this.running.get(id);
    child.kill('SIGTERM');
    await child;
  }

  /** Creates a folder that belongs to the user of PostgreSQL. */
  newFolder() {
    const path = mkdtempSync(join(this.folder, 'folder-'));
    if (installation.runsAs !== null) chownSync(path, installation.runsAs.uid, installation.runsAs.gid);
    return path;
  }

  tool(name, ...words) {
    return execa(installation.program(name), words, { ...installation.runsAs, cwd: '/' });
  }

  /** Runs a client program through a member's proxy. */
  client(id, name, words, env = {}) {
    const login = ['-h', '127.0.0.1', '-p', `${this.running.get(id).postgresPort}`, '-U', 'postgres', '-w'];
    return execa(installation.program(name), [...login, ...words], { cwd: this.folder, env, reject: false, all: true });
  }

  /** Puts a new database where member `id` adopts it. */
  async initdb(id) {
    const data = join(this.newFolder(), 'data');
    await this.tool('initdb', '-D', data, '-U', 'postgres', '--auth=trust', '--no-sync');
    rmSync(join(this.dataOf(id), '..'), { recursive: true, force: true });
    mkdirSync(join(this.dataOf(id), '..'), { recursive: true });
    renameSync(data, this.dataOf(id));
  }

  /** Starts a server on a member's data with `pg_ctl`, executes the statements, and stops it. */
  async byHand(id, statements) {
    const [data, own] = [this.dataOf(id), this.newFolder()];
    for (const path of [join(this.folder, id), join(data, '..')]) chmodSync(path, 0o755);
    await execa('chown', ['-R', `--reference=${own}`, data]);
    const options = `-p 5432 -k ${own} -c listen_addresses= -c synchronous_commit=local`;
    await this.tool('pg_ctl', '-D', data, '-l', join(own, 'log'), '-o', options, '-w', 'start');
    const client = new pg.Client({ host: own, port: 5432, user: 'postgres', database: 'postgres' });
    try {
      await client.connect();
      for (const statement of statements) await client.query(statement);
    } finally {
      await client.end();
      await this.tool('pg_ctl', '-D', data, '-m', 'fast', '-w', 'stop');
    }
  }
}
