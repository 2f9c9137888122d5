const sources = new WeakMap<AbortSignal, readonly AbortSignal[]>();

/**
 * Like `AbortSignal.any`, but the result keeps its sources alive. Otherwise Node.js 20 may garbage-collect an
 * `AbortSignal.timeout` among them before it fires.
 */
export function anySignal(signals: readonly AbortSignal[]): AbortSignal {
  const combined = AbortSignal.any([...signals]);
  sources.set(combined, signals);
  return combined;
}
