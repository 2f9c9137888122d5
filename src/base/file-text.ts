/*
 * The encoding of a user's file is that of its byte-order mark, or else the one that the user names, or else UTF-8. It
 * is never guessed from the content. formats/text-encoding.ts applies this rule to streams.
 */

/** The pure cores are checked without the types of any platform. */
declare class TextDecoder {
  constructor(encoding: string, options: { readonly fatal: boolean });
  decode(bytes: Uint8Array): string;
}

export interface ByteOrderMark {
  readonly bytes: readonly number[];
  readonly encoding: 'utf-8' | 'utf-16le' | 'utf-16be';
}

/** `getBOMEncoding` of @exodus/bytes knows the same marks, but loading it would add 30 ms to every command. */
export const BYTE_ORDER_MARKS: readonly ByteOrderMark[] = [
  { bytes: [0xef, 0xbb, 0xbf], encoding: 'utf-8' },
  { bytes: [0xff, 0xfe], encoding: 'utf-16le' },
  { bytes: [0xfe, 0xff], encoding: 'utf-16be' },
];

export function markOf(file: Uint8Array): ByteOrderMark | undefined {
  return BYTE_ORDER_MARKS.find(({ bytes }) => bytes.every((byte, at) => byte === file[at]));
}

/** Decodes a whole file, without its mark. A bad byte throws a TypeError if `fatal`, and otherwise becomes U+FFFD. */
export function textOfFile(file: Uint8Array, { fatal } = { fatal: false }): string {
  return new TextDecoder(markOf(file)?.encoding ?? 'utf-8', { fatal }).decode(file);
}
