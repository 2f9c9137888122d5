/** Computes SHA-256 with WebCrypto, or in JavaScript in a page on plain HTTP, which has no WebCrypto. */
export async function sha256(bytes: Uint8Array): Promise<Uint8Array> {
  if (crypto.subtle === undefined) return plainSha256(bytes);
  return new Uint8Array(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>));
}

/** SHA-256 as FIPS 180-4 defines it, for less than 512 MiB. */
export function plainSha256(bytes: Uint8Array): Uint8Array {
  const primes: number[] = [];
  for (let n = 2; primes.length < 64; n++) if (primes.every((prime) => n % prime > 0)) primes.push(n);
  const fractions = (root: (n: number) => number): Int32Array =>
    Int32Array.from(primes, (n) => (root(n) % 1) * 2 ** 32);
  const constants = fractions(Math.cbrt);
  const state = fractions(Math.sqrt).slice(0, 8);
  const padded = new Uint8Array((bytes.length + 72) & ~63);
  const view = new DataView(padded.buffer);
  padded.set(bytes);
  padded[bytes.length] = 0x80;
  view.setUint32(padded.length - 4, bytes.length * 8);
  const words = new Int32Array(64);
  const word = (i: number): number => words[i] as number;
  const rotated = (x: number, by: number): number => (x >>> by) | (x << (32 - by));
  for (let at = 0; at < padded.length; at += 64) {
    let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
    for (let i = 0; i < 64; i++) {
      if (i < 16) words[i] = view.getInt32(at + 4 * i);
      else {
        const x = word(i - 15);
        const y = word(i - 2);
        words[i] =
          word(i - 16) +
          (rotated(x, 7) ^ rotated(x, 18) ^ (x >>> 3)) +
          word(i - 7) +
          (rotated(y, 17) ^ rotated(y, 19) ^ (y >>> 10));
      }
      const first =
        h +
        (rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25)) +
        ((e & f) ^ (~e & g)) +
        (constants[i] as number) +
        word(i);
      const second = (rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      h = g;
      g = f;
      f = e;
      e = (d + first) | 0;
      d = c;
      c = b;
      b = a;
      a = (first + second) | 0;
    }
    for (const [i, value] of [a, b, c, d, e, f, g, h].entries()) state[i] = (state[i] as number) + value;
  }
  for (const [i, value] of state.entries()) view.setInt32(4 * i, value);
  return padded.slice(0, 32);
}
