import { type Done, promised } from '../base/outcome.js';
import type { ReplicaConnection } from '../rpc/client.js';
import type { FleetMember, FleetReply } from '../rpc/fleet.js';

/** Asks a replica for its table of the members. */
export async function askFleet(replica: ReplicaConnection, timeoutMs: number): Promise<readonly FleetMember[]> {
  return (await promised<FleetReply>((done) => replica.call('fleet', undefined, timeoutMs, done as Done<never>)))
    .members;
}
