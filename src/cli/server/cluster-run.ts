import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Address, formatAddress, parseAddress } from '../../base/address.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { optionsOfReplica } from '../../net/tls/folder.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { barista } from '../../server/greeting.js';
import { describeFailure } from '../failure.js';
import type { ClusterRequest } from './cluster-command.js';
import type { GatewayAddresses } from './cluster-process.js';
import { GracefulShutdown } from './graceful-shutdown.js';
import { LINK_TIMEOUT_MS, LocalCluster } from './local-cluster.js';

/** Milliseconds allowed for a new PostgreSQL primary to start, and for the standbys to copy it. */
const POSTGRES_MS_MAX = 120_000;
/** Milliseconds that the console waits for a replica: the default of `--timeout`. */
const CONSOLE_TIMEOUT_MS = 2_000;

/** Runs linked replicas as child processes, until this process receives a signal. */
export async function runCluster(request: ClusterRequest): Promise<void> {
  const { dataDir } = request;
  if (dataDir !== null && existsSync(join(dataDir, 'replica.json'))) {
    const advice = 'Choose another directory: a cluster creates one subdirectory per replica in it.';
    throw new BaristaError('ERR_OPTION', `${dataDir} is the data directory of a single replica`, { advice });
  }
  // A replica that the console stops must find its data again.
  const temporary = request.console && dataDir === null ? mkdtempSync(join(tmpdir(), 'barista-cluster-')) : null;
  if (temporary !== null)
    process.once('exit', () => rmSync(temporary, { recursive: true, force: true, maxRetries: 3 }));
  const cluster = new LocalCluster({ ...request, dataDir: dataDir ?? temporary }, (id, how) => {
    if (!shutdown.begun) process.stderr.write(`barista: replica ${id} exited ${how}; the others keep running\n`);
  });
  const shutdown = new GracefulShutdown(() => cluster.close());
  shutdown.onSignals(['SIGINT', 'SIGTERM']);
  // In a terminal, SIGHUP stops the cluster. Otherwise, as under nohup, it makes the replicas reload their
  // certificates.
  if (process.stdout.isTTY) shutdown.onSignals(['SIGHUP']);
  else process.on('SIGHUP', () => cluster.reloadCertificates());
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  try {
    const listening = await cluster.open();
    // A replica that could not start has reported the reason on standard error.
    if (listening === null) return await shutdown.exit(1);
    const addresses = listening.map(({ address }) => address);
    const replicas = listening.map(({ address, gateways }, n) => ({
      id: String(n + 1),
      at: formatAddress(address),
      ...gateways,
    }));
    const leader = request.group ? await leaderOf(replicas, addresses, request) : undefined;
    const url = request.console ? await consoleOf(cluster, addresses, request) : undefined;
    process.stdout.write(
      request.json
        ? `${JSON.stringify({ replicas, leader, console: url })}\n`
        : describe(replicas, leader, url, request),
    );
    // The console can start the replicas again, so it outlives them.
    if (request.console) return;
    await cluster.exited();
    await shutdown.exit(1);
  } catch (thrown) {
    process.stderr.write(describeFailure('barista: ', toBaristaError(thrown)));
    await shutdown.exit(1);
  }
}

/** Serves the console. Returns its URL. */
async function consoleOf(sandbox: LocalCluster, at: readonly Address[], { json }: ClusterRequest): Promise<string> {
  const { openConsole } = await import('../console/console-run.js');
  const tlsAt = (address: Address): TlsOptions | null => sandbox.tlsAt(address);
  return openConsole({ at, timeoutMs: CONSOLE_TIMEOUT_MS, tlsAt, sandbox, engine: null, port: 0, json });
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
  using admin = new GroupAdmin({ at: addresses, timeoutMs: LINK_TIMEOUT_MS, tls: null }, tlsAt);
  const leader = await admin.ensureInitialized();
  if (postgres) await admin.untilPostgresServes(POSTGRES_MS_MAX);
  return leader;
}

function describe(
  replicas: readonly (GatewayAddresses & { readonly id: string; readonly at: string })[],
  leader: string | undefined,
  url: string | undefined,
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
    `${replicas.length === 1 ? 'It keeps its' : 'They keep their'} data in ${dataDir ?? (url === undefined ? 'memory' : 'a temporary directory')}.`,
    '',
    ...(url === undefined ? [] : ['Open the console in a browser. The link works once:', `  ${url}`, '']),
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
