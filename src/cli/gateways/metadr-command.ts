import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { host } from '../option-values.js';

const SHELL_HELP = `
Without a script, reads commands at a prompt: create, set, get, list, remove,
echo, help, exit. It connects only to the given server, so specify the leader.
The output is byte-identical to that of metaDR's shell. See
docs/reference/gateways/metadr.md.

Exit status:
  0  the script or input ended, even if commands failed
  1  no server, no such script, or the connection was lost

Examples:
  barista cluster 3 --group --metadr
  barista metadr localhost:4004
  barista metadr localhost:4004 setup.tst`;

/** Adds metaDR's shell. It accepts any number of arguments, since it prints its own usage line. */
export function addMetadrCommand(program: Command, run: (words: readonly string[]) => Promise<void>): void {
  program
    .command('metadr')
    .summary('run a metaDR-compatible shell')
    .description('Runs metaDR shell commands against a server started with --metadr.')
    .usage('HOST:PORT [SCRIPT]')
    .argument('[words...]', 'the address of the server, and the path of a script')
    .addHelpText('after', SHELL_HELP)
    .action((words: readonly string[]) => run(words));
}

/** The arguments of `barista metadr-server`. */
export interface MetadrServerRequest {
  /** The path of its configuration file; null if none was named. */
  readonly path: string | null;
  /** The address to listen on; null: it depends on whether all replicas are on this machine. */
  readonly host: string | null;
  readonly dataDir: string | null;
  /** True to serve other machines. metaDR has no authentication. */
  readonly insecure?: true;
}

const SERVER_HELP = `
The file has the keys ClientPort, ReplicationPort, EndPoints and Recovering.
Replica 0 initializes the group and is its first leader. The leader adds the
other replicas when they start or restart. See
docs/reference/gateways/metadr.md.

Exit status:
  0  stopped by SIGINT or SIGTERM
  1  it cannot start, or has failed
  2  invalid option

Example:
  barista metadr-server config0.cfg`;

/** Adds the server that takes metaDR's configuration files. */
export function addMetadrServerCommand(program: Command, run: (request: MetadrServerRequest) => Promise<void>): void {
  program
    .command('metadr-server')
    .summary('run a metaDR-compatible server')
    .description('Runs a replica from a metaDR configuration file, and serves metaDR clients.')
    .argument('[CONFIG]', 'the configuration file')
    .option(
      '--host <host>',
      'the address to listen on (default: 127.0.0.1, or 0.0.0.0 if EndPoints names other machines)',
      host,
    )
    .option('--insecure', 'required beyond loopback, where anyone who can connect may read and write')
    .option('--data-dir <dir>', 'the data directory; without it, data is kept in memory and lost on exit')
    .addHelpText('after', SERVER_HELP)
    .action(
      (
        path: string | undefined,
        options: { readonly host?: string; readonly dataDir?: string; readonly insecure?: true },
      ) => run({ ...options, path: path ?? null, host: options.host ?? null, dataDir: options.dataDir ?? null }),
    );
}

/** Throws if the replica's options do not allow serving metaDR clients. */
export function checkMetadr(hasGroup: boolean, tls: TlsOptions | null): void {
  if (!hasGroup) {
    const advice = 'Add --group: metaDR clients use the tree of a group.';
    throw new BaristaError('ERR_OPTION', '--metadr requires --group', { advice });
  }
  if (tls !== null) {
    const advice = 'Remove one of them: metaDR clients do not support TLS.';
    throw new BaristaError('ERR_OPTION', '--metadr and --tls-cert cannot be used together', { advice });
  }
}
