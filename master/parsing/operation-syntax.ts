import { BaristaError } from '../../src/base/errors.js';
import { TTL_MS_MAX } from '../../src/base/limits.js';
import { didYouMean } from '../../src/base/nearest.js';
import { quoted } from '../../src/base/printable.js';
import type { BatchCheck, BatchPart } from '../../src/kv/core/messages/messages.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { lexLine } from './script.js';

const encoder = new TextEncoder();

type Merge = Extract<KvOperation, { kind: 'merge' }>;

export interface OperationForm {
  /** The words of the operation. If the last one is VALUE or MEMBER it takes the rest of the line. */
  readonly usage: string;
  /** The help text of the standalone command for this operation. */
  readonly help: string;
  readonly of: (...carried: readonly string[]) => KvOperation;
}

/** All operations. Each can be part of a batch, or a standalone command with a client before its key. */
export const OPERATION_FORMS: readonly OperationForm[] = [
  {
    usage: 'put KEY VALUE',
    help: 'writes a value at a linked replica; the value is the rest of the line',
    of: (text) => ({ kind: 'put', value: encoder.encode(text) }),
  },
  { usage: 'delete KEY', help: 'deletes a key', of: () => ({ kind: 'delete' }) },
  {
    usage: 'increment KEY NUMBER',
    help: 'adds an integer to the value (0 if absent); ignored if the value is not a number',
    of: (text = '') => ({ kind: 'increment', by: parseInteger(text) }),
  },
  {
    usage: 'append KEY VALUE',
    help: 'appends the rest of the line to the value',
    of: (text) => ({ kind: 'append', bytes: encoder.encode(text) }),
  },
  {
    usage: 'addToSet KEY MEMBER',
    help: 'adds the rest of the line to a set (a JSON array of strings); ignored if the value is not a set',
    of: (member = '') => ({ kind: 'setAdd', member }),
  },
  {
    usage: 'removeFromSet KEY MEMBER',
    help: 'removes a member from a set',
    of: (member = '') => ({ kind: 'setRemove', member }),
  },
  {
    usage: 'putIfAbsent KEY VALUE',
    help: 'writes a value only if the key is absent',
    of: (text) => ({ kind: 'putIfAbsent', value: encoder.encode(text) }),
  },
  {
    usage: 'putFor KEY TTL VALUE',
    help: 'writes a value that expires after TTL milliseconds (clock ticks with a logical clock)',
    of: (ttl, text) => ({ kind: 'put', value: encoder.encode(text), ttlMs: ttlFrom(ttl) }),
  },
  {
    usage: 'putIfAbsentFor KEY TTL VALUE',
    help: 'like putFor, but only if the key is absent',
    of: (ttl, text) => ({ kind: 'putIfAbsent', value: encoder.encode(text), ttlMs: ttlFrom(ttl) }),
  },
  {
    usage: 'merge KEY PROCEDURE VALUE',
    help: 'combines the current value and VALUE with a merge procedure, such as keep-both@1',
    of: (procedure, text) => mergeOf(null, procedure, text),
  },
  {
    usage: 'mergeFrom KEY EXPECTED PROCEDURE VALUE',
    help: 'like put if the value is EXPECTED ("" for absent) when the write is applied; otherwise like merge',
    of: (expected, procedure, text) => mergeOf(expectedFrom(expected), procedure, text),
  },
  {
    usage: 'mergeReading KEY OTHERS PROCEDURE VALUE',
    help: 'like merge, but the procedure also reads OTHERS, a comma-separated list of keys; requires --history whole',
    of: (others = '', procedure, text) => ({ ...mergeOf(null, procedure, text), reads: others.split(',') }),
  },
];

/** The names under which the output shows these operations. A script may use them too. */
const PRINTED_NAMES = { addToSet: 'setAdd', removeFromSet: 'setRemove' } as const;

/** Indexes items by name, including their printed names. */
export function byNames<T>(things: readonly T[], nameOf: (thing: T) => string): ReadonlyMap<string, T> {
  const entries = things.map((thing): [string, T] => [nameOf(thing), thing]);
  const printed = entries.flatMap(([name, thing]): [string, T][] =>
    Object.hasOwn(PRINTED_NAMES, name) ? [[PRINTED_NAMES[name as keyof typeof PRINTED_NAMES], thing]] : [],
  );
  return new Map([...entries, ...printed]);
}

const BY_NAME = byNames(OPERATION_FORMS, nameOf);

/**
 * Parses a part of a batch, written as a command of a script without its client; null for a blank line or a comment.
 */
export function partFrom(text: string): BatchPart<KvOperation> | null {
  const words = lexLine(text, ([name = '']) => restAt(BY_NAME.get(name)));
  const [name, key, ...carried] = words;
  if (name === undefined) return null;
  const form = BY_NAME.get(name);
  if (form === undefined) {
    const names = OPERATION_FORMS.map(nameOf);
    const advice = `Nothing was written. The operations are ${names.join(', ')}.`;
    throw new BaristaError('ERR_SYNTAX', `unknown operation ${quoted(name)}${didYouMean(name, names)}`, { advice });
  }
  if (key === undefined || words.length !== wordsOf(form).length) {
    const message = `${quoted(text)} has ${words.length < wordsOf(form).length ? 'too few arguments' : 'too many arguments'}`;
    throw new BaristaError('ERR_SYNTAX', message, { advice: `Nothing was written. Usage: ${form.usage}` });
  }
  return { key, operation: form.of(...carried) };
}

/** Parses `check KEY VALUE` or `checkAbsent KEY` in a batch; null for any other text. */
export function checkFrom(text: string): BatchCheck | null {
  if (!/^\s*check(?:Absent)?(?:\s|$)/.test(text)) return null;
  // The value is written as that of a put.
  const put = BY_NAME.get('put') as OperationForm;
  const [name, key, ...values] = lexLine(text, () => restAt(put));
  if (key === undefined || values.length !== (name === 'check' ? 1 : 0)) {
    const advice = 'Nothing was written. Usage: check KEY VALUE, or checkAbsent KEY';
    throw new BaristaError('ERR_SYNTAX', `invalid check ${quoted(text)}`, { advice });
  }

  const operation = name === 'check' ? put.of(...values) : null;
  return { key, expected: operation?.kind === 'put' ? operation.value : null };
}

/** Parses the number of an increment. */
function parseInteger(text: string): number {
  const number = /^[+-]?\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(number)) return number;
  throw new BaristaError('ERR_SYNTAX', `increment cannot add ${quoted(text)}`, {
    advice: 'Expected an integer, such as 12 or -1.',
  });
}

/** Parses a time to live, in milliseconds. */
function ttlFrom(text = ''): number {
  const ms = /^\d{1,16}$/.test(text) ? Number(text) : 0;
  if (ms >= 1 && ms <= TTL_MS_MAX) return ms;
  const advice = `Expected an integer number of milliseconds, from 1 to ${TTL_MS_MAX}.`;
  throw new BaristaError('ERR_SYNTAX', `invalid time to live ${quoted(text)}`, { advice });
}

/** Parses the value that a merge expects. An empty word means that the key is absent. */
function expectedFrom(word = ''): Uint8Array | 'absent' {
  return word === '' ? 'absent' : encoder.encode(word);
}

function mergeOf(expects: Uint8Array | 'absent' | null, procedure = '', text = ''): Merge {
  return { kind: 'merge', procedure, expects, value: encoder.encode(text) };
}

function nameOf(form: OperationForm): string {
  return wordsOf(form)[0] ?? '';
}

export function wordsOf({ usage }: OperationForm): readonly string[] {
  return usage.split(' ');
}

/** Returns the index of the word that takes the rest of the line; -1 if none does. */
export function restAt(form: OperationForm | undefined): number {
  if (form === undefined) return -1;
  const words = wordsOf(form);
  const last = words.at(-1);
  return last === 'VALUE' || last === 'MEMBER' ? words.length - 1 : -1;
}
