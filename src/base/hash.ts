/** The digests of entries are added modulo this number, so that their order does not matter. */
export const DIGEST_MODULUS = 2 ** 48;

/** Hashes a string to an integer from 0 to 2^53 - 1, the same on every machine (cyrb53, by bryc). Not cryptographic. */
export function hashText(text: string): number {
  let high = 0xdeadbeef;
  let low = 0x41c6ce57;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    high = Math.imul(high ^ unit, 2_654_435_761);
    low = Math.imul(low ^ unit, 1_597_334_677);
  }
  high = Math.imul(high ^ (high >>> 16), 2_246_822_507) ^ Math.imul(low ^ (low >>> 13), 3_266_489_909);
  low = Math.imul(low ^ (low >>> 16), 2_246_822_507) ^ Math.imul(high ^ (high >>> 13), 3_266_489_909);
  return 4_294_967_296 * (2_097_151 & low) + (high >>> 0);
}

/** An incremental, order-sensitive hash from 0 to 2^53 - 1. It detects accidental differences, not deliberate ones. */
export class Digest {
  #high = 0xdeadbeef;
  #low = 0x41c6ce57;

  text(text: string): void {
    for (let i = 0; i < text.length; i++) this.#take(text.charCodeAt(i));
    this.#take(text.length);
  }

  bytes(bytes: Uint8Array): void {
    // Local variables stay in registers, which makes a long value several times as fast as `#take` would.
    let high = this.#high | 0;
    let low = this.#low | 0;
    for (let i = 0; i < bytes.length; i++) {
      high = mixedHigh(high, bytes[i] as number);
      low = mixedLow(low, bytes[i] as number);
    }
    this.#high = high;
    this.#low = low;
    this.#take(bytes.length);
  }

  /** Adds an integer from 0 to 2^53 - 1. */
  number(number: number): void {
    this.#take(number % 0x1_0000_0000);
    this.#take(Math.floor(number / 0x1_0000_0000));
  }

  value(): number {
    const high = Math.imul(this.#high ^ (this.#low >>> 16), 2_246_822_507);
    const low = Math.imul(this.#low ^ (this.#high >>> 16), 3_266_489_909);
    return 0x1_0000_0000 * ((high ^ (high >>> 13)) & 0x1f_ffff) + ((low ^ (low >>> 13)) >>> 0);
  }

  #take(unit: number): void {
    this.#high = mixedHigh(this.#high, unit);
    this.#low = mixedLow(this.#low, unit);
  }
}

function mixedHigh(state: number, unit: number): number {
  const high = Math.imul(state ^ unit, 2_654_435_761);
  // Multiplication only propagates differences to higher bits.
  return high ^ (high >>> 15);
}

function mixedLow(state: number, unit: number): number {
  const low = Math.imul(state ^ unit, 1_597_334_677);
  return low ^ (low >>> 13);
}
