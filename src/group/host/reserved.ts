import { lossyTextOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { Principal } from '../../base/principal.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import type { ClientCommand, Space } from '../machine/group-codec.js';
import type { NodeChange } from '../machine/nodes.js';
import { RECORD_KEY } from '../postgres/failover/record.js';

/** The client ids under which members change the primary record. No library makes such an id. */
const MEMBER_CLIENT = /^postgres-[0-9a-f-]{36}$/;

/** True for a key that holds Barista's own records. Clients cannot read, list, watch or change it. */
export function isReserved(space: Space, path: string): boolean {
  return space === 'keys' && isReservedKey(path);
}

/**
 * Returns the error for a command that touches a reserved key, unless a member writes the primary record. A member that
 * forwards its write proves itself by the secret that the record keeps. `current` returns the value of the record.
 */
export function reservedError(
  { client, action }: ClientCommand,
  principal: Principal | undefined,
  current: () => Uint8Array | undefined,
): BaristaError | null {
  if (action.kind !== 'change') return null;
  const isAllowed = (change: NodeChange): boolean => {
    if (!isReserved(action.space, change.path)) return true;
    if (
      change.kind !== 'put' ||
      change.path !== RECORD_KEY ||
      !MEMBER_CLIENT.test(client) ||
      principal?.kind === 'user'
    )
      return false;
    const secret = secretIn(current());
    return principal === undefined || secret === undefined || secret === secretIn(change.value);
  };
  if (action.changes.every(isAllowed)) return null;
  return new BaristaError(
    'ERR_INVALID_KEY',
    'keys that begin with "\\u0000access/" or "\\u0000postgres/" are reserved',
    {
      advice: 'Choose another key.',
    },
  );
}

function secretIn(value: Uint8Array | undefined): unknown {
  try {
    return value === undefined ? undefined : (JSON.parse(lossyTextOf(value)) as { readonly secret?: unknown }).secret;
  } catch {
    return undefined;
  }
}
