import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { OrderName } from '../../group/raft/order.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { checkMetadr } from '../gateways/metadr-command.js';
import { checkResqlite } from '../gateways/resqlite-command.js';
import { count, port } from '../option-values.js';
import { checkOrder, orderOption } from '../order-option.js';
import { checkBaristaSql, checkPostgres } from '../postgres/postgres-options.js';
import { tlsCaOption, tlsCertOption, tlsOfReplicas } from '../tls-options.js';

export interface ClusterRequest {
  readonly replicas: number;
  /** The port of replica 1; the others use the next ones. Null: the system picks the ports. */
  readonly basePort: number | null;
  /** The directory with a folder for the data of each replica; null: data is in memory. */
  readonly dataDir: string | null;
  /** A folder with the certificates of the replicas; null: they speak plain text. */
  readonly tls: TlsOptions | null;
  /** True if the replicas also form a group. */
  readonly group: boolean;
  /** The leader election protocol of the group; absent: the stored one, or `raft`. */
  readonly order?: OrderName | undefined;
  /** True if the group also has SQL databases. */
  readonly sql: boolean;
  /** True if the replicas answer metaDR's clients too. */
  readonly metadr: boolean;
  /** True if a PostgreSQL runs beside each replica. */
  readonly postgres: boolean;
  /** True if each PostgreSQL also serves clients on a port of its own. */
  readonly postgresDirect: boolean;
  /** True if the replicas answer ReSqlite's clients too. */
  readonly resqlite: boolean;
  /** True if the replicas answer clients of Barista SQL too. */
  readonly baristaSql: boolean;
  readonly json: boolean;
}

/** The most replicas, since each is a process and is linked with every other. */
export const CLUSTER_REPLICAS_MAX = 50;

const HELP = `
Prints where each replica listens and commands to try, and runs until Ctrl-C, a signal, or the end of the process that started
it. With --json it prints one line instead: {"replicas":[{"id":"1","at":"127.0.0.1:PORT"}, ...]}; with --group
also "leader", the id of the replica that leads, and with --metadr, --postgres, --postgres-direct, --barista-sql and --resqlite
the address for those clients, like "metadr":"127.0.0.1:PORT", for each replica.

Examples:
  barista cluster 3
  barista cluster 3 --group
  barista cluster 3 --data-dir ./data --base-port 7001
`;

export function addClusterCommand(program: Command, run: (request: ClusterRequest) => Promise<void>): void {
  program
    .command('cluster')
    .summary('run several linked replicas on this machine, to try things')
    .description('Starts replicas 1, 2, 3 and so on, linked with each other, and ends them with itself.')
    .argument('[N]', 'how many replicas', count(CLUSTER_REPLICAS_MAX), 3)
    .addOption(
      new Option('--base-port <port>', 'the port of replica 1; the others listen on those that follow').argParser(port),
    )
    .option('--data-dir <dir>', 'where to keep their data; without it they forget when they end')
    .addOption(tlsCertOption('replicas'))
    .addOption(tlsCaOption())
    .option('--group', 'also found a group of them, whose tree and keys a majority agrees on')
    .addOption(orderOption())
    .option('--sql', 'with --group, also keep SQL databases')
    .option('--metadr', "with --group, also answer metaDR's clients, each replica on a free port")
    .option(
      '--postgres',
      'with --group, run a PostgreSQL that survives a replica, and answer its clients at each replica',
    )
    .option('--postgres-direct', 'with --postgres, also let each PostgreSQL serve clients itself, on a free port')
    .option('--resqlite', "with --sql, also answer ReSqlite's clients, each replica on a free port")
    .option(
      '--barista-sql',
      'with --postgres, also answer programs written for Barista SQL, each replica on a free port',
    )
    .option('--json', 'print one line of JSON, for programs')
    .addHelpText('after', HELP)
    .action(async (replicas: number, options: Readonly<Record<string, unknown>>) => {
      const tls = tlsOfReplicas(options);
      if (options['sql'] === true && options['group'] !== true) {
        const advice = 'Type barista cluster 3 --group --sql.';
        throw new BaristaError('ERR_OPTION', '--sql needs --group', { advice });
      }
      if (options['order'] !== undefined) checkOrder(options['group'] === true);
      if (options['metadr'] === true) checkMetadr(options['group'] === true, tls);
      if (options['resqlite'] === true) checkResqlite(options['sql'] === true, tls);
      if (options['postgres'] === true) checkPostgres(options['group'] === true);
      if (options['postgresDirect'] === true && options['postgres'] !== true) {
        const advice = 'Type barista cluster 3 --group --postgres --postgres-direct.';
        throw new BaristaError('ERR_OPTION', '--postgres-direct needs --postgres', { advice });
      }
      if (options['baristaSql'] === true) checkBaristaSql(options['postgres'] === true, tls);
      await run({
        replicas,
        basePort: (options['basePort'] as number | undefined) ?? null,
        dataDir: (options['dataDir'] as string | undefined) ?? null,
        tls,
        group: options['group'] === true,
        order: options['order'] as OrderName | undefined,
        sql: options['sql'] === true,
        metadr: options['metadr'] === true,
        postgres: options['postgres'] === true,
        postgresDirect: options['postgresDirect'] === true,
        resqlite: options['resqlite'] === true,
        baristaSql: options['baristaSql'] === true,
        json: options['json'] === true,
      });
    });
}
