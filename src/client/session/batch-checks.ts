import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { BatchCheck } from '../../kv/core/messages/messages.js';
import { excessOfChecks } from '../../kv/machine/kv-batch.js';
import { checkOptions } from './call-options.js';
import type { BatchPart, CheckPart } from './calls.js';
import { codecOf, encodeValue } from './codecs.js';
import { checkText } from './key-checks.js';
import type { ValueCodec } from './value-codec.js';

export interface EncodedCheck extends BatchCheck {
  /** True if the program reads these stored bytes as the expected value. Null if no other bytes can read so. */
  readonly isEquivalent: ((stored: Uint8Array | null) => boolean) | null;
}

/** Separates the checks of a batch from its writes, and encodes them. */
export function splitChecks<V>(
  codec: ValueCodec<V>,
  parts: readonly (BatchPart<V> | CheckPart<V>)[],
): { readonly writes: readonly BatchPart<V>[]; readonly checks: readonly EncodedCheck[] } {
  const found: CheckPart<V>[] = Array.isArray(parts) ? parts.filter((part) => part?.kind === 'check') : [];
  if (found.length === 0) return { writes: parts as readonly BatchPart<V>[], checks: [] };
  if (found.length === parts.length)
    throw new BaristaError('ERR_BATCH', 'the batch has only checks', { advice: 'Add a write, or use getMany.' });

  const checks = found.map((part) => encodeCheck(codecOf(part, codec), part));
  const excess = excessOfChecks(checks);
  if (excess !== null) throw excess;
  return { writes: parts.filter((part) => part?.kind !== 'check'), checks };
}

function encodeCheck<V>(codec: ValueCodec<V>, part: CheckPart<V>): EncodedCheck {
  checkOptions(part, { kind: true, key: true, value: true, absentAs: true }, 'a check');
  const { key, value, absentAs } = part;
  checkText(key);
  if (value === undefined) return { key, expected: null, isEquivalent: null };

  const expected = encodeValue(codec, value);
  const isEquivalent = (stored: Uint8Array | null): boolean => {
    try {
      const read = stored === null ? absentAs : codec.decode(stored);
      return read !== undefined && sameBytes(encodeValue(codec, read), expected);
    } catch {
      return false;
    }
  };
  return { key, expected, isEquivalent: codec.concatenates && absentAs === undefined ? null : isEquivalent };
}

/**
 * A replica compares bytes. JSON that another program has formatted, or an absent counter, would therefore fail each check
 * for the value that `get` returns. This returns failed checks with the stored form of their values; null if that cannot help.
 */
export async function inStoredForm(
  checks: readonly EncodedCheck[],
  read: (key: string) => Promise<Uint8Array | null>,
): Promise<readonly BatchCheck[] | null> {
  const restated: BatchCheck[] = [];
  let differs = false;
  for (const { key, expected, isEquivalent } of checks) {
    const stored = isEquivalent === null ? expected : await read(key);
    if (isEquivalent?.(stored) === false) return null;
    differs ||= expected !== null && !sameBytes(expected, stored ?? undefined);
    restated.push({ key, expected: stored });
  }
  return differs ? restated : null;
}
