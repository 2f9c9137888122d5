import { isBytes, sameBytes } from '../../../base/byte-codec.js';
import { type Refused, refused } from '../../../base/outcome.js';
import { quoted } from '../../../base/printable.js';
import { checksOf, isBatch, type Submission } from '../messages/calls.js';
import type { WriteReply } from '../messages/messages.js';
import type { Reader } from '../reads/reader.js';

/** The reply to a write whose checks do not all hold; null if they do. Each check sees what a `get` would. */
export function failedCheck<Op, Value>(
  reader: Reader<Op, Value>,
  request: Submission<Op>,
  now: number,
): WriteReply | Refused | null {
  if (!isBatch(request))
    return request.precondition === undefined
      ? null
      : evaluate(reader, request, now, request.key, request.precondition);

  for (const { key, expected } of checksOf(request)) {
    const failure = evaluate(reader, request, now, key, (current) =>
      expected === null ? current === undefined : sameBytes(expected, current),
    );
    if (failure !== null) return failure;
  }
  return null;
}

function evaluate<Op, Value>(
  reader: Reader<Op, Value>,
  { needs, asOf = 0 }: Submission<Op>,
  now: number,
  key: string,
  holds: (current: Uint8Array | undefined) => boolean,
): WriteReply | Refused | null {
  // A replica that is still copying its data would take the key for absent.
  if (!reader.readiness.serves('checks'))
    return refused('ERR_BEHIND', 'the replica is catching up, and cannot check a key');

  const read = reader.read({ key, needs, asOf }, now);
  if (read.kind === 'missing' || read.kind === 'refused') return read;
  if (read.kind === 'absent' && !reader.readiness.serves('absent checks'))
    return refused('ERR_BEHIND', `the replica is catching up, and the key ${quoted(key)} may be yet to arrive`);
  if (read.kind === 'absent' ? holds(undefined) : isBytes(read.value) && holds(read.value)) return null;
  const found = read.kind === 'absent' ? 'is absent' : 'has an unexpected value';
  return refused('ERR_NODE', `a check failed: the key ${quoted(key)} ${found}`);
}
