import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { Member } from '../../net/tls/authority.js';
import { count, id, oneOf } from '../option-values.js';

export interface CertsRequest {
  readonly folder: string;
  /** The cluster of a new CA; null to issue certificates from the existing CA. */
  readonly cluster: string | null;
  readonly members: readonly Member[];
  readonly days: number;
}

const DAYS_MAX = 36_500;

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

Exit status:
  0  success
  2  invalid option, or a file already exists

Examples:
  barista certs init certs --cluster shop --replicas till-1,till-2,hub \\
      --users alice
  barista certs add certs replica till-3
  barista certs add certs user ben --days 30
`;

interface Options {
  readonly cluster?: string;
  readonly replicas?: readonly string[];
  readonly users?: readonly string[];
  readonly days: number;
}

export function addCertsCommand(program: Command, run: (request: CertsRequest) => Promise<void>): void {
  program
    .command('certs')
    .summary('create TLS certificates for replicas and users')
    .description('Creates the certificates that authenticate the replicas and users of a cluster.')
    .argument(
      '<init|add>',
      'init creates a certificate directory; add issues one more certificate',
      oneOf(['init', 'add']),
    )
    .argument('<DIR>', 'the certificate directory')
    .argument('[KIND]', 'for add: replica or user', oneOf(['replica', 'user']))
    .argument('[NAME]', 'for add: the replica ID or user name', id)
    .addOption(new Option('--cluster <name>', 'for init: the cluster (default: "default")').argParser(id))
    .addOption(new Option('--replicas <ids>', 'for init: the replicas (default: "1,2,3")').argParser(names))
    .addOption(new Option('--users <names>', 'for init: the users (default: none)').argParser(names))
    .addOption(
      new Option('--days <n>', 'the validity period of the certificates').argParser(count(DAYS_MAX)).default(730),
    )
    .addHelpText('after', HELP)
    .action(async (action: 'init' | 'add', folder: string, kind?: Member['kind'], name?: string, options?: Options) => {
      const { cluster, replicas, users, days } = options as Options;
      if (folder === '') throw new BaristaError('ERR_OPTION', 'the directory name is empty');
      if (action === 'init') {
        if (kind !== undefined) throw misplaced(`certs init takes its names as options: --${kind}s ${name ?? 'NAME'}`);
        const members = [
          ...(replicas ?? ['1', '2', '3']).map((one) => ({ kind: 'replica', name: one }) as const),
          ...(users ?? []).map((one) => ({ kind: 'user', name: one }) as const),
        ];
        return run({ folder, cluster: cluster ?? 'default', members, days });
      }
      if (kind === undefined || name === undefined)
        throw misplaced('certs add requires a name: add DIR replica|user NAME');
      if (cluster !== undefined || replicas !== undefined || users !== undefined) {
        throw misplaced('certs add uses the cluster of the directory, and takes only the option --days');
      }
      return run({ folder, cluster: null, members: [{ kind, name }], days });
    });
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
