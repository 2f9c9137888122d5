import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type KvOperation, kvMachine } from '../../../src/kv/machine/kv.js';
import { describeMismatch, mayMismatch } from '../../../src/kv/machine/type-mismatch.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const merge = (procedure: string, value: string): KvOperation => {
  return { kind: 'merge', procedure, value: bytes(value), expects: null, exact: true };
};

const TEXTS = [
  'espresso',
  '',
  '7',
  '-0',
  '9007199254740991',
  '1e400',
  '["a"]',
  '[1]',
  '{"who":1,"slots":["x"]}',
  'null',
  '{a:1}',
];

const OPERATIONS: readonly KvOperation[] = [
  { kind: 'increment', by: 1 },
  { kind: 'append', bytes: bytes('x') },
  { kind: 'setAdd', member: 'b' },
  { kind: 'setRemove', member: 'a' },
  ...[
    'highest@1',
    'lowest@1',
    'json-merge-patch@1',
    'json-merge-patch-existing@1',
    'add-to-list@1',
    'first-free-slot@1',
  ].flatMap((procedure) => TEXTS.map((value) => merge(procedure, value))),
  { kind: 'put', value: bytes('x') },
  { kind: 'putIfAbsent', value: bytes('x') },
  merge('keep-both@1', 'x'),
];

describe('the reason why an operation does not apply', () => {
  test('is given only if the operation changes nothing', async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...OPERATIONS), fc.constantFrom(undefined, ...TEXTS), (operation, text) => {
        const current = text === undefined ? undefined : bytes(text);
        const why = describeMismatch(operation, current);
        if (why === null) return;
        expect(mayMismatch(operation)).toBe(true);
        expect(kvMachine.begin(current).apply(operation, 0), why).toBe(false);
      }),
      { numRuns: 2_000 },
    );
  });

  test.each<readonly [KvOperation, string, string | null]>([
    [{ kind: 'increment', by: 1 }, 'espresso', '"espresso" is not a safe integer'],
    [{ kind: 'increment', by: 2 }, '9007199254740990', 'adding 2 to 9007199254740990 would exceed 2^53 - 1'],
    [{ kind: 'increment', by: -2 }, '9007199254740990', null],
    [{ kind: 'append', bytes: bytes('x') }, 'x'.repeat(2 ** 20), 'the value would exceed 1 MiB'],
    [{ kind: 'setAdd', member: 'x' }, '[1]', '"[1]" is not a set (a JSON array of strings)'],
    [{ kind: 'setAdd', member: 'é' }, `["${'x'.repeat(2 ** 20 - 8)}"]`, 'the set would exceed 1 MiB'],
    [{ kind: 'setAdd', member: 'e' }, `["${'x'.repeat(2 ** 20 - 8)}"]`, null],
    [merge('highest@1', 'seven'), '7', 'the value is not the number that highest@1 requires'],
    [merge('add-to-list@1', '7'), '{"a":1}', '"{\\"a\\":1}" is not the JSON array that add-to-list@1 requires'],
    [merge('highest@1', '7'), '9', null],
  ])('%o, %s: %s', (operation, text, why) => {
    expect(describeMismatch(operation, bytes(text))).toBe(why);
  });
});
