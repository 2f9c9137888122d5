import { type Address, formatAddress } from '../base/address.js';
import type { BaristaSqlPorts } from '../gateways/barista-sql/start.js';
import { isPem } from '../net/tls/credentials.js';
import { optionsOfReplica } from '../net/tls/folder.js';
import type { ServerOptions } from './options.js';

/** The command to suggest to the user. If npx started it, `barista` is not on the PATH of another terminal. */
export function barista(): string {
  return process.env['npm_command'] === 'exec' ? 'npx barista' : 'barista';
}

/** The text that `barista server` prints in a terminal once the replica listens. */
export function greeting(
  { id, dataDir, peers, tls }: Pick<ServerOptions, 'id' | 'dataDir' | 'peers' | 'tls'>,
  listening: Address,
  isOpen: boolean,
  {
    metricsAt,
    metadrAt,
    postgresAt,
    postgresDirectAt,
    resqliteAt,
    baristaSql,
    web,
  }: {
    readonly [Name in 'metricsAt' | 'metadrAt' | 'postgresAt' | 'postgresDirectAt' | 'resqliteAt']?:
      | Address
      | undefined;
  } & {
    readonly baristaSql?: BaristaSqlPorts | undefined;
    readonly web?: string | undefined;
  } = {},
): string {
  // A replica that listens on all addresses is reachable over loopback.
  const host = ['0.0.0.0', '::'].includes(listening.host) ? '127.0.0.1' : listening.host;
  const at = formatAddress({ host, port: listening.port });
  // The replica's own certificate has full access to it.
  const { cert = '' } = tls === null ? {} : optionsOfReplica(tls, id);
  const how = tls === null ? '' : ` --tls-cert ${isPem(cert) ? 'FILE' : cert}`;
  return [
    `Replica ${id} is listening on ${formatAddress(listening)}${isOpen ? ', and anyone who can connect may read and write' : ''}.`,
    ...(tls === null ? [] : ['It requires TLS, and authenticates callers.']),
    dataDir === null ? 'Its data is in memory, and is lost when it exits.' : `It stores its data in ${dataDir}.`,
    ...(peers.length === 0 ? [] : [`It syncs with ${peers.map((peer) => peer.id).join(', ')}.`]),
    ...(web === undefined ? [] : [`It serves devices and the HTTP API at ${web}.`]),
    ...(metricsAt === undefined ? [] : [`It serves metrics at http://${formatAddress(metricsAt)}/metrics.`]),
    ...(metadrAt === undefined ? [] : [`It serves metaDR clients at ${formatAddress(metadrAt)}.`]),
    ...(postgresAt === undefined ? [] : [`It serves PostgreSQL clients at ${formatAddress(postgresAt)}.`]),
    ...(postgresDirectAt === undefined ? [] : [`Its local PostgreSQL listens on ${formatAddress(postgresDirectAt)}.`]),
    ...(resqliteAt === undefined ? [] : [`It serves ReSqlite clients at ${formatAddress(resqliteAt)}.`]),
    ...[baristaSql?.binary, baristaSql?.json].flatMap((port) =>
      port == null ? [] : [`It serves Barista SQL clients at ${formatAddress({ host: listening.host, port })}.`],
    ),
    '',
    'Try in another terminal:',
    `  ${barista()} put table-4 'two espressos' --at ${at}${how}`,
    `  ${barista()} get table-4 --at ${at}${how}`,
    '',
    'Press Ctrl-C to stop it.',
    '',
  ].join('\n');
}
