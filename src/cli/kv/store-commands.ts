import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { formatOption, formOptions, separatorOption } from '../form-options.js';
import { count } from '../option-values.js';
import { addCommand, handle, PRINTING_HELP, type Run } from './client-command.js';

const PARTIAL = ['--partial', 'accept a replica whose first sync is unfinished'] as const;

/** Adds the commands that list many keys. */
export function addStoreCommands(program: Command, run: Run): void {
  const keys = addCommand(program, 'keys', 'nearest')
    .alias('ls')
    .summary('list keys')
    .description('Prints the keys that start with PREFIX, one per line, sorted by their UTF-8 bytes.')
    .argument('[PREFIX]', 'the key prefix (default: all keys)', '')
    .option(...PARTIAL)
    .option('--json', 'print one JSON line per key')
    .addHelpText(
      'after',
      `
Control characters in a key are printed as \\n, \\u001b, ... With --json: {"key":
string}.
${PRINTING_HELP}
Example:
  barista keys table- --at 127.0.0.1:7070`,
    );
  handle(keys, run, async () => (await import('./keys-run.js')).handleKeys);

  const store = addCommand(program, 'store', 'one')
    .summary('print all keys and values')
    .description('Prints the store of a replica: one KEY:VALUE per line, sorted by key.')
    .option(...PARTIAL)
    .option('--json', 'print one JSON line per key')
    .addHelpText(
      'after',
      `
A value that is not UTF-8 is printed as 0x and hexadecimal digits, and control
characters are escaped. A key may contain a colon, so programs should use
--json.

With --json: {"key": string, "value": string}. A value that is not UTF-8 is in
"base64" instead of "value".
${PRINTING_HELP}
Examples:
  barista store --at 127.0.0.1:7070 | grep ^table-
  barista store --json --at 127.0.0.1:7070 | jq -r .key`,
    );
  handle(store, run, async () => (await import('../admin/replica-run.js')).handleStore);
}

/** The default timeout. A value may be 1 MiB, and may wait for a disk. */
const TIMEOUT: readonly [number, string] = [30_000, '30s'];

/** The file formats, for the help of dump and load. */
const FORMS = `
JSON lines, one object per line:
  {"key": "table-4", "value": "two espressos"}
  {"key": "photo", "base64": "/9j/4AAQ"}           (a value that is not UTF-8)
  {"key": "lock", "value": "ana", "until": "2030-01-31T08:00:00Z"}
CSV, with the columns key, value, base64 and until. Numbers and sets are values
like any other: 12, ["ana","ben"].
`;

export function addFileCommands(program: Command, run: Run): void {
  addDump(program, run);
  addLoad(program, run);
}

function addDump(program: Command, run: Run): void {
  const dump = addCommand(program, 'dump', 'nearest', TIMEOUT)
    .summary('dump keys and values as JSON lines or CSV')
    .description('Writes a consistent snapshot of all keys and values to a file, as JSON lines or CSV.')
    .argument('[FILE]', 'the file, which is replaced when the dump is complete (default or "-": standard output)')
    .addOption(formatOption('csv for a FILE.csv, else jsonl'))
    .addOption(separatorOption('a comma'))
    .option('--prefix <text>', 'only keys with this prefix', '')
    .option('--key <name>', 'write the fields of records as CSV columns, and keys without the prefix in this column')
    .option('--after <key>', 'only keys after this one, without a header; resumes a failed dump to standard output')
    .option(...PARTIAL)
    .addHelpText(
      'after',
      `${FORMS}
If the command is interrupted or fails, run it again: it resumes with the
current values. The file is named FILE.part until it is complete. Remove
FILE.part.progress to start over.

Prints to standard output, unless the dump goes there:
  entries NUMBER
  bytes NUMBER
${PRINTING_HELP}
Examples:
  barista dump shop.jsonl --at 127.0.0.1:7070
  barista dump tables.csv --prefix table- --separator ';' --at 127.0.0.1:7070
  barista dump --at 127.0.0.1:7070 | gzip > shop.jsonl.gz`,
    );
  handle(dump, run, async () => (await import('./dump-run.js')).handleDump, checkFileName);
}

function addLoad(program: Command, run: Run): void {
  const load = addCommand(program, 'load', 'nearest', TIMEOUT)
    .summary('load keys and values from JSON lines or CSV')
    .description('Loads keys and values from a JSON lines or CSV file into the store.')
    .argument('[FILE]', 'the file (default or "-": standard input)');
  for (const option of formOptions()) load.addOption(option);
  load
    .option('--prefix <text>', 'put this before each key', '')
    .option('--records', 'load each row or object as a record, even if it has a "value"')
    .option('--if-absent', 'do not overwrite existing keys')
    .addOption(
      new Option('--from-line <n>', 'skip the lines before this one').argParser(count(Number.MAX_SAFE_INTEGER)),
    )
    .addHelpText(
      'after',
      `${FORMS}
In JSON lines, a value that is an object, array, number or boolean is stored as
JSON. With --key and without --value, the whole line is the value, unless its
only other fields are those above. A JSON array and the response to CouchDB's
_all_docs?include_docs=true load too. With --key, the rows of a CSV file that
has no column of values become records.

Each line is one atomic put. If two lines have the same key, the later one wins.
Other keys are unchanged. A value whose "until" has passed is skipped.

The command stops at the first invalid line and reports it. Earlier lines stay
loaded. Fix the line and run the command again to resume. It also resumes after
a lost connection or an interruption, from the position in FILE.progress. For
standard input, the error message gives the --from-line to use.

Prints:
  entries NUMBER       in the file
  expired NUMBER       skipped, if there are any
${PRINTING_HELP}
Examples:
  barista load shop.jsonl --at 127.0.0.1:7070
  barista load prices.csv --key article --value price --encoding windows-1252 \\
      --at 127.0.0.1:7070
  barista load ships.csv --key id --prefix ships/ --at 127.0.0.1:7070
  barista load orders.jsonl --key _id --at 127.0.0.1:7070
  zcat shop.jsonl.gz | barista load --at 127.0.0.1:7070`,
    );
  handle(load, run, async () => (await import('./load-run.js')).handleLoad, checkFileName);
}

function checkFileName(word: string | undefined): void {
  if (word === '')
    throw new BaristaError('ERR_OPTION', 'the file name is empty', {
      advice: 'Specify a file name, or omit the argument.',
    });
}
