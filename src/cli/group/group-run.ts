import type { Address } from '../../base/address.js';
import { GroupAdmin } from '../../client/group/group-admin.js';
import type { ClientRequest } from '../kv/client-request.js';
import { showLines } from '../standard-streams.js';
import { groupStatusJson, groupStatusLines, hasSymptoms } from './group-status.js';

/* The actions of `barista group`. */

interface Flags {
  readonly by: Address;
  readonly witness?: true;
  readonly yes?: true;
  readonly json?: true;
}

export const init = (request: ClientRequest) => print(request, (admin) => admin.initialize());

export const remove = (request: ClientRequest, id: string) => print(request, (admin) => admin.remove(id));

export const moveLeader = (request: ClientRequest, id: string) => print(request, (admin) => admin.moveLeader(id));

export const rescue = (request: ClientRequest, { yes }: Flags) => print(request, (admin) => admin.rescue(yes === true));

export const add = (request: ClientRequest, at: Address, flags: Flags) =>
  print(request, (admin) => added(admin, at, flags));

export function replace(request: ClientRequest, id: string, flags: Flags): Promise<number> {
  return print(request, async (admin) => {
    await admin.checkSuccessor(id, flags.by);
    return [...(await admin.remove(id)), ...(await added(admin, flags.by, flags))];
  });
}

export async function status(request: ClientRequest, { json }: Flags): Promise<number> {
  let isHealthy = true;
  await print(request, async (admin) => {
    const report = await admin.report();
    isHealthy = !hasSymptoms(report);
    return json ? [JSON.stringify(groupStatusJson(report))] : groupStatusLines(report);
  });
  return isHealthy ? 0 : 1;
}

async function added(admin: GroupAdmin, at: Address, { witness }: Flags): Promise<readonly string[]> {
  return [...(await admin.add(at, witness ? 'witness' : 'voter')), ...(await admin.untilQuorumChanges())];
}

async function print(request: ClientRequest, work: (admin: GroupAdmin) => Promise<readonly string[]>): Promise<number> {
  using admin = new GroupAdmin(request);
  await showLines(await work(admin));
  return 0;
}
