import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { host } from '../option-values.js';

const SHELL_HELP = `
Without a script it reads commands at a prompt: create, set, get, list, remove, echo, help, exit. It speaks to the server that is
named, and to no other: name the one that leads. Its output is that of metaDR's shell, byte by byte; docs/reference/gateways/metadr.md has more.

Exit status:
  0  the script or the input has ended, whatever its commands said
  1  no server, no such script, or the connection was lost

Examples:
  barista cluster 3 --group --metadr
  barista metadr localhost:4004
  barista metadr localhost:4004 setup.tst`;

/** Adds metaDR's shell. It takes any number of words, since it has a usage line of its own. */
export function addMetadrCommand(program: Command, run: (words: readonly string[]) => Promise<void>): void {
  program
    .command('metadr')
    .summary("metaDR's shell, for its scripts")
    .description(
      "Runs the commands of metaDR's shell against a server that answers its clients (barista server --metadr).",
    )
    .usage('HOST:PORT [SCRIPT]')
    .argument('[words...]', 'the address of the server, and the path of a script')
    .addHelpText('after', SHELL_HELP)
    .action((words: readonly string[]) => run(words));
}

/** The run of one of metaDR's servers. */
export interface MetadrServerRequest {
  /** The path of its configuration file; null if none was named. */
  readonly path: string | null;
  /** The address to listen on; null: it depends on whether all replicas are on this machine. */
  readonly host: string | null;
  readonly dataDir: string | null;
}

const SERVER_HELP = `
The file has the keys ClientPort, ReplicationPort, EndPoints and Recovering. Replica 0 begins the group and leads first; the leader
adds the others as they come, and one that restarts. docs/reference/gateways/metadr.md has more.

Example:
  barista metadr-server config0.cfg`;

/** Adds the server that takes metaDR's configuration files. */
export function addMetadrServerCommand(program: Command, run: (request: MetadrServerRequest) => Promise<void>): void {
  program
    .command('metadr-server')
    .summary("run one of metaDR's servers from its configuration file")
    .description("Runs a replica as one of metaDR's configuration files says, and answers metaDR's clients.")
    .argument('[CONFIG]', 'the configuration file')
    .option(
      '--host <host>',
      'the address to listen on (default: 127.0.0.1, or 0.0.0.0 if EndPoints names other machines)',
      host,
    )
    .option('--data-dir <dir>', 'where to keep the data; without it the replica forgets everything when it ends')
    .addHelpText('after', SERVER_HELP)
    .action((path: string | undefined, options: { readonly host?: string; readonly dataDir?: string }) =>
      run({ path: path ?? null, host: options.host ?? null, dataDir: options.dataDir ?? null }),
    );
}

/** Throws if a replica cannot answer metaDR's clients as it is started. */
export function checkMetadr(hasGroup: boolean, tls: TlsOptions | null): void {
  if (!hasGroup) {
    const advice = "Say --group too: metaDR's clients work on the tree of a group.";
    throw new BaristaError('ERR_OPTION', '--metadr needs --group', { advice });
  }
  if (tls !== null) {
    const advice = 'Leave one of them out: the clients of metaDR speak plain text, and show no certificate.';
    throw new BaristaError('ERR_OPTION', '--metadr and --tls-cert exclude each other', { advice });
  }
}
