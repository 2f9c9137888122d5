/** Writes the parts of DER (X.690) that a certificate needs. */

const INTEGER = 0x02;
const BIT_STRING = 0x03;
const OCTET_STRING = 0x04;
const OBJECT_IDENTIFIER = 0x06;
const UTF8_STRING = 0x0c;
const UTC_TIME = 0x17;
const GENERALIZED_TIME = 0x18;
const SEQUENCE = 0x30;
const SET = 0x31;

export const TRUE: Buffer = Buffer.from([0x01, 0x01, 0xff]);

/** An element with this tag, whose content is the concatenated parts. */
export function element(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const length: number[] = [];
  for (let rest = content.length; rest > 0; rest = Math.floor(rest / 256)) length.unshift(rest % 256);
  const head = content.length < 0x80 ? [tag, content.length] : [tag, 0x80 | length.length, ...length];
  return Buffer.concat([Buffer.from(head), content]);
}

export const sequence = (...parts: readonly Uint8Array[]): Buffer => element(SEQUENCE, ...parts);
export const set = (...parts: readonly Uint8Array[]): Buffer => element(SET, ...parts);
export const octets = (content: Uint8Array): Buffer => element(OCTET_STRING, content);
export const text = (value: string): Buffer => element(UTF8_STRING, Buffer.from(value));

/** An integer from its big-endian bytes. The first must be 1 to 127. */
export const integer = (...bytes: readonly number[]): Buffer => element(INTEGER, Buffer.from(bytes));

/** A bit string whose last `unused` bits are padding. */
export const bits = (content: Uint8Array, unused = 0): Buffer => element(BIT_STRING, Buffer.from([unused]), content);

/** An object identifier such as `2.5.4.3`. */
export function identifier(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number);
  const bytes = [40 * first + second];
  for (const arc of rest) {
    const digits = [arc % 128];
    for (let left = Math.floor(arc / 128); left > 0; left = Math.floor(left / 128)) digits.unshift(0x80 | (left % 128));
    bytes.push(...digits);
  }
  return element(OBJECT_IDENTIFIER, Buffer.from(bytes));
}

/** A time with second precision. X.509 requires two-digit years before 2050, and four digits from then on. */
export function time(ms: number): Buffer {
  const digits = `${new Date(ms).toISOString().replaceAll(/[-:T]|\.\d+Z/g, '')}Z`;
  return digits < '2050'
    ? element(UTC_TIME, Buffer.from(digits.slice(2)))
    : element(GENERALIZED_TIME, Buffer.from(digits));
}
