import { compareKeys } from '../../../src/base/ids.js';

const KEY_BYTES_MAX = 4_096;

const ofBytes = (length: number, end: string): string => 'p'.repeat(length - Buffer.byteLength(end)) + end;

/** Keys at every edge of what a replica accepts, in their order. */
export const EDGE_KEYS: readonly string[] = [
  // Every control character: alone, before text, and twice.
  ...[...Array(32).keys(), 127].flatMap((code) => {
    const first = String.fromCharCode(code);
    return [first, `${first}table`, first + first];
  }),
  // The boundaries at which UTF-8 takes another byte, and those of the surrogate range.
  ...['\u0080', '\u07ff', '\u0800', '\ud7ff', '\ue000', '\ufeff', '\ufffd', '\uffff'],
  // The first and the last character of every other plane.
  ...Array.from({ length: 16 }, (_, i) => (i + 1) * 0x1_0000).flatMap((plane) => [
    String.fromCodePoint(plane),
    String.fromCodePoint(plane + 0xffff),
  ]),
  // Long ones that begin alike, about where a table stops taking keys as they are, and the longest.
  ...[1_899, 1_900, 1_901, 1_978, 1_979, KEY_BYTES_MAX].flatMap((length) =>
    ['a', 'b', 'é', '\u{1f600}'].map((end) => ofBytes(length, end)),
  ),
  `${'p'.repeat(1_899)}é`,
  `${'p'.repeat(1_898)}\u{1f600}${'z'.repeat(300)}`,
  ...['\0', '\x04', '\u{10ffff}'].map((character) => character.repeat(KEY_BYTES_MAX / Buffer.byteLength(character))),
  ...['__proto__', 'constructor', 'a', 'a\0', 'a\x01', 'ab'],
]
  .filter((key, at, all) => all.indexOf(key) === at)
  .sort(compareKeys);
