import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, handle, localRequestOf, PRINTING_HELP, type Run, requestOf } from '../kv/client-command.js';
import { count, RepeatedOption } from '../option-values.js';
import type { BundleReadFlags } from './bundle-run.js';

/** The default timeout. A part may be 1 MiB, and may wait for a disk. */
const TIMEOUT: readonly [number, string] = [30_000, '30s'];

const SIGN_HELP =
  'sign the file with this replica or user certificate; the private key is in the same file or beside it';

export const SIGNED_CA_HELP = 'with --signed-by: the CA certificate (default: --tls-ca)';

/** Returns the option that requires a signature. */
export function signedByOption(): Option {
  return new RepeatedOption(
    '--signed-by <NAME>',
    'require a signature by replica-ID or user-NAME, or "any" for any valid certificate; may be repeated',
  ).argParser((text: string, before: readonly string[] = []) => [...before, text]);
}

/** Adds the commands that export and import bundles: anti-entropy by file. */
export function addBundleCommands(program: Command, run: Run): void {
  const make = addCommand(program, 'export', 'one', TIMEOUT)
    .summary("export a replica's writes to a bundle file")
    .description('Exports the writes of a replica to a bundle, a file that other replicas of the cluster can import.')
    .argument(
      '<FILE>',
      'the bundle to write, or - for standard output; an existing file is replaced when the new one is complete',
    )
    .option(
      '--since <FILE|VECTOR>',
      'omit the writes covered by an earlier bundle, or by a version vector ("ID#INCARNATION:TIME ...") from status',
    )
    .option(
      '--encrypt <FILE>',
      'encrypt the bundle with the passphrase in the first line of this file; - is standard input',
    )
    .option('--sign <FILE>', SIGN_HELP)
    .addHelpText(
      'after',
      `
An encrypted bundle is confidential and tamper-evident. A signed bundle proves
its origin to anyone who imports it with --signed-by.

Without --since, any replica of the cluster can import the bundle, including a
new one. Prints:
  from ID#INCARNATION     the exporting replica
  entries NUMBER          writes, and keys whose history was compacted
  bytes NUMBER            the size of the file
${PRINTING_HELP}
Examples:
  barista export /media/stick/all --at 127.0.0.1:7070
  barista export /media/stick/tuesday --since /media/stick/monday \\
      --at 127.0.0.1:7070
  barista export /media/stick/all --encrypt ~/passphrase --at 127.0.0.1:7070
  barista export /media/stick/all --sign certs/user-ann.crt --at 127.0.0.1:7070
  barista export till-7 --since 'hub#1:1723000 till-7#1:1722000' \\
      --at 127.0.0.1:7070`,
    );
  handle(make, run, async () => (await import('./bundle-run.js')).handleExport);

  addBackup(program, run);

  const take = addCommand(program, 'import', 'one', TIMEOUT)
    .summary('import a bundle file into a replica')
    .description('Imports the writes of a bundle, as if they were replicated from the exporting replica.')
    .argument('<FILE>', 'the bundle; - is standard input')
    .option('--decrypt <FILE>', 'the file with the passphrase of an encrypted bundle; - is standard input')
    .addOption(signedByOption())
    .option('--signed-ca <FILE>', SIGNED_CA_HELP)
    .addHelpText(
      'after',
      `
The whole bundle is verified first. Nothing is imported if it is corrupt,
truncated or from another cluster, or fails --signed-by. Importing is
idempotent, so an interrupted import can be run again. Prints:
  from ID#INCARNATION     the exporting replica
  entries NUMBER          writes, and keys whose history was compacted
  signed-by NAME          with --signed-by: the signer
${PRINTING_HELP}
Examples:
  barista import /media/stick/all --at 127.0.0.1:7071
  barista import /media/stick/all --decrypt ~/passphrase --at 127.0.0.1:7071
  barista import /media/stick/all --signed-by user-ann \\
      --signed-ca certs/ca.crt --at 127.0.0.1:7071`,
    );
  handle(take, run, async () => (await import('./bundle-run.js')).handleImport);
}

function addBackup(program: Command, run: Run): void {
  const backup = addCommand(program, 'backup', 'one', TIMEOUT)
    .summary('back up a replica and its group, or verify a backup')
    .description(
      "Writes the store, the permissions, and the group's tree, keys, SQL databases and PostgreSQL to one " +
        'file, while the replica stays online.',
    )
    .argument(
      '<FILE|DIR>',
      'the file, a pipe or - for a standard stream; or a directory, in which the backup is named after the replica and the time',
    )
    .addOption(
      new Option('--keep <n>', 'for a directory: keep only the n newest backups of this replica').argParser(
        count(1_000_000),
      ),
    )
    .option('--store-only', 'back up the store and its permissions, without the group')
    .option('--encrypt <FILE>', 'encrypt the backup, as "barista export" does')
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
The file is renamed into place only after it is on disk and verified, so a
failed backup never replaces an older one. Neither does a partial backup: it
is then named FILE.partial. A stream is buffered in TMPDIR. If the connection
is lost, the command retries for a minute. "barista restore" creates a data
directory from the file. Of a directory or of several files, --verify checks
only the latest complete backup. Prints (to standard error if FILE is -):
  file PATH
  from ID#INCARNATION     the replica
  entries NUMBER          writes, and keys whose history was compacted
  bytes NUMBER            the size of the file
  permissions NUMBER      users and replicas that have a record of permissions
  attachments NUMBER BYTES    distinct contents, if there are attachments
  attachments-missing NUMBER  attachments whose content the replica lacked
  group NAME              if the replica is a member, with the next three
  tree-nodes NUMBER
  group-keys NUMBER
  database NAME BYTES     one line per SQL database
  postgres VERSION BYTES  if the group runs PostgreSQL
  tablespace PATH         one line per tablespace
  omitted WHAT            one line per part that is not in the backup
  damaged WHAT            one line per part that is corrupt at the replica
  stale WHAT              one line per part that may lack acknowledged writes
  removed PATH            one line per older backup that was removed
${PRINTING_HELP.replace('  141', '  3    the backup is partial: a part is omitted, damaged or stale\n  141')}
Examples:
  barista backup monday.backup --at 127.0.0.1:7070
  barista backup /media/backups --keep 14 --at 127.0.0.1:7070
  barista backup - --at 127.0.0.1:7070 | ssh vault 'cat > monday.backup'
  barista backup monday.backup --verify
  barista backup /media/backups --verify`,
    );
  // A shell pattern may expand to several backups.
  backup.on('option:verify', () => backup.allowExcessArguments());
  const handlers = () => import('./backup-run.js');
  backup.action(async (_path, { verify, decrypt, signedBy, signedCa }: BundleReadFlags & { verify?: true }) => {
    if (verify) return run(localRequestOf(backup, async () => (await handlers()).handleVerifyBackup, [backup.args]));
    if ((decrypt ?? signedBy ?? signedCa) !== undefined) {
      const advice = 'Add --verify to check an existing backup.';
      throw new BaristaError('ERR_OPTION', '--decrypt, --signed-by and --signed-ca require --verify', { advice });
    }
    await run(await requestOf(backup, async () => (await handlers()).handleBackup));
  });
}
