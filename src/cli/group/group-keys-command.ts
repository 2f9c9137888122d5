import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, onAction, PRINTING_HELP, type Run } from '../kv/client-command.js';
import { handledBy } from '../kv/client-request.js';
import { count, oneOf, ttl } from '../option-values.js';
import { restrictOptions } from '../subcommand-options.js';
import type { GroupKeysTask } from './group-keys-run.js';

const SUBCOMMANDS = ['put', 'get', 'list', 'delete', 'watch'] as const;

const HELP = `
These keys are committed by a quorum of the group. They are separate from its
tree and from the store (barista put, barista keys).

  put KEY VALUE    set a key; with --ttl the group removes it after that time,
                   unless it is written again
  get KEY          print the value
  list [PREFIX]    print the keys that begin with PREFIX, one per line; with
                   --values as KEY, a tab, and VALUE
  delete KEY       remove a key
  watch [PREFIX]   print one line per change: VERSION KEY, with version 0 once
                   the key is removed or has expired

The value "-" reads standard input. With --json, get and list --values print
{"path", "value", "version", "created", "changed", "session"}, plus "ttlMs" for
a key that expires. list prints {"path"}, and watch prints {"path", "value",
"version", "index"}.
${PRINTING_HELP}
Examples:
  barista group-keys put table/7 Ana --if-version 0 --ttl 15m \\
      --at 127.0.0.1:7070
  barista group-keys list table/ --values --at 127.0.0.1:7070`;

export function addGroupKeysCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'group-keys', 'first', [5_000, '5s'])
    .summary('read and write the keys of a group')
    .description('Reads and writes the strongly consistent keys of a group.')
    .argument('<put|get|list|delete|watch>', 'the action', oneOf(SUBCOMMANDS))
    .argument('[KEY]', 'the key, or a prefix')
    .argument('[VALUE]', 'the value; "-" reads standard input')
    .option('--ttl <duration>', 'for put: the time to live, like 90s or 24h; default: the key does not expire', ttl)
    .addOption(
      new Option(
        '--if-version <n>',
        'for put and delete: only if the key has this version; 0: only if it is absent',
      ).argParser(count(Number.MAX_SAFE_INTEGER, 0)),
    )
    .option('--values', 'for list: also print the values')
    .option('--here', "read the replica's local copy, which may be stale but needs no quorum")
    .option('--json', 'for get, list and watch: print JSON lines')
    .addHelpText('after', HELP);
  restrictOptions(command, {
    ttl: ['put'],
    ifVersion: ['put', 'delete'],
    values: ['list'],
    here: ['get', 'list'],
    json: ['get', 'list', 'watch'],
  });
  onAction<readonly [GroupKeysTask['subcommand'], string?, string?]>(
    command,
    'first',
    run,
    ([subcommand, key, value], options) => {
      const isPrefix = subcommand === 'list' || subcommand === 'watch';
      if ((key === undefined && !isPrefix) || (value === undefined) === (subcommand === 'put')) {
        const words = subcommand === 'put' ? 'a key and a value' : isPrefix ? 'at most a prefix' : 'one key';
        throw new BaristaError('ERR_OPTION', `group-keys ${subcommand} takes ${words}`, {
          advice: 'See barista group-keys --help.',
        });
      }
      return handledBy(async () => (await import('./group-keys-run.js')).handleGroupKeys, {
        kind: 'group-keys',
        subcommand,
        path: key ?? '',
        value: value === undefined ? null : value === '-' ? { kind: 'standard-input' } : { kind: 'word', text: value },
        ttlMs: (options['ttl'] as number | undefined) ?? null,
        version: (options['ifVersion'] as number | undefined) ?? null,
        hasValues: options['values'] === true,
        isLocalRead: options['here'] === true,
        json: options['json'] === true,
      });
    },
  );
}
