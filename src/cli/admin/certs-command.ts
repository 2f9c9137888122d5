import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Member } from '../../net/tls/authority.js';
import { notEmpty } from '../empty-options.js';
import { connecting, handle, type Run } from '../kv/client-command.js';
import { id, oneOf } from '../option-values.js';
import { addAction, addParent } from '../subcommands.js';
import { authorityOption, requireAuthority, waitOption, waitTimeoutOption } from './permission-commands.js';

export interface CertsRequest {
  readonly folder: string;
  /** The cluster of a new CA; null to issue certificates from the existing CA. */
  readonly cluster: string | null;
  readonly members: readonly Member[];
  readonly days: number;
}

const DAYS_MAX = 36_500;

const HELP = `
Each certificate NAME.crt has a private key NAME.key, readable only by you:
  ca           the CA. Every replica and user needs ca.crt. Store ca.key
               offline: anyone who has it can impersonate any user or replica
  replica-ID   for the replica's machine
  user-NAME    for the user

Existing files are never overwritten. To replace a certificate, move it and its
key away and add it again. Servers reload the files without a restart.

Examples:
  barista certs init certs --cluster shop --replicas till-1,till-2,hub \\
      --users alice
  barista certs add certs replica till-3
  barista certs add certs user ben --days 30
  barista certs renew --authority certs --at 127.0.0.1:7070
  barista certs revoke till-3 --authority certs --at 127.0.0.1:7070`;

const ISSUE_HELP = `
Exit status:
  0  success
  2  invalid option, or a file already exists`;

const RENEW_HELP = `
It signs a new certificate for each member of the cluster that is neither
revoked nor retired, for the newest key that this CA has certified for its ID.
The certificates replicate, and each replica adopts its own without a restart.
A replica whose certificate has expired needs a new file from \`barista invite\`.
It does not cover users. It prints one line per replica:
  renewed ID until TIME
  skipped ID: revoked|retired|not a member

Exit status:
  0  success
  1  the replica is unreachable, a member needs a new file or a link, or with
     --wait, a member has not adopted its certificate
  2  invalid option`;

const REVOKE_HELP = `
It revokes the keys of a replica that are older than that of --keep, or than
that of the last \`barista invite --replace\`. It issues no new key, so the
machine that has replaced a stolen one stays admitted. Run it after you restore
a backup that was taken before that invitation. It prints one line per key:
  revoked|kept ID key HASH from TIME

Exit status:
  0  success
  1  the replica is unreachable, or the CA knows of no earlier key
  2  invalid option, or the CA cannot tell which key is in use, and needs --keep`;

interface Options {
  readonly cluster?: string;
  readonly replicas?: readonly string[];
  readonly users?: readonly string[];
  readonly days: number;
}

export function addCertsCommand(program: Command, run: (request: CertsRequest) => Promise<void>, runClient: Run): void {
  const description = 'Creates and renews the certificates that authenticate the replicas and users of a cluster.';
  const parent = addParent(program, 'certs', 'create and renew TLS certificates', description, HELP);

  addAction(
    parent,
    'init',
    'create the certificate authority (CA) of a cluster, and a certificate for each replica and user',
  )
    .argument('<DIR>', 'the new certificate directory', notEmpty)
    .option('--cluster <name>', 'the cluster (default: "default")', id)
    .option('--replicas <ids>', 'the replicas (default: "1,2,3")', names)
    .option('--users <names>', 'the users (default: none)', names)
    .addOption(daysOption())
    .addHelpText('after', ISSUE_HELP)
    .action((folder: string, { cluster = 'default', replicas = ['1', '2', '3'], users = [], days }: Options) => {
      const members = [
        ...replicas.map((name) => ({ kind: 'replica', name }) as const),
        ...users.map((name) => ({ kind: 'user', name }) as const),
      ];
      return run({ folder, cluster, members, days });
    });

  addAction(parent, 'add', 'issue one more certificate')
    .argument('<DIR>', 'the certificate directory', notEmpty)
    .argument('<KIND>', 'replica or user', oneOf(['replica', 'user']))
    .argument('<NAME>', 'the replica ID or user name', id)
    .addOption(daysOption())
    .addHelpText('after', ISSUE_HELP)
    .action((folder: string, kind: Member['kind'], name: string, { days }: Options) =>
      run({ folder, cluster: null, members: [{ kind, name }], days }),
    );

  const renew = connecting(addAction(parent, 'renew', "extend the members' certificates"), 'first')
    .addOption(authorityOption())
    .addOption(daysOption())
    .addOption(waitOption())
    .addOption(waitTimeoutOption())
    .addHelpText('after', RENEW_HELP);
  handle(
    renew,
    runClient,
    async () => (await import('./renew-run.js')).handleRenew,
    (flags) => requireAuthority(flags, 'certificates'),
  );

  const revoke = connecting(addAction(parent, 'revoke <ID>', "lock out a replica's earlier keys"), 'first')
    .addOption(authorityOption())
    .option('--keep <file>', 'the invitation or certificate to keep (default: the last replacement)')
    .addHelpText('after', REVOKE_HELP);
  handle(
    revoke,
    runClient,
    async () => (await import('./revoke-run.js')).handleRevoke,
    (_id, flags) => requireAuthority(flags, 'certificates'),
  );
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

/** Parses a comma-separated list of names. */
function names(text: string): readonly string[] {
  const all = text.split(',').map((word) => id(word.trim()));
  const twice = all.find((name, at) => all.indexOf(name) !== at);
  if (twice !== undefined) throw new InvalidArgumentError(`${JSON.stringify(twice)} is specified twice.`);
  return all;
}
