import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { readAnnouncement } from '../../../master/announcement.js';
import { childEnvironment } from '../../../master/child-environment.js';
import { tlsArguments } from '../../../master/replica-arguments.js';
import { type Address, formatAddress, parseAddress } from '../../base/address.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { loadCredentials } from '../../net/tls/credentials.js';
import { optionsOfReplica } from '../../net/tls/folder.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { subjectOf } from '../../net/tls/subject.js';
import { ReplicaConnection } from '../../rpc/client.js';
import { barista } from '../../server/greeting.js';
import { describeFailure } from '../failure.js';
import type { ClusterRequest } from './cluster-command.js';
import { GracefulShutdown } from './graceful-shutdown.js';

/** True if scripts/bundle.mjs has bundled the command line into a few files. */
declare const IS_BUNDLED: true | undefined;

const CLI = fileURLToPath(new URL(typeof IS_BUNDLED === 'boolean' ? './main.cjs' : '../main.js', import.meta.url));
/** Milliseconds that a replica may take to accept a link to another. */
const LINK_TIMEOUT_MS = 10_000;

/** The arguments that put a replica in the cluster's group. */
const GROUP = ['--group', 'first'];

/** Milliseconds allowed for a new PostgreSQL primary to start, and for the standbys to copy it. */
const POSTGRES_MS_MAX = 120_000;

/** The gateway addresses of a replica, each as `HOST:PORT`; undefined if that gateway is off. */
type GatewayAddresses = {
  readonly [Name in 'metadr' | 'postgres' | 'postgresDirect' | 'resqlite' | 'baristaSql' | 'web']: string | undefined;
};

interface Listening {
  readonly address: Address;
  readonly gateways: GatewayAddresses;
}

interface Running {
  readonly id: string;
  readonly process: ChildProcessByStdio<Writable, Readable, null>;
  readonly exited: Promise<string>;
}

/** Runs linked replicas as child processes, until this process receives a signal. */
export async function runCluster(request: ClusterRequest): Promise<void> {
  const { dataDir } = request;
  if (dataDir !== null && existsSync(join(dataDir, 'replica.json'))) {
    const advice = 'Choose another directory: a cluster creates one subdirectory per replica in it.';
    throw new BaristaError('ERR_OPTION', `${dataDir} is the data directory of a single replica`, { advice });
  }
  const running: Running[] = [];
  const shutdown = new GracefulShutdown(async () => {
    // A replica exits when its standard input closes, which happens however this process exits.
    for (const { process } of running) process.stdin.destroy();
    await Promise.all(running.map(({ exited }) => exited));
  });
  shutdown.onSignals(['SIGINT', 'SIGTERM']);
  // In a terminal, SIGHUP stops the cluster. Otherwise, as under nohup, it makes the replicas reload their
  // certificates.
  let isStarted = false;
  if (process.stdout.isTTY) shutdown.onSignals(['SIGHUP']);
  else {
    process.on('SIGHUP', () => {
      if (isStarted) for (const replica of running) replica.process.kill('SIGHUP');
    });
  }
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  try {
    for (let n = 1; n <= request.replicas; n++) running.push(start(n, request));
    const listening = await Promise.all(running.map(addressOf));
    // A replica that could not start has reported the reason on standard error.
    if (!listening.every((one) => one !== null)) return await shutdown.exit(1);
    isStarted = true;
    const addresses = listening.map(({ address }) => address);
    await linkAll(
      running.map(({ id }, at) => ({ id: id as ReplicaId, address: addresses[at] as Address })),
      request.tls,
    );
    const replicas = listening.map(({ address, gateways }, n) => ({
      id: String(n + 1),
      at: formatAddress(address),
      ...gateways,
    }));
    const leader = request.group ? await leaderOf(replicas, addresses, request) : undefined;
    process.stdout.write(
      request.json ? `${JSON.stringify({ replicas, leader })}\n` : describe(replicas, leader, request),
    );
    for (const { id, exited } of running) {
      void exited.then((how) => {
        if (!shutdown.begun) process.stderr.write(`barista: replica ${id} exited ${how}; the others keep running\n`);
      });
    }
    await Promise.all(running.map(({ exited }) => exited));
    await shutdown.exit(1);
  } catch (thrown) {
    process.stderr.write(describeFailure('barista: ', toBaristaError(thrown)));
    await shutdown.exit(1);
  }
}

function start(n: number, request: ClusterRequest): Running {
  const { basePort, dataDir, tls, group, order, sql, metadr, postgres, postgresDirect, resqlite, baristaSql } = request;
  const id = String(n);
  const port = basePort === null ? 0 : basePort + n - 1;
  if (port > 65_535) {
    const advice = 'Use a lower --base-port.';
    throw new BaristaError('ERR_OPTION', `replica ${id} would need port ${port}, but the highest port is 65535`, {
      advice,
    });
  }
  const data = dataDir === null ? [] : ['--data-dir', join(dataDir, id)];
  const words = [
    'server',
    '--id',
    id,
    '--port',
    String(port),
    ...data,
    ...(tls === null ? [] : [...tlsArguments(tls), ...clusterArguments(tls, id)]),
    ...(group ? GROUP : []),
    ...(order === undefined ? [] : ['--order', order]),
    ...(sql ? ['--sql'] : []),
    ...(metadr ? ['--metadr', '0'] : []),
    ...(postgres ? ['--postgres'] : []),
    ...(postgresDirect ? ['--postgres-direct-port', '0'] : []),
    ...(resqlite ? ['--resqlite', '0'] : []),
    ...(baristaSql ? ['--barista-sql', '0'] : []),
    ...request.web,
    '--lifeline',
  ];
  const child = spawn(process.execPath, [CLI, ...words], {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: childEnvironment(),
  });
  child.stdin.on('error', () => {});
  const exited = new Promise<string>((resolve) => {
    child.once('error', ({ message }) => resolve(`during startup: ${message}`));
    child.once('exit', (code, signal) => resolve(signal === null ? `with status ${code}` : `on ${signal}`));
  });
  return { id, process: child, exited };
}

/** Returns the arguments that put a replica in the cluster that its certificate names. */
function clusterArguments(tls: TlsOptions, id: string): readonly string[] {
  const { own } = loadCredentials(optionsOfReplica(tls, id));
  const cluster = own === null ? null : subjectOf(own).cluster;
  return cluster === null ? [] : [`--cluster=${cluster}`];
}

/** Returns where a replica listens; null if it has reported why it could not start. */
async function addressOf({ id, process, exited }: Running): Promise<Listening | null> {
  const announcement = await readAnnouncement(process.stdout);
  if (announcement.event === 'listening') {
    const { host, port, metadrPort, postgresPort, postgresDirectPort, resqlitePort, baristaSqlPort } = announcement;
    const gatewayAt = (gateway: number | null): string | undefined =>
      gateway === null ? undefined : formatAddress({ host, port: gateway });
    return {
      address: { host, port },
      gateways: {
        metadr: gatewayAt(metadrPort),
        postgres: gatewayAt(postgresPort),
        postgresDirect: gatewayAt(postgresDirectPort),
        resqlite: gatewayAt(resqlitePort),
        baristaSql: gatewayAt(baristaSqlPort),
        web: announcement.web ?? undefined,
      },
    };
  }
  if (announcement.event === 'failed') return null;
  throw new BaristaError('ERR_START', `replica ${id} did not start: it exited ${await exited}`);
}

async function linkAll(
  replicas: readonly { readonly id: ReplicaId; readonly address: Address }[],
  tls: TlsOptions | null,
): Promise<void> {
  await Promise.all(
    replicas.map(async ({ id, address }) => {
      const connection = new ReplicaConnection({ address, secure: secureDialer(tls && optionsOfReplica(tls, id)) });
      try {
        for (const other of replicas) {
          if (other.id === id) continue;
          const link = { peer: other.id, address: other.address, incarnation: null };
          await promised<void>((done) => connection.link(link, LINK_TIMEOUT_MS, done));
        }
      } finally {
        connection.close();
      }
    }),
  );
}

/** Initializes the replicas' group, unless it exists. Returns the leader's id. */
async function leaderOf(
  replicas: readonly { readonly id: string; readonly at: string }[],
  addresses: readonly Address[],
  { tls, postgres }: ClusterRequest,
): Promise<string> {
  const { GroupAdmin } = await import('../../client/group/group-admin.js');
  // A replica's own certificate has all permissions at that replica.
  const tlsAt = (at: string): TlsOptions | null =>
    tls && optionsOfReplica(tls, replicas.find((replica) => replica.at === at)?.id ?? '1');
  const admin = new GroupAdmin({ at: addresses, timeoutMs: LINK_TIMEOUT_MS, tls: null }, tlsAt);
  try {
    const leader = await admin.ensureInitialized();
    if (postgres) await admin.untilPostgresServes(POSTGRES_MS_MAX);
    return leader;
  } finally {
    admin.close();
  }
}

function describe(
  replicas: readonly (GatewayAddresses & { readonly id: string; readonly at: string })[],
  leader: string | undefined,
  { dataDir, tls, group, sql }: ClusterRequest,
): string {
  // A replica's own certificate has all permissions at that replica.
  const [first, second = first, last = second] = [replicas[0], replicas[1], replicas.at(-1)].map(
    (it) => it && `${it.at}${tls === null ? '' : ` --tls-cert ${optionsOfReplica(tls, it.id).cert}`}`,
  );
  const postgres = parseAddress(replicas.at(-1)?.postgres ?? '');
  // Only the leader serves metaDR clients.
  const metadr = replicas.find(({ id }) => id === leader)?.metadr;
  const resqlite = replicas.at(-1)?.resqlite;
  return [
    replicas.length === 1
      ? 'One replica is running on this machine:'
      : `${replicas.length} linked replicas are running on this machine:`,
    ...replicas.map(({ id, at, metadr, postgres, postgresDirect, resqlite, baristaSql, web }) => {
      const gateways = Object.entries({
        metaDR: metadr,
        PostgreSQL: postgres,
        direct: postgresDirect,
        ReSqlite: resqlite,
        'Barista SQL': baristaSql,
        web,
      });
      return `  ${id}  ${at}${gateways.map(([name, gateway]) => (gateway === undefined ? '' : `  ${name}: ${gateway}`)).join('')}`;
    }),
    `${replicas.length === 1 ? 'It keeps its' : 'They keep their'} data in ${dataDir ?? 'memory'}.`,
    '',
    'Try in another terminal:',
    `  ${barista()} put table-4 'two espressos' --at ${first}`,
    `  ${barista()} get table-4 --at ${last}`,
    `  ${barista()} status --at ${second}`,
    ...(replicas[0]?.web === undefined ? [] : [`  curl ${replicas[0].web}/keys/table-4`]),
    ...(group ? [`  ${barista()} tree create /first 'hello' --at ${last}`] : []),
    ...(sql ? [`  ${barista()} sql --at ${last}`] : []),
    ...(metadr === undefined ? [] : [`  ${barista()} metadr ${metadr}`]),
    ...(resqlite === undefined ? [] : [`  ${barista()} resqlite -server=${resqlite}`]),
    ...(postgres === null ? [] : [`  psql -h ${postgres.host} -p ${postgres.port} -U postgres`]),
    '',
    'Press Ctrl-C to stop.',
    '',
  ].join('\n');
}
