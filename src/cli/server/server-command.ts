import { type Command, Option } from 'commander';
import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { LOG_LEVELS } from '../../server/log.js';
import type { ServerOptions } from '../../server/options.js';
import { checkMetadr } from '../gateways/metadr-command.js';
import { checkResqlite } from '../gateways/resqlite-command.js';
import {
  duration,
  durationOrOff,
  historyOption,
  horizon,
  host,
  id,
  incarnation,
  oneOf,
  type Peer,
  peer,
  portOrAny,
  proceduresOption,
  RepeatedOption,
  retryWindowOption,
  singleAddress,
} from '../option-values.js';
import { checkOrder, orderOption } from '../order-option.js';
import { checkBaristaSql, checkPostgres, postgresCertificateOf } from '../postgres/postgres-options.js';
import { type TlsWords, tlsCaOption, tlsCertOption, tlsKeyOption, tlsOf } from '../tls-options.js';

interface Options extends TlsWords {
  readonly id: string;
  readonly sql?: boolean;
  readonly host: string;
  readonly port: number;
  readonly cluster: string;
  readonly incarnation?: number;
  readonly peer: readonly Peer[];
  readonly advertise?: Address;
  readonly tieBreak: ServerOptions['tieBreak'];
  readonly clock: ServerOptions['clock'];
  readonly retryWindow: number;
  readonly history: NonNullable<ServerOptions['history']>;
  readonly horizon?: number | 'never';
  readonly newIncarnation?: true;
  readonly maxDrift: number | 'off';
  readonly antiEntropy: number | 'off';
  readonly heartbeat?: number;
  readonly dataDir?: string;
  readonly procedures: readonly string[];
  readonly metricsPort?: number;
  readonly metricsHost: string;
  readonly logLevel: ServerOptions['logLevel'];
  readonly json?: true;
  readonly group?: string;
  readonly order?: ServerOptions['order'];
  readonly metadr?: number;
  readonly postgres?: true;
  readonly postgresPort?: number;
  readonly postgresDirectPort?: number;
  readonly postgresBin?: string;
  readonly postgresTlsCert?: string;
  readonly postgresTlsKey?: string;
  readonly resqlite?: number;
  readonly baristaSql?: number;
  readonly baristaSqlJson?: number;
  readonly lifeline?: true;
  readonly runId?: string;
}

const HELP = `
Examples:
  barista server --id bar --port 7070 --data-dir ./bar
  barista server --id hall --port 7071 --data-dir ./hall --peer bar=127.0.0.1:7070
  barista server --id bar --port 7070 --data-dir ./bar --group shop --postgres-port 5432`;

export function addServerCommand(program: Command, run: (options: ServerOptions) => Promise<void>): Command {
  return (
    program
      .command('server')
      .summary('run one replica')
      .description('Runs one replica, until a signal ends it.')
      .requiredOption('--id <id>', "the replica's name, unique in the cluster", id)
      .option('--host <host>', 'the address to listen on', host, '127.0.0.1')
      .option('--port <port>', 'the port to listen on; 0 picks a free one', portOrAny, 0)
      .option('--cluster <name>', 'replicas exchange writes only within one cluster', id, 'default')
      .option(
        '--incarnation <number>',
        'tells this life of the storage from others under the id (default: from the time of the start)',
        incarnation,
      )
      .addOption(
        new RepeatedOption(
          '--peer <ID=HOST:PORT>',
          'a replica to exchange writes with, which is linked back unless --anti-entropy is off; may be repeated',
        )
          .argParser(peer)
          .default([], 'none'),
      )
      .addOption(
        new Option(
          '--advertise <HOST:PORT>',
          'the address at which peers reach it, if it listens at another',
        ).argParser(singleAddress),
      )
      .addOption(
        new Option(
          '--tie-break <side>',
          'on equal accept times, which replica id stands later and wins: higher or lower',
        )
          .argParser(oneOf(['higher', 'lower']))
          .default('higher'),
      )
      .addOption(
        new Option('--clock <clock>', 'what orders writes: "hybrid", the wall clock; "logical", a counter')
          .argParser(oneOf(['logical', 'hybrid']))
          .default('hybrid'),
      )
      .addOption(
        new Option(
          '--anti-entropy <duration>',
          'how often to ask the peers for writes, beside what they tell of at once; "off": only when told to',
        )
          .argParser(durationOrOff)
          .default(1000, '1s'),
      )
      .option(
        '--heartbeat <duration>',
        'how often an idle link is checked; lower it if a firewall or proxy drops idle connections sooner (default: 3m)',
        duration,
      )
      .addOption(
        new Option(
          '--max-drift <duration>',
          'with the hybrid clock, how far ahead of the wall clock a write may be stamped; others wait; "off": any',
        )
          .argParser(durationOrOff)
          .default(60_000, '1m'),
      )
      .addOption(retryWindowOption())
      .addOption(historyOption())
      .option(
        '--horizon <duration>',
        'how long compaction waits for absent replicas, in uptime, or "never"; stored, and applied to the whole cluster (default: unchanged; 30d in a new cluster)',
        horizon,
      )
      .option('--data-dir <dir>', 'where to keep the data; without it the replica forgets everything when it ends')
      .option(
        '--group <name>',
        'also take part in a group, whose tree and keys a majority agrees on; `barista group found` begins one',
        id,
      )
      .addOption(orderOption())
      .option('--sql', 'with --group, also keep the SQL databases of the group')
      .option(
        '--metadr <port>',
        "with --group, answer metaDR's clients from the tree on this port, in plain text; 0 picks a free one",
        portOrAny,
      )
      .option('--postgres', 'with --group, run a PostgreSQL beside the replica, which follows the one that leads')
      .option(
        '--postgres-port <port>',
        "answer PostgreSQL's clients on this port, whichever member leads; 0, the default of --postgres, picks a free one",
        portOrAny,
      )
      .option(
        '--postgres-direct-port <port>',
        "also let this member's PostgreSQL serve clients itself on this port: faster, with fewer guarantees; 0 picks a free one",
        portOrAny,
      )
      .option('--postgres-bin <dir>', "the folder of PostgreSQL's programs, if it is not found by itself")
      .option(
        '--postgres-tls-cert <file>',
        'require TLS at --postgres-port, and present this certificate chain, which names the host',
      )
      .option('--postgres-tls-key <file>', 'the key of that certificate')
      .option(
        '--resqlite <port>',
        "with --sql, answer ReSqlite's clients from the database main on this port, in plain text; 0 picks a free one",
        portOrAny,
      )
      .option(
        '--barista-sql <port>',
        'with --postgres, answer programs written for Barista SQL on this port, in plain text; 0 picks a free one',
        portOrAny,
      )
      .option('--barista-sql-json <port>', 'the same on another port, for programs that speak JSON', portOrAny)
      .addOption(proceduresOption())
      .addOption(tlsCertOption('replica'))
      .addOption(tlsKeyOption())
      .addOption(tlsCaOption())
      .addOption(
        new Option(
          '--new-incarnation',
          'needed once to open a copy, or a restored backup, of a data directory',
        ).conflicts('incarnation'),
      )
      .option(
        '--metrics-port <port>',
        'answer /metrics for Prometheus, /health, /ready, /primary and /replica over HTTP on this port; 0 picks a free one',
        portOrAny,
      )
      .option('--metrics-host <host>', 'the address for --metrics-port to listen on', host, '127.0.0.1')
      .addOption(
        new Option('--log-level <level>', 'the least that is logged: debug, info, warn; "off": nothing')
          .argParser(oneOf(LOG_LEVELS))
          .default('info'),
      )
      .option('--json', 'say where it listens, and log, in JSON lines also in a terminal')
      // These options are for programs that start replicas as child processes. The replicas end with them, and can be
      // distinguished from those of another run.
      .addOption(new Option('--lifeline', 'end when standard input ends').hideHelp())
      .addOption(new Option('--run-id <id>', 'the run this replica belongs to').argParser(id).hideHelp())
      .addHelpText('after', HELP)
      .action(async (options: Options, command: Command) => {
        if (options.metricsPort === undefined && command.getOptionValueSource('metricsHost') !== 'default') {
          const advice = 'Add --metrics-port PORT, or leave --metrics-host out.';
          throw new BaristaError('ERR_OPTION', '--metrics-host needs --metrics-port', { advice });
        }
        if (options.sql === true && options.group === undefined) {
          const advice = 'Start it with --group NAME --sql.';
          throw new BaristaError('ERR_OPTION', '--sql needs --group', { advice });
        }
        if (options.order !== undefined) checkOrder(options.group !== undefined);
        if (options.resqlite !== undefined) checkResqlite(options.sql === true, tlsOf(options));
        if (options.metadr !== undefined) checkMetadr(options.group !== undefined, tlsOf(options));
        await run({
          id: options.id,
          host: options.host,
          port: options.port,
          cluster: options.cluster,
          group: options.group,
          ...(options.order === undefined ? {} : { order: options.order }),
          ...(options.sql === true ? { sql: true } : {}),
          metadrPort: options.metadr,
          postgres: postgresOf(options),
          resqlitePort: options.resqlite,
          baristaSql: baristaSqlOf(options),
          incarnation: options.incarnation ?? null,
          newIncarnation: options.newIncarnation === true,
          peers: options.peer,
          advertised: options.advertise ?? null,
          tieBreak: options.tieBreak,
          clock: options.clock,
          retryWindowMs: options.retryWindow,
          history: options.history,
          horizonMs: options.horizon === 'never' ? null : options.horizon,
          maxDriftMs: options.maxDrift === 'off' ? null : options.maxDrift,
          antiEntropyMs: options.antiEntropy === 'off' ? null : options.antiEntropy,
          heartbeatMs: options.heartbeat,
          dataDir: options.dataDir ?? null,
          procedureFiles: options.procedures,
          tls: tlsOf(options),
          metricsAt:
            options.metricsPort === undefined ? null : { host: options.metricsHost, port: options.metricsPort },
          logLevel: options.logLevel,
          json: options.json === true,
          lifeline: options.lifeline === true,
          runId: options.runId ?? null,
        });
      })
  );
}

/** Returns the ports for clients of Barista SQL; undefined if there are none. */
function baristaSqlOf(options: Options): ServerOptions['baristaSql'] {
  const { baristaSql, baristaSqlJson } = options;
  if (baristaSql === undefined && baristaSqlJson === undefined) return undefined;
  checkBaristaSql(postgresOf(options) !== undefined, tlsOf(options));
  if (options.postgresTlsCert !== undefined) {
    const advice = 'Leave out one of them: clients of Barista SQL are answered in plain text.';
    throw new BaristaError('ERR_OPTION', '--barista-sql and --postgres-tls-cert exclude each other', { advice });
  }
  return { binary: baristaSql ?? null, json: baristaSqlJson ?? null };
}

/** Returns how PostgreSQL is to run; undefined if it is not. */
function postgresOf(options: Options): ServerOptions['postgres'] {
  const { postgres, postgresPort, postgresDirectPort: directPort, postgresBin, group } = options;
  const tls = postgresCertificateOf(options.postgresTlsCert, options.postgresTlsKey);
  if ([postgres, postgresPort, directPort, postgresBin, tls].every((option) => option === undefined)) return undefined;
  checkPostgres(group !== undefined);
  // PostgreSQL binds its port last, when the replica has already announced that it listens.
  const others = [postgresPort, options.resqlite, options.baristaSql, options.baristaSqlJson];
  if (directPort !== undefined && directPort !== 0 && others.includes(directPort)) {
    const advice = 'Give --postgres-direct-port a port of its own.';
    throw new BaristaError('ERR_OPTION', `port ${directPort} is named twice`, { advice });
  }
  return {
    port: postgresPort ?? 0,
    programs: postgresBin ?? null,
    tls,
    ...(directPort === undefined ? {} : { directPort }),
  };
}
