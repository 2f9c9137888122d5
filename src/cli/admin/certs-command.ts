import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { Member } from '../../net/tls/authority.js';
import { addCommand, type Run, runAt } from '../kv/client-command.js';
import { handledBy } from '../kv/client-request.js';
import { id, oneOf } from '../option-values.js';
import { restrictOptions } from '../subcommand-options.js';
import { authorityOption, requiredAuthority, waitMsOf, waitOption, waitTimeoutOption } from './permission-commands.js';

export interface CertsRequest {
  readonly folder: string;
  /** The cluster of a new CA; null to issue certificates from the existing CA. */
  readonly cluster: string | null;
  readonly members: readonly Member[];
  readonly days: number;
}

const DAYS_MAX = 36_500;
const ACTIONS = ['init', 'add', 'renew', 'revoke'] as const;

type Action = (typeof ACTIONS)[number];

/** The options of a command that connects to a replica. */
const CONNECTING = ['at', 'timeout', 'tlsCert', 'tlsKey', 'tlsCa', 'tokenFile', 'authority'];

const HELP = `
init creates the certificate authority (CA) of a cluster, and a certificate for
each replica and user. add issues another certificate later.

Each certificate NAME.crt has a private key NAME.key, readable only by you:
  ca           the CA. Every replica and user needs ca.crt. Store ca.key
               offline: anyone who has it can impersonate any user or replica
  replica-ID   for the replica's machine
  user-NAME    for the user

Existing files are never overwritten. To replace a certificate, move it and its
key away and add it again. Servers reload the files without a restart.

renew signs a new certificate for each member of the cluster that is neither
revoked nor retired, for the newest key that this CA has certified for its ID.
The certificates replicate, and each replica adopts its own without a restart.
A replica whose certificate has expired needs a new file from \`barista invite\`.
renew does not cover users. It prints one line per replica:
  renewed ID until TIME
  skipped ID: revoked|retired|not a member

revoke ID revokes the keys of a replica that are older than that of --keep, or
than that of the last \`barista invite --replace\`. It issues no new key, so the
machine that has replaced a stolen one stays admitted. Run it after you restore
a backup that was taken before that invitation. It prints one line per key:
  revoked|kept ID key HASH from TIME

Exit status:
  0  success
  1  renew: the replica is unreachable, a member needs a new file or a link,
     or with --wait, a member has not adopted its certificate
     revoke: the replica is unreachable, or the CA knows of no earlier key
  2  invalid option, or a file already exists
     revoke: the CA cannot tell which key is in use, and needs --keep

Examples:
  barista certs init certs --cluster shop --replicas till-1,till-2,hub \\
      --users alice
  barista certs add certs replica till-3
  barista certs add certs user ben --days 30
  barista certs renew --authority certs --at 127.0.0.1:7070
  barista certs revoke till-3 --authority certs --at 127.0.0.1:7070
`;

interface Options {
  readonly cluster?: string;
  readonly replicas?: readonly string[];
  readonly users?: readonly string[];
  readonly days: number;
  readonly keep?: string;
}

export function addCertsCommand(program: Command, run: (request: CertsRequest) => Promise<void>, runClient: Run): void {
  const certs = addCommand(program, 'certs', 'first')
    .summary('create and renew TLS certificates')
    .description('Creates and renews the certificates that authenticate the replicas and users of a cluster.')
    .argument(
      '<init|add|renew|revoke>',
      "init creates a certificate directory; add issues one more certificate; renew extends the members' certificates; revoke locks out a replica's earlier keys",
      oneOf(ACTIONS),
    )
    .argument('[DIR]', 'for init and add: the certificate directory; for revoke: the replica ID')
    .argument('[KIND]', 'for add: replica or user', oneOf(['replica', 'user']))
    .argument('[NAME]', 'for add: the replica ID or user name', id)
    .addOption(new Option('--cluster <name>', 'for init: the cluster (default: "default")').argParser(id))
    .addOption(new Option('--replicas <ids>', 'for init: the replicas (default: "1,2,3")').argParser(names))
    .addOption(new Option('--users <names>', 'for init: the users (default: none)').argParser(names))
    .addOption(daysOption())
    .addOption(authorityOption())
    .option('--keep <file>', 'for revoke: the invitation or certificate to keep (default: the last replacement)')
    .addOption(waitOption())
    .addOption(waitTimeoutOption())
    .addHelpText('after', HELP);
  restrictOptions<Action>(certs, {
    ...Object.fromEntries(CONNECTING.map((option) => [option, ['renew', 'revoke']])),
    cluster: ['init'],
    replicas: ['init'],
    users: ['init'],
    days: ['init', 'add', 'renew'],
    wait: ['renew'],
    replicationTimeout: ['renew'],
    keep: ['revoke'],
  });
  certs.action(async (action: Action, folder?: string, kind?: Member['kind'], name?: string) => {
    const { days, keep } = certs.opts<Options>();
    if (action === 'revoke') {
      if (folder === undefined || kind !== undefined) throw misplaced('certs revoke takes one replica ID: revoke ID');
      return runAt(certs, 'first', runClient, (_words, options) =>
        handledBy(async () => (await import('./revoke-run.js')).handleRevoke, {
          kind: 'certs',
          replica: folder,
          authority: requiredAuthority(options, 'certificates'),
          keep: keep ?? null,
        }),
      );
    }
    if (action === 'renew') {
      if (folder !== undefined) throw misplaced(`certs renew takes its directory as an option: --authority ${folder}`);
      return runAt(certs, 'first', runClient, (_words, options) =>
        handledBy(async () => (await import('./renew-run.js')).handleRenew, {
          kind: 'certs',
          authority: requiredAuthority(options, 'certificates'),
          days,
          waitMs: waitMsOf(options),
        }),
      );
    }
    return run(issueRequestOf(action, certs.opts<Options>(), folder, kind, name));
  });
}

/** Checks the words of `init` and `add`, which issue certificates without a replica. */
function issueRequestOf(
  action: 'init' | 'add',
  { cluster, replicas, users, days }: Options,
  folder?: string,
  kind?: Member['kind'],
  name?: string,
): CertsRequest {
  if (folder === undefined) throw misplaced(`certs ${action} requires a directory: ${action} DIR`);
  if (folder === '') throw new BaristaError('ERR_OPTION', 'the directory name is empty');
  if (action === 'init') {
    if (kind !== undefined) throw misplaced(`certs init takes its names as options: --${kind}s ${name ?? 'NAME'}`);
    const members = [
      ...(replicas ?? ['1', '2', '3']).map((one) => ({ kind: 'replica', name: one }) as const),
      ...(users ?? []).map((one) => ({ kind: 'user', name: one }) as const),
    ];
    return { folder, cluster: cluster ?? 'default', members, days };
  }
  if (kind === undefined || name === undefined) throw misplaced('certs add requires a name: add DIR replica|user NAME');
  return { folder, cluster: null, members: [{ kind, name }], days };
}

export function daysOption(): Option {
  return new Option('--days <n>', 'the validity period of a certificate, such as 90 or 0.5')
    .argParser(days)
    .default(730);
}

function days(text: string): number {
  const count = /^\d+(?:\.\d+)?$/.test(text) ? Number(text) : 0;
  if (count > 0 && count <= DAYS_MAX) return count;
  throw new InvalidArgumentError(`Expected a positive number of days, up to ${DAYS_MAX}.`);
}

function misplaced(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message);
}

/** Parses a comma-separated list of names. */
function names(text: string): readonly string[] {
  const all = text.split(',').map((word) => id(word.trim()));
  const twice = all.find((name, at) => all.indexOf(name) !== at);
  if (twice !== undefined) throw new InvalidArgumentError(`${JSON.stringify(twice)} is specified twice.`);
  return all;
}
