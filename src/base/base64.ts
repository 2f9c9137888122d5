/*
 * Node.js and current browsers convert Base64 natively, about 40 times faster. Safari before 18.2 and React Native have
 * only `btoa` and `atob`.
 */

declare function btoa(text: string): string;
declare function atob(text: string): string;

const NATIVE = Uint8Array as {
  readonly prototype: { readonly toBase64?: (this: Uint8Array) => string };
  readonly fromBase64?: (text: string) => Uint8Array<ArrayBuffer>;
};

/** Each byte becomes an argument, and a call takes only so many. */
const CHUNK_BYTES = 8_192;

export function toBase64(bytes: Uint8Array): string {
  if (NATIVE.prototype.toBase64 !== undefined) return NATIVE.prototype.toBase64.call(bytes);
  let binary = '';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    binary += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES));
  return btoa(binary);
}

/** Throws if the text is not valid Base64. The padding is optional. */
export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  if (NATIVE.fromBase64 !== undefined) return NATIVE.fromBase64(text);
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < binary.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}
