import { BaristaError, toBaristaError } from '../base/errors.js';
import { type Done, promised } from '../base/outcome.js';
import { isOutdated, RELEASE_MIN } from '../base/release.js';
import type { ReplicaConnection } from '../rpc/client.js';
import type { FleetMember, FleetReply } from '../rpc/fleet.js';

/** Asks a replica for its table of the members. */
export async function askFleet(replica: ReplicaConnection, timeoutMs: number): Promise<readonly FleetMember[]> {
  return (await promised<FleetReply>((done) => replica.call('fleet', undefined, timeoutMs, done as Done<never>)))
    .members;
}

/** Like `askFleet`, for a command that an older replica would not obey. Throws unless `id` reports a supported release. */
export async function askSupportedFleet(
  replica: ReplicaConnection,
  id: string,
  timeoutMs: number,
): Promise<readonly FleetMember[]> {
  const members = await askFleet(replica, timeoutMs).catch((thrown) => {
    if (toBaristaError(thrown).code !== 'ERR_UNKNOWN_METHOD') throw thrown;
    return [];
  });
  const release = members.find((member) => member.id === id)?.release ?? null;
  if (release !== null && !isOutdated(release)) return members;
  const advice = 'Nothing was changed there. Upgrade it, and run the command again.';
  throw new BaristaError('ERR_VERSION_MISMATCH', `replica ${id} runs a release before ${RELEASE_MIN}`, { advice });
}
