import { lossyTextOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { withExtraAdvice } from '../../base/extra-advice.js';
import { fileError } from '../../base/file-error.js';
import { formatCount, printable, quoted } from '../../base/printable.js';
import { readStream } from '../../client/files/streams.js';
import { type EntryForm, readEntries } from '../../formats/entry-reader.js';
import type { Engine } from '../../hub/engine.js';
import { LIST_BYTES_MAX, LIST_ENTRIES_MAX, LOAD_BYTES_MAX, LOAD_ENTRIES_MAX } from '../../hub/limits.js';
import { checkEntry, type Difference, loadList } from '../../hub/lists.js';
import { continuationLines } from '../continuations.js';
import { inputPath } from '../file-argument.js';
import { type FormFlags, formOf } from '../form-options.js';
import type { HubFlags } from './hub-command.js';
import { counted, printScope } from './scope.js';

/** Reads and validates a whole file, and then sends its differences to a feed, or prints them. */
export async function load(engine: Engine, path: string, flags: HubFlags & FormFlags): Promise<void> {
  const { feed, replace, dryRun } = flags;
  const { list, warnings } = await readList(path, formOf(flags)).catch((thrown) => {
    const error = thrown instanceof BaristaError ? thrown : fileError('ERR_OPTION', thrown, 'read', path);
    throw withExtraAdvice(error, 'Nothing was sent.');
  });
  if (replace === true && list.size === 0) {
    const advice = 'Nothing was sent. To delete a key, use `barista hub delete`.';
    throw new BaristaError('ERR_OPTION', `${path} has no entries, so --replace would delete all keys of the feed`, {
      advice,
    });
  }
  const onCompared = (found: readonly Difference[]): void => {
    if (replace === true) printScope(describeDeletes(found, feed, path));
  };
  const options = { isReplacing: replace === true, isDryRun: dryRun === true, onCompared };
  const { differences, steps } = await loadList(engine, feed, list, options).catch((thrown) => {
    throw thrown.code === 'ERR_ENGINE' ? withExtraAdvice(thrown, 'It is safe to load the file again.') : thrown;
  });
  const deleted = differences.filter(({ value }) => value === null).length;
  const unchanged = list.size - (differences.length - deleted);
  const summary = [
    `${dryRun === true ? 'would send' : 'sent'} ${formatCount(differences.length)} entries to the feed ${feed}`,
    ...(deleted === 0 ? [] : [`${formatCount(deleted)} of them deletes`]),
    ...(unchanged === 0 ? [] : [`${formatCount(unchanged)} unchanged`]),
  ];
  const lines = [...(dryRun === true ? differences.map(describe) : []), summary.join(', ')];
  process.stdout.write(lines.map((line) => `${printable(line)}\n`).join(''));
  for (const warning of warnings) process.stderr.write(`barista: ${printable(warning)}\n`);
  if (steps === 1) return;
  const limit = `${formatCount(LIST_ENTRIES_MAX)} entries or ${LIST_BYTES_MAX / 2 ** 20} MiB`;
  process.stderr.write(`barista: the changes exceed ${limit}, so sites switch to them in several steps\n`);
}

/** Of two entries with one key, the later counts. That and an empty value are valid, but often mistakes in a spreadsheet. */
async function readList(
  path: string,
  form: EntryForm,
): Promise<{ readonly list: ReadonlyMap<string, Uint8Array>; readonly warnings: readonly string[] }> {
  const list = new Map<string, Uint8Array>();
  const doubts = new Map<string, { readonly first: string; count: number }>();
  const note = (doubt: string, line: number, key: string): void => {
    const noted = doubts.getOrInsertComputed(doubt, () => ({
      first: `line ${line}: the key ${quoted(key)} ${doubt}`,
      count: 0,
    }));
    noted.count += 1;
  };
  let bytes = 0;
  for await (const entries of readEntries(readStream(inputPath(path), 'ERR_OPTION'), form)) {
    for (const { line, key, value, untilMs } of entries) {
      if (untilMs !== null)
        throw new BaristaError('ERR_SYNTAX', `line ${line}: entries of a feed cannot expire`, {
          advice: 'Remove "until".',
        });
      const wrong = checkEntry({ key, value });
      if (wrong !== null) throw wrong.told(`line ${line}: ${wrong.message}`);
      if (list.has(key)) note('occurs again, and its last value counts', line, key);
      if (value.length === 0) note('has an empty value', line, key);
      list.set(key, value);
      bytes += key.length + value.length;
      if (bytes <= LOAD_BYTES_MAX && list.size <= LOAD_ENTRIES_MAX) continue;
      const limit = `${formatCount(LOAD_ENTRIES_MAX)} entries or ${LOAD_BYTES_MAX / 2 ** 20} MiB`;
      throw new BaristaError('ERR_OPTION', `line ${line}: the list exceeds ${limit}`, { advice: 'Split the file.' });
    }
  }
  const warnings = [...doubts.values()].map(({ first, count }) =>
    count === 1 ? first : `${first} (${formatCount(count)} such entries)`,
  );
  return { list, warnings };
}

function describeDeletes(differences: readonly Difference[], feed: string, path: string): readonly string[] {
  const keys = differences.filter(({ value }) => value === null).map(({ key }) => key);
  if (keys.length === 0) return [];
  // Keys that all begin with `price/` differ only after that.
  let shared = keys[0] as string;
  for (const key of keys) while (!key.startsWith(shared)) shared = shared.slice(0, -1);
  return [
    `--replace deletes ${counted(keys.length, 'key')} of the feed ${feed} that ${path} does not have:`,
    ...continuationLines(shared.slice(0, shared.lastIndexOf('/') + 1), keys),
  ];
}

function describe({ key, before, value }: Difference): string {
  const [from, to] = [before, value].map((bytes) => bytes && quoted(lossyTextOf(bytes)));
  if (from === null) return `+ ${quoted(key)} ${to}`;
  return to === null ? `- ${quoted(key)} ${from}` : `~ ${quoted(key)} ${from} -> ${to}`;
}
