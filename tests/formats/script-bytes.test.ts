import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LINE_BYTES_MAX, ScriptBytes } from '../../src/formats/script-bytes.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

async function* from(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

async function linesOf(...chunks: Uint8Array[]): Promise<string[]> {
  const source = new ScriptBytes(from(chunks));
  const lines: string[] = [];
  do {
    for (let line = source.take(); line !== null; line = source.take()) {
      lines.push(`${line.number} ${line.kind === 'text' ? line.text : `refused: ${line.error.message}`}`);
    }
  } while (await source.more());
  return lines;
}

describe('the bytes of a script', () => {
  it('are split into numbered lines, with or without a final newline', async () => {
    expect(await linesOf(bytes('a\n\nb\n'))).toEqual(['1 a', '2 ', '3 b']);
    expect(await linesOf(bytes('a\nb'))).toEqual(['1 a', '2 b']);
    expect(await linesOf()).toEqual([]);
    expect(await linesOf(bytes('\n'))).toEqual(['1 ']);
  });

  it('yield a line as soon as it is complete', async () => {
    const source = new ScriptBytes(from([bytes('get c a\nget'), bytes(' c b\n')]));
    await source.more();
    expect(source.take()).toMatchObject({ text: 'get c a' });
    expect(source.take()).toBeNull();
    await source.more();
    expect(source.take()).toMatchObject({ text: 'get c b', number: 2 });
  });

  it('yield the same lines however they are chunked', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: 'grapheme' })), fc.array(fc.nat(200)), async (texts, cuts) => {
        const lines = texts.map((text) => text.replaceAll('\n', ' '));
        const all = bytes(lines.map((line) => `${line}\n`).join(''));
        const places = [0, ...cuts.filter((cut) => cut < all.length).sort((a, b) => a - b), all.length];
        const chunks = places.slice(1).map((end, i) => all.subarray(places[i], end));
        expect(await linesOf(...chunks)).toEqual(lines.map((line, i) => `${i + 1} ${line}`));
      }),
    );
  });

  it('that are not UTF-8 invalidate only their own line', async () => {
    expect(await linesOf(bytes('a\n'), Uint8Array.of(0x67, 0xff, 0x0a), bytes('b\n'))).toEqual([
      '1 a',
      '2 refused: the line is not UTF-8',
      '3 b',
    ]);
    expect(await linesOf(Uint8Array.of(0xc3))).toEqual(['1 refused: the line is not UTF-8']);
  });

  const SCRIPT = 'joinServer a\nput c k café 😀\n\nget c k\n';
  const LINES = ['1 joinServer a', '2 put c k café 😀', '3 ', '4 get c k'];
  const utf16 = (text: string, isBig: boolean): Buffer => {
    const little = Buffer.from(text, 'utf16le');
    return isBig ? little.swap16() : little;
  };

  it.each<readonly [string, Uint8Array]>([
    ['UTF-8 with a mark', bytes(`\ufeff${SCRIPT}`)],
    ['UTF-16, little-endian', utf16(`\ufeff${SCRIPT}`, false)],
    ['UTF-16, big-endian', utf16(`\ufeff${SCRIPT}`, true)],
    ['Windows', bytes(SCRIPT.replaceAll('\n', '\r\n'))],
    ['old Macs', bytes(SCRIPT.replaceAll('\n', '\r'))],
    ['old Macs, in UTF-16', utf16(`\ufeff${SCRIPT.replaceAll('\n', '\r')}`, false)],
  ])('are read as %s writes them, however they are chunked', async (_, all) => {
    for (const size of [1, 2, 3, 5, all.length]) {
      const chunks = Array.from({ length: Math.ceil(all.length / size) }, (_, i) =>
        all.slice(i * size, (i + 1) * size),
      );
      expect((await linesOf(...chunks)).map((line) => line.trimEnd())).toEqual(LINES.map((line) => line.trimEnd()));
    }
  });

  it('preserve a carriage return inside a line', async () => {
    expect(await linesOf(bytes('a\nput c k x\ry\nb'))).toEqual(['1 a', '2 put c k x\ry', '3 b']);
    expect(await linesOf(bytes('put c k x\r'), bytes('y\nb'))).toEqual(['1 put c k x\ry', '2 b']);
  });

  it.each<readonly [string, Uint8Array]>([
    ['it is UTF-32', Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0)],
    ['it seems to be UTF-16, but has no byte-order mark', utf16(SCRIPT, false)],
    ['it seems to be UTF-16, but has no byte-order mark', utf16(SCRIPT, true)],
    ['it has a UTF-16 byte-order mark, but is not valid UTF-16', Uint8Array.of(0xff, 0xfe, 0x61, 0, 0, 0xd8, 0x61, 0)],
    ['it is compressed with gzip', Uint8Array.of(0x1f, 0x8b, 8, 0)],
    ['it is a zip archive, such as a word processor or spreadsheet file', bytes('PK\x03\x04')],
  ])('are identified when no line can be read: %s', async (what, all) => {
    expect(await linesOf(all)).toEqual([`1 refused: ${what}`]);
  });

  it('of an overlong line are dropped, not buffered', async () => {
    const piece = new Uint8Array(LINE_BYTES_MAX / 2).fill(0x61);
    const refused = `2 refused: the line is longer than ${LINE_BYTES_MAX} bytes`;
    expect(await linesOf(bytes('a\nb'), piece, piece, piece, piece, bytes('c\nd\n'))).toEqual(['1 a', refused, '3 d']);
    expect(await linesOf(bytes('a\nb'), piece, piece)).toEqual(['1 a', refused]);
    const longest = await linesOf(piece, piece, bytes('\nb'));
    expect(longest.map((line) => line.length)).toEqual([LINE_BYTES_MAX + 2, 3]);
  });
});
