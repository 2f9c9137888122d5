import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { Member } from '../../net/tls/authority.js';
import { count, id, oneOf } from '../option-values.js';

export interface CertsRequest {
  readonly folder: string;
  /** The cluster of a new authority; null: the certificates are added to the authority that is there. */
  readonly cluster: string | null;
  readonly members: readonly Member[];
  readonly days: number;
}

const DAYS_MAX = 36_500;

const HELP = `
init makes the authority of a cluster, and a certificate for each replica and user. add makes one more, later.

Files, each certificate NAME.crt with its private key NAME.key, which only you may read:
  ca             the authority. Everybody needs ca.crt. Keep ca.key apart: who has it can be anybody in the cluster
  replica-ID     for the machine of the replica
  user-NAME      for the user

Nothing is ever overwritten. To replace a certificate, move it and its key away, and add it again. Servers read the new files
without a restart.

Exit status:
  0  done
  2  a wrong option, or a file that is there already

Examples:
  barista certs init certs --cluster shop --replicas till-1,till-2,hub --users alice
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
    .summary('make certificates, so that replicas speak TLS')
    .description('Makes the certificates with which the replicas and users of a cluster know each other.')
    .argument('<init|add>', 'init makes a folder of certificates, add one more in it', oneOf(['init', 'add']))
    .argument('<DIR>', 'the folder')
    .argument('[KIND]', 'of add: replica or user', oneOf(['replica', 'user']))
    .argument('[NAME]', 'of add: the id of the replica, or the name of the user', id)
    .addOption(new Option('--cluster <name>', 'of init: the cluster (default: "default")').argParser(id))
    .addOption(new Option('--replicas <ids>', 'of init: the replicas (default: "1,2,3")').argParser(names))
    .addOption(new Option('--users <names>', 'of init: the users (default: none)').argParser(names))
    .addOption(
      new Option('--days <n>', 'for how long the certificates are valid').argParser(count(DAYS_MAX)).default(730),
    )
    .addHelpText('after', HELP)
    .action(async (action: 'init' | 'add', folder: string, kind?: Member['kind'], name?: string, options?: Options) => {
      const { cluster, replicas, users, days } = options as Options;
      if (folder === '') throw new BaristaError('ERR_OPTION', 'the name of the folder is empty');
      if (action === 'init') {
        if (kind !== undefined) throw misplaced(`certs init takes its names as options: --${kind}s ${name ?? 'NAME'}`);
        const members = [
          ...(replicas ?? ['1', '2', '3']).map((one) => ({ kind: 'replica', name: one }) as const),
          ...(users ?? []).map((one) => ({ kind: 'user', name: one }) as const),
        ];
        return run({ folder, cluster: cluster ?? 'default', members, days });
      }
      if (kind === undefined || name === undefined)
        throw misplaced('certs add needs a name: add DIR replica|user NAME');
      if (cluster !== undefined || replicas !== undefined || users !== undefined) {
        throw misplaced('certs add makes one certificate, of the cluster of the folder: --days is its only option');
      }
      return run({ folder, cluster: null, members: [{ kind, name }], days });
    });
}

function misplaced(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message);
}

/** Parses names with commas between. */
function names(text: string): readonly string[] {
  const all = text.split(',').map((word) => id(word.trim()));
  const twice = all.find((name, at) => all.indexOf(name) !== at);
  if (twice !== undefined) throw new InvalidArgumentError(`${JSON.stringify(twice)} is named twice.`);
  return all;
}
