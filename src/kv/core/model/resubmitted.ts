import { type AcceptStamp, nameOperation, type Write } from './write.js';

/*
 * In editions 1 and 2, a replica that returned after its retirement accepted its undelivered operations a second time, under
 * new stamps, because its peers refused the old ones. Nothing resubmits any more, but such writes may be in any log.
 *
 * A resubmitted write differs from a retry in two ways. The later copy takes effect, and withdraws the original. And its
 * stamp says nothing about what its writer had seen. The rules of a key ask only the questions in this file.
 */

/** True if the write withdraws the earlier copies of its operation, where a retry would yield to them. */
export function withdrawsCopies(write: AcceptStamp | Write<unknown>): boolean {
  return 'resubmitted' in write && write.resubmitted === true;
}

/** False if the write may follow one that knowingly overwrote it. */
export function isInCausalOrder(write: Write<unknown>): boolean {
  return write.resubmitted !== true;
}

/** True if the write neither sets nor replaces anything: it has lost its value to a write that may precede it. */
export function isVoid(write: Write<unknown>): boolean {
  return write.resubmitted === true && write.valueDropped === true;
}

/** True if a copy of an operation yields to an earlier one. An operation that was resubmitted twice must count once. */
export function yieldsToCopy(later: Write<unknown>, earlier: Write<unknown>, isBlind: boolean): boolean {
  return later.resubmitted !== true || (earlier.resubmitted === true && !isBlind);
}

/** The later copy in a history that withdraws the write; undefined if there is none. */
export function withdrawerOf<Op>(write: Write<Op>, history: readonly Write<Op>[]): Write<Op> | undefined {
  const isCopy = (other: Write<Op>): boolean => other.client === write.client && other.clientTime === write.clientTime;
  return history.find((other) => other.acceptTime > write.acceptTime && other.resubmitted === true && isCopy(other));
}

/** Returns a test for the originals in a history that were withdrawn within the retry window; null if there can be none. */
export function withdrawalsIn<Op>(
  history: readonly Write<Op>[],
  retryWindow: number,
): ((write: Write<Op>) => boolean) | null {
  let byOperation: Map<string, Write<Op>[]> | null = null;
  for (const write of history) {
    if (write.resubmitted !== true) continue;
    byOperation ??= new Map();
    const copies = byOperation.get(nameOperation(write));
    if (copies === undefined) byOperation.set(nameOperation(write), [write]);
    else copies.push(write);
  }
  if (byOperation === null) return null;
  return (write) => {
    if (write.resubmitted === true) return false;
    const isSoonAfter = ({ acceptTime }: Write<Op>): boolean =>
      acceptTime > write.acceptTime && acceptTime - write.acceptTime < retryWindow;
    return byOperation.get(nameOperation(write))?.some(isSoonAfter) === true;
  };
}
