import { expect, test } from 'vitest';
import { STOP, WireType } from '../../../src/base/thrift-types.js';
import { decodeParameters, encodeParameters } from '../../../src/group/machine/sql-values.js';

/** The size of a list's header, after which the fields of the first parameter begin. */
const LIST_HEADER_BYTES = 5;

test.each([
  ['map', [WireType.map, 0, 9, WireType.byte, WireType.i16, 0, 0, 0, 1, 7, 0, 8]],
  ['set', [WireType.set, 0, 9, WireType.byte, 0, 0, 0, 1, 7]],
  ['uuid', [WireType.uuid, 0, 9, ...new Uint8Array(16)]],
  ['struct', [WireType.struct, 0, 9, WireType.bool, 0, 1, 1, STOP]],
])('an unknown %s in a parameter is skipped, as in any other struct', (_, field) => {
  const bytes = [...encodeParameters(['tea', 2n])];
  bytes.splice(LIST_HEADER_BYTES, 0, ...field);
  expect(decodeParameters(Uint8Array.from(bytes))).toEqual({ list: ['tea', 2n], named: null });
});

test('parameters that are truncated at any byte are rejected', () => {
  const bytes = encodeParameters(['tea', 2n, 0.5, new Uint8Array(3), null]);
  for (let end = 0; end < bytes.length; end++)
    expect(() => decodeParameters(bytes.subarray(0, end)), `${end} bytes`).toThrow(RangeError);
});
