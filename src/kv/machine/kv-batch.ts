import { utf8Length } from '../../base/byte-codec.js';
import { grouped } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../../base/limits.js';
import { kvOperationCodec } from './kv.js';
import type { KvOperation } from './kv-operation.js';

/** Says why these operations, each valid by itself, cannot form a batch; null if they can. */
export function checkParts(
  parts: readonly { readonly key: string; readonly operation: KvOperation }[],
): BaristaError | null {
  if (parts.length < 1 || parts.length > BATCH_PARTS_MAX) {
    return parts.length === 0
      ? wrong('the batch is empty', `Give it 1 to ${BATCH_PARTS_MAX} operations.`)
      : wrong(`the batch has ${grouped(parts.length)} writes`, `Divide it: a batch has at most ${BATCH_PARTS_MAX}.`);
  }
  const keys = new Set<string>();
  let bytes = 0;
  for (const { key, operation } of parts) {
    if (keys.has(key)) {
      return wrong(
        `the batch writes ${JSON.stringify(key.slice(0, 64))} twice`,
        'Leave one of them out, or write it afterwards.',
      );
    }
    keys.add(key);
    bytes += utf8Length(key) + kvOperationCodec.bodyOf(operation).length;
  }
  if (bytes <= BATCH_BYTES_MAX) return null;
  return wrong(
    `the batch takes ${grouped(bytes)} bytes`,
    `Divide it: a batch has at most ${grouped(BATCH_BYTES_MAX)}.`,
  );
}

function wrong(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_BATCH', message, { advice });
}
