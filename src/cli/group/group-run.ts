import type { Address } from '../../base/address.js';
import { assert } from '../../base/outcome.js';
import { GroupAdmin } from '../../client/group/group-admin.js';
import type { GroupReport } from '../../client/group/group-report.js';
import type { ClientRequest } from '../kv/client-request.js';
import { singleAddress } from '../option-values.js';
import { showLines } from '../standard-streams.js';
import { groupStatusJson, groupStatusLines, hasSymptoms } from './group-status.js';

/** Executes `barista group`. Returns the lines to print. */
export async function groupLines(
  request: ClientRequest,
  task: GroupTask,
  onReport?: (report: GroupReport) => void,
): Promise<readonly string[]> {
  const admin = new GroupAdmin(request);
  try {
    switch (task.subcommand) {
      case 'init':
        return await admin.initialize();
      case 'status': {
        const report = await admin.report();
        onReport?.(report);
        return task.json ? [JSON.stringify(groupStatusJson(report))] : groupStatusLines(report);
      }
      case 'add':
        return [
          ...(await admin.add(singleAddress(task.member ?? ''), task.part)),
          ...(await admin.untilQuorumChanges()),
        ];
      case 'move-leader':
        return await admin.moveLeader(task.member ?? '');
      case 'rescue':
        return await admin.rescue(task.isConfirmed);
      case 'remove':
        return await admin.remove(task.member ?? '');
      case 'replace': {
        const { by, member, part } = task;
        assert(by !== null && member !== null, 'the command line has checked the words');
        await admin.checkSuccessor(member, by);
        return [...(await admin.remove(member)), ...(await admin.add(by, part)), ...(await admin.untilQuorumChanges())];
      }
    }
  } finally {
    admin.close();
  }
}

export async function handleGroup(request: ClientRequest, task: GroupTask): Promise<number> {
  let status = 0;
  const onReport = (report: GroupReport): void => {
    if (hasSymptoms(report)) status = 1;
  };
  await showLines(await groupLines(request, task, onReport));
  return status;
}

/** Initializes a group, shows its status, or changes its members. `member` is an address to add, or an id. */
export type GroupTask = {
  readonly kind: 'group';
  readonly subcommand: 'init' | 'status' | 'add' | 'remove' | 'replace' | 'move-leader' | 'rescue';
  readonly member: string | null;
  readonly by: Address | null;
  readonly part: 'voter' | 'witness';
  /** True to perform a rescue instead of only describing it. */
  readonly isConfirmed: boolean;
  readonly json: boolean;
};
