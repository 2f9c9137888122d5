import { messageOf } from '../../base/errors.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { keepRevocations } from '../../server/access/kept-revocations.js';
import { printMessage } from '../print-message.js';

/** Updates the CA's directory after a signed change. That change is in effect, so a read-only directory does not fail it. */
export async function updateAuthority(folder: string, replica: ReplicaConnection, timeoutMs: number): Promise<void> {
  await keepRevocations(folder, replica, timeoutMs).catch((thrown) =>
    printMessage(
      `${folder} lacks the latest revocations, so an empty or restored replica will not know them until it syncs: ${messageOf(thrown)}`,
    ),
  );
}
