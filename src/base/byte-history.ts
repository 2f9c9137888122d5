/**
 * Returns the last `bytesMax` bytes of a history and the message that follows it. It may overwrite `history`. The result is
 * a copy, so that it keeps no large message in memory.
 */
export function continuedHistory(history: Uint8Array, message: Uint8Array, bytesMax: number): Uint8Array {
  const added = message.subarray(-bytesMax);
  const kept = history.subarray(Math.max(history.length + added.length - bytesMax, 0));
  const next = history.length === bytesMax ? history : new Uint8Array(kept.length + added.length);
  next.set(kept);
  next.set(added, kept.length);
  return next;
}
