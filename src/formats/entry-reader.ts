import type { BaristaError } from '../base/errors.js';
import { badLine, type Entry, type EntryFormat, type TextPage, together } from './entry.js';
import { type CsvForm, csvEntries } from './entry-csv.js';
import { jsonEntry } from './entry-jsonl.js';
import { beginsArray, JsonElements } from './json-elements.js';
import { ScriptBytes } from './script-bytes.js';

export interface EntryForm extends CsvForm {
  /** The format; null to detect it from the content. */
  readonly format: EntryFormat | null;
  /** The encoding of a file without a byte-order mark; null: UTF-8. */
  readonly encoding: string | null;
}

/** The longest entry, in bytes. A value of 1 MiB may have six characters for each byte, as escapes. */
export const ENTRY_BYTES_MAX = 8 * 1024 * 1024;

/** Advice for a file in an unknown code page, which cannot be detected: é and й are the same byte in two of them. */
const WHICH_ENCODING =
  'Specify the encoding. Spreadsheets and older programs in Western Europe and America use --encoding windows-1252.';

/**
 * Yields the entries of a file or a stream in order, several at a time, with only a part of the file in memory. Throws
 * an error that names the line.
 */
export async function* readEntries(
  chunks: AsyncIterable<Uint8Array>,
  form: EntryForm,
): AsyncGenerator<readonly Entry[]> {
  const pages = new ScriptBytes(chunks, ENTRY_BYTES_MAX, form.encoding).pages(refusal);
  for (let page = await pages.next(); page.done !== true; page = await pages.next()) {
    const first = page.value.find(({ text }) => text.trim() !== '');
    if (first === undefined) continue;
    const all = following(page.value, pages);
    const format = form.format ?? (/^\s*[{[]/.test(first.text) ? 'jsonl' : 'csv');
    if (format === 'csv') return yield* csvEntries(all, form);
    return yield* beginsArray(first.text) ? arrayEntries(all, form) : jsonEntries(all, form);
  }
}

function refusal(line: number, error: BaristaError): BaristaError {
  const { message, advice, reason } = error;
  if (reason === 'not-utf8') return badLine(line, 'it is not UTF-8', WHICH_ENCODING);
  const isUnmarked = reason === 'unmarked-utf16';
  return badLine(line, message, isUnmarked ? 'Use --encoding utf-16le or utf-16be.' : advice, error);
}

async function* following(first: TextPage, rest: AsyncIterable<TextPage>): AsyncGenerator<TextPage> {
  yield first;
  yield* rest;
}

async function* jsonEntries(pages: AsyncIterable<TextPage>, form: EntryForm): AsyncGenerator<readonly Entry[]> {
  for await (const page of pages) yield* together(jsonEntriesOf(page, form));
}

function* jsonEntriesOf(page: TextPage, form: EntryForm): Generator<Entry> {
  for (const { number, text } of page) if (text.trim() !== '') yield jsonEntry(number, text, form);
}

async function* arrayEntries(pages: AsyncIterable<TextPage>, form: EntryForm): AsyncGenerator<readonly Entry[]> {
  const elements = new JsonElements();
  function* entriesOf(page: TextPage): Generator<Entry> {
    for (const line of page)
      for (const { number, text } of elements.add(line)) yield { ...jsonEntry(number, text, form), sharesLine: true };
  }
  for await (const page of pages) yield* together(entriesOf(page));
  elements.end();
}
