import { messageOf } from '../base/errors.js';
import { compactJson, parseLimited } from '../base/json-scanner.js';
import { memberValue } from '../kv/machine/json-text.js';
import { badLine, type Entry, entryFrom } from './entry.js';
import type { CsvForm } from './entry-csv.js';

const EXAMPLE = 'Expected a line such as {"key":"table-4","value":"two espressos"}.';

/** The fields that `dump` writes beside the key. */
const ENTRY_FIELDS: ReadonlySet<string> = new Set(['value', 'base64', 'until']);

/** Converts a line of JSON to an entry. Throws an error that names the line. */
export function jsonEntry(
  line: number,
  text: string,
  form: Pick<CsvForm, 'keyColumn' | 'valueColumn' | 'records'>,
): Entry {
  const object = new JsonLine(line, text);
  const { keyColumn, valueColumn } = form;
  if (keyColumn === null && valueColumn === null && object.isCouchRow()) {
    if (object.has('doc')) return jsonEntry(line, text, { keyColumn: 'id', valueColumn: 'doc' });
    const advice = 'Export with _all_docs?include_docs=true. To load only the revisions, pass --value value.';
    throw badLine(line, "it is a row of CouchDB's _all_docs without its document", advice);
  }
  const key = object.key(keyColumn ?? 'key');
  if (valueColumn !== null && valueColumn !== 'value') {
    const value = object.value(valueColumn);
    if (value === undefined) throw badLine(line, `it has no ${valueColumn}`, 'Specify the value field with --value.');
    return entryFrom(line, { key, value, base64: undefined, until: object.text('until') });
  }
  if (form.records === true || (keyColumn !== null && valueColumn === null && object.isDocument(keyColumn))) {
    return entryFrom(line, { key, value: compactJson(text), base64: undefined, until: undefined });
  }
  const entry = { key, value: object.value('value'), base64: object.text('base64'), until: object.text('until') };
  // For bytes `barista watch --json` prints both fields.
  if (entry.value?.startsWith('0x') && entry.base64 !== undefined)
    return entryFrom(line, { ...entry, value: undefined });
  if (entry.value !== undefined || entry.base64 !== undefined) return entryFrom(line, entry);
  throw badLine(line, 'it has no value', 'Put it under "value" or "base64", or add --key key to load whole lines.');
}

/** A line that holds one JSON object. */
class JsonLine {
  readonly #number: number;
  readonly #source: string;
  readonly #fields: Readonly<Record<string, unknown>>;

  constructor(number: number, source: string) {
    let parsed: unknown;
    try {
      parsed = parseLimited(source);
    } catch (thrown) {
      const what = messageOf(thrown).startsWith('nested') ? messageOf(thrown) : 'not valid JSON';
      throw badLine(number, `it is ${what}`, EXAMPLE, thrown);
    }
    if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
      throw badLine(number, 'it is not a JSON object', EXAMPLE);
    }
    this.#number = number;
    this.#source = source;
    this.#fields = parsed as Readonly<Record<string, unknown>>;
  }

  /** True if the whole line is the value: it has no value field, or has fields that would otherwise be lost. */
  isDocument(keyName: string): boolean {
    const names = Object.keys(this.#fields).filter((name) => name !== keyName);
    if (!names.includes('value') && !names.includes('base64')) return true;
    // With the default key the line is an entry, as `watch --json` prints it with further fields.
    return keyName !== 'key' && names.some((name) => !ENTRY_FIELDS.has(name));
  }

  /** True for a row of CouchDB's `_all_docs`, whose value is only a revision. */
  isCouchRow(): boolean {
    const { id, key, value } = this.#fields;
    return id === key && typeof (value as { readonly rev?: unknown } | null | undefined)?.rev === 'string';
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#fields, name);
  }

  key(name: string): string {
    const field = this.#field(name);
    if (field === undefined) {
      throw badLine(this.#number, `it has no ${name}`, `${EXAMPLE} To use another key field, pass --key.`);
    }
    if (typeof field === 'string') return field;
    if (typeof field === 'number') return this.#sourceOf(name);
    const { $oid: objectId } = field as { readonly $oid?: unknown };
    if (typeof objectId === 'string') return objectId;
    throw badLine(this.#number, `${name} must be a string or a number`, 'Specify another field with --key.');
  }

  /** The text of a string, or the JSON of any other value. */
  value(name: string): string | undefined {
    const field = this.#field(name);
    return field === undefined || typeof field === 'string' ? field : this.#sourceOf(name);
  }

  text(name: string): string | undefined {
    const field = this.#field(name);
    if (field === undefined || typeof field === 'string') return field;
    throw badLine(this.#number, `${name} must be a string`, 'Put it in quotes.');
  }

  /** The compact text of a field that the object has. Its parsed value has rounded numbers and reordered names. */
  #sourceOf(name: string): string {
    return compactJson(memberValue(this.#source.trim(), name) as string);
  }

  #field(name: string): unknown {
    const field = Object.hasOwn(this.#fields, name) ? this.#fields[name] : undefined;
    if (field !== null) return field;
    throw badLine(this.#number, `${name} is null`, 'Remove the line, or use "" for an empty value.');
  }
}
