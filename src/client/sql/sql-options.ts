import { BaristaError } from '../../base/errors.js';
import type { GroupCallOptions } from '../group/call-options.js';
import type { OptionNames } from '../session/call-options.js';
import { kindName } from '../session/kind-name.js';
import type { SqlOptions, SqlReadOptions, SqlTransactionOptions } from './sql.js';

export const CALL: OptionNames<GroupCallOptions> = { timeoutMs: true, signal: true };
export const RUN: OptionNames<SqlOptions> = { bigints: true, foreignKeys: true, looseQuotes: true, ...CALL };
export const TRANSACTION: OptionNames<SqlTransactionOptions> = { tries: true, ...RUN };
export const READ: OptionNames<SqlReadOptions> = { read: true, ...RUN };

/** Suggested replacements for values that SQLite cannot store. */
const REPLACEMENTS: Readonly<Record<string, string>> = {
  undefined: 'null',
  'a boolean': '1 or 0',
  'a Date': 'date.toISOString() or date.getTime()',
  'an ArrayBuffer': 'new Uint8Array(value)',
  'an object': 'JSON.stringify(value)',
  'an array': 'JSON.stringify(value)',
};

export function checkParams(params: unknown): void {
  if (params === undefined) return;
  if (typeof params !== 'object' || params === null || params instanceof Uint8Array) {
    const message = `parameters must be an array or an object of named values, not ${kindName(params)}`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Pass them as run(sql, [1, 2]).' });
  }
  if (Object.values(params).every(isStorable)) return;
  for (const [name, value] of Object.entries(params)) {
    if (isStorable(value)) continue;
    const what = typeof value === 'bigint' ? `${value}` : kindName(value);
    const isOption = !Array.isArray(params) && Object.hasOwn(READ, name);
    const advice = isOption
      ? 'Options come after the parameters: all(sql, [], options).'
      : `Pass ${REPLACEMENTS[what] ?? 'null, a number, a 64-bit bigint, a string or a Uint8Array'}.`;
    throw new BaristaError(
      'ERR_INVALID_VALUE',
      `parameter ${Array.isArray(params) ? Number(name) + 1 : name} is ${what}, which SQLite cannot store`,
      { advice },
    );
  }
}

function isStorable(value: unknown): boolean {
  if (typeof value === 'bigint') return BigInt.asIntN(64, value) === value;
  return value === null || typeof value === 'number' || typeof value === 'string' || value instanceof Uint8Array;
}
