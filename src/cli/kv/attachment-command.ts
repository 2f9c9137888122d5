import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { oneOf, ttl } from '../option-values.js';
import type { AttachmentTask } from './attachment-run.js';
import { addCommand, onAction, type Run } from './client-command.js';
import { handledBy } from './client-request.js';

const WORDS = {
  put: 'a key and a file',
  get: 'a key, and optionally a file',
  list: 'at most a prefix',
  delete: 'one key',
} as const;

const HELP = `
An attachment is a file of up to 1 GiB under a key. The key holds a small
reference; the content replicates separately and never delays other writes.

  put KEY FILE     upload FILE ("-": standard input), and print its hash
  get KEY [FILE]   download to FILE (default or "-": standard output)
  list [PREFIX]    print KEY, SIZE and TYPE of each attachment, with tabs
  delete KEY       delete the key; replicas remove the content later

If put or get of a file is interrupted, run it again: it resumes. With --json,
put and list print {"key", "hash", "size", "type"}.

Exit status:
  0    success
  1    the key or its content is absent, or a replica is unreachable or
       rejected the request
  2    invalid option
  141  broken pipe

Environment:
  BARISTA_AT  the default for --at, as a comma-separated list

Examples:
  barista attachment put photo/7 cake.jpg --type image/jpeg --at 127.0.0.1:7070
  barista attachment get photo/7 copy.jpg --at 127.0.0.1:7070`;

export function addAttachmentCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'attachment', 'nearest', [10_000, '10s'])
    .summary('store and fetch large files')
    .description('Uploads, downloads, lists and deletes attachments.')
    .argument('<put|get|list|delete>', 'the action', oneOf(Object.keys(WORDS)))
    .argument('[KEY]', 'the key, or a prefix')
    .argument('[FILE]', 'the file')
    .option('--type <media-type>', 'for put: the media type (default: application/octet-stream)')
    .option('--ttl <duration>', 'for put: the time to live, like 90s or 24h; default: the key does not expire', ttl)
    .option('--json', 'for put and list: print JSON lines')
    .addHelpText('after', HELP);
  onAction<readonly [AttachmentTask['subcommand'], string?, string?]>(
    command,
    'nearest',
    run,
    ([subcommand, key, file], options) => {
      const fitsFile = file === undefined ? subcommand !== 'put' : file !== '' && ['put', 'get'].includes(subcommand);
      const advice = 'See `barista attachment --help`.';
      if ((key === undefined && subcommand !== 'list') || !fitsFile) {
        throw new BaristaError('ERR_OPTION', `attachment ${subcommand} takes ${WORDS[subcommand]}`, { advice });
      }
      const unused = ['type', 'ttl'].find((name) => subcommand !== 'put' && options[name] !== undefined);
      if (unused !== undefined)
        throw new BaristaError('ERR_OPTION', `--${unused} is only for attachment put`, { advice });
      return handledBy(async () => (await import('./attachment-run.js')).handleAttachment, {
        kind: 'attachment',
        subcommand,
        key: key ?? '',
        path: file === undefined || file === '-' ? null : file,
        type: (options['type'] as string | undefined) ?? null,
        ttlMs: (options['ttl'] as number | undefined) ?? null,
        json: options['json'] === true,
      });
    },
  );
}
