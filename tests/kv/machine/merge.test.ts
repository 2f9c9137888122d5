import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  checkOperation,
  type KvOperation,
  kvMachine,
  kvMachineWith,
  kvOperationCodec,
} from '../../../src/kv/machine/kv.js';
import { Procedures } from '../../../src/kv/machine/procedures.js';

const encoder = new TextEncoder();
const bytes = (text: string): Uint8Array => encoder.encode(text);

type Expected = string | null | undefined;

/** `expected`: undefined for nothing in particular, null for an absent key. */
function merge(procedure: string, value: string, expected?: Expected): KvOperation {
  const expects = expected === undefined ? null : expected === null ? 'absent' : bytes(expected);
  return { kind: 'merge', procedure, value: bytes(value), expects };
}

/** As it is accepted where all members know exact merges; `amongReleased`: where one does not. */
function accepted(operation: KvOperation, amongReleased = false): KvOperation {
  return kvMachine.accepted(operation, (ms) => ms, amongReleased);
}

/** What the key holds after them; null if it is absent. */
function run(before: string | null, ...operations: readonly KvOperation[]): string | null {
  const folding = kvMachine.begin(before === null ? undefined : bytes(before));
  for (const operation of operations) folding.apply(operation, 0);
  expect(folding.lacks).toBeNull();
  const value = folding.value();
  return value === undefined ? null : new TextDecoder().decode(value);
}

describe('a merge whose check holds', () => {
  test('sets the value, whatever the procedure would make of it', () => {
    expect(run('12', merge('first-wins@1', '11', '12'))).toBe('11');
    expect(run(null, merge('first-wins@1', '11', null))).toBe('11');
    expect(run('', merge('first-wins@1', '11', ''))).toBe('11');
    // It needs no procedure for that.
    const folding = kvMachine.begin(bytes('12'));
    expect(folding.apply(merge('unheard-of@1', '11', '12'), 0)).toBe(true);
    expect(folding.lacks).toBeNull();
  });

  test('does not match an absent key where a value is expected, or the reverse', () => {
    expect(run(null, merge('first-wins@1', '11', ''))).toBeNull();
    expect(run('', merge('first-wins@1', '11', null))).toBe('');
    expect(run('1', merge('first-wins@1', '11', '12'))).toBe('1');
  });
});

describe.each<readonly [procedure: string, cases: readonly (readonly [string | null, string, string | null])[]]>([
  [
    'first-wins@1',
    [
      ['a', 'b', 'a'],
      [null, 'b', null],
    ],
  ],
  [
    'keep-both@1',
    [
      [null, 'a', 'a'],
      ['a', 'b', '{"kept":["a","b"]}'],
      ['a', 'a', 'a'],
      ['{"kept":["a","b"]}', 'c', '{"kept":["a","b","c"]}'],
      ['{"kept":["a","b"]}', 'b', '{"kept":["a","b"]}'],
      // Something else that looks like it is a text like any other.
      ['{"kept":[1]}', 'b', '{"kept":["{\\"kept\\":[1]}","b"]}'],
      ['{"kept":["a"],"more":1}', 'b', '{"kept":["{\\"kept\\":[\\"a\\"],\\"more\\":1}","b"]}'],
    ],
  ],
  [
    'highest@1',
    [
      [null, '3', '3'],
      ['3', '7', '7'],
      ['7', '3', '7'],
      ['7', '7.0', '7'],
      ['seven', '9', 'seven'],
      ['-1', '-2', '-1'],
    ],
  ],
  [
    'lowest@1',
    [
      [null, '3', '3'],
      ['3', '7', '3'],
      ['7', '3', '3'],
      ['7', 'none', '7'],
      ['-1', '-2', '-2'],
    ],
  ],
  [
    'json-merge-patch-existing@1',
    [
      ['{"id":9007199254740993,"a":1}', '{"a":null,"b":2}', '{"id":9007199254740993,"b":2}'],
      [null, '{"a":1}', null],
      ['no JSON', '{"a":1}', 'no JSON'],
    ],
  ],
  [
    'json-merge-patch@1',
    [
      // The examples of RFC 7396, appendix A.
      ['{"a":"b"}', '{"a":"c"}', '{"a":"c"}'],
      ['{"a":"b"}', '{"b":"c"}', '{"a":"b","b":"c"}'],
      ['{"a":"b"}', '{"a":null}', '{}'],
      ['{"a":"b","b":"c"}', '{"a":null}', '{"b":"c"}'],
      ['{"a":["b"]}', '{"a":"c"}', '{"a":"c"}'],
      ['{"a":"c"}', '{"a":["b"]}', '{"a":["b"]}'],
      ['{"a":{"b":"c"}}', '{"a":{"b":"d","c":null}}', '{"a":{"b":"d"}}'],
      ['{"a":[{"b":"c"}]}', '{"a":[1]}', '{"a":[1]}'],
      ['["a","b"]', '["c","d"]', '["c","d"]'],
      ['{"a":"b"}', '["c"]', '["c"]'],
      ['{"a":"foo"}', 'null', 'null'],
      ['{"a":"foo"}', '"bar"', '"bar"'],
      ['{"e":null}', '{"a":1}', '{"e":null,"a":1}'],
      ['[1,2]', '{"a":"b","c":null}', '{"a":"b"}'],
      ['{}', '{"a":{"bb":{"ccc":null}}}', '{"a":{"bb":{}}}'],
      [null, '{"a":1,"b":null}', '{"a":1}'],
      ['{"a":1}', '{"__proto__":{"b":2}}', '{"a":1,"__proto__":{"b":2}}'],
      ['no JSON', '{"a":1}', 'no JSON'],
      ['{"a":1}', '{a:1}', '{"a":1}'],
      ['{"a":1}', `${'{"a":'.repeat(101)}1${'}'.repeat(101)}`, '{"a":1}'],
    ],
  ],
  [
    'add-to-list@1',
    [
      [null, '1', '[1]'],
      ['[1]', '{"a":2}', '[1,{"a":2}]'],
      ['1', '2', '1'],
      ['[1]', 'two', '[1]'],
      ['["]"]', '"[[["', '["]","[[["]'],
    ],
  ],
  [
    'first-free-slot@1',
    [
      [null, '{"who":"ana","slots":["mon","tue"]}', '{"mon":"ana"}'],
      ['{"mon":"ana"}', '{"who":"ben","slots":["mon","tue"]}', '{"mon":"ana","tue":"ben"}'],
      ['{"mon":"ana"}', '{"who":"ben","slots":["mon"]}', '{"mon":"ana"}'],
      ['{}', '{"who":null,"slots":["toString"]}', '{"toString":null}'],
      ['{"mon":"ana"}', '{"who":"ben","slots":"tue"}', '{"mon":"ana"}'],
      ['{"mon":"ana"}', '{"slots":["tue"]}', '{"mon":"ana"}'],
      ['{"mon":"ana"}', '{"who":"ben","slots":[1,"tue"]}', '{"mon":"ana","tue":"ben"}'],
      ['[]', '{"who":"ben","slots":["tue"]}', '[]'],
    ],
  ],
])('%s', (procedure, cases) => {
  test.each(cases)('merges %j and %j into %j', (before, value, after) => {
    for (const amongReleased of [true, false]) {
      expect(run(before, accepted(merge(procedure, value), amongReleased))).toBe(after);
      // So it does where the check fails.
      expect(run(before, accepted(merge(procedure, value, 'another'), amongReleased))).toBe(after);
    }
  });

  test('leaves a non-text value unchanged, and ignores a non-text operand', () => {
    const folding = kvMachine.begin(new Uint8Array([0xff]));
    expect(folding.apply(merge(procedure, '1'), 0)).toBe(false);
    const other = kvMachine.begin(bytes('[]'));
    expect(other.apply({ kind: 'merge', procedure, value: new Uint8Array([0xff]), expects: null }, 0)).toBe(false);
  });
});

const DEEP = `${'['.repeat(9_000)}${']'.repeat(9_000)}`;

describe('an exact merge', () => {
  test.each<readonly [procedure: string, before: string | null, value: string, after: string]>([
    [
      'json-merge-patch@1',
      '{"id":9007199254740993,"a":1e400,"b":-0}',
      '{"a":2}',
      '{"id":9007199254740993,"a":2,"b":-0}',
    ],
    [
      'json-merge-patch@1',
      '{"n":1.10,"a":{"id":123456789012345678}}',
      '{"a":{"b":1E+2}}',
      '{"n":1.10,"a":{"id":123456789012345678,"b":1E+2}}',
    ],
    ['json-merge-patch@1', null, '{"id":9007199254740993,"a":{"b":null}}', '{"id":9007199254740993,"a":{}}'],
    // Spacing, the order of names, and escapes.
    [
      'json-merge-patch@1',
      '{ "b": "\\u00e9\\ud800", "2": 1, "1": 2 }\n',
      '{"2":3}',
      '{ "b": "\\u00e9\\ud800", "2": 3, "1": 2 }\n',
    ],
    ['json-merge-patch@1', '{\n  "a": 1,\n  "b": 2\n}', '{"b":null,"c": 3}', '{\n  "a": 1,\n  "c": 3\n}'],
    ['json-merge-patch@1', '{"\\u0061":1,"b":2}', '{"a":3}', '{"\\u0061":3,"b":2}'],
    // Of duplicate names the last one counts.
    ['json-merge-patch@1', '{"a":1,"b":1,"a":2}', '{"c":3}', '{"a":1,"b":1,"a":2,"c":3}'],
    ['json-merge-patch@1', '{"a":1,"b":1,"a":{"x":2}}', '{"a":{"y":3}}', '{"b":1,"a":{"x":2,"y":3}}'],
    ['json-merge-patch@1', '{"a":1,"b":1,"a":2}', '{"a":null}', '{"b":1}'],
    ['json-merge-patch@1', '{"a":1}', '{"a":null,"a":2,"b":3,"b":null}', '{"a":2}'],
    [
      'json-merge-patch@1',
      '{"__proto__":{"a":1},"constructor":1}',
      '{"__proto__":{"b":2}}',
      '{"__proto__":{"a":1,"b":2},"constructor":1}',
    ],
    ['json-merge-patch@1', `{"a":${DEEP},"b":1}`, '{"b":2}', `{"a":${DEEP},"b":2}`],
    ['json-merge-patch@1', '{"a":"}\\\\\\"]","b":1}', '{"b":2}', '{"a":"}\\\\\\"]","b":2}'],
    ['highest@1', '9007199254740992', '9007199254740993', '9007199254740993'],
    ['highest@1', '9007199254740993', '9007199254740992', '9007199254740993'],
    ['highest@1', '7', '1e400', '1e400'],
    ['highest@1', '1e400', '0.1e401', '1e400'],
    ['highest@1', '1e400', '10.00000000000000000001E+399', '10.00000000000000000001E+399'],
    ['highest@1', '-1e-400', '-0', '-0'],
    ['highest@1', '0', '-0.0e5', '0'],
    ['lowest@1', '0.1', '0.09999999999999999999999', '0.09999999999999999999999'],
    ['lowest@1', '-12', '-123456789012345678901234567890', '-123456789012345678901234567890'],
    ['lowest@1', '1e-999999999999999999999', '1e-999999999999999999998', '1e-999999999999999999999'],
    ['add-to-list@1', '[9007199254740993, 1.0]', '1e400', '[9007199254740993, 1.0,1e400]'],
    ['add-to-list@1', '[\n  1,\n  2\n]', '3', '[\n  1,\n  2,\n  3\n]'],
    ['add-to-list@1', '[]', DEEP, `[${DEEP}]`],
    [
      'first-free-slot@1',
      '{"mon":9007199254740993}',
      '{"slots":["mon","tue"],"who":9007199254740995}',
      '{"mon":9007199254740993,"tue":9007199254740995}',
    ],
  ])('%s preserves the formatting of what it does not change: %s and %s', (procedure, before, value, after) => {
    expect(run(before, accepted(merge(procedure, value)))).toBe(after);
  });

  // It treats numbers as opaque strings, so it must handle them as the other merge handles the same number of strings.
  test('gives the same values as a merge that parses them', async () => {
    const number = fc.constantFrom('0', '-0', '9007199254740993', '1e400', '-1.50', '0.1E+1');
    const document = fc.letrec((tie) => ({
      value: fc.oneof({ maxDepth: 3 }, number, tie('object'), tie('array')),
      object: fc
        .array(
          fc.tuple(fc.constantFrom('a', 'b', '7', '__proto__', 'é"'), fc.oneof(fc.constant('null'), tie('value'))),
          { maxLength: 3 },
        )
        .map((members) => `{${members.map(([name, value]) => `${JSON.stringify(name)}:${value}`).join(',')}}`),
      array: fc.array(tie('value'), { maxLength: 3 }).map((elements) => `[${elements.join(',')}]`),
    })).value as fc.Arbitrary<string>;
    const asTexts = (json: string): string =>
      json.replaceAll(/(?<=^|[:,[])-?\d[^,\]}]*/g, (written) => `"#${written}"`);
    const procedures = fc.constantFrom('json-merge-patch@1', 'add-to-list@1');
    await fc.assert(
      fc.property(procedures, document, document, (procedure, before, value) => {
        const exact = run(before, accepted(merge(procedure, value))) ?? '';
        const read = run(asTexts(before), merge(procedure, asTexts(value))) ?? '';
        expect(JSON.parse(asTexts(exact))).toEqual(JSON.parse(read));
      }),
      { numRuns: 1_000 },
    );
  });

  test('compares numbers like arbitrary-precision integers scaled by the same power of ten', async () => {
    const power = 10n ** 60n;
    const decimal = fc.tuple(
      fc.bigInt({ min: -power, max: power }),
      fc.integer({ min: -3, max: 3 }),
      fc.integer({ min: 0, max: 3 }),
    );
    const written = ([digits, exponent, zeros]: readonly [bigint, number, number]) =>
      `${digits}.${'0'.repeat(zeros + 1)}e${exponent}`;
    const exactly = ([digits, exponent]: readonly [bigint, number, number]) => digits * 10n ** BigInt(exponent + 3);
    await fc.assert(
      fc.property(decimal, decimal, (a, b) => {
        const higher = exactly(b) > exactly(a) ? b : a;
        expect(run(written(a), accepted(merge('highest@1', written(b))))).toBe(written(higher));
      }),
    );
  });

  test('round-trips on disk, matches its retry, and has a name that release 0.1.0 does not know', () => {
    const { kindOf, bodyOf, decode } = kvOperationCodec;
    const sent = merge('highest@1', '9');
    const operation = accepted(sent);
    expect(operation).toMatchObject({ procedure: 'highest@1', exact: true });
    expect(decode(kindOf(operation), bodyOf(operation))).toEqual(operation);
    expect(new TextDecoder().decode(bodyOf(operation))).toContain('highest@9');
    expect(bodyOf(operation).length).toBe(bodyOf(sent).length);
    expect(kvMachine.equal(operation, sent)).toBe(true);
    expect(kvMachine.equal(operation, merge('highest@1', '8'))).toBe(false);
    // Of others nothing is known that would have to change.
    expect(accepted(merge('keep-both@1', '9'))).toEqual(merge('keep-both@1', '9'));
  });

  test('rounds if it is unmarked, as one that release 0.1.0 has stored', () => {
    const patch = merge('json-merge-patch@1', '{"a":1e400}');
    expect(run('{"id":9007199254740993}', patch)).toBe('{"id":9007199254740992,"a":null}');
  });
});

test('a procedure whose result is too long leaves the value unchanged', () => {
  const long = JSON.stringify(['x'.repeat(2 ** 20 - 5)]);
  expect(run(long, merge('add-to-list@1', '1'))).toBe(long);
});

describe('without the procedure', () => {
  test('the value is unknown until it is overwritten, and operations in between are not guessed', () => {
    const folding = kvMachine.begin(bytes('1'));
    folding.apply(merge('unheard-of@1', '2'), 0);
    expect(folding.lacks).toBe('unheard-of@1');
    folding.apply({ kind: 'increment', by: 1 }, 0);
    folding.apply(merge('highest@1', '9'), 0);
    folding.apply(merge('first-wins@1', '2', '1'), 0);
    expect(folding.lacks).toBe('unheard-of@1');
    folding.apply({ kind: 'put', value: bytes('7') }, 0);
    folding.apply({ kind: 'increment', by: 1 }, 0);
    expect(folding.lacks).toBeNull();
    expect(new TextDecoder().decode(folding.value())).toBe('8');
  });

  test('the value becomes known as soon as the procedure is registered', () => {
    const procedures = new Procedures();
    const machine = kvMachineWith(procedures);
    const operation = merge('longest@1', 'bb');
    const outcome = () => {
      const folding = machine.begin(bytes('a'));
      folding.apply(operation, 0);
      return folding.lacks ?? new TextDecoder().decode(folding.value());
    };
    expect(outcome()).toBe('longest@1');
    expect(machine.lacks(operation)).toBe('longest@1');
    const longest = ({ value, current }: { value: Uint8Array; current: Uint8Array | undefined }) =>
      value.length > (current?.length ?? 0) ? value : undefined;
    expect(procedures.add('longest@1', longest)).toBe(true);
    expect(outcome()).toBe('bb');
    expect(machine.lacks(operation)).toBeNull();
    expect(procedures.add('longest@1', longest)).toBe(false);
    expect(procedures.add('highest@1', longest)).toBe(false);
    // Exact merges have it among replicas.
    expect(procedures.add('highest@9', longest)).toBe(false);
    expect(procedures.add('highest@2', longest)).toBe(true);
  });
});

test('a merge round-trips through the disk format', async () => {
  const { kindOf, bodyOf, decode } = kvOperationCodec;
  await fc.assert(
    fc.property(
      fc.constantFrom('keep-both@1', 'a@999999999', `${'z'.repeat(64)}@1`),
      fc.uint8Array(),
      fc.oneof(fc.constantFrom(null, 'absent' as const), fc.uint8Array()),
      (procedure, value, expects) => {
        const operation: KvOperation = { kind: 'merge', procedure, value, expects };
        expect(checkOperation(operation)).toBeNull();
        expect(decode(kindOf(operation), bodyOf(operation))).toEqual(operation);
        expect(kvMachine.sizeOf(operation)).toBeGreaterThanOrEqual(bodyOf(operation).length);
      },
    ),
  );
  const body = bodyOf(merge('keep-both@1', 'v', 'expected'));
  const whole = body.length - 1;
  for (let length = 0; length < whole; length++) {
    expect(() => decode(9, body.subarray(0, length)), `${length} bytes`).toThrow(RangeError);
  }
  for (const wrong of [
    [1, 0x41, 0],
    [12, ...bytes('keep-both@1'), 0],
    [11, ...bytes('keep-both@1'), 3],
    [0, 0],
  ]) {
    expect(() => decode(9, new Uint8Array(wrong))).toThrow(RangeError);
  }
});

test.each([
  'keep-both',
  'keep-both@0',
  'keep-both@01',
  'Keep@1',
  '-a@1',
  'a b@1',
  '@1',
  `${'z'.repeat(65)}@1`,
  'a@1000000000',
  'é@1',
  'a@1\n',
])('%j is not a valid procedure name', (procedure) =>
  expect(checkOperation(merge(procedure, 'v'))).toMatchObject({ code: 'ERR_INVALID_VALUE' }),
);

test('a merge and its expected value together must fit the value size limit', () => {
  const half = 'x'.repeat(2 ** 19);
  expect(checkOperation(merge('a@1', half, half.slice(9)))).toBeNull();
  expect(checkOperation(merge('a@1', half, half))).toMatchObject({ code: 'ERR_INVALID_VALUE' });
});
