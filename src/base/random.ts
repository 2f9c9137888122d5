/** A source of seeded random numbers: the same seed gives the same sequence on every machine. */
export interface Random {
  /** Returns an integer in [0, limit). */
  below(limit: number): number;
}

/** Draws one of the values. */
export function pickOf<T>(from: readonly T[], random: Random): T {
  return from[random.below(from.length)] as T;
}

/** splitmix32: small, fast, and good enough for random schedules. Not cryptographic. */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  const next = (): number => {
    state = (state + 0x9e3779b9) >>> 0;
    let z = state ^ (state >>> 16);
    z = Math.imul(z, 0x21f0aaad);
    z ^= z >>> 15;
    z = Math.imul(z, 0x735a2d97);
    return (z ^ (z >>> 15)) >>> 0;
  };
  return { below: (limit) => Math.floor((next() / 0x1_0000_0000) * limit) };
}
