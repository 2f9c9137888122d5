import { InvalidArgumentError, Option } from 'commander';
import { type EntryFormat, isSeparator } from '../formats/entry.js';
import type { EntryForm } from '../formats/entry-reader.js';
import { oneOf } from './option-values.js';

/** The options that describe a file of entries to read. */
export function formOptions(): readonly Option[] {
  return [
    formatOption('detected from the content'),
    new Option(
      '--encoding <name>',
      'the character encoding, such as windows-1252 (default: from the byte-order mark, or UTF-8)',
    ).argParser(encoding),
    separatorOption('detected from the header'),
    new Option('--key <name>', 'the column or JSON field with the keys (default: "key")'),
    new Option('--value <name>', 'the column or JSON field with the values (default: "value")'),
    new Option('--no-header', 'the first line of the CSV is data: --key and --value take numbers (default: 1 and 2)'),
  ];
}

export interface FormFlags {
  readonly format?: EntryFormat;
  readonly encoding?: string;
  readonly separator?: string;
  readonly key?: string;
  readonly value?: string;
  readonly header: boolean;
}

/** Reads the values of `formOptions`. */
export function formOf(flags: FormFlags): EntryForm {
  const { format = null, encoding = null, separator = null, key = null, value = null, header } = flags;
  return { format, encoding, separator, keyColumn: key, valueColumn: value, header };
}

export function formatOption(otherwise: string): Option {
  return new Option('--format <format>', `jsonl or csv (default: ${otherwise})`).argParser(oneOf(['jsonl', 'csv']));
}

export function separatorOption(otherwise: string): Option {
  return new Option('--separator <character>', `the CSV column separator, or "tab" (default: ${otherwise})`).argParser(
    (text) => {
      if (text === 'tab' || text === '\\t') return '\t';
      if (isSeparator(text)) return text;
      throw new InvalidArgumentError('Expected one character, such as ";", or the word tab.');
    },
  );
}

function encoding(name: string): string {
  try {
    return new TextDecoder(name).encoding;
  } catch {
    throw new InvalidArgumentError('Expected an encoding such as windows-1252, utf-16le or shift_jis.');
  }
}
