import { isUtf8 } from 'node:buffer';
import { BaristaError } from '../base/errors.js';
import { parseLimited } from '../base/json-scanner.js';
import { formatCount, quoted } from '../base/printable.js';
import { memberValue } from '../kv/machine/json-text.js';
import { csvField, type EntryLayout } from './entry-text.js';
import { cellOf, textCellOf } from './record-cells.js';

const COLUMNS_MAX = 1_000;
const WHOLE_VALUES = 'Omit --key to dump whole values.';

interface RecordForm {
  readonly prefix: string;
  /** The name of the column for the keys, which it has without the prefix. */
  readonly keyColumn: string;
  readonly separator: string;
}

/** Returns a layout with a column for each field that any of the records has. Throws if a value is not a record. */
export async function recordLayout(
  records: AsyncIterable<{ readonly key: string; readonly value: Uint8Array }>,
  form: RecordForm,
): Promise<EntryLayout> {
  const { prefix, keyColumn, separator } = form;
  const names = new Set([keyColumn]);
  for await (const { key, value } of records) {
    for (const name of recordOf(key, value, form).names) names.add(name);
    if (names.size > COLUMNS_MAX) throw refusal(`the records have more than ${formatCount(COLUMNS_MAX)} fields`);
  }
  const fields = [...names].slice(1);
  const row = (cells: readonly string[]): string =>
    `${cells.map((cell) => csvField(cell, separator)).join(separator)}\n`;
  return {
    header: row([...names].map(textCellOf)),
    hasExpiry: false,
    text(key, value) {
      const record = recordOf(key, value, form);
      const added = record.names.find((name) => !names.has(name));
      if (added !== undefined)
        throw refusal(`${quoted(key)} got the field ${quoted(added)} during the dump`, 'Try again.');
      const cells = fields.map((name) => {
        const json = memberValue(record.json, name);
        return typeof json === 'string' ? cellOf(json, separator) : '';
      });
      return row([textCellOf(key.slice(prefix.length)), ...cells]);
    },
  };
}

function recordOf(
  key: string,
  value: Uint8Array,
  { prefix, keyColumn }: RecordForm,
): { readonly json: string; readonly names: readonly string[] } {
  const json = isUtf8(value) ? Buffer.from(value).toString().trim() : '';
  const record = objectOf(json);
  if (record === null) throw refusal(`the value of ${quoted(key)} is not a record`);
  if (key === prefix) throw refusal(`the key ${quoted(key)} has nothing after the prefix`);
  if (Object.hasOwn(record, '')) throw refusal(`${quoted(key)} has a field without a name`);
  if (Object.hasOwn(record, keyColumn) && String(record[keyColumn]) !== key.slice(prefix.length)) {
    const advice = 'Give the key column another name with --key, or check --prefix.';
    throw refusal(`the field ${quoted(keyColumn)} of ${quoted(key)} differs from its key`, advice);
  }
  return { json, names: Object.keys(record) };
}

function objectOf(json: string): Readonly<Record<string, unknown>> | null {
  try {
    return json.startsWith('{') ? (parseLimited(json) as Readonly<Record<string, unknown>>) : null;
  } catch {
    return null;
  }
}

function refusal(message: string, advice = WHOLE_VALUES): BaristaError {
  return new BaristaError('ERR_INVALID_VALUE', message, { advice });
}
