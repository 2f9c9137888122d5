import { type Command, Option } from 'commander';
import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { RetryAt } from '../../client/session/calls.js';
import type { ClientTlsOptions, TlsOptions } from '../../net/tls/options.js';
import { CONNECTION_OPTIONS } from '../help.js';
import { addresses, count, duration, RepeatedOption } from '../option-values.js';
import { proxyOption } from '../proxy-option.js';
import { fullNameOf } from '../subcommands.js';
import { type TlsFlags, tlsCaOption, tlsCertOption, tlsKeyOption, tlsOf } from '../tls-options.js';
import type { ClientRequest } from './client-request.js';

interface Options extends TlsFlags {
  readonly tokenFile?: string;
  readonly at?: readonly Address[];
  readonly timeout: number;
  readonly replicated?: number;
  readonly stable?: boolean;
  readonly replicationTimeout?: number;
  readonly retryAt?: RetryAt;
}

export type Run = (request: ClientRequest) => Promise<void>;

/** Which replicas a command uses: the first available one, the nearest, each of them, or exactly one. */
type ReplicaChoice = 'first' | 'nearest' | 'each' | 'one';

const AT_HELP: Readonly<Record<ReplicaChoice, string>> = {
  first: 'a replica address; may be repeated, tried in order',
  nearest: 'a replica address; may be repeated, the nearest available one is used',
  each: 'a replica address; may be repeated',
  one: 'the replica address',
};

/** The commands that take exactly one address. */
const SINGLE = new WeakSet<Command>();

export const SILENT_HELP = `
Exit status:
  0  success
  1  a replica is unreachable or rejected the request
  2  invalid option
`;

export const PRINTING_HELP = `
Exit status:
  0    success
  1    a replica is unreachable or rejected the request
  2    invalid option
  141  broken pipe
`;

/** A default of `--timeout`. */
type Timeout = readonly [ms: number, words: string];

export function addCommand(program: Command, name: string, choice: ReplicaChoice, timeout?: Timeout): Command {
  return connecting(program.command(name), choice, timeout);
}

/** Adds the options of a command that connects to replicas. */
export function connecting(command: Command, choice: ReplicaChoice, timeout: Timeout = [2000, '2s']): Command {
  if (choice === 'one') SINGLE.add(command);
  const token = new Option(
    '--token-file <file>',
    'authenticate with a user token instead of a certificate; requires --tls-ca ("-" is standard input)',
  );
  command
    .addOption(
      new RepeatedOption('--at <HOST:PORT>', `${AT_HELP[choice]} (default: BARISTA_AT)`).argParser<readonly Address[]>(
        (text, before) => addresses(text, before),
      ),
    )
    .addOption(
      new Option('--timeout <duration>', 'how long to wait for a replica to respond')
        .argParser(duration)
        .default(...timeout),
    );
  for (const option of [proxyOption(), tlsCertOption('user'), tlsKeyOption(), tlsCaOption(), token])
    command.addOption(option.helpGroup(CONNECTION_OPTIONS));
  return command.addHelpText('after', '\nRun "barista help connections" for TLS, tokens, proxies and --config.');
}

/** Adds a command that writes, with the options that wait for replication. */
export function addWriteCommand(program: Command, name: string, choice: ReplicaChoice = 'first'): Command {
  return addCommand(program, name, choice)
    .addOption(
      new Option('--replicated <n>', 'wait until this many replicas have the write on disk').argParser(
        count(1_000_000),
      ),
    )
    .option('--stable', 'wait until every replica of the cluster has the write')
    .addOption(
      new Option('--replication-timeout <duration>', 'how long to wait for --replicated or --stable')
        .argParser(duration)
        .default(60_000, '1m'),
    )
    .addOption(
      new Option(
        '--retry-at <where>',
        'where to retry a write whose reply was lost; first-replica never applies it twice, but may fail with ERR_OUTCOME',
      )
        .choices(['any-replica', 'first-replica'])
        .default('any-replica'),
    );
}

/** Adds the token from `--token-file`, or from BARISTA_TOKEN unless a client certificate was given. */
async function withToken(tls: TlsOptions | null, { tokenFile, tlsCert }: Options): Promise<ClientTlsOptions | null> {
  if (tokenFile !== undefined) {
    if (tls === null) {
      const advice = 'Specify the CA certificate: --tls-ca ca.crt.';
      throw new BaristaError('ERR_OPTION', 'a token can be sent only over TLS', { advice });
    }
    const { secretIn } = await import('../admin/secret-file.js');
    return { ...tls, token: secretIn(tokenFile, 'token') };
  }
  const { BARISTA_TOKEN: token = '' } = process.env;
  return tls === null || token === '' || tlsCert !== undefined ? tls : { ...tls, token };
}

/** Gets the request, and then what Commander passes to an action: each argument, and the options. Returns the exit status. */
type Handler = (request: ClientRequest, ...given: never[]) => Promise<number>;

/**
 * Sets the handler of a command, which is loaded only when the command runs. `check` gets the arguments and the
 * options first, and throws if they do not fit together.
 */
export function handle(
  command: Command,
  run: Run,
  load: () => Promise<Handler>,
  check?: (...given: never[]) => void,
): void {
  command.action(async () => {
    const request = await requestOf(command, load);
    check?.(...(request.task.given as never[]));
    await run(request);
  });
}

/** Returns the request of a command that connects to replicas. */
export async function requestOf(command: Command, load: () => Promise<Handler>): Promise<ClientRequest> {
  const options = command.opts<Options>();
  const { at = [], replicated = 0, stable = false, replicationTimeout = 0, retryAt } = options;
  if (at.length === 0) {
    const advice = 'Use --at HOST:PORT, or set BARISTA_AT. To start three local replicas, run `barista cluster`.';
    throw new BaristaError('ERR_OPTION', `${fullNameOf(command)} requires a replica address`, { advice });
  }
  if (SINGLE.has(command) && at.length > 1) {
    const message = `${fullNameOf(command)} takes one replica address, but was given ${at.length}`;
    throw new BaristaError('ERR_OPTION', message, {
      advice: 'Specify one address with --at, which overrides BARISTA_AT.',
    });
  }

  const waits = replicated > 0 || stable;
  return {
    ...localRequestOf(command, load),
    at,
    tls: await withToken(tlsOf(options), options),
    goal: waits ? { replicas: replicated, stable, replicationTimeoutMs: replicationTimeout } : null,
    ...(retryAt !== undefined && { retryAt }),
  };
}

/** Returns the request of a command whose options need no replica, such as `backup --verify`. */
export function localRequestOf(
  command: Command,
  load: () => Promise<Handler>,
  words: readonly unknown[] = command.processedArgs,
): ClientRequest {
  const options = command.opts<Options>();
  const [kind = '', subcommand] = fullNameOf(command).split(' ');
  const keyAt = command.registeredArguments.findIndex((it) => /^(?:KEY|PATH)\b/.test(it.name()) && !it.variadic);
  const given = [...words, options];
  const execute = async (request: ClientRequest): Promise<number> => (await load())(request, ...(given as never[]));
  const task = { kind, subcommand, key: words[keyAt] as string | undefined, given, execute };
  return { at: [], timeoutMs: options.timeout, tls: tlsOf(options), goal: null, task };
}
