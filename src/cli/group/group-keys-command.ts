import type { Command } from 'commander';
import { connecting, handle, PRINTING_HELP, type Run } from '../kv/client-command.js';
import { count, ttl } from '../option-values.js';
import { addAction, addParent } from '../subcommands.js';

const HELP = `
These keys are committed by a quorum of the group. They are separate from its
tree and from the store (barista put, barista keys).

Examples:
  barista group-keys put table/7 Ana --if-version 0 --ttl 15m \\
      --at 127.0.0.1:7070
  barista group-keys list table/ --values --at 127.0.0.1:7070`;

export const HERE_HELP = "read the replica's local copy, which may be stale but needs no quorum";

const NODE_JSON = '{"path", "value", "version", "created", "changed", "session"}, plus "ttlMs" for a key that expires';

export function addGroupKeysCommand(program: Command, run: Run): void {
  const description = 'Reads and writes the strongly consistent keys of a group.';
  const parent = addParent(program, 'group-keys', 'read and write the keys of a group', description, HELP);
  const action = (syntax: string, summary: string, details?: string): Command =>
    connecting(addAction(parent, syntax, summary, details), 'first', [5_000, '5s']).addHelpText('after', PRINTING_HELP);
  const handlers = () => import('./group-keys-run.js');
  const ifVersion = [
    '--if-version <n>',
    'only if the key has this version; 0: only if it is absent',
    count(Number.MAX_SAFE_INTEGER, 0),
  ] as const;

  const put = action('put <KEY> <VALUE>', 'set a key', 'The value "-" reads standard input.')
    .option('--ttl <duration>', 'remove the key after this time, like 90s or 24h, unless it is written again', ttl)
    .option(...ifVersion);
  handle(put, run, async () => (await handlers()).put);

  const get = action('get <KEY>', 'print the value').option('--here', HERE_HELP).option('--json', `print ${NODE_JSON}`);
  handle(get, run, async () => (await handlers()).get);

  const list = action('list [PREFIX]', 'print the keys that begin with PREFIX, one per line')
    .option('--values', 'also print a tab and the value')
    .option('--here', HERE_HELP)
    .option('--json', `print {"path"}; with --values ${NODE_JSON}`);
  handle(list, run, async () => (await handlers()).list);
  handle(action('delete <KEY>', 'remove a key').option(...ifVersion), run, async () => (await handlers()).remove);

  const watch = action(
    'watch [PREFIX]',
    'print VERSION KEY for each change',
    'The version is 0 once the key is removed or has expired.',
  ).option('--json', 'print {"path", "value", "version", "index"}');
  handle(watch, run, async () => (await handlers()).watch);
}
