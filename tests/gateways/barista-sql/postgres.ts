import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import pg from 'pg';
import { freePort } from '../../support/ports.js';

/* A plain PostgreSQL, as Debian has it. */

const DEBIAN = '/usr/lib/postgresql';
const VERSION = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort().at(-1) : undefined;

/** The folder of its programs; null if there is none on this machine. */
export const PROGRAMS = VERSION === undefined ? null : join(DEBIAN, VERSION, 'bin');

/** PostgreSQL refuses to run as root. */
async function user() {
  if (process.getuid() !== 0) return {};
  const [uid, gid] = await Promise.all(
    ['-u', '-g'].map(async (what) => Number((await execa('id', [what, 'postgres'])).stdout)),
  );
  return { uid, gid };
}

/** Starts a server whose superuser is `postgres`, password `postgres`. `auth` is how it checks who connects. */
export async function startPostgres({ auth = 'trust', settings = {} } = {}) {
  const runsAs = await user();
  const folder = mkdtempSync(join(tmpdir(), 'barista-sql-'));
  const port = await freePort();
  const data = join(folder, 'data');
  if (runsAs.uid !== undefined) chownSync(folder, runsAs.uid, runsAs.gid);
  const options = { ...runsAs, cwd: folder, env: { LC_ALL: 'C' } };
  await execa(
    join(PROGRAMS, 'initdb'),
    ['-D', data, '-U', 'postgres', '-E', 'UTF8', '--locale=C.UTF-8', '--no-sync', '--auth=trust'],
    options,
  );
  const words = Object.entries({
    port,
    listen_addresses: '127.0.0.1',
    unix_socket_directories: folder,
    fsync: 'off',
    ...settings,
  }).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
  const start = () =>
    execa(join(PROGRAMS, 'postgres'), ['-D', data, ...words], {
      ...options,
      reject: false,
      stdin: 'ignore',
      stdout: 'ignore',
      stderr: 'ignore',
    });
  const server = {
    port,
    process: start(),
    /** Executes a statement on its own connection. */
    async ask(text, database = 'postgres') {
      const client = new pg.Client({ host: folder, port, user: 'postgres', database });
      await client.connect();
      try {
        return (await client.query({ text, rowMode: 'array' })).rows;
      } finally {
        await client.end();
      }
    },
    async crash() {
      server.process.kill('SIGQUIT');
      await server.process;
    },
    async restart() {
      server.process = start();
      await server.untilOpen();
    },
    async untilOpen() {
      for (;;) {
        try {
          return await server.ask('select 1');
        } catch {
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
      }
    },
    async stop() {
      server.process.kill('SIGQUIT');
      await server.process;
      rmSync(folder, { recursive: true, force: true });
    },
  };
  await server.untilOpen();
  if (auth !== 'trust') {
    await server.ask("alter role postgres password 'postgres'");
    writeFileSync(join(data, 'pg_hba.conf'), `local all all trust\nhost all all 127.0.0.1/32 ${auth}\n`);
    await server.ask('select pg_reload_conf()');
  }
  return server;
}
