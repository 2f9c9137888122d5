import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, onAction, PRINTING_HELP, type Run, runAt } from '../kv/client-command.js';
import type { BundleReadingWords, BundleWritingWords } from '../kv/client-request.js';
import { count, RepeatedOption } from '../option-values.js';
import { type TlsWords, tlsOf } from '../tls-options.js';

/** The default time limit. A part may have 1 MiB, and wait for a disk. */
const TIMEOUT: readonly [number, string] = [30_000, '30s'];

const SIGN_HELP =
  'sign it with this certificate, of a replica or a user, whose private key is in the same file or beside it';

export const SIGNED_CA_HELP = 'with --signed-by: the certificate of the authority (default: that of --tls-ca)';

/** Returns the option that demands a signature. */
export function signedByOption(): Option {
  return new RepeatedOption(
    '--signed-by <NAME>',
    'refuse it unless replica-ID or user-NAME signed it; or any, for anybody with a certificate. May be repeated',
  ).argParser((text: string, before: readonly string[] = []) => [...before, text]);
}

/** Adds the commands that export and import bundles: anti-entropy by file. */
export function addBundleCommands(program: Command, run: Run): void {
  const make = addCommand(program, 'export', 'one', TIMEOUT)
    .summary('write what a replica holds to a file')
    .description('Writes what a replica holds to a file, a bundle, for other replicas of its cluster to import.')
    .argument('<FILE>', 'the bundle to write; an older file of that name is replaced when the new one is complete')
    .option(
      '--since <FILE|VECTOR>',
      'leave out the writes that an earlier bundle brought; or those of a vector, "ID#INCARNATION:TIME ...", as status prints it',
    )
    .option(
      '--encrypt <FILE>',
      'encrypt the bundle with the passphrase in the first line of this file; - is standard input',
    )
    .option('--sign <FILE>', SIGN_HELP)
    .addHelpText(
      'after',
      `
An encrypted bundle tells nothing without its passphrase, and no byte of it can be changed unnoticed. A signed one says who made it, to
those who import it with --signed-by.

Without --since any replica of the cluster can import the bundle, also a new one. Prints three lines:
  from ID#INCARNATION     the replica that made it
  entries NUMBER          writes, and keys of the base store
  bytes NUMBER            the size of the file
${PRINTING_HELP}
Examples:
  barista export /media/stick/all --at 127.0.0.1:7070
  barista export /media/stick/tuesday --since /media/stick/monday --at 127.0.0.1:7070
  barista export /media/stick/all --encrypt ~/passphrase --at 127.0.0.1:7070
  barista export /media/stick/all --sign certs/user-ann.crt --at 127.0.0.1:7070
  barista export till-7 --since 'hub#1:1723000 till-7#1:1722000' --at 127.0.0.1:7070`,
    );
  onAction(make, 'one', run, ([path = ''], { since, ...writing }) => ({
    kind: 'export',
    path,
    since: typeof since === 'string' ? since : null,
    writing,
  }));

  addBackup(program, run);

  const take = addCommand(program, 'import', 'one', TIMEOUT)
    .summary('give a replica the writes of a bundle')
    .description('Gives a replica the writes of a bundle, as if they came from the replica that made it.')
    .argument('<FILE>', 'the bundle')
    .option('--decrypt <FILE>', 'the file with the passphrase of an encrypted bundle; - is standard input')
    .addOption(signedByOption())
    .option('--signed-ca <FILE>', SIGNED_CA_HELP)
    .addHelpText(
      'after',
      `
The bundle is checked from end to end first. If it is damaged, cut off or of another cluster, nothing is taken. Importing one
twice changes nothing, and an import that was cut can be run again. With --signed-by the same goes for one that is not signed so. Prints:
  from ID#INCARNATION     the replica that made it
  entries NUMBER          writes, and keys of the base store, in it
  signed-by NAME          with --signed-by: the signer
${PRINTING_HELP}
Examples:
  barista import /media/stick/all --at 127.0.0.1:7071
  barista import /media/stick/all --decrypt ~/passphrase --at 127.0.0.1:7071
  barista import /media/stick/all --signed-by user-ann --signed-ca certs/ca.crt --at 127.0.0.1:7071`,
    );
  onAction(take, 'one', run, ([path = ''], reading) => ({ kind: 'import', path, reading }));
}

interface BackupOptions extends TlsWords, BundleReadingWords, BundleWritingWords {
  readonly keep?: number;
  readonly storeOnly?: boolean;
  readonly verify?: boolean;
  readonly timeout: number;
}

function addBackup(program: Command, run: Run): void {
  const backup = addCommand(program, 'backup', 'one', TIMEOUT)
    .summary('back up a replica and its group, or verify a backup')
    .description(
      "Writes the store, the permissions, and the group's tree, keys, SQL databases and PostgreSQL to one file, while the replica serves.",
    )
    .argument('<FILE|DIR>', 'the file; or a folder, where the backup gets a name with the replica and the time')
    .addOption(
      new Option('--keep <n>', 'in a folder: remove older backups of this replica, so that n are left').argParser(
        count(1_000_000),
      ),
    )
    .option('--store-only', 'back up the store and its permissions, without the group')
    .option('--encrypt <FILE>', 'encrypt it, as "barista export" does')
    .option('--sign <FILE>', SIGN_HELP)
    .addOption(
      new Option('--verify', 'check an existing backup and print its contents; needs no replica').conflicts([
        'keep',
        'storeOnly',
        'encrypt',
        'sign',
      ]),
    )
    .option('--decrypt <FILE>', 'with --verify: the file with the passphrase; - is standard input')
    .addOption(signedByOption())
    .option('--signed-ca <FILE>', SIGNED_CA_HELP)
    .addHelpText(
      'after',
      `
The file gets its name after it is on disk and was read back. Until then an older
file of that name stays. If the connection is lost, the command retries for a
minute. "barista restore" makes a data directory from the file. Prints:
  file PATH
  from ID#INCARNATION     the replica
  entries NUMBER          writes, and keys whose history was compacted
  bytes NUMBER            the size of the file
  permissions NUMBER      users and replicas that have a record of permissions
  group NAME              if the replica is a member, with the next three
  tree-nodes NUMBER
  group-keys NUMBER
  database NAME BYTES     a line for each SQL database
  omitted WHAT            a line for each kind of data that the backup lacks
  removed PATH            a line for each older backup that was removed
${PRINTING_HELP}
Examples:
  barista backup monday.backup --at 127.0.0.1:7070
  barista backup /media/backups --keep 14 --at 127.0.0.1:7070
  barista backup monday.backup --verify`,
    );
  backup.action(async () => {
    const [path] = backup.processedArgs as [string];
    const { keep = null, storeOnly = false, verify, timeout: timeoutMs, ...words } = backup.opts<BackupOptions>();
    if (verify === true) {
      const task = { kind: 'verify-backup', path, reading: words } as const;
      return run({ at: [], timeoutMs, tls: tlsOf(words), goal: null, task });
    }
    if ([words.decrypt, words.signedBy, words.signedCa].some((word) => word !== undefined)) {
      const advice = 'Add --verify to check an existing backup.';
      throw new BaristaError('ERR_OPTION', '--decrypt, --signed-by and --signed-ca need --verify', { advice });
    }
    await runAt(backup, 'one', run, () => ({ kind: 'backup', path, keep, isStoreOnly: storeOnly, writing: words }));
  });
}
