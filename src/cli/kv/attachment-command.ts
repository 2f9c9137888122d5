import type { Command } from 'commander';
import { notEmpty } from '../empty-options.js';
import { ttl } from '../option-values.js';
import { addAction, addParent } from '../subcommands.js';
import { connecting, handle, type Run } from './client-command.js';

const HELP = `
An attachment is a file of up to 1 GiB under a key. The key holds a small
reference; the content replicates separately and never delays other writes.

Examples:
  barista attachment put photo/7 cake.jpg --type image/jpeg --at 127.0.0.1:7070
  barista attachment get photo/7 copy.jpg --at 127.0.0.1:7070`;

const EXIT_STATUS = `
Exit status:
  0    success
  1    the key or its content is absent, or a replica is unreachable or
       rejected the request
  2    invalid option
  141  broken pipe`;

const RESUMES = 'If the transfer of a file is interrupted, run the command again: it resumes.';
const JSON_HELP = 'print JSON lines: {"key", "hash", "size", "type"}';

export function addAttachmentCommand(program: Command, run: Run): void {
  const description = 'Uploads, downloads, lists and deletes attachments.';
  const parent = addParent(program, 'attachment', 'store and fetch large files', description, HELP);
  const action = (syntax: string, summary: string, details?: string): Command =>
    connecting(addAction(parent, syntax, summary, details), 'nearest', [10_000, '10s']).addHelpText(
      'after',
      EXIT_STATUS,
    );
  const handlers = () => import('./attachment-run.js');

  const put = action('put <KEY>', 'upload a file, and print its hash', RESUMES)
    .argument('<FILE>', 'the file; "-" reads standard input', notEmpty)
    .option('--type <media-type>', 'the media type (default: application/octet-stream)')
    .option('--ttl <duration>', 'the time to live, like 90s or 24h (default: no expiry)', ttl)
    .option('--json', JSON_HELP);
  handle(put, run, async () => (await handlers()).put);

  const get = action('get <KEY>', 'download an attachment', RESUMES);
  get.argument('[FILE]', 'the file (default or "-": standard output)', notEmpty);
  handle(get, run, async () => (await handlers()).get);

  const list = action('list [PREFIX]', 'print KEY, SIZE and TYPE of each, with tabs').option('--json', JSON_HELP);
  handle(list, run, async () => (await handlers()).list);

  const remove = action('delete <KEY>', 'delete the key', 'Replicas remove the content later.');
  handle(remove, run, async () => (await handlers()).remove);
}
