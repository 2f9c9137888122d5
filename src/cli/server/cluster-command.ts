import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { OrderName } from '../../group/raft/election-policy.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { checkMetadr } from '../gateways/metadr-command.js';
import { checkResqlite } from '../gateways/resqlite-command.js';
import { count, port } from '../option-values.js';
import { checkOrder, orderOption } from '../order-option.js';
import { checkBaristaSql, checkPostgres } from '../postgres/postgres-options.js';
import { tlsCaOption, tlsCertOption, tlsOfReplicas } from '../tls-options.js';
import { addWebAccessOptions, webArguments } from './web-options.js';

export interface ClusterRequest {
  readonly replicas: number;
  /** The port of replica 1; the others use the next ones. Null: the system picks the ports. */
  readonly basePort: number | null;
  /** The data directory, with a subdirectory for each replica; null keeps data in memory. */
  readonly dataDir: string | null;
  /** The directory with the replicas' certificates; null for no TLS. */
  readonly tls: TlsOptions | null;
  /** True to open data that has permissions without certificates. */
  readonly insecure?: true;
  /** True if the replicas also form a group. */
  readonly group: boolean;
  /** The leader election protocol of the group; absent: the stored one, or `raft`. */
  readonly order?: OrderName | undefined;
  /** True if the group also has SQL databases. */
  readonly sql: boolean;
  /** True to also serve metaDR clients. */
  readonly metadr: boolean;
  /** True if a PostgreSQL runs beside each replica. */
  readonly postgres: boolean;
  /** True if each PostgreSQL also serves clients on a port of its own. */
  readonly postgresDirect: boolean;
  /** True to also serve ReSqlite clients. */
  readonly resqlite: boolean;
  /** True to also serve Barista SQL clients. */
  readonly baristaSql: boolean;
  /** The replicas' arguments for serving devices and the HTTP API; empty for none. */
  readonly web: readonly string[];
  /** True to also serve the console, from which links can be cut and replicas stopped. */
  readonly console: boolean;
  readonly json: boolean;
}

/** The maximum number of replicas. Each is a process, and is linked with every other. */
export const CLUSTER_REPLICAS_MAX = 50;

const HELP = `
Prints the address of each replica and commands to try. Runs until Ctrl-C, a
signal, or the exit of its parent process.

With --json, prints one line instead:
  {"replicas":[{"id":"1","at":"127.0.0.1:PORT"}, ...]}
--group adds "leader", the ID of the leader. --metadr, --postgres,
--postgres-direct, --barista-sql and --resqlite add the address for those
clients to each replica, such as "metadr":"127.0.0.1:PORT". --web adds the URL
for devices, as "web":"http://127.0.0.1:PORT". --console adds "console", the URL
of the console; see barista console --help.

With --console and without --data-dir, data is kept in a temporary directory, so
that a stopped replica keeps it. The directory is removed on exit.

Exit status:
  1      a replica cannot start, or all have exited
  2      invalid option
  128+N  stopped by signal N: 130 for Ctrl-C

Examples:
  barista cluster 3
  barista cluster 3 --console
  barista cluster 3 --group
  barista cluster 3 --data-dir ./data --base-port 7001
`;

export function addClusterCommand(program: Command, run: (request: ClusterRequest) => Promise<void>): void {
  const cluster = program
    .command('cluster')
    .summary('run a local cluster for development')
    .description('Starts linked replicas with the IDs 1, 2, 3 and so on, and stops them on exit.')
    .argument('[N]', 'the number of replicas', count(CLUSTER_REPLICAS_MAX), 3)
    .addOption(
      new Option('--base-port <port>', 'the port of replica 1; the others use the following ports').argParser(port),
    )
    .option('--data-dir <dir>', 'the data directory; without it, data is kept in memory and lost on exit')
    .addOption(tlsCertOption('replicas'))
    .addOption(tlsCaOption())
    .option('--insecure', 'open data that has users or permissions without certificates')
    .option('--group', 'also initialize a Raft group, with a strongly consistent tree and keys')
    .addOption(orderOption())
    .option('--sql', 'with --group, also host SQL databases')
    .option('--metadr', 'with --group, also serve metaDR clients, on a free port per replica')
    .option('--postgres', 'with --group, run PostgreSQL with automatic failover, and a proxy at each replica')
    .option('--postgres-direct', 'with --postgres, also accept direct connections to each PostgreSQL, on a free port')
    .option('--resqlite', 'with --sql, also serve ReSqlite clients, on a free port per replica')
    .option('--barista-sql', 'with --postgres, also serve Barista SQL clients, on a free port per replica')
    .option('--web', 'also serve devices and the HTTP API, on a free port per replica');
  addWebAccessOptions(cluster)
    .option('--console', 'also serve the browser console, where you can cut links and stop replicas')
    .option('--json', 'print one line of JSON, for programs')
    .addHelpText('after', HELP)
    .action(async (replicas: number, options: Readonly<Record<string, unknown>>) => {
      const tls = tlsOfReplicas(options);
      if (options['sql'] === true && options['group'] !== true) {
        const advice = 'Run barista cluster 3 --group --sql.';
        throw new BaristaError('ERR_OPTION', '--sql requires --group', { advice });
      }
      if (options['order'] !== undefined) checkOrder(options['group'] === true);
      if (options['metadr'] === true) checkMetadr(options['group'] === true, tls);
      if (options['resqlite'] === true) checkResqlite(options['sql'] === true, tls);
      if (options['postgres'] === true) checkPostgres(options['group'] === true);
      if (options['postgresDirect'] === true && options['postgres'] !== true) {
        const advice = 'Run barista cluster 3 --group --postgres --postgres-direct.';
        throw new BaristaError('ERR_OPTION', '--postgres-direct requires --postgres', { advice });
      }
      if (options['baristaSql'] === true) checkBaristaSql(options['postgres'] === true, tls);
      await run({
        replicas,
        basePort: (options['basePort'] as number | undefined) ?? null,
        dataDir: (options['dataDir'] as string | undefined) ?? null,
        tls,
        ...(options['insecure'] === true && { insecure: true }),
        group: options['group'] === true,
        order: options['order'] as OrderName | undefined,
        sql: options['sql'] === true,
        metadr: options['metadr'] === true,
        postgres: options['postgres'] === true,
        postgresDirect: options['postgresDirect'] === true,
        resqlite: options['resqlite'] === true,
        baristaSql: options['baristaSql'] === true,
        web: [...(options['web'] === true ? ['--web', '0'] : []), ...webArguments(cluster)],
        console: options['console'] === true,
        json: options['json'] === true,
      });
    });
}
