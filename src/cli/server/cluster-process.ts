import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { readAnnouncement } from '../../../master/worlds/processes/announcement.js';
import { childEnvironment } from '../../../master/worlds/processes/child-environment.js';
import { tlsArguments } from '../../../master/worlds/processes/replica-arguments.js';
import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { loaderArguments } from '../../base/loader-arguments.js';
import { loadCredentials } from '../../net/tls/credentials.js';
import { optionsOfReplica } from '../../net/tls/folder.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { subjectOf } from '../../net/tls/subject.js';
import type { ClusterRequest } from './cluster-command.js';

/** True if scripts/bundle.mjs has bundled the command line into a few files. */
declare const IS_BUNDLED: true | undefined;

const CLI = fileURLToPath(new URL(typeof IS_BUNDLED === 'boolean' ? './main.cjs' : '../main.js', import.meta.url));

/** The arguments that put a replica in the cluster's group. */
const GROUP = ['--group', 'first'];

/** The gateway addresses of a replica, each as `HOST:PORT`; undefined if that gateway is off. */
export type GatewayAddresses = {
  readonly [Name in 'metadr' | 'postgres' | 'postgresDirect' | 'resqlite' | 'baristaSql' | 'web']: string | undefined;
};

export interface Listening {
  readonly address: Address;
  readonly gateways: GatewayAddresses;
}

export interface Running {
  readonly id: string;
  readonly process: ChildProcessByStdio<Writable, Readable, null>;
  readonly exited: Promise<string>;
}

/** Starts replica `n`. With `before`, it listens on the same ports again. */
export function startReplica(n: number, request: ClusterRequest, before?: Listening): Running {
  const { basePort, dataDir, tls, group, order, sql, metadr, postgres, postgresDirect, resqlite, baristaSql } = request;
  const id = String(n);
  const port = before?.address.port ?? (basePort === null ? 0 : basePort + n - 1);
  const portOf = (gateway: keyof GatewayAddresses): string => /\d+$/.exec(before?.gateways[gateway] ?? '')?.[0] ?? '0';
  if (port > 65_535) {
    const advice = 'Use a lower --base-port.';
    throw new BaristaError('ERR_OPTION', `replica ${id} would need port ${port}, but the highest port is 65535`, {
      advice,
    });
  }
  const data = dataDir === null ? ['--in-memory'] : ['--data-dir', join(dataDir, id)];
  const words = [
    'server',
    '--id',
    id,
    '--port',
    String(port),
    ...data,
    ...(tls === null ? [] : [...tlsArguments(tls), ...clusterArguments(tls, id)]),
    ...(request.insecure ? ['--insecure'] : []),
    ...(group ? GROUP : []),
    ...(order === undefined ? [] : ['--order', order]),
    ...(sql ? ['--sql'] : []),
    ...(metadr ? ['--metadr', portOf('metadr')] : []),
    ...(postgres ? ['--postgres', ...(before === undefined ? [] : ['--postgres-port', portOf('postgres')])] : []),
    ...(postgresDirect ? ['--postgres-direct-port', portOf('postgresDirect')] : []),
    ...(resqlite ? ['--resqlite', portOf('resqlite')] : []),
    ...(baristaSql ? ['--barista-sql', portOf('baristaSql')] : []),
    ...request.web.map((word, at) => (request.web[at - 1] === '--web' ? portOf('web') : word)),
    '--lifeline',
  ];
  const child = spawn(process.execPath, [...loaderArguments(process.execArgv), CLI, ...words], {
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
export async function addressOf({ id, process: child, exited }: Running): Promise<Listening | null> {
  const announcement = await readAnnouncement(child.stdout, (text) => process.stderr.write(text));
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
