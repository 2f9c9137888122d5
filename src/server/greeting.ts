import { type Address, nameAddress } from '../base/address.js';
import type { BaristaSqlPorts } from '../gateways/barista-sql/start.js';
import { optionsOfReplica } from '../net/tls/folder.js';
import type { ServerOptions } from './options.js';

/** The command as a user types it here. One that npx runs is not on the path of the next terminal. */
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
  }: {
    readonly [Name in 'metricsAt' | 'metadrAt' | 'postgresAt' | 'postgresDirectAt' | 'resqliteAt']?:
      | Address
      | undefined;
  } & {
    readonly baristaSql?: BaristaSqlPorts | undefined;
  } = {},
): string {
  // A replica that listens on every address is reached at this one from here.
  const host = ['0.0.0.0', '::'].includes(listening.host) ? '127.0.0.1' : listening.host;
  const at = nameAddress({ host, port: listening.port });
  // The replica's own certificate may do everything there.
  const how = tls === null ? '' : ` --tls-cert ${optionsOfReplica(tls, id).cert}`;
  return [
    `Replica ${id} listens on ${nameAddress(listening)}${isOpen ? ', and anyone who reaches it may read and write' : ''}.`,
    ...(tls === null ? [] : ['It speaks TLS, and knows callers by their certificates.']),
    dataDir === null
      ? 'Its data is in memory, and gone when it ends: --data-dir DIR keeps it.'
      : `It keeps its data in ${dataDir}.`,
    ...(peers.length === 0 ? [] : [`It exchanges writes with ${peers.map((peer) => peer.id).join(', ')}.`]),
    ...(metricsAt === undefined ? [] : [`It tells how it is at http://${nameAddress(metricsAt)}/metrics.`]),
    ...(metadrAt === undefined ? [] : [`It answers metaDR's clients at ${nameAddress(metadrAt)}.`]),
    ...(postgresAt === undefined ? [] : [`It answers PostgreSQL's clients at ${nameAddress(postgresAt)}.`]),
    ...(postgresDirectAt === undefined ? [] : [`Its own PostgreSQL listens on ${nameAddress(postgresDirectAt)}.`]),
    ...(resqliteAt === undefined ? [] : [`It answers ReSqlite's clients at ${nameAddress(resqliteAt)}.`]),
    ...[baristaSql?.binary, baristaSql?.json].flatMap((port) =>
      port == null ? [] : [`It answers clients of Barista SQL at ${nameAddress({ host: listening.host, port })}.`],
    ),
    '',
    'Try in another terminal:',
    `  ${barista()} put table-4 'two espressos' --at ${at}${how}`,
    `  ${barista()} get table-4 --at ${at}${how}`,
    '',
    'Ctrl-C ends it.',
    '',
  ].join('\n');
}
