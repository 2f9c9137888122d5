import { referenceIn } from '../../attachments/reference.js';
import { ARCHIVE_KEYS } from '../../base/limits.js';
import type { AttachmentName } from '../../kv/core/messages/attachment.js';
import type { ReplicaStorage } from '../../kv/core/ports/storage.js';
import { headOf } from '../../kv/history/revision.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { SLICE_MS } from './limits.js';

/** Returns the attachment that an operation on a key refers to; null if there is none. */
export function nameIn({
  key,
  operation,
}: {
  readonly key: string;
  readonly operation: KvOperation;
}): AttachmentName | null {
  const reference = 'value' in operation ? referenceIn(operation.value) : null;
  // The archive stores a conflict under a key of its own.
  return reference === null || key.startsWith(ARCHIVE_KEYS)
    ? null
    : { key, hash: reference.hash, size: reference.size };
}

/** The attachments that a write refers to if it stores a revision. They belong to the key of that revision's write. */
export function namesInRevision({ key, operation }: Parameters<typeof nameIn>[0]): readonly AttachmentName[] {
  const head = key.charCodeAt(0) === 0 && 'value' in operation ? headOf(key, operation.value) : null;
  return head === null ? NO_NAMES : head.contents.map((content) => ({ key: head.key, ...content }));
}

const NO_NAMES: readonly AttachmentName[] = [];

/** The keys of a replica, without its archive. */
export type Keys = Pick<ReplicaStorage<KvOperation>, 'walk'>;

interface Found {
  readonly name: AttachmentName;
  /** False if a later write has overwritten the reference. */
  readonly isCurrent: boolean;
}

/**
 * Finds the references in the log and the snapshot, under as many keys after `after` as fit into a time slice. It
 * stops early once they refer to `bytesMax` bytes. `upTo` is the last key, or null if none is left.
 */
export function findReferences(
  storage: Keys,
  after: string | null,
  bytesMax = Number.POSITIVE_INFINITY,
): { readonly found: readonly Found[]; readonly upTo: string | null } {
  const found: Found[] = [];
  const until = performance.now() + SLICE_MS;
  let upTo: string | null = null;
  let bytes = 0;
  storage.walk(after, false, (key, { base, history }) => {
    const writes = base === null ? history : [base, ...history];
    const first = writes.findLastIndex(({ operation }) => kvMachine.isBlind(operation));
    for (const [i, { operation }] of writes.entries()) {
      for (const name of namesInRevision({ key, operation })) found.push({ name, isCurrent: false });
      const name = nameIn({ key, operation });
      if (name === null) continue;
      found.push({ name, isCurrent: i >= first });
      bytes += name.size;
    }
    if (bytes >= bytesMax || performance.now() >= until) upTo = key;
    return upTo === null;
  });
  return { found, upTo };
}
