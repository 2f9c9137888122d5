import type { Address } from '../../base/address.js';
import { assert } from '../../base/outcome.js';
import { GroupWork } from '../../client/group/group-admin.js';
import type { ClientRequest } from '../kv/client-request.js';
import { singleAddress } from '../option-values.js';
import { showLines } from '../standard-streams.js';
import { groupStatusJson, groupStatusLines } from './group-status.js';

/** Executes `barista group`. Returns the lines to print. */
export async function groupLines(request: ClientRequest, task: GroupTask): Promise<readonly string[]> {
  const work = new GroupWork(request);
  try {
    switch (task.deed) {
      case 'init':
        return await work.found();
      case 'status': {
        const report = await work.report();
        return task.json ? [JSON.stringify(groupStatusJson(report))] : groupStatusLines(report);
      }
      case 'add':
        return [...(await work.add(singleAddress(task.member ?? ''), task.part)), ...(await work.untilQuorumChanges())];
      case 'move-leader':
        return await work.lead(task.member ?? '');
      case 'rescue':
        return await work.rescue(task.isSure);
      case 'remove':
        return await work.remove(task.member ?? '');
      case 'replace': {
        const { by, member, part } = task;
        assert(by !== null && member !== null, 'the command line has checked the words');
        await work.checkSuccessor(member, by);
        return [...(await work.remove(member)), ...(await work.add(by, part)), ...(await work.untilQuorumChanges())];
      }
    }
  } finally {
    work.close();
  }
}

export async function handleGroup(request: ClientRequest, task: GroupTask): Promise<number> {
  await showLines(await groupLines(request, task));
  return 0;
}

/** Initializes a group, shows its status, or changes its members. `member` is an address to add, or an id. */
export type GroupTask = {
  readonly kind: 'group';
  readonly deed: 'init' | 'status' | 'add' | 'remove' | 'replace' | 'move-leader' | 'rescue';
  readonly member: string | null;
  readonly by: Address | null;
  readonly part: 'voter' | 'witness';
  /** True to perform a rescue instead of only describing it. */
  readonly isSure: boolean;
  readonly json: boolean;
};
