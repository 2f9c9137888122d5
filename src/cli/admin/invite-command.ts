import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { AUTHORITY_NAME } from '../../base/principal.js';
import { addCommand, handle, type Run, SILENT_HELP } from '../kv/client-command.js';
import { id, peer, RepeatedOption } from '../option-values.js';
import { daysOption } from './certs-command.js';
import { authorityOption, prefixesOption, requireAuthority } from './permission-commands.js';
import type { AuthorityFlags } from './permission-flags.js';

const HELP = `
The file has a new certificate and its private key, the CA's certificate, the
cluster's settings, and the replicas of --at as peers. Keep it secret: anyone
who has it can act as the replica. An existing file is never overwritten.

On the new machine, run:
  barista server --join FILE --data-dir DIR

If a file or a machine is lost or stolen, invite its ID again with --replace.
Each replica that learns of it then refuses the earlier keys of that ID, and
closes their connections. Without --replace they are admitted until their
certificates expire, but only the new file is renewed. After you restore an
earlier backup, revoke them again with \`barista certs revoke\`.
${SILENT_HELP}
Examples:
  barista invite till-7 --authority certs --at depot.example.com:7070 \\
      --out till-7.invite
  barista invite van-2 --to van/2/ --authority certs --at 127.0.0.1:7070 \\
      --peer depot=depot.example.com:7070 --out van-2.invite`;

export function addInviteCommand(program: Command, run: Run): void {
  const invite = addCommand(program, 'invite', 'each')
    .summary('create the file with which a replica joins a cluster')
    .description('Creates an invitation: the one file that a new replica needs to join a cluster with TLS.')
    .argument('<ID>', 'the ID of the new replica', id)
    .requiredOption('--out <file>', 'the file to create')
    .addOption(authorityOption())
    .addOption(prefixesOption('restrict the replica to writing keys with this prefix; may be repeated'))
    .addOption(
      new RepeatedOption('--peer <ID=HOST:PORT>', 'a peer as the new replica reaches it; may be repeated')
        .argParser(peer)
        .default([], 'the replicas of --at'),
    )
    .option('--replace', 'revoke the earlier keys of this ID')
    .addOption(daysOption())
    .addHelpText('after', HELP);
  handle(invite, run, async () => (await import('./invite-run.js')).handleInvite, checkInvitation);
}

function checkInvitation(replica: string, flags: Partial<AuthorityFlags>): void {
  if (replica === AUTHORITY_NAME || /~\d+$/.test(replica))
    throw new BaristaError('ERR_OPTION', `the replica ID ${replica} is reserved`, { advice: 'Choose another ID.' });
  requireAuthority(flags, 'certificates');
}
