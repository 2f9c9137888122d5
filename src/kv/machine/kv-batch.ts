import { utf8Length } from '../../base/byte-codec.js';
import { formatInteger } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../../base/limits.js';
import { bodyOf } from './kv-codec.js';
import type { KvOperation } from './kv-operation.js';

/**
 * Checks that individually valid operations can form a batch. Returns the error, or null.
 * `count` is the size of a batch that was cut short.
 */
export function checkParts(
  parts: readonly { readonly key: string; readonly operation: KvOperation }[],
  count = parts.length,
): BaristaError | null {
  if (parts.length < 1 || parts.length > BATCH_PARTS_MAX) {
    return parts.length === 0
      ? wrong('the batch is empty', `Add 1 to ${BATCH_PARTS_MAX} operations.`)
      : wrong(
          `the batch has ${formatInteger(count)} writes`,
          `Split it: a batch has at most ${BATCH_PARTS_MAX} writes.`,
        );
  }
  const keys = new Set<string>();
  let bytes = 0;
  for (const { key, operation } of parts) {
    if (keys.has(key)) {
      return wrong(
        `the batch writes ${JSON.stringify(key.slice(0, 64))} twice`,
        'Remove one of the two writes, or send it after the batch.',
      );
    }
    keys.add(key);
    bytes += utf8Length(key) + bodyOf(operation).length;
  }
  if (bytes <= BATCH_BYTES_MAX) return null;
  return wrong(
    `the batch is ${formatInteger(bytes)} bytes`,
    `Split it: a batch has at most ${formatInteger(BATCH_BYTES_MAX)} bytes.`,
  );
}

/** It leaves room to check a value of the maximum size. */
const CHECK_BYTES_MAX = 2 * BATCH_BYTES_MAX;

/** Returns the error if the checks of a batch exceed their limits, or null. */
export function excessOfChecks(
  checks: readonly { readonly key: string; readonly expected: Uint8Array | null }[],
): BaristaError | null {
  const bytes = checks.reduce((sum, { key, expected }) => sum + utf8Length(key) + (expected?.length ?? 0), 0);
  if (checks.length <= BATCH_PARTS_MAX && bytes <= CHECK_BYTES_MAX) return null;
  return wrong(
    `the batch has ${formatInteger(checks.length)} checks of ${formatInteger(bytes)} bytes`,
    `A batch has at most ${BATCH_PARTS_MAX} checks, of ${formatInteger(CHECK_BYTES_MAX)} bytes in all.`,
  );
}

/** A device shows its write at once, and may send it to several replicas, each of which would evaluate the check again. */
export function checkOnDevice(): BaristaError {
  return wrong('a device cannot check a batch', 'Use a session on a server, or see docs/guide/final-decisions.md.');
}

function wrong(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_BATCH', message, { advice });
}
