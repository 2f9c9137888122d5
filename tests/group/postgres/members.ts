import { existsSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';
import { GroupAdmin } from '../../../src/client/group/group-admin.js';
import { Servers } from '../host/servers.js';
import { Links } from './links.js';

/** The lines of the members' logs that a failure shows. */
const SAID_MAX = 200;

/** Real replicas of a group, each with a PostgreSQL beside it. */
export class Members extends Servers {
  /** `words` are further options of each server. */
  constructor(ids, words = []) {
    super('postgres', ids, ['--postgres', '--log-level', 'debug', ...words]);
    /** The last lines of all members' logs. */
    this.said = [];
    this.links = Links.areThere ? new Links() : null;
  }

  async run(id, port) {
    const at = await super.run(id, port);
    const { child, port: own, postgresPort } = this.running.get(id);
    createInterface({ input: child.stderr }).on('line', (line) => {
      this.said = [...this.said, `${id} ${line}`].slice(-SAID_MAX);
    });
    this.links?.members.set(child.pid, id);
    for (const one of [own, postgresPort]) await this.links?.lead(id, this.ids.indexOf(id), one);
    return at;
  }

  /** Initializes the group with addresses whose links can be partitioned. */
  async found() {
    if (this.links === null) return super.found();
    const at = this.ids.map((id, number) => ({ host: this.links.hostOf(number), port: this.running.get(id).port }));
    const work = new GroupAdmin({ at, timeoutMs: 10_000, tls: null });
    await work.initialize();
    work.close();
  }

  async begin() {
    await this.start();
    await this.found();
    await this.untilAllServe();
  }

  /** Waits until one leads PostgreSQL, and all others follow. */
  async untilAllServe() {
    const work = this.work();
    try {
      await work.untilPostgresServes(300_000);
    } finally {
      work.close();
    }
  }

  /** Connects to PostgreSQL through a member. */
  async connect(id, options = {}) {
    const { postgresPort: port } = this.running.get(id);
    const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres', ...options });
    client.on('error', () => undefined);
    await client.connect();
    return client;
  }

  /** Executes one statement through a member, as a new client, and retries if the primary was lost before. */
  async query(id, text, options) {
    for (let tries = 1; ; tries++) {
      let client = null;
      try {
        client = await this.connect(id, options);
        return (await client.query({ text, rowMode: 'array' })).rows;
      } catch (error) {
        if (!['57P01', '57P03'].includes(error.code) || tries === 10) throw error;
      } finally {
        await client?.end();
      }
    }
  }

  /** The id of the member whose PostgreSQL is the primary; undefined if there is none yet. */
  async primary() {
    const states = await Promise.all(
      this.connections.map((connection) => this.ask(connection, 'groupState').catch(() => null)),
    );
    return this.ids[states.findIndex((state) => state?.postgres?.role === 'serves')];
  }

  /** Kills the PostgreSQL of a member with all of its processes' common parent. */
  killPostgres(id) {
    const data = join(this.folder, id, 'postgres/data');
    try {
      const pid = Number.parseInt(readFileSync(join(data, 'postmaster.pid'), 'utf8'), 10);
      // The file outlives a server that was killed, and its number may be that of another process by now.
      if (pid > 1 && (!existsSync('/proc') || folderOf(pid) === data)) process.kill(pid, 'SIGKILL');
    } catch (error) {
      // It may exit, and its folder be copied again, at any moment.
      if (!['ENOENT', 'ESRCH'].includes(error.code)) throw error;
    }
  }

  /** Partitions a member from the others for a while, and runs `meanwhile`. Its clients still reach it. */
  async cutOff(id, ms, meanwhile = () => undefined) {
    if (this.links === null) return this.silence(id, ms);
    this.links.set(id, true);
    try {
      await meanwhile();
      await pause(ms);
    } finally {
      this.links.set(id, false);
    }
  }

  /** Suspends a member for a while: it neither sends nor receives. */
  async silence(id, ms) {
    const { child } = this.running.get(id);
    child.kill('SIGSTOP');
    await pause(ms);
    child.kill('SIGCONT');
  }

  /** Returns the different states in which the members have a table: one, if they have the same. */
  async contents(table) {
    const sum = `select md5(string_agg(t::text, ',' order by t::text)) from ${table} t`;
    const here = { options: '-c barista.read=here' };
    return [...new Set((await Promise.all(this.ids.map((id) => this.query(id, sum, here)))).flat(2))];
  }

  async end() {
    await super.end();
    this.links?.close();
    // The supervisor stops PostgreSQL a moment after the replica exits.
    await pause(500);
  }
}

/** Returns the folder in which a process works; null if it has ended. */
function folderOf(pid) {
  try {
    return readlinkSync(`/proc/${pid}/cwd`);
  } catch {
    return null;
  }
}
