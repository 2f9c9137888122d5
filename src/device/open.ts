import { BaristaError, messageOf, toBaristaError } from '../base/errors.js';
import { type Done, fail, promised, succeed } from '../base/outcome.js';
import type { Random } from '../base/random.js';
import type { Timers } from '../base/time.js';
import { checkOptions, type OptionNames } from '../client/session/call-options.js';
import { checkPrefix } from '../client/session/key-checks.js';
import { kindName } from '../client/session/kind-name.js';
import { ProgramProcedures } from '../client/session/procedures.js';
import { Procedures } from '../kv/machine/procedures.js';
import type { Device, DeviceOptions } from './api.js';
import { Budget } from './attachments/core/budget.js';
import type { BlobPort } from './attachments/core/records.js';
import type { AttachmentStarter, ContentFetch } from './attachments/module.js';
import { type CoreOptions, DeviceCore } from './core/device-core.js';
import type { BlobStorage, DeviceStorage, StoragePort } from './core/storage.js';
import { Credentials } from './credentials.js';
import { OpenDevice } from './device.js';
import type { Dial } from './protocol/messages.js';
import { isUserName } from './protocol/values.js';
import { queriesOf } from './query-source.js';

/** What differs between browsers and Node.js. */
export interface Platform {
  readonly dial: Dial;
  /** Carries the content of attachments, unless the environment does. Absent: the global `fetch`. */
  readonly fetch?: ContentFetch;
  /** Opens the storage of a name and user. It is not called if the options have a storage. */
  openStorage(name: string, user: string, options: DeviceOptions): Promise<DeviceStorage>;
  /** Makes the device sync, or elects the tab that does. It releases its resources on the core's event `closed`. */
  start(device: OpenDevice, name: string, options: DeviceOptions): void;
  /** Absent: those of the machine. */
  readonly environment?: Environment;
}

/** The time, randomness and HTTP client of a device. `barista/testing` supplies its own. */
export interface Environment extends Pick<CoreOptions, 'clock' | 'steady' | 'timers' | 'random'> {
  /** Carries the content of attachments. Absent: the platform's `fetch`. */
  readonly fetch?: ContentFetch;
}

const OPTIONS: OptionNames<DeviceOptions> = {
  name: true,
  user: true,
  servers: true,
  token: true,
  follow: true,
  procedures: true,
  attachments: true,
  dataDir: true,
  proxy: true,
  storage: true,
};

const TIMERS: Timers = {
  after: (delayMs, run) => {
    // A page's shortest timeout is 4 ms, and a second in the background.
    if (delayMs === 0) {
      let isDue = true;
      queueMicrotask(() => isDue && run());
      return () => {
        isDue = false;
      };
    }
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
  soon: (run) => queueMicrotask(run),
};

function strongRandom(): Random {
  const pool = new Uint32Array(64);
  let used = pool.length;
  return {
    below: (limit) => {
      if (used === pool.length) {
        crypto.getRandomValues(pool);
        used = 0;
      }
      return Math.floor(((pool[used++] as number) / 2 ** 32) * limit);
    },
  };
}

function machineEnvironment(): Environment {
  return {
    clock: { now: () => Date.now() },
    ...(typeof performance !== 'undefined' && { steady: () => performance.now() }),
    timers: TIMERS,
    random: strongRandom(),
  };
}

/** Opens a device on a platform. It needs no network. */
export async function openOn(platform: Platform, options: DeviceOptions): Promise<Device> {
  checkOptions(options, OPTIONS, 'openDevice');
  const { name, user = 'anonymous', token, follow = [], procedures: own = [] } = options;
  for (const [option, value] of Object.entries({ name, user })) {
    if (!isUserName(value)) throw wrong(`${option} must be a string of 1 to 224 bytes without control characters`);
  }
  for (const [option, value] of Object.entries({ servers: options.servers, follow, procedures: own })) {
    if (!Array.isArray(value)) throw wrong(`${option} must be an array, not ${kindName(value)}`);
  }
  if (!['undefined', 'string', 'function'].includes(typeof token)) {
    throw wrong(`token must be a string or a function, not ${kindName(token)}`);
  }
  const attachments = options.attachments as AttachmentStarter | undefined;
  if (attachments !== undefined && typeof attachments?.start !== 'function')
    throw wrong('attachments must be withAttachments()');
  follow.forEach(checkPrefix);
  const servers = options.servers.map(serverOf);
  const procedures = new Procedures();
  const registry = new ProgramProcedures(procedures, { info: () => undefined, warn: (_, text) => console.warn(text) });
  for (const procedure of own) registry.register(procedure);
  const storage = options.storage ?? (await platform.openStorage(name, user, options));
  let opened: OpenDevice | undefined;
  await storage.attachDevice?.({ name, user, reconnect: () => opened?.core.probe() });
  const credentials = new Credentials(token);
  const environment = platform.environment ?? machineEnvironment();
  const blobs = blobPortOf(storage.blobs);
  const budget = new Budget(blobs, environment.clock, environment.timers);
  const core = new DeviceCore({
    ...environment,
    user,
    servers,
    token: (done) => settle(async () => (await credentials.renew()).token, done, noToken),
    isTokenFixed: typeof token !== 'function',
    procedures,
    storage: storage.blobs === undefined ? portOf(storage) : budget.guard(portOf(storage)),
    dial: platform.dial,
  });
  const device = new OpenDevice(core, storage, user);
  try {
    await promised((done) => core.follow('open', follow, done));
    queriesOf(core, storage.blobs);
    const parts = { fetch: platform.fetch, ...environment, core, device, servers, credentials, blobs, budget };
    if (attachments !== undefined) await device.startAttachments((changed) => attachments.start({ ...parts, changed }));
    platform.start(device, name, options);
    opened = device;
  } catch (thrown) {
    await device.close().catch(() => undefined);
    throw thrown;
  }
  return device;
}

function wrong(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message);
}

/** Returns the address without a final slash. */
function serverOf(server: string): string {
  try {
    // Only a path is resolved against the page. A host without its scheme would become a path too.
    const page = /^\.{0,2}\//.test(server) ? (globalThis as { location?: { href: string } }).location?.href : undefined;
    const { protocol, origin, pathname, search, username } = new URL(server, page);
    if (/^https?:$/.test(protocol) && search + username === '') return origin + pathname.replace(/\/$/, '');
  } catch {
    // The message below describes every invalid address.
  }
  throw wrong(
    `the server ${JSON.stringify(server)} is not an address such as "http://localhost:7080", or in a page "/sync"`,
  );
}

function noToken(cause: unknown): BaristaError {
  const advice = 'The device calls it again for its next connection.';
  return new BaristaError('ERR_DENIED', `the token function failed: ${messageOf(cause)}`, { cause, advice });
}

function settle<T>(call: () => Promise<T>, done: Done<T>, errorOf: (thrown: unknown) => BaristaError): void {
  new Promise<T>((resolve) => resolve(call())).then(
    (value) => done(succeed(value)),
    (thrown) => done(fail(errorOf(thrown))),
  );
}

function failed(thrown: unknown): BaristaError {
  return toBaristaError(thrown, 'ERR_STORAGE');
}

function blobPortOf(blobs: BlobStorage | undefined): BlobPort {
  const absent = (): Promise<void> => Promise.reject(wrong('attachments need a storage with `blobs`'));
  return {
    put: (name, bytes, isDurable, done) => settle(() => blobs?.put(name, bytes, isDurable) ?? absent(), done, failed),
    list: (prefix, done) => settle(async () => blobs?.list(prefix) ?? [], done, failed),
    delete: (prefix, done) => settle(async () => blobs?.delete(prefix), done, failed),
  };
}

function portOf(storage: DeviceStorage): StoragePort {
  return {
    append: (record, done) => settle(() => storage.append(record), done, failed),
    load: (outboxAfter, journalAfter, done) => settle(() => storage.load(outboxAfter, journalAfter), done, failed),
    pages: (ids, done) => settle(() => storage.pages(ids), done, failed),
    commit: (commit, done) => settle(() => storage.commit(commit), done, failed),
  };
}
