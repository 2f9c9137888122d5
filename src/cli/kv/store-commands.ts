import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { EntryFormat } from '../../formats/entry-reader.js';
import { count, oneOf } from '../option-values.js';
import { addCommand, onAction, PRINTING_HELP, type Run } from './client-command.js';

/** Adds the commands for many keys at a time. */
export function addStoreCommands(program: Command, run: Run): void {
  const keys = addCommand(program, 'keys', 'nearest')
    .alias('ls')
    .summary('print the keys there are')
    .description('Prints the keys that begin with PREFIX, ascending by their UTF-8 bytes, a line each.')
    .argument('[PREFIX]', 'the beginning of the keys; without it all keys', '')
    .option('--json', 'a line of JSON for each key')
    .addHelpText(
      'after',
      `
Control characters in a key are printed as \\n, \\u001b, ... With --json: {"key": string}.
${PRINTING_HELP}
Example:
  barista keys table- --at 127.0.0.1:7070`,
    );
  onAction(keys, 'nearest', run, ([prefix = ''], options) => ({
    kind: 'keys',
    prefix,
    json: options['json'] === true,
  }));

  const store = addCommand(program, 'store', 'one')
    .summary('print the store of a replica')
    .description('Prints the store of a replica: KEY:VALUE a line, ascending by key.')
    .option('--json', 'a line of JSON for each key')
    .addHelpText(
      'after',
      `
A value that is not UTF-8 is printed as 0x and hexadecimal digits, control characters as \\n, \\u001b, ... A key may hold a colon, too:
programs take --json.

With --json: {"key": string, "value": string}; bytes that are no UTF-8 text are "base64" instead of "value".
${PRINTING_HELP}
Examples:
  barista store --at 127.0.0.1:7070 | grep ^table-
  barista store --json --at 127.0.0.1:7070 | jq -r .key`,
    );
  onAction(store, 'one', run, (_words, options) => ({ kind: 'store', json: options['json'] === true }));
}

/** The default time limit. A value may have 1 MiB, and wait for a disk. */
const TIMEOUT: readonly [number, string] = [30_000, '30s'];

/** Describes the form of entries in a file, for the help of dump and load. */
const FORMS = `
JSON lines, an object a line:
  {"key": "table-4", "value": "two espressos"}
  {"key": "photo", "base64": "/9j/4AAQ"}           bytes that are no UTF-8 text
  {"key": "lock", "value": "ana", "until": "2030-01-31T08:00:00Z"}
CSV, with the columns key, value, base64 and until. Numbers and sets are values like any other: 12, ["ana","ben"].
`;

export function addFileCommands(program: Command, run: Run): void {
  addDump(program, run);
  addLoad(program, run);
}

function addDump(program: Command, run: Run): void {
  const dump = addCommand(program, 'dump', 'nearest', TIMEOUT)
    .summary('write the keys and values there are to a file')
    .description('Writes all keys and values to a file, as JSON lines or CSV. They are of one moment.')
    .argument('[FILE]', 'the file, which is replaced when the new one is whole; without it, or as "-", standard output')
    .addOption(formatOption('csv for a FILE.csv, else jsonl'))
    .addOption(separatorOption('a comma'))
    .option('--prefix <text>', 'only keys that begin with this text', '')
    .option(
      '--after <key>',
      'only keys after this one, and no header: goes on with a dump to standard output that failed',
    )
    .addHelpText(
      'after',
      `${FORMS}
If the command is stopped or fails, run it again: it goes on where it stood, with the values that the store has by then. The file is named
FILE.part until it is whole. Remove FILE.part.progress to begin anew.

Prints to standard output, unless the dump goes there:
  entries NUMBER
  bytes NUMBER
${PRINTING_HELP}
Examples:
  barista dump shop.jsonl --at 127.0.0.1:7070
  barista dump tables.csv --prefix table- --separator ';' --at 127.0.0.1:7070
  barista dump --at 127.0.0.1:7070 | gzip > shop.jsonl.gz`,
    );
  onAction(dump, 'nearest', run, ([path], options) => ({
    kind: 'dump',
    path: fileOf(path),
    prefix: String(options['prefix']),
    after: (options['after'] as string | undefined) ?? null,
    format: (options['format'] as EntryFormat | undefined) ?? (/\.csv$/i.test(path ?? '') ? 'csv' : 'jsonl'),
    separator: (options['separator'] as string | undefined) ?? ',',
  }));
}

function addLoad(program: Command, run: Run): void {
  const load = addCommand(program, 'load', 'nearest', TIMEOUT)
    .summary('write the keys and values of a file to the store')
    .description('Writes the keys and values of a file, JSON lines or CSV, to the store.')
    .argument('[FILE]', 'the file; without it, or as "-", standard input')
    .addOption(formatOption('as the content shows'))
    .addOption(
      new Option('--encoding <name>', 'like windows-1252 (default: as the byte-order mark says, else UTF-8)').argParser(
        encoding,
      ),
    )
    .addOption(separatorOption('as the header shows'))
    .option('--key <name>', 'the column or JSON field with the keys (default: "key")')
    .option('--value <name>', 'the column or JSON field with the values (default: "value")')
    .option('--no-header', 'the first line of the CSV is data: --key and --value take numbers (default: 1 and 2)')
    .option('--if-absent', 'leave alone what keys hold already')
    .addOption(
      new Option('--from-line <n>', 'skip the lines before this one').argParser(count(Number.MAX_SAFE_INTEGER)),
    )
    .addHelpText(
      'after',
      `${FORMS}
In JSON lines, a value that is an object, an array, a number or a boolean is stored as JSON. With --key and without --value the whole
line is the value, unless its only other fields are those above.

Each line is a put, written whole or not at all. If two lines have the same key, the later one stands. Other keys stay as they are. A value
that has expired, by its "until", is skipped.

The command ends at a line that it cannot read, and says which one it is. The lines before it are loaded. Mend the line and run the same command
again: it goes on there. It does so too after the replica went away or the command was stopped. FILE.progress, beside the file, keeps the place.
For standard input the message says which --from-line to add.

Prints:
  entries NUMBER       in the file
  expired NUMBER       skipped, if there are any
${PRINTING_HELP}
Examples:
  barista load shop.jsonl --at 127.0.0.1:7070
  barista load prices.csv --key article --value price --encoding windows-1252 --at 127.0.0.1:7070
  barista load orders.jsonl --key _id --at 127.0.0.1:7070
  zcat shop.jsonl.gz | barista load --at 127.0.0.1:7070`,
    );
  onAction(load, 'nearest', run, ([path], options) => ({
    kind: 'load',
    path: fileOf(path),
    ifAbsent: options['ifAbsent'] === true,
    fromLine: (options['fromLine'] as number | undefined) ?? null,
    format: (options['format'] as EntryFormat | undefined) ?? null,
    encoding: (options['encoding'] as string | undefined) ?? null,
    separator: (options['separator'] as string | undefined) ?? null,
    keyColumn: (options['key'] as string | undefined) ?? null,
    valueColumn: (options['value'] as string | undefined) ?? null,
    header: options['header'] === true,
  }));
}

/** Returns the path of a file; null: standard input or output. */
function fileOf(word: string | undefined): string | null {
  if (word === '')
    throw new BaristaError('ERR_OPTION', 'the name of the file is empty', { advice: 'Name it, or leave it out.' });
  return word === undefined || word === '-' ? null : word;
}

function formatOption(otherwise: string): Option {
  return new Option('--format <format>', `jsonl or csv (default: ${otherwise})`).argParser(oneOf(['jsonl', 'csv']));
}

function separatorOption(otherwise: string): Option {
  return new Option(
    '--separator <character>',
    `of CSV, what stands between columns; "tab" (default: ${otherwise})`,
  ).argParser((text) => {
    if (text === 'tab' || text === '\\t') return '\t';
    if (text.length === 1 && !/["\r\n]/.test(text)) return text;
    throw new InvalidArgumentError('It takes one character, like ";", or the word tab.');
  });
}

function encoding(name: string): string {
  try {
    return new TextDecoder(name).encoding;
  } catch {
    throw new InvalidArgumentError('It takes a name like windows-1252, utf-16le or shift_jis.');
  }
}
