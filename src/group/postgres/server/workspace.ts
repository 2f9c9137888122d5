import { type ChildProcess, type ChildProcessByStdio, spawn } from 'node:child_process';
import {
  chownSync,
  closeSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve as absolute, basename, join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { BaristaError, messageOf } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import { findInstallation, type Installation, versionOfData } from './installation.js';

/** The port in the name of the Unix socket at which the relay to the primary listens. */
export const RELAY_PORT = 1;

/** Starts the name of the temporary folder for sockets. */
export const SOCKETS_PREFIX = 'barista-pg-';

/** The most characters of a program's output that are kept. */
const OUTPUT_MAX = 8_000;
/** The most bytes in the path of a Unix socket, on macOS. */
const SOCKET_PATH_MAX = 103;

/**
 * Runs beside this process, and reads the process id of each server that is started. When this process ends, in any
 * way, it stops the last server and removes the temporary folders.
 */
const WATCHDOG = `while read -r line; do pid=$line; done
if [ -n "$pid" ] && kill -QUIT "$pid"; then
  for _ in 1 2 3 4 5 6 7 8 9 10; do kill -0 "$pid" || break; sleep 0.3; done
fi
rm -rf "$@"`;

/** The server gets the user's environment, which `archive_command` and `restore_command` need, without these variables. */
const HIDDEN_FROM_SERVER: readonly RegExp[] = [
  // They may hold a token or a passphrase, which a superuser of PostgreSQL could read.
  /^BARISTA_/,
  // PostgreSQL would notify systemd as the service, or take its sockets.
  /^(?:NOTIFY_SOCKET$|WATCHDOG_(?:PID|USEC)$|LISTEN_(?:PID|FDS|FDNAMES)$)/,
  // libpq applies them to a standby's connection too, which they would redirect or make fail.
  /^PG(?:HOSTADDR|SERVICE|OPTIONS|TARGETSESSIONATTRS|CHANNELBINDING|GSSENCMODE|M(?:IN|AX)PROTOCOLVERSION)$/,
  /^PG(?:REQUIRE|SSL(?!MODE$|ROOTCERT$))/,
];
/** The tools run no command of the user's. PostgreSQL's variables would redirect them, or change their output. */
const HIDDEN_FROM_TOOLS: readonly RegExp[] = [...HIDDEN_FROM_SERVER, /^PG/];

/** The directories of a member's PostgreSQL. It also runs PostgreSQL's programs in them. */
export class Workspace {
  /** The binaries in use. Their version follows that of the data. */
  installation: Installation;
  /** Holds the data directory and Barista's files about it. It is absolute, because PostgreSQL's programs run in `/`. */
  readonly folder: string;
  /** The same folder, as PostgreSQL's programs must name it. */
  readonly childPath: string;
  /** A temporary folder for sockets and secrets, which only the user of PostgreSQL can enter. */
  readonly sockets: string;
  /** Identifies the current data. It is outside `folder`, so that it survives a restore of that. */
  readonly stampFile: string;
  readonly #log: Log;
  /** The open folder, which programs inherit as descriptor 3. */
  readonly #handle: number;
  readonly #watchdog: ChildProcessByStdio<Writable, null, null>;

  /** Without `dataDir` the database is deleted when this process exits. */
  constructor(installation: Installation, dataDir: string | null, log: Log) {
    this.installation = installation;
    this.#log = log;
    this.sockets = temporaryFolder(SOCKETS_PREFIX);
    this.folder = dataDir === null ? temporaryFolder('barista-data-') : absolute(dataDir, 'postgres');
    this.stampFile = join(dataDir ?? this.folder, 'postgres.stamp');
    const temporary = dataDir === null ? [this.sockets, this.folder] : [this.sockets];
    this.#watchdog = spawn('/bin/sh', ['-c', WATCHDOG, 'sh', ...temporary], {
      stdio: ['pipe', 'ignore', 'ignore'],
      cwd: '/',
      detached: true,
    });
    this.#watchdog.on('error', () => undefined).unref();
    this.#watchdog.stdin.on('error', () => undefined);
    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    this.chown(this.folder);
    this.chown(this.sockets);
    this.#handle = openSync(this.folder, 'r');
    // The user of PostgreSQL may have no access to the folders above. It needs none to use a descriptor that it inherits.
    this.childPath = installation.runsAs !== null && process.platform === 'linux' ? '/proc/self/fd/3' : this.folder;
  }

  get data(): string {
    return join(this.folder, 'data');
  }

  /** Switches to the binaries of a major version, by default that of the data. Resolves to why it cannot; null if it has. */
  async useVersion(version = versionOfData(this.data), what = this.data): Promise<string | null> {
    if (version === null || version === this.installation.version) return null;
    const { named } = this.installation;
    const found = await findInstallation(named, version);
    if (found.version === version) {
      this.installation = found;
      return null;
    }
    const remedy = `start the replica with --postgres-bin for version ${version}`;
    return `${what} is from PostgreSQL ${version}, but the binaries are version ${found.version}: ${named === null ? `install PostgreSQL ${version}, or ${remedy}` : remedy}`;
  }

  socketOf(port: number): string {
    return join(this.sockets, `.s.PGSQL.${port}`);
  }

  /** Creates the folder for sockets again if it was deleted. Its name is known by then, so another user may have taken it. */
  restoreSockets(): void {
    if (mkdirSync(this.sockets, { recursive: true, mode: 0o700 }) !== undefined) this.chown(this.sockets);
    const found = lstatSync(this.sockets);
    if (found.isDirectory() && found.uid === (this.installation.runsAs?.uid ?? process.getuid?.() ?? found.uid)) return;
    throw new BaristaError('ERR_START', `${this.sockets} now belongs to another user`, {
      advice: 'Restart the replica.',
    });
  }

  /** Makes the user of PostgreSQL the owner of a file. */
  chown(path: string): void {
    const { runsAs } = this.installation;
    if (runsAs !== null) chownSync(path, runsAs.uid, runsAs.gid);
  }

  /** The same, recursively. */
  chownAll(path: string): void {
    const { runsAs } = this.installation;
    if (runsAs === null) return;
    lchownSync(path, runsAs.uid, runsAs.gid);
    if (lstatSync(path).isDirectory()) for (const name of readdirSync(path)) this.chownAll(join(path, name));
  }

  /** Replaces a file of PostgreSQL's user atomically. Bytes that are not UTF-8 are kept as Latin-1. */
  write(path: string, text: string, isFlushed = true): void {
    writeFileSync(`${path}.new`, text, { encoding: 'latin1', mode: 0o600, flush: isFlushed });
    this.chown(`${path}.new`);
    renameSync(`${path}.new`, path);
  }

  /** Starts a server, which does not outlive this process. */
  spawnServer(args: readonly string[]): ChildProcess {
    const child = spawn(this.#program('postgres'), args, {
      ...this.#spawnOptions(HIDDEN_FROM_SERVER, {}),
      stdio: ['ignore', 'ignore', 'pipe', this.#handle],
      // Ctrl-C in Barista's terminal is not meant for PostgreSQL.
      detached: true,
    });
    this.#watchdog.stdin.write(`${child.pid}\n`);
    // Its process id may soon be reused.
    child.once('exit', () => this.#watchdog.stdin.write('\n'));
    return child;
  }

  /** Runs one of PostgreSQL's programs, and resolves to its output. */
  tool(name: string, args: readonly string[], options: RunOptions = {}): Promise<string> {
    return this.run(this.#program(name), args, options);
  }

  /** Makes everything in these folders durable. One `syncfs` is much faster than flushing a thousand files. */
  async sync(folders: readonly string[] = []): Promise<void> {
    await this.run('sync', process.platform === 'linux' ? ['-f', this.childPath, ...folders] : []);
  }

  /** Runs a program as the user of PostgreSQL, and resolves to its output. */
  async run(program: string, args: readonly string[], { feed, env = {} }: RunOptions = {}): Promise<string> {
    const name = basename(program);
    const child = spawn(program, args, {
      ...this.#spawnOptions(HIDDEN_FROM_TOOLS, env),
      stdio: [feed === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe', this.#handle],
    });
    const outputs = ['', ''];
    for (const [n, stream] of [child.stdout, child.stderr].entries()) {
      (stream as Readable).setEncoding('utf8').on('data', (text: string) => {
        outputs[n] = (outputs[n] + text).slice(-OUTPUT_MAX);
      });
    }
    const begun = performance.now();
    const ended = new Promise<string | null>((resolve) => {
      child.once('error', (error) => resolve(error.message));
      child.once('close', (status, signal) => resolve(status === 0 ? null : `it exited with ${signal ?? status}`));
    });
    const input = child.stdin?.on('error', () => undefined);
    const feedError = input === undefined ? null : await feed?.(input).then(() => null, messageOf);
    input?.end();
    const exitError = await ended;
    this.#log.debug?.({ ms: Math.round(performance.now() - begun) }, `${name} has exited`);
    const [output = '', stderr = ''] = outputs;
    if (exitError === null && !feedError) return output;
    const lines = stderr.trim().split('\n');
    const cause = lines.find((line) => /\b(?:error|FATAL|PANIC):/.test(line)) ?? lines.at(-1);
    throw new BaristaError('ERR_START', `${name} failed: ${feedError || cause || exitError}`, {
      advice: 'Fix the cause; it is tried again.',
    });
  }

  close(): void {
    closeSync(this.#handle);
    this.#watchdog.stdin.end();
  }

  #spawnOptions(
    hidden: readonly RegExp[],
    more: NodeJS.ProcessEnv,
  ): { readonly cwd: string; readonly env: NodeJS.ProcessEnv } {
    const inherited = Object.entries(process.env).filter(([name]) => !hidden.some((names) => names.test(name)));
    // Barista parses the messages of these programs, so they must not be translated.
    return { ...this.installation.runsAs, cwd: '/', env: { ...Object.fromEntries(inherited), LC_ALL: 'C', ...more } };
  }

  #program(name: string): string {
    const path = this.installation.program(name);
    if (path !== null) return path;
    const advice = 'Install the complete distribution, for example with `apt install postgresql`.';
    throw new BaristaError('ERR_START', `this installation of PostgreSQL has no ${name}`, { advice });
  }
}

interface RunOptions {
  /** Writes the program's standard input. */
  readonly feed?: (input: Writable) => Promise<void>;
  readonly env?: NodeJS.ProcessEnv;
}

function temporaryFolder(prefix: string): string {
  const advice = 'Set TMPDIR to a writable folder with a short path.';
  if (Buffer.byteLength(join(tmpdir(), `${prefix}123456`, '.s.PGSQL.65535')) > SOCKET_PATH_MAX) {
    throw new BaristaError('ERR_START', `the path of the temporary folder ${tmpdir()} is too long for a socket`, {
      advice,
    });
  }
  try {
    return mkdtempSync(join(tmpdir(), prefix));
  } catch (thrown) {
    const message = `PostgreSQL needs a temporary folder, and ${tmpdir()} cannot be used: ${messageOf(thrown)}`;
    throw new BaristaError('ERR_START', message, { advice, cause: thrown });
  }
}
