import { isUtf8 } from 'node:buffer';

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
  const order = bytes.length < 2 || bytes.length % 2 === 1 ? 0 : bytes.readUInt16BE(0);
  const isSwapped = order === 0xfeff;
  const encoding = isSwapped || order === 0xfffe ? 'utf16le' : 'utf8';
  if (encoding === 'utf8' && !isUtf8(bytes)) return null;
  const whole = (isSwapped ? Buffer.from(bytes).swap16() : bytes).toString(encoding);
  const mark = whole.startsWith('\ufeff') ? '\ufeff' : '';
  const text = whole.slice(mark.length);
  const [ending] = /\r?\n/.exec(text) ?? /\r/.exec(text) ?? ['\n'];
  return {
    lines: text.match(ending === '\r' ? /[^\r]*\r|[^\r]+/g : /[^\n]*\n|[^\n]+/g) ?? [],
    ending,
    encode(lines) {
      const encoded = Buffer.from(mark + lines.join(''), encoding);
      return isSwapped ? encoded.swap16() : encoded;
    },
  };
}

/** Returns the lines of an `.out` or `.err` file. No result is blank or has a carriage return, so those do not count. */
export function resultsIn({ lines }: TextFile): readonly string[] {
  return lines.flatMap((line) => line.split(/[\r\n]+/)).filter((line) => line.trim() !== '');
}
