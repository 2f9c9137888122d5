import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { vi } from 'vitest';
import { eventually, killAll } from './browsers.js';
import { PLAIN_HOST } from './site.js';

/* WebKitGTK's MiniBrowser, through WebKitWebDriver. Playwright's own WebKit is a patched build that Debian does not have. */

const POLL_MS = 10;
const CALL_MS_MAX = 90_000;
/** On a busy machine the driver sometimes never answers the request for a session, before any page has loaded. */
const START_MS_MAX = 30_000;
const STARTS_MAX = 6;
/** A session bus without services. The usual one starts desktop portals, which mount a file system in the profile. */
const BUS = `<busconfig><type>session</type><listen>unix:tmpdir=/tmp</listen>
  <policy context="default"><allow send_destination="*"/><allow receive_sender="*"/><allow own="*"/></policy></busconfig>`;

export function hasWebKit() {
  const found = 'command -v WebKitWebDriver && command -v xvfb-run && command -v dbus-run-session';
  return spawnSync('sh', ['-c', found]).status === 0;
}

async function listening(server) {
  await once(server.unref().listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

/** Resolves the plain host to loopback, and refuses every other one. */
function proxy() {
  return createServer((asked, response) => {
    const { hostname, port, pathname } = new URL(asked.url, 'http://unknown');
    if (hostname !== PLAIN_HOST) return response.destroy();
    const { method, headers } = asked;
    const forwarded = request({ host: '127.0.0.1', port, path: pathname, method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    );
    asked.pipe(forwarded.on('error', () => response.destroy()));
  });
}

export async function startWebKit(profile, attempt = 1) {
  const [probe, sink] = [createServer(), proxy()];
  const [port, proxied] = [await listening(probe), `127.0.0.1:${await listening(sink)}`];
  await once(probe.close(), 'close');
  const { XDG_RUNTIME_DIR: _, ...inherited } = process.env;
  const homes = { HOME: profile, XDG_DATA_HOME: profile, XDG_CACHE_HOME: profile, TMPDIR: profile };
  const env = {
    ...inherited,
    ...homes,
    GSETTINGS_BACKEND: 'memory',
    NO_AT_BRIDGE: '1',
    WEBKIT_DISABLE_COMPOSITING_MODE: '1',
  };
  writeFileSync(join(profile, 'bus.conf'), BUS);
  const bus = ['dbus-run-session', `--config-file=${join(profile, 'bus.conf')}`, '--'];
  const command = ['-a', ...bus, 'WebKitWebDriver', '--host=127.0.0.1', `--port=${port}`];
  const driver = spawn('xvfb-run', command, { env, detached: true, stdio: ['ignore', 'ignore', 'pipe'] });
  let log = '';
  driver.stderr.on('data', (text) => {
    log = `${log}${text}`.slice(-4_000);
  });
  const exited = once(driver, 'exit');
  const call = async (method, path, body, limitMs = CALL_MS_MAX) => {
    const signal = AbortSignal.timeout(limitMs);
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, body: JSON.stringify(body), signal });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${method} ${path}: ${value.error} ${value.message}`);
    return value;
  };
  const stop = async () => {
    sink.close();
    // Xvfb removes its lock file on SIGTERM.
    process.kill(-driver.pid, 'SIGTERM');
    await exited;
    await sleep(500);
    killAll([-driver.pid]);
  };
  let [session, first] = ['', ''];
  try {
    await vi.waitFor(() => call('GET', '/status'), { timeout: 60_000 });
    const alwaysMatch = {
      proxy: { proxyType: 'manual', httpProxy: proxied, sslProxy: proxied, noProxy: ['127.0.0.1', 'localhost'] },
    };
    session = `/session/${(await call('POST', '/session', { capabilities: { alwaysMatch } }, START_MS_MAX)).sessionId}`;
    first = await call('GET', `${session}/window`);
  } catch (cause) {
    await stop();
    if (cause.name === 'TimeoutError' && attempt < STARTS_MAX) return startWebKit(profile, attempt + 1);
    throw new Error(`WebKit did not start: ${log}`, { cause });
  }
  // A session runs one command at a time, in its current window.
  let last = Promise.resolve();
  const inWindow = (handle, method, path, body) => {
    const next = last
      .then(() => call('POST', `${session}/window`, { handle }))
      .then(() => call(method, session + path, body));
    last = next.catch(() => undefined);
    return next;
  };
  return {
    newPage: async () => {
      const { handle } = await inWindow(first, 'POST', '/window/new', { type: 'window' });
      return pageOf((...command) => inWindow(handle, ...command));
    },
    close: () => call('DELETE', session).finally(stop),
  };
}

/** The methods of Playwright's page that the tests use. */
function pageOf(command) {
  let [isClosed, calls, onError] = [false, 0, () => undefined];
  const execute = (script) => command('POST', '/execute/sync', { script, args: [] });
  return {
    on: (_, listener) => {
      onError = listener;
    },
    isClosed: () => isClosed,
    goto: async (url) => {
      await command('POST', '/url', { url });
      await execute(`
        Object.assign(globalThis, { outcomes: {}, errors: [] });
        addEventListener('error', ({ message }) => errors.push(message));
        addEventListener('unhandledrejection', ({ reason }) => errors.push(String(reason)));`);
      await eventually(() => execute("return 'app' in globalThis")).toBe(true);
    },
    /** Polls for the result, since a command that waited for it would block the other pages. */
    evaluate: async (source) => {
      const id = ++calls;
      const start = `${source}.then((value) => ({ value }), (error) => ({ error: String(error) })).then((it) => (outcomes[${id}] = it));`;
      for (let script = start; ; script = '') {
        const [outcome, errors] = await execute(`${script} return [outcomes[${id}] ?? null, errors.splice(0)]`);
        for (const message of errors) onError({ message });
        if (outcome?.error !== undefined) throw new Error(outcome.error);
        if (outcome !== null) return outcome.value;
        if (script === '') await sleep(POLL_MS);
      }
    },
    close: async () => {
      isClosed = true;
      await command('DELETE', '/window');
    },
  };
}
