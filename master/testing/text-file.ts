import { markOf, textOfFile } from '../../src/base/file-text.js';

/** A text file as its lines, with all that is needed to write it back in the same form. */
export interface TextFile {
  /** The lines, each with its own line ending. The last one may have none. */
  readonly lines: readonly string[];
  /** The ending for a new line. */
  readonly ending: string;
  /** Encodes lines as the file was encoded, with its byte-order mark. */
  encode(lines: readonly string[]): Uint8Array;
}

/** Splits a file at the same places as the reader of scripts does. Null if it is neither UTF-8 nor marked UTF-16. */
export function textFileOf(bytes: Buffer): TextFile | null {
  let text: string;
  try {
    text = textOfFile(bytes, { fatal: true });
  } catch {
    return null;
  }
  // UTF-16 without a mark is valid UTF-8, with zero bytes between the letters.
  if (text.slice(0, 2).includes('\0')) return null;
  const { bytes: mark = [], encoding = 'utf-8' } = markOf(bytes) ?? {};
  const [ending] = /\r?\n/.exec(text) ?? /\r/.exec(text) ?? ['\n'];
  return {
    lines: text.match(ending === '\r' ? /[^\r]*\r|[^\r]+/g : /[^\n]*\n|[^\n]+/g) ?? [],
    ending,
    encode(lines) {
      const encoded = Buffer.from(lines.join(''), encoding === 'utf-8' ? 'utf8' : 'utf16le');
      return Buffer.concat([Buffer.from(mark), encoding === 'utf-16be' ? encoded.swap16() : encoded]);
    },
  };
}

/** Returns the lines of an `.out` or `.err` file. No result is blank or has a carriage return, so those do not count. */
export function resultsIn({ lines }: TextFile): readonly string[] {
  return lines.flatMap((line) => line.split(/[\r\n]+/)).filter((line) => line.trim() !== '');
}
