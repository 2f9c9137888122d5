import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { execa } from 'execa';
import { freePort } from '../../support/ports.ts';
import { wrongClock } from '../../support/wrong-clock.ts';

export const [HOUR, DAY] = [3_600_000, 86_400_000];
const PATIENCE_MS = 60_000;

/** Repeats `check` until it no longer throws, and returns its result. */
export async function eventually(check) {
  for (const end = performance.now() + PATIENCE_MS; ; await pause(200)) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
  }
}

/** Orders the names of releases. The two releases of 0.1.0 are `0.1.0-1` and `0.1.0-2`. */
export const compareReleases = new Intl.Collator('en', { numeric: true }).compare;

/**
 * The machines of a story, with their files in one folder. They run the Barista in the folder `program`: a release while
 * the story is recorded, and the checkout while it is checked.
 */
export class Shop {
  /** What the checks need to know of the recording, such as its tokens. */
  notes = {};
  /** By ID, the port of each replica. */
  ports = {};
  /** It is added to the wall clock of each process. */
  offsetMs = 0;
  #cleanups = new globalThis.AsyncDisposableStack();

  /** `release` names the release that writes the data, or has written it. */
  constructor(program, folder, release) {
    Object.assign(this, { program, folder, release });
    this.manifest = JSON.parse(readFileSync(join(program, 'package.json'), 'utf8'));
  }

  /** True if the data is of this release or a later one. */
  since(release) {
    return compareReleases(this.release, release) >= 0;
  }

  path(name) {
    return join(this.folder, name);
  }

  /** A folder for files that do not belong in the fixture. */
  temporaryFolder() {
    return this.#cleanups.use(mkdtempDisposableSync(join(tmpdir(), 'barista-stored-'))).path;
  }

  /** The file of an entry of the package, such as `./device`. */
  fileOf(entry, platform = 'node') {
    const files = this.manifest.exports[entry];
    return join(this.program, files[platform] ?? files.default);
  }

  library(entry) {
    return import(pathToFileURL(this.fileOf(entry)).href);
  }

  defer(cleanup) {
    this.#cleanups.defer(cleanup);
  }

  /** Closes a client, device or replica at the end of the story. */
  closing(opened) {
    this.defer(() => opened.close());
    return opened;
  }

  /** Kills the processes that still run, so that their last writes are only in the write-ahead log. */
  end() {
    return this.#cleanups.disposeAsync();
  }

  spawn(line, errorMs = 0) {
    const options = { cwd: this.folder, env: wrongClock(this.offsetMs + errorMs), reject: false, stdin: 'ignore' };
    const words = typeof line === 'string' ? line.trim().split(/ +/) : line;
    return execa(process.execPath, [join(this.program, this.manifest.bin.barista), ...words], options);
  }

  /** Runs a command that must succeed, and returns its output. */
  async run(line) {
    const { exitCode, stdout, stderr } = await this.spawn(line);
    assert.equal(exitCode, 0, `barista ${line}: ${stdout}${stderr}`);
    return stdout;
  }

  async portOf(id) {
    this.ports[id] ??= await freePort();
    return this.ports[id];
  }

  /** Starts a replica or a worker, and waits until it listens. */
  async serve(line, errorMs) {
    const child = this.spawn(line, errorMs);
    const stop = async (signal = 'SIGTERM') => {
      child.kill(signal);
      await child;
    };
    this.defer(() => stop('SIGKILL'));
    const failed = child.then(({ stderr }) => [JSON.stringify({ stderr })]);
    const [first] = await Promise.race([once(createInterface({ input: child.stdout }), 'line'), failed]);
    const said = JSON.parse(first);
    assert.equal(said.event, 'listening', `barista ${line}: ${first}`);
    return { at: `127.0.0.1:${said.port}`, said, stop };
  }

  /** Starts a replica on the data directory `id`. With `cert`, it uses TLS, and its commands that certificate of `certs/`. */
  async start(id, options = '', { errorMs = 0, cert } = {}) {
    const own = `--id ${id} --port ${await this.portOf(id)} --data-dir ${id} --anti-entropy 300ms`;
    const tls = cert === undefined ? '' : `--tls-cert certs/replica-${id}.crt`;
    const server = await this.serve(`server ${own} ${tls} ${options}`, errorMs);
    const { connect } = await this.library('./client');
    const client = this.closing(
      await connect({
        endpoints: [server.at],
        timeoutMs: PATIENCE_MS,
        attemptMs: PATIENCE_MS,
        ...(cert && { tls: { cert: this.path(`certs/replica-${id}.crt`) } }),
      }),
    );
    const target = `--at ${server.at} --timeout 60s ${cert === undefined ? '' : `--tls-cert certs/${cert}.crt`}`;
    const run = (line) => this.run(`${line} ${target}`);
    return {
      ...server,
      id,
      client,
      session: client.session(),
      peer: `--peer ${id}=${server.at}`,
      run,
      attempt: (line) => this.spawn(`${line} ${target}`),
      /** The time of day at which a value expires. */
      expiryOf: async (key) => Date.parse(JSON.parse(await run(`get ${key} --json`)).until),
      /** Waits until it has exactly these values. */
      shows: (values) => eventually(async () => assert.deepEqual(await valuesAt(client.session()), values, id)),
      /** Waits until its log is empty. The command fails while a member is absent, although it compacts. */
      compact: () =>
        eventually(async () => assert.match((await this.spawn(`compact ${target}`)).stdout, /^writes \d+ 0$/m)),
      verify: () => eventually(async () => assert.match(await run('verify'), /^equal up to /m)),
      stop: async (signal) => {
        await client.close();
        await server.stop(signal);
      },
    };
  }
}

async function valuesAt(session) {
  return Object.fromEntries(await Array.fromAsync(await session.scan(), ({ key, value }) => [key, value]));
}
